import { readFileSync } from 'node:fs';
import { randomUUID } from 'node:crypto';
import { clusterStream, type ClusterEvent, type ClusterNodeEvent, type NewFact, type OperationPlan } from '@holdfast/domain';
import { PostgresEventStore } from '@holdfast/infra/event-store-postgres';
import { ClusterLedger } from '../../activities/src/lib/cluster/cluster-ledger.js';
import { ensureAdminToken } from '../../services/cli/src/system/up.js';
import { eventually } from '../support/api-client.js';
import { BareStack } from './bare-stack.js';
import { RUNS_DEFAULT, using, type BenchContext, type Benchmark } from './benchmark.js';
import { median, paired, timed, type Figure } from './figures.js';
import { addNodePlan, appendServingCluster, type SyntheticCluster } from './synthetic-cluster.js';

const FACTS = 100_000;
const FACTS_PER_APPEND = 1_000;
const REQUESTS = 40;
const READY_MS = 30_000;
const RATIO_MAX = 1.3;

/** A replica was added and removed again: the facts of two operations. */
const addedAndRemoved = (clusterId: string, ordinal: number, plan: OperationPlan): NewFact[] => {
  const [nodeId, name] = [`${clusterId}-n${ordinal}`, `pg-${ordinal}`];
  const node = { clusterId, nodeId };
  const operation = (kind: 'add-node' | 'remove-node', ...events: ClusterNodeEvent[]): NewFact[] => {
    const operationId = `${kind}-${randomUUID()}`;
    const accepted: ClusterEvent = { type: 'OperationAccepted', data: { clusterId, operationId, kind, input: {}, plan, planHash: 'synthetic', requestHash: operationId } };
    const succeeded: ClusterEvent = { type: 'OperationSucceeded', data: { clusterId, operationId, kind, durationMs: 1_000 } };
    return [accepted, ...events, succeeded].map((event) => factOf(event, operationId));
  };
  return [
    ...operation(
      'add-node',
      { type: 'NodeReserved', data: { ...node, name, ordinal, role: 'replica', plan: 'SMALL-1C-1G' } },
      { type: 'NodeProvisioned', data: { ...node, address: '127.77.1.1', port: 5432 } },
      { type: 'NodeConfigured', data: node },
      { type: 'ReplicaJoined', data: { ...node, upstreamId: `${clusterId}-n1` } },
      { type: 'NodeAdded', data: node },
    ),
    ...operation('remove-node', { type: 'NodeRemoved', data: node }),
  ];
};

const factOf = ({ type, data }: ClusterEvent, correlationId: string): NewFact => ({ id: randomUUID(), type, schemaVersion: 1, data, meta: { actor: 'system:bench', correlationId } });

const fill = async (store: PostgresEventStore, { clusterId }: SyntheticCluster): Promise<void> => {
  const plan = { ...addNodePlan(clusterId), steps: [] };
  let facts: NewFact[] = [];
  for (let [stored, ordinal] = [0, 4]; stored < FACTS; ordinal += 1) {
    facts.push(...addedAndRemoved(clusterId, ordinal, plan));
    if (facts.length < FACTS_PER_APPEND) continue;
    await store.append(clusterStream(clusterId), 'any', facts);
    stored += facts.length;
    facts = [];
  }
};

/** What people, commands and activities do with a cluster; each answers its milliseconds. */
const waysOf = (store: PostgresEventStore, url: string, token: string): Readonly<Record<string, (cluster: SyntheticCluster) => Promise<number>>> => {
  const headers = { authorization: `Bearer ${token}` };
  const expectStatus = async (status: number, request: Promise<Response>): Promise<string> => {
    const response = await request;
    const text = await response.text();
    if (response.status !== status) throw new Error(`${response.status} ${text}`);
    return text;
  };
  const finish = async ({ clusterId }: SyntheticCluster, operationId: string): Promise<void> => {
    await store.append(clusterStream(clusterId), 'any', [factOf({ type: 'OperationSucceeded', data: { clusterId, operationId, kind: 'add-node', durationMs: 1 } }, operationId)]);
  };
  const accept = async (cluster: SyntheticCluster): Promise<string> => {
    const text = await expectStatus(202, fetch(`${url}/v1/clusters/${cluster.name}/nodes`, { method: 'POST', headers }));
    return (JSON.parse(text) as { operation: { id: string } }).operation.id;
  };
  return {
    'GET /v1/clusters/{c}': ({ name }) => timed(() => expectStatus(200, fetch(`${url}/v1/clusters/${name}`, { headers }))),
    'POST …/nodes until accepted': async (cluster) => {
      let operationId = '';
      const durationMs = await timed(async () => (operationId = await accept(cluster)));
      await finish(cluster, operationId);
      return durationMs;
    },
    'an activity records a fact': async (cluster) => {
      const operationId = await accept(cluster);
      const { clusterId } = cluster;
      const context = { operationId, clusterId, clusterName: cluster.name, actor: 'system:bench', step: 'bench' };
      const event: ClusterEvent = { type: 'NodeConfigured', data: { clusterId, nodeId: await firstNodeOf(store, clusterId) } };
      const durationMs = await timed(() => new ClusterLedger(store).record(context, [event]));
      await finish(cluster, operationId);
      return durationMs;
    },
  };
};

const firstNodeOf = async (store: PostgresEventStore, clusterId: string): Promise<string> => {
  const facts = await store.readStream(clusterStream(clusterId), { limit: 10 });
  const reserved = facts.find((fact) => fact.type === 'NodeReserved');
  return String((reserved?.data as { nodeId?: string } | undefined)?.nodeId);
};

const measure = async (stack: BareStack, store: PostgresEventStore, { runs = RUNS_DEFAULT, say }: BenchContext): Promise<Figure[]> => {
  const { api, tokenFile } = stack.configuration;
  const ways = waysOf(store, api.url, readFileSync(tokenFile, 'utf8').trim());
  const [old, fresh] = [await appendServingCluster(store, 'bench-old'), await appendServingCluster(store, 'bench-new')];
  await eventually('The API reaches its event store', READY_MS, async () => ways['GET /v1/clusters/{c}']?.(fresh));
  await fill(store, old);
  say(`${FACTS} facts are stored.`);
  const figures: Figure[] = [];
  for (const [what, way] of Object.entries(ways)) {
    say(`${what}: the first time ${(await way(old)).toFixed(1)} ms`);
    const [ofOld, ofNew]: [number[], number[]] = [[], []];
    for (let round = 0; round < runs; round += 1) {
      const samples: { old: number; fresh: number }[] = [];
      for (let request = 0; request < REQUESTS; request += 1) samples.push({ old: await way(old), fresh: await way(fresh) });
      ofOld.push(median(samples.map((sample) => sample.old)));
      ofNew.push(median(samples.map((sample) => sample.fresh)));
      say(`${what}, round ${round + 1}: ${ofOld.at(-1)?.toFixed(1)} ms, a new cluster ${ofNew.at(-1)?.toFixed(1)} ms`);
    }
    figures.push(paired({ bench: 'long-history', what: `${what}; raw: a new cluster`, unit: 'ms', goal: `ratio ≤ ${RATIO_MAX}` }, ofOld, ofNew, (ratio) => ratio <= RATIO_MAX));
  }
  return figures;
};

export const longHistory: Benchmark = {
  name: 'long-history',
  measures: `a cluster with ${FACTS} old facts against a new one: shown, changed, and written to by an activity.`,
  run: (context) =>
    using(() => BareStack.prepare(['event-store', 'api']), (stack) => stack.remove(), async (stack) => {
      await stack.stack.startPart('event-store');
      await ensureAdminToken(stack.stack.places);
      await stack.start();
      const store = PostgresEventStore.connect(stack.configuration.eventStoreUrl);
      try {
        await store.migrate();
        return await measure(stack, store, context);
      } finally {
        await store.close();
      }
    }),
};
