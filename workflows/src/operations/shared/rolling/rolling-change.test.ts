import { clusterToPlan, type ClusterEvent, type DeployClusterInput } from '@holdfast/domain';
import { CLUSTER_ID, clusterFor, existing, node, servingCluster } from '../../../../../domain/src/cluster/cluster.test-support.js';
import { onNodes } from '../../../../../domain/src/cluster/endpoint.test-support.js';
import type { Operation, StepTools } from '../../../lib/operation.js';
import { givenOf, readRunbook } from '../../../lib/plan-operation.js';
import { planOperation } from '../../index.js';
import { rebootCluster } from '../../clusters/reboot-cluster.js';
import { rollNodes, type RollingChange } from './rolling-change.js';

type Shape = Partial<DeployClusterInput>;

const CONTEXT = { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: ['18'] } };
const SHARDS: Shape = { engine: 'valkey', version: '9', mode: 'sharded', shards: 3, replicasPerShard: 1, nodes: 6 };
const GROUP: Shape = { engine: 'mariadb', version: '10.11', mode: 'multi-primary' };
const WORDS: Readonly<Record<string, string>> = { takeOutNode: 'stop', bringBackNode: 'start', promote: 'promote', takeShardOver: 'promote' };

const fact = (type: 'NodeDrained' | 'NodeFenced', ordinal: number): ClusterEvent => ({ type, data: { clusterId: CLUSTER_ID, nodeId: node(ordinal).nodeId } });
const plan = (kind: string, input: object, shape: Shape, more: readonly ClusterEvent[] = []): string =>
  JSON.stringify({ ...planOperation(existing(...servingCluster(shape), ...more), { kind, input }, CONTEXT), review: undefined });

/** Runs all steps, and returns which servers were stopped, started and promoted. */
const roll = async (shape: Shape, change: Partial<RollingChange> = {}, more: readonly ClusterEvent[] = []): Promise<string> => {
  const cluster = clusterToPlan(existing(...servingCluster(shape), ...more), { kind: rebootCluster.name, input: {} }, CONTEXT);
  const operation: Operation = { ...rebootCluster, runbook: (given) => ({ ...rollNodes(given, { verb: 'change', stops: 'machine', ...change }), undo: '' }) };
  const calls: string[] = [];
  const activities = new Proxy({}, { get: (_, name: string) => async (id: string) => void (name in WORDS && calls.push(`${WORDS[name]}${id.at(-1)}`)) });
  const tools = { engine: activities, endpoint: activities, shards: activities, record: async () => undefined } as unknown as StepTools;
  const results = new Map<string, unknown>();
  for (const step of readRunbook(operation, givenOf(operation, cluster, {}), results).steps) results.set(step.planned.name, await step.do(tools));
  expect(results.get('finish-rolling')).toBeUndefined();
  return calls.join(' ');
};

describe('a rolling change', () => {
  it.each<[string, Shape, Partial<RollingChange>, string]>([
    ['replicas before the primary', {}, {}, 'stop2 start2 stop3 start3 promote2 start1 stop1 start1'],
    ['a former primary before it rejoins', { nodes: 2 }, { primary: 'change-before-rejoin' }, 'stop2 start2 promote2 stop1 start1'],
    ['a single node', { nodes: 1, mode: 'single' }, {}, 'stop1 start1'],
    ['only what needs it', {}, { isNeeded: async (_, { id }) => id === node(3).nodeId }, 'stop3 start3'],
    ['a subset', {}, { nodes: existing(...servingCluster()).nodes.slice(1, 2) }, 'stop2 start2'],
    ['the writing member last', GROUP, {}, 'stop2 start2 stop3 start3 stop1 start1'],
    ['shard after shard', SHARDS, {}, 'stop2 start2 stop4 start4 stop6 start6 promote2 stop1 start1 promote4 stop3 start3 promote6 stop5 start5'],
  ])('restarts %s', async (_, shape, change, calls) => expect(await roll(shape, change)).toBe(calls));

  it('restarts a drained replica, and does not promote it', async () => {
    expect(await roll({}, {}, [fact('NodeDrained', 2)])).toContain('stop2 start2 stop3 start3 promote3');
  });

  it.each([
    [3, 2, ['2>3'], 2],
    [3, 1, ['1>3'], 2],
    [2, 2, ['2>1', '1>2'], 2],
  ])('of %d nodes moves the endpoint from node %d as rarely as it can', (nodes, holder, moves, promoted) => {
    const text = plan('reboot-cluster', {}, { nodes }, onNodes(holder, 2));
    const named = moves.map((move) => move.replace(/\d/g, (ordinal) => node(Number(ordinal)).name).replace('>', ' to '));
    expect(text.match(/(?<=The endpoint moves from )[^.]+/g)).toEqual(named);
    expect(text).toContain(`Make ${node(promoted).name} the primary`);
  });

  it.each<[Shape, ClusterEvent[]]>([
    [{ nodes: 1, mode: 'single' }, []],
    [{ nodes: 2, replication: 'sync' }, []],
    [{ nodes: 2 }, [fact('NodeDrained', 2)]],
    [{ ...SHARDS, replication: 'sync' }, []],
    [GROUP, [fact('NodeDrained', 2), fact('NodeDrained', 3)]],
  ])('needs consent to the downtime of %j', (shape, more) => {
    expect(plan('reboot-cluster', {}, shape, more)).toContain('no-other-node');
    expect(plan('reboot-cluster', { allowDowntime: true }, shape, more)).toMatch(/"planned":true.*While \S+ restarts/);
  });

  it('is refused while a node is out of service', () => expect(plan('reboot-cluster', {}, {}, [fact('NodeFenced', 3)])).toContain('node-not-active'));
});

describe('set-replication', () => {
  it.each<[string, Shape, ClusterEvent[]]>([
    ['replication-not-in-mode', GROUP, []],
    ['sync-needs-replica', { nodes: 1, mode: 'single' }, []],
    ['sync-needs-replica', { ...SHARDS, nodes: 3, replicasPerShard: 0 }, []],
    ['node-not-active', {}, [fact('NodeFenced', 3)]],
  ])('to sync is refused with %s', (code, shape, more) => expect(plan('set-replication', { to: 'sync' }, shape, more)).toContain(code));

  it('to sync is refused while asynchronous nodes could return to service', () => {
    const result = planOperation(existing(...clusterFor('revert-restore')), { kind: 'set-replication', input: { to: 'sync' } }, CONTEXT);
    expect(result).toMatchObject({ refusal: { code: 'restore-not-accepted' } });
  });

  it('to async needs no healthy replica, and names the risk', () => {
    expect(plan('set-replication', { to: 'async' }, { nodes: 2, replication: 'sync' }, [fact('NodeFenced', 2)])).toContain('a failover can lose');
  });
});
