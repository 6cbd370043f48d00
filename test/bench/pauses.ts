import { capabilitiesOf, defaultVersionOf, type CatalogueEngine, type ClusterMode } from '@holdfast/domain';
import { setTimeout as delay } from 'node:timers/promises';
import type { WriteReport } from '../../services/cli/src/demo/write-gap.js';
import type { TestStack } from '../support/test-stack.js';
import { writeThroughEndpoint } from '../support/write-through-endpoint.js';
import { benchedEngines, RUNS_DEFAULT, type BenchContext, type Benchmark } from './benchmark.js';
import { median, type Figure } from './figures.js';
import { NODES, operate, withStack } from './real-cluster.js';

/** Sharded clusters have no read-write address; `resharding` measures them. */
const MODES: readonly ClusterMode[] = ['primary-replica', 'multi-primary'];
/** The client writes for so long before and after, so that its ordinary pauses are in the figure too. */
const CALM_MS = 700;
/** Between two writes of a client that nobody disturbs: 10 ms, and what a commit with fsync takes on a busy disk. */
const ORDINARY_GAP_MS = 50;

interface NodeRow {
  readonly name: string;
  readonly role: string;
}

interface Change {
  readonly operation: 'add-node' | 'promote-node' | 'remove-node';
  readonly expectedMs: number;
  readonly report: WriteReport;
}

/** Runs one operation under a client that writes, with the pause that its plan names. */
const change = async (stack: TestStack, cluster: string, operation: Change['operation'], node?: string): Promise<Change> => {
  const planned = await stack.api.post(`/clusters/${cluster}/plans`, { operation, input: node === undefined ? {} : { node } });
  const expectedMs = Number(planned.body['plan']?.['expectedWritePauseMs']);
  if (!Number.isFinite(expectedMs)) throw new Error(`${operation} of ${cluster} has no plan: ${JSON.stringify(planned.body)}`);
  const [method, path] = ({ 'add-node': ['POST', ''], 'promote-node': ['POST', `/${node}/promote`], 'remove-node': ['DELETE', `/${node}`] } as const)[operation];
  const writer = await writeThroughEndpoint(stack, cluster);
  try {
    await delay(CALM_MS);
    await operate(stack, cluster, method, `/clusters/${cluster}/nodes${path}`, node === undefined ? {} : { confirm: node });
    await delay(CALM_MS);
  } catch (problem) {
    await writer.stop();
    throw problem;
  }
  return { operation, expectedMs, report: await writer.stop() };
};

/** Adds a node, promotes one where there is one primary, and removes the one that was added: the cluster is as before. */
const changeAll = async (stack: TestStack, cluster: string): Promise<Change[]> => {
  const nodes = async (): Promise<NodeRow[]> => (await stack.api.get(`/clusters/${cluster}`)).body['nodes'];
  const before = await nodes();
  const added = await change(stack, cluster, 'add-node');
  const changes = [added];
  const replica = before.find(({ role }) => role === 'replica');
  if (replica !== undefined) changes.push(await change(stack, cluster, 'promote-node', replica.name));
  const newest = (await nodes()).find(({ name }) => !before.some((node) => node.name === name));
  if (newest === undefined) throw new Error(`${cluster} did not get a node.`);
  return [...changes, await change(stack, cluster, 'remove-node', newest.name)];
};

const measureEngine = async (stack: TestStack, engine: CatalogueEngine, mode: ClusterMode, { runs = RUNS_DEFAULT, say }: BenchContext): Promise<Figure[]> => {
  const [cluster, version] = [`${engine.id}-${mode}`, defaultVersionOf(engine)];
  const what = `${engine.id} ${version}, ${mode}`;
  await operate(stack, cluster, 'POST', '/clusters', { name: cluster, engine: engine.id, version, mode, nodes: NODES, provider: 'local' });
  await changeAll(stack, cluster);
  const rounds: Change[][] = [];
  for (let run = 1; run <= runs; run += 1) {
    const round = await changeAll(stack, cluster);
    rounds.push(round);
    say(`${what}, run ${run}: ${round.map(({ operation, expectedMs, report }) => `${operation} ${report.longestGapMs} ms (plan: ${expectedMs}), missing ${report.missingIds.length} of ${report.acknowledgedCount}`).join('; ')}`);
  }
  await operate(stack, cluster, 'DELETE', `/clusters/${cluster}`, { confirm: cluster, noBackup: true });
  return figuresOf(what, rounds);
};

const figuresOf = (what: string, rounds: readonly (readonly Change[])[]): Figure[] => {
  const common = { bench: 'pauses', runs: rounds.length } as const;
  const pauses = (rounds[0] ?? []).map(({ operation, expectedMs }): Figure => {
    const gaps = rounds.flatMap((round) => round.filter((each) => each.operation === operation).map(({ report }) => report.longestGapMs));
    const limitMs = Math.max(expectedMs, ORDINARY_GAP_MS);
    return { ...common, what: `${what}: ${operation}, longest gap between acknowledged writes; raw: as planned`, unit: 'ms', ours: median(gaps), raw: expectedMs, goal: `≤ ${limitMs} ms`, met: median(gaps) <= limitMs, samples: { ours: gaps } };
  });
  const missing = rounds.map((round) => round.reduce((sum, { report }) => sum + report.missingIds.length, 0));
  const lost = missing.reduce((sum, count) => sum + count, 0);
  return [...pauses, { ...common, what: `${what}: acknowledged rows missing, all runs`, unit: 'rows', ours: lost, goal: '0', met: lost === 0, samples: { ours: missing } }];
};

export const pauses: Benchmark = {
  name: 'pauses',
  measures: 'how long a client cannot write while nodes are added, promoted and removed, for every engine, against the pause that the plan names.',
  run: (context) =>
    withStack(async (stack) => {
      const figures: Figure[] = [];
      for (const engine of benchedEngines()) {
        for (const mode of MODES) {
          if (capabilitiesOf(engine, defaultVersionOf(engine)).modes[mode] === 'works') figures.push(...(await measureEngine(stack, engine, mode, context)));
        }
      }
      return figures;
    }),
};
