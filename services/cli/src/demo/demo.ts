import { HoldfastApi, type AcceptedOperation, type ClusterView, type FactView, type NodeView } from '../client/holdfast-api.js';
import { exitCodeOf, stepTeller, watchOperation } from '../client/operation-command.js';
import { readCredentials } from '../clusters/credentials.js';
import type { CliContext } from '../context.js';
import { readStream } from '../facts/index.js';
import type { Leaf } from '../leaf.js';
import { renderTable, showDuration, type Column } from '../output/format.js';
import { CliFailure, EXIT } from '../problem.js';
import type { Stack } from '../stack/stack.js';
import { bringUp, signInLinkOf, withContextWarning } from '../system/up.js';
import { startWriter, type WriteReport } from './write-gap.js';

/** How long the client keeps writing after the promotion, so that the whole gap is measured. */
const AFTER_MS = 1_000;
const FACTS_SHOWN = 8;

export const demoCommand: Leaf<object> = withContextWarning({
  usage: 'demo',
  summary: 'Deploy a 3-node PostgreSQL cluster, then add a node and switch over while a client writes; leaves it running',
  examples: ['./holdfast demo', './holdfast demo --yes --json'],
  run: async (context) => {
    const stack = await bringUp(context);
    const api = new HoldfastApi(context);
    const cluster = await ensureDemoCluster(context, api);
    const { url } = await readCredentials(context, cluster.id, {});
    context.say('A client commits one row every 10 ms through the read-write address …');
    const writer = await startWriter({ url });
    let added: string;
    let promoted: string;
    try {
      added = await growDemoCluster(context, api, cluster.id);
      promoted = await promoteReplica(context, api, cluster.id);
      await new Promise((resolve) => setTimeout(resolve, AFTER_MS));
    } catch (problem) {
      await writer.stop();
      throw problem;
    }
    const report = await writer.stop();
    await tell(context, api, stack, { clusterId: cluster.id, added, promoted, report });
    return report.missingIds.length === 0 ? EXIT.ok : EXIT.failed;
  },
});

interface Outcome {
  readonly clusterId: string;
  readonly added: string;
  readonly promoted: string;
  readonly report: WriteReport;
}

const FACT_COLUMNS: readonly Column<FactView>[] = [
  { header: 'at', cell: (fact) => fact.at },
  { header: 'event', cell: (fact) => fact.type },
  { header: 'actor', cell: (fact) => fact.meta.actor },
  { header: 'reason', cell: (fact) => fact.meta.reason },
  { header: 'step', cell: (fact) => fact.meta.step },
];

const tell = async (context: CliContext, api: HoldfastApi, stack: Stack, { clusterId, added, promoted, report }: Outcome): Promise<void> => {
  const view = await api.GET('/v1/clusters/{cluster}', { params: { path: { cluster: clusterId } } });
  const facts = (await readStream(api, `cluster-${clusterId}`)).filter(({ meta }) => meta.actor !== 'system:backups').slice(-FACTS_SHOWN);
  const { acknowledgedCount, brokenCount, longestGapMs, longestGapAt, missingIds } = report;
  context.document({ cluster: view, added, promoted, writes: { acknowledgedCount, brokenCount, longestGapMs, longestGapAt, missingCount: missingIds.length }, facts });
  const { places } = stack;
  const signIn = await signInLinkOf(stack);
  context.print(
    [
      '',
      `${added} was added and ${promoted} promoted to primary, while the client wrote:`,
      `  longest gap between acknowledged writes   ${showDuration(longestGapMs)}`,
      `  acknowledged rows that are missing        ${missingIds.length} of ${acknowledgedCount}`,
      `  failed writes (not counted)               ${brokenCount}`,
      '',
      `Latest events of ${DEMO_CLUSTER}:`,
      renderTable(facts, FACT_COLUMNS, { terminal: true, headers: false }).replaceAll(/^(?=.)/gm, '  '),
      'The cluster is still running. Try:',
      ...(signIn === undefined ? [] : [`  ${signIn} (the dashboard; signs you in once, within 10 minutes)`]),
      `  ./holdfast clusters show ${DEMO_CLUSTER}`,
      `  ./holdfast psql ${DEMO_CLUSTER}`,
      `  ./holdfast audit --cluster ${DEMO_CLUSTER}`,
      `  ${places.configuration.api.url}/docs${places.elsewhere.temporal ? '' : `   http://127.0.0.1:${places.ports.temporalUi} (Temporal)`}`,
      `  ./holdfast clusters delete ${DEMO_CLUSTER}   ./holdfast down`,
      '',
    ].join('\n'),
  );
};

const DEMO_CLUSTER = 'demo';
const NODES = 3;
/** Limits the cluster's growth over repeated runs of the demo. */
const NODES_MAX = 5;

/** Returns the demo cluster, deploying it if necessary. Waits for any running operation first. */
const ensureDemoCluster = async (context: CliContext, api: HoldfastApi): Promise<ClusterView> => {
  const found = await findCluster(api);
  if (found?.operation !== undefined) await finish(context, api, found.operation.id);
  const settled = found?.operation === undefined ? found : await findCluster(api);
  if (settled !== undefined && settled.status !== 'deleted') {
    context.say(`Cluster ${DEMO_CLUSTER} already exists from an earlier run.`);
    return settled;
  }
  const body = { name: DEMO_CLUSTER, engine: 'postgresql', nodes: NODES, reason: 'demo' };
  await run(context, api, await api.POST('/v1/clusters', { body }));
  return showCluster(api, DEMO_CLUSTER);
};

/** Adds a replica and returns its name. Removes one first if the cluster has NODES_MAX nodes. */
const growDemoCluster = async (context: CliContext, api: HoldfastApi, cluster: string): Promise<string> => {
  const before = await showCluster(api, cluster);
  const last = replicasOf(before).at(-1);
  if (before.nodes.length >= NODES_MAX && last !== undefined) {
    const path = { cluster, node: last.id };
    await run(context, api, await api.DELETE('/v1/clusters/{cluster}/nodes/{node}', { params: { path }, body: { confirm: last.name, reason: 'demo' } }));
  }
  await run(context, api, await api.POST('/v1/clusters/{cluster}/nodes', { params: { path: { cluster } }, body: { reason: 'demo' } }));
  const after = await showCluster(api, cluster);
  return after.nodes.find((node) => !before.nodes.some(({ id }) => id === node.id))?.name ?? 'a node';
};

/** Promotes the first replica, and returns its name. */
const promoteReplica = async (context: CliContext, api: HoldfastApi, cluster: string): Promise<string> => {
  const [candidate] = replicasOf(await showCluster(api, cluster));
  if (candidate === undefined) throw new CliFailure(EXIT.failed, { title: 'No replica', code: 'no-replica', detail: `Cluster ${DEMO_CLUSTER} has no replica that could be promoted.` });
  const path = { cluster, node: candidate.id };
  await run(context, api, await api.POST('/v1/clusters/{cluster}/nodes/{node}/promote', { params: { path }, body: { confirm: candidate.name, reason: 'demo' } }));
  return candidate.name;
};

const replicasOf = (cluster: ClusterView): readonly NodeView[] => cluster.nodes.filter((node) => node.role === 'replica' && node.status === 'active');

const showCluster = (api: HoldfastApi, cluster: string): Promise<ClusterView> => api.GET('/v1/clusters/{cluster}', { params: { path: { cluster } } });

const findCluster = async (api: HoldfastApi): Promise<ClusterView | undefined> => {
  try {
    return await showCluster(api, DEMO_CLUSTER);
  } catch (problem) {
    if (problem instanceof CliFailure && problem.problem.status === 404) return undefined;
    throw problem;
  }
};

const run = async (context: CliContext, api: HoldfastApi, { operation }: AcceptedOperation): Promise<void> => {
  context.say(`${operation.kind}: ${operation.id}`);
  await finish(context, api, operation.id);
};

/** Waits for the operation and prints its steps. Throws unless it succeeds. */
const finish = async (context: CliContext, api: HoldfastApi, operationId: string): Promise<void> => {
  const operation = await watchOperation(context, api, operationId, stepTeller(context));
  if (operation.state === 'succeeded') {
    context.say(`${operation.kind} succeeded in ${showDuration(operation.durationMs ?? 0)}`);
    return;
  }
  const why = operation.stuck?.problem.message ?? operation.problem?.message ?? operation.cause ?? '';
  throw new CliFailure(
    exitCodeOf(operation),
    { title: 'The demo cannot continue', code: 'demo-failed', detail: `${operation.kind} is ${operation.state}. ${why}`.trim(), operationId },
    `See: ./holdfast operations show ${operationId}`,
  );
};
