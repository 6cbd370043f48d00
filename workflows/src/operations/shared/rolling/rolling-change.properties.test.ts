import { clusterToPlan, type DeployClusterInput } from '@holdfast/domain';
import { CLUSTER_ID, clusterFor, existing, servingCluster } from '../../../../../domain/src/cluster/cluster.test-support.js';
import type { StepTools } from '../../../lib/operation.js';
import { givenOf, readRunbook, type ListedStep } from '../../../lib/plan-operation.js';
import { givenUp, reportedFailure } from '../../../lib/run-rules.js';
import { operationNamed, planOperation } from '../../index.js';

type Shape = Partial<DeployClusterInput>;
type Request = readonly [kind: string, input: object, shape: Shape];

const CONTEXT = { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: ['18'] } };
const SINGLE: Shape = { nodes: 1, mode: 'single' };
const MARIADB: Shape = { engine: 'mariadb', version: '10.11' };
const GROUP: Shape = { engine: 'mysql', version: '8.4', mode: 'multi-primary' };
const SHARDS: Shape = { engine: 'valkey', version: '9', mode: 'sharded', shards: 3, replicasPerShard: 1, nodes: 6 };
const [HIGHER, LOWER] = [{ set: { max_connections: '300' } }, { set: { max_connections: '100' } }];

interface Faults {
  /** Another node falls ill after this many restarts. */
  readonly illAfter?: number;
  /** The node of this restart, counted from 1, does not come back. */
  readonly lostAt?: number;
  readonly failing?: string;
  readonly skipped?: string;
}

/** Runs an operation on servers that only know whether they run. `order` has each stopped node's number, and `>N` for a switchover to node N. */
const run = async ([kind, input, shape]: Request, { illAfter = Infinity, lostAt, failing, skipped }: Faults = {}) => {
  const [operation, state] = [operationNamed(kind), existing(...servingCluster(shape))];
  const cluster = clusterToPlan(state, { kind, input }, CONTEXT);
  const [order, calls, down] = [[] as string[], [] as string[], new Set<string>()];
  let [stops, downMax] = [0, 0];
  const stop = (node: string): void => {
    [stops, downMax] = [stops + 1, Math.max(downMax, down.add(node).size)];
    order.push(node);
  };
  const fail = (code: string): never => {
    throw new Error(code);
  };
  const promote = (node: string): void => void order.push(`>${node}`);
  const effects: Record<string, (node: string) => unknown> = {
    ...{ takeOutNode: stop, stopNode: stop, leaveGroup: stop, restartReplica: stop, promote, takeShardOver: promote },
    bringBackNode: (node) => (stops === lostAt ? fail('node-not-back') : down.delete(node)),
    expectHealthy: () => stops >= illAfter && fail('cluster-not-healthy'),
    // MariaDB's driver restarts a running replica for its first certificate.
    certifyNode: (node) => (shape === MARIADB && node !== '1' && !down.has(node) ? fail('restarted-by-driver') : {}),
    configureNode: (node) => {
      const isHeld = input === LOWER && node !== '1' && !order.includes('1');
      const restartNeeded = isHeld || order.includes(node) ? [] : ['max_connections'];
      return { restartNeeded, changedPasswords: [], ...(input === LOWER && node === '1' && { stillHigher: restartNeeded }) };
    },
  };
  const call = (name: string) => async (first: unknown) => {
    calls.push(first === undefined ? `${name}()` : name);
    return name === failing ? fail('refused') : effects[name]?.(String(first).slice(-1));
  };
  const all = new Proxy({}, { get: (_, name: string) => call(name) });
  const each: StepTools['each'] = (items, work) => Promise.all(items.map(work));
  const tools = { engine: all, endpoint: all, group: all, shards: all, record: call('record'), each, patched: () => true } as unknown as StepTools;
  const [results, begun] = [new Map<string, unknown>(), [] as ListedStep[]];
  for (const step of readRunbook(operation, givenOf(operation, cluster, input), results).steps) {
    if (reportedFailure(results) !== undefined) break;
    const { name, afterPointOfNoReturn } = step.planned;
    begun.unshift(step);
    try {
      results.set(name, name === skipped ? undefined : await step.do(tools));
    } catch (error) {
      // It would wait for a person.
      if (afterPointOfNoReturn && step.givesUp === undefined) throw error;
      if (!afterPointOfNoReturn) for (const { undo } of begun) await undo?.do(tools);
      results.set(name, givenUp({ code: (error as Error).message, message: '' }, step.givesUp ?? 'operation'));
    }
  }
  const failure = reportedFailure(results);
  return { order: order.join(' '), stops, downMax, calls, end: failure?.outcome === 'failed' ? failure.problem.code : 'succeeded' };
};

describe.each<[...Request, string]>([
  ['reboot-cluster', {}, {}, '2 3 >2 1'],
  ['reboot-cluster', { allowDowntime: true }, SINGLE, '1'],
  ['reboot-cluster', {}, GROUP, '2 3 1'],
  ['reboot-cluster', {}, SHARDS, '2 4 6 >2 1 >4 3 >6 5'],
  ['configure-cluster', HIGHER, {}, '2 3'],
  ['configure-cluster', { ...HIGHER, switchover: true }, {}, '2 3 >2 1'],
  ['configure-cluster', { ...HIGHER, restart: true }, {}, '2 3 1'],
  ['configure-cluster', { ...HIGHER, restart: true }, SINGLE, '1'],
  ['configure-cluster', LOWER, {}, '1 2 3'],
  ['configure-cluster', LOWER, SINGLE, '1'],
  ['renew-certificates', {}, MARIADB, '2 3'],
])('%s %j of %j', (kind, input, shape, order) => {
  const request = [kind, input, shape] as const;
  const restarts = [
    ...order
      .split(' ')
      .filter((word) => !word.startsWith('>'))
      .keys(),
  ];

  it('restarts one node at a time, with at most one switchover for each primary', async () => {
    expect(planOperation(existing(...servingCluster(shape)), { kind, input }, CONTEXT)).toMatchObject({ planned: true });
    expect(await run(request)).toMatchObject({ order, downMax: 1, end: 'succeeded' });
  });
  it('stops no node while another is unhealthy', async () => {
    for (const at of restarts) expect(await run(request, { illAfter: at })).toMatchObject({ stops: at, end: 'cluster-not-healthy' });
  });
  it('ends at the first node that does not come back', async () => {
    const calls = expect.arrayContaining(['recoverNode']);
    for (const at of restarts) expect(await run(request, { lostAt: at + 1 })).toMatchObject({ stops: at + 1, end: 'node-not-back', calls });
  });
});

it.each<[...Request]>([
  ['configure-cluster', { set: { work_mem: '16MB' } }, {}],
  ['configure-cluster', { set: { shared_buffers: '128MB' } }, {}],
  ['configure-cluster', HIGHER, SINGLE],
  ...[MARIADB, GROUP, SHARDS].map((shape): [...Request] => ['configure-cluster', {}, shape]),
  ...[{}, SINGLE, GROUP, SHARDS].map((shape): [...Request] => ['renew-certificates', {}, shape]),
])('%s %j of %j restarts nothing that does not need it', async (...request) => {
  expect(await run(request, { illAfter: 0 })).toMatchObject({ order: '', end: 'succeeded' });
});

describe('configure-cluster', () => {
  it.each([{}, { switchover: true }])('%j undoes a refused value, and keeps one that a server has restarted with', async (flag) => {
    const request = ['configure-cluster', { ...HIGHER, ...flag }, {}] as const;
    expect((await run(request, { failing: 'configureNode' })).calls).toContain('restoreParameters');
    expect((await run(request, { lostAt: 2 })).calls.filter((name) => name === 'restoreParameters' || name === 'record')).toEqual(['record']);
  });
  it('restarts nothing after a skipped check', async () => {
    expect(await run(['configure-cluster', HIGHER, {}], { skipped: 'check-node-2' })).toMatchObject({ order: '', end: 'step-skipped' });
  });
  it('releases the clients of a primary whose start and recovery did not end', async () => {
    const { calls } = await run(['configure-cluster', LOWER, {}], { skipped: 'start-node-1', failing: 'recoverNode' });
    expect(calls.slice(-2)).toEqual(['recoverNode', 'routeEndpoint()']);
  });
  it.each([
    ['no-restart', {}, servingCluster(MARIADB)],
    ['restart-and-switchover', { restart: true }, servingCluster()],
    ['limit-lowered', LOWER, servingCluster()],
    ['no-other-node', {}, servingCluster(SINGLE)],
    ['migration-running', {}, clusterFor('finish-migration')],
  ])('refuses a switchover with %s', (code, input, events) => {
    const request = { kind: 'configure-cluster', input: { ...input, switchover: true } };
    expect(planOperation(existing(...events), request, CONTEXT)).toMatchObject({ refusal: { code } });
  });
});
