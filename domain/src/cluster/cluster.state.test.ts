import { createHash } from 'node:crypto';
import type { ClusterEvent } from './cluster.events.js';
import { ABSENT_CLUSTER, CLUSTER_FOLD, evolveCluster, findNode, foldCluster, primaryOf, replicasOf, seedsOf, servingPrimaryOf, statusWord } from './cluster.state.js';
import { acceptedOperation, activated, CLUSTER_ID, clusterFor, existing, failed, KEPT, MIGRATION, node, requestedCluster, reserved, servingCluster, succeeded } from './cluster.test-support.js';

const about = (ordinal: number) => ({ clusterId: CLUSTER_ID, nodeId: node(ordinal).nodeId });
const statusOf = (ordinal: number, ...more: ClusterEvent[]): unknown => findNode(existing(...servingCluster(), ...more), node(ordinal).nodeId);

describe('the life of a cluster', () => {
  it('begins with the request', () => {
    expect(existing(...requestedCluster())).toMatchObject({
      status: 'deploying',
      id: CLUSTER_ID,
      name: 'orders',
      generation: 1,
      terminationProtection: false,
      nodes: [],
      nodesEverReserved: 0,
    });
  });
  it('goes on with the deployment', () => {
    expect(existing(...servingCluster()).status).toBe('running');
  });
  it('remembers its protection', () => {
    const settings: ClusterEvent = { type: 'SettingsChanged', data: { clusterId: CLUSTER_ID, terminationProtection: true } };
    expect(existing(...servingCluster(), settings).terminationProtection).toBe(true);
  });
  it.each(['ClusterDiscarded', 'ClusterDeleted'] as const)('ends with %s: no node and no endpoint is left', (type) => {
    const cluster = existing(...servingCluster(), endpoint(), { type, data: { clusterId: CLUSTER_ID } });
    expect(cluster).toMatchObject({ status: 'deleted', nodes: [] });
    expect(cluster.endpoint).toBeUndefined();
  });
  it('does not begin with anything else', () => {
    expect(foldCluster([{ type: 'ClusterDeployed', data: { clusterId: CLUSTER_ID } }])).toBe(ABSENT_CLUSTER);
  });
});

describe('a fact that this version does not know', () => {
  const unknown = (type: string, data: object): ClusterEvent => ({ type, data: { clusterId: CLUSTER_ID, ...data } }) as unknown as ClusterEvent;
  it.each([
    ['of the cluster', unknown('ClusterPainted', {})],
    ['that somebody saw its credentials', unknown('CredentialsRevealed', {})],
    ['of a node', unknown('NodePainted', { nodeId: node(2).nodeId })],
    ['of the endpoint', unknown('EndpointPainted', {})],
    ['of an operation', unknown('OperationPaused', { operationId: 'op-x' })],
  ])('%s changes nothing', (_, fact) => {
    const before = existing(...servingCluster(), endpoint(), acceptedOperation('op-x', 'add-node'));
    expect(evolveCluster(before, fact)).toEqual(before);
  });
});

describe('the life of a node', () => {
  it('is reserved, provisioned, configured, active', () => {
    const history: ClusterEvent[] = [...requestedCluster(), reserved(1)];
    const step = (event?: ClusterEvent): unknown => {
      if (event !== undefined) history.push(event);
      return findNode(existing(...history), node(1).nodeId);
    };
    expect(step()).toEqual({ id: node(1).nodeId, name: node(1).name, ordinal: 1, role: 'primary', status: 'reserved', plan: 'SMALL-1C-1G' });
    expect(step({ type: 'NodeProvisioned', data: { ...about(1), address: '127.0.0.2', port: 5432 } })).toMatchObject({
      status: 'provisioned',
      address: '127.0.0.2',
      port: 5432,
    });
    expect(step({ type: 'NodeConfigured', data: about(1) })).toMatchObject({ status: 'configured', address: '127.0.0.2' });
    expect(step(activated(1))).toMatchObject({ status: 'active' });
  });
  it('is fenced and unfenced', () => {
    const fenced: ClusterEvent = { type: 'NodeFenced', data: { ...about(1), logPosition: '0/3000060' } };
    expect(statusOf(1, fenced)).toMatchObject({ role: 'primary', status: 'fenced' });
    expect(statusOf(1, fenced, { type: 'NodeUnfenced', data: about(1) })).toMatchObject({ role: 'primary', status: 'active' });
  });
  it('hands its role over and rejoins', () => {
    const promotion: ClusterEvent[] = [
      { type: 'NodeFenced', data: { ...about(1), logPosition: '0/3000060' } },
      { type: 'NodePromoted', data: { ...about(2), demotedId: node(1).nodeId } },
    ];
    expect(statusOf(2, ...promotion)).toMatchObject({ role: 'primary', status: 'active' });
    expect(statusOf(1, ...promotion)).toMatchObject({ role: 'replica', status: 'fenced' });
    const rejoined: ClusterEvent = { type: 'NodeRejoined', data: { ...about(1), upstreamId: node(2).nodeId, way: 'as-is' } };
    expect(statusOf(1, ...promotion, rejoined)).toMatchObject({ role: 'replica', status: 'active' });
  });
  it.each(['NodeReleased', 'NodeRemoved'] as const)('ends with %s, and its ordinal is never used again', (type) => {
    const cluster = existing(...servingCluster(), { type, data: about(3) });
    expect(cluster.nodes.map((other) => other.ordinal)).toEqual([1, 2]);
    expect(cluster.nodesEverReserved).toBe(3);
  });
});

describe('a drained node', () => {
  const drained: ClusterEvent = { type: 'NodeDrained', data: about(2) };
  it('is so until it is put back, or becomes the primary', () => {
    expect(statusOf(2, drained)).toMatchObject({ status: 'active', drained: true });
    const both = existing(...servingCluster(), drained, { type: 'NodeDrained', data: about(3) }, { type: 'NodeUndrained', data: about(3) });
    expect(both.nodes.map((each) => each.drained)).toEqual([undefined, true, undefined]);
    expect(statusOf(2, drained, { type: 'NodePromoted', data: { ...about(2), demotedId: node(1).nodeId } })).not.toHaveProperty('drained');
  });
  it('is as it was after a restart of its machine', () => {
    expect(statusOf(2, drained, { type: 'MachineKeysReplaced', data: about(2) })).toEqual(statusOf(2, drained));
    expect(statusOf(2, drained, { type: 'NodeRebooted', data: about(2) })).toEqual(statusOf(2, drained));
  });
  it('is not where clients of shards begin', () => {
    const shards = [...servingCluster({ mode: 'sharded', nodes: 2, replicasPerShard: 1 }), ...[1, 2].flatMap((ordinal): ClusterEvent[] => [{ type: 'NodeProvisioned', data: { ...about(ordinal), address: `127.0.0.${ordinal}`, port: 6379 } }, { type: 'ShardNodeJoined', data: about(ordinal) }])];
    expect(seedsOf(existing(...shards)).map(({ host }) => host)).toEqual(['127.0.0.1', '127.0.0.2']);
    expect(seedsOf(existing(...shards, drained)).map(({ host }) => host)).toEqual(['127.0.0.1']);
  });
});

const stopped: ClusterEvent = { type: 'ClusterStopped', data: { clusterId: CLUSTER_ID } };

describe('a stopped cluster', () => {
  it('knows who stopped last until it is started', () => {
    const cluster = existing(...servingCluster(), { type: 'ClusterStopped', data: { clusterId: CLUSTER_ID, lastNodeId: node(3).nodeId } });
    expect(cluster).toMatchObject({ status: 'stopped', lastStoppedId: node(3).nodeId });
    expect(evolveCluster(cluster, { type: 'ClusterStarted', data: { clusterId: CLUSTER_ID } })).toEqual(existing(...servingCluster()));
  });
});

describe('the mode', () => {
  it('becomes primary-replica with the second node', () => {
    const grown = [...servingCluster({ mode: 'single', nodes: 1 }), reserved(2), activated(2)];
    expect(existing(...grown).mode).toBe('single');
    expect(existing(...grown, { type: 'NodeAdded', data: about(2) }).mode).toBe('primary-replica');
  });
  it('becomes single with the last but one removed', () => {
    expect(existing(...servingCluster({ nodes: 2 }), { type: 'NodeRemoved', data: about(2) }).mode).toBe('single');
  });
});

const endpoint = (): ClusterEvent => ({
  type: 'EndpointProvisioned',
  data: { clusterId: CLUSTER_ID, machineId: 'c-orders-1-endpoint', address: '127.0.0.9', readWritePort: 5432, readOnlyPort: 5433 },
});

const routed: ClusterEvent = { type: 'EndpointRouted', data: { clusterId: CLUSTER_ID, readWriteNodeId: 'a', readOnlyNodeIds: ['b', 'c'] } };

describe('the endpoint', () => {
  it('is provisioned, routed, closed', () => {
    expect(existing(...servingCluster(), endpoint()).endpoint).toEqual({
      machineId: 'c-orders-1-endpoint',
      address: '127.0.0.9',
      readWritePort: 5432,
      readOnlyPort: 5433,
      readOnlyNodeIds: [],
    });
    expect(existing(...servingCluster(), endpoint(), routed).endpoint).toMatchObject({ readWriteNodeId: 'a', readOnlyNodeIds: ['b', 'c'] });
    expect(existing(...servingCluster(), endpoint(), routed, { type: 'EndpointClosed', data: { clusterId: CLUSTER_ID } }).endpoint).toBeUndefined();
  });
  it('is not made by a route', () => {
    expect(existing(...servingCluster(), routed).endpoint).toBeUndefined();
  });
});

describe('parameters', () => {
  const changed = (parameters: Record<string, string | null>): ClusterEvent => ({ type: 'ParametersChanged', data: { clusterId: CLUSTER_ID, parameters } });
  it('stay until they are changed, and are remembered when they are taken back', () => {
    expect(existing(...servingCluster()).parameters).toBeUndefined();
    expect(existing(...servingCluster(), changed({ jit: 'off', work_mem: '8MB' }), changed({ jit: null })).parameters).toEqual({ jit: null, work_mem: '8MB' });
  });
});

describe('who may connect', () => {
  const listed = (...allowlist: string[]): ClusterEvent => ({ type: 'AllowlistChanged', data: { clusterId: CLUSTER_ID, allowlist } });
  const enforced = (...missing: string[]): ClusterEvent => ({ type: 'AllowlistEnforced', data: { clusterId: CLUSTER_ID, missing } });
  it('is the last list, and everybody where that is empty', () => {
    expect(existing(...servingCluster({ allowlist: ['10.0.0.0/8'] })).allowlist).toEqual(['10.0.0.0/8']);
    expect(existing(...servingCluster(), listed('10.0.0.0/8'), listed('192.0.2.1')).allowlist).toEqual(['192.0.2.1']);
    expect(existing(...servingCluster(), listed('10.0.0.0/8'), listed())).toEqual(existing(...servingCluster()));
  });
  it('is remembered to be unknown to nodes that were away', () => {
    expect(existing(...servingCluster(), enforced('n')).withFormerRules).toEqual(['n']);
    expect(existing(...servingCluster(), enforced('n'), enforced())).toEqual(existing(...servingCluster()));
  });
});

describe('the lock', () => {
  it('is taken by an accepted operation', () => {
    const cluster = existing(...servingCluster(), acceptedOperation('op-2', 'add-node'));
    expect(cluster.busyWith).toEqual({ operationId: 'op-2', kind: 'add-node' });
    expect(cluster.operations['op-2']).toEqual({
      id: 'op-2',
      kind: 'add-node',
      requestHash: 'request of op-2',
      planHash: 'plan of op-2',
      outcome: 'running',
    });
  });
  const common = { clusterId: CLUSTER_ID, operationId: 'op-2', kind: 'add-node', durationMs: 5, step: 'verify', undone: [] } as const;
  it.each<[string, ClusterEvent]>([
    ['succeeded', succeeded('op-2', 'add-node')],
    ['failed', failed('op-2', 'add-node')],
    ['cancelled', { type: 'OperationCancelled', data: common }],
    ['undone', { type: 'OperationUndone', data: { ...common, cause: 'terminated' } }],
  ])('is freed when the operation has %s', (outcome, end) => {
    const cluster = existing(...servingCluster(), acceptedOperation('op-2', 'add-node'), end);
    expect(cluster.busyWith).toBeUndefined();
    expect(cluster.operations['op-2']?.outcome).toBe(outcome);
  });
  it('is not freed by the late end of another operation', () => {
    const cluster = existing(...servingCluster(), acceptedOperation('op-2', 'add-node'), failed('op-deploy', 'deploy-cluster'));
    expect(cluster.busyWith?.operationId).toBe('op-2');
    expect(cluster.operations['op-deploy']?.outcome).toBe('failed');
  });
  it('is not freed by the end of an operation that nobody accepted', () => {
    expect(existing(...servingCluster(), acceptedOperation('op-2', 'add-node'), succeeded('op-9', 'add-node')).busyWith?.operationId).toBe('op-2');
  });
});

describe('a cluster of great age', () => {
  const operations = Array.from({ length: 1_000 }, (_, index) => [acceptedOperation(`op-${index}x`, 'add-node'), succeeded(`op-${index}x`, 'add-node')]).flat();
  it('has a state that is no larger than that of a younger one', () => {
    const size = (count: number): number => JSON.stringify(existing(...servingCluster(), ...operations.slice(0, count))).length;
    expect(size(2_000)).toBeLessThan(size(200) * 1.1);
  });
  it('knows its newest operations', () => {
    const cluster = existing(...servingCluster(), ...operations, acceptedOperation('op-new', 'add-node'));
    expect(Object.keys(cluster.operations).slice(-2)).toEqual(['op-999x', 'op-new']);
  });
});

describe('states that the event store keeps', () => {
  /** Something of everything that can happen to a cluster. */
  const histories: ClusterEvent[][] = [
    [...servingCluster(), endpoint(), routed, acceptedOperation('op-2', 'promote-node'), { type: 'NodeFenced', data: { ...about(1), logPosition: '0/1' } }],
    [...servingCluster(), { type: 'NodePromoted', data: { ...about(2), demotedId: node(1).nodeId } }, { type: 'NodeRejoined', data: { ...about(1), upstreamId: node(2).nodeId, way: 'as-is' } }],
    [...servingCluster(), { type: 'NodeProvisioned', data: { ...about(3), address: '127.0.0.3', port: 5432 } }, { type: 'NodeRemoved', data: about(2) }, { type: 'NodeRemoved', data: about(3) }],
    [...servingCluster(), { type: 'NodeProvisioned', data: { ...about(3), address: '203.0.113.3', addresses: { bind: '0.0.0.0', peers: '10.0.0.3', clients: '203.0.113.3' }, port: 5432, workerHost: 'a' } }],
    [...servingCluster({ mode: 'sharded', nodes: 6, replicasPerShard: 1 }), { type: 'SlotsSpread', data: { clusterId: CLUSTER_ID, slots: [{ nodeId: node(1).nodeId, count: 5 }] } }],
    [...servingCluster(), { type: 'ParametersChanged', data: { clusterId: CLUSTER_ID, parameters: { jit: 'off' } } }, ...MIGRATION],
    [...servingCluster(), { type: 'NodeDrained', data: about(2) }, { type: 'MaintenanceBegan', data: { clusterId: CLUSTER_ID, subjectId: CLUSTER_ID, until: '2027-01-01T00:00:00.000Z' } }],
    [...servingCluster(), { type: 'SettingsChanged', data: { clusterId: CLUSTER_ID, maxLossBytes: 1 } }, { type: 'ClusterStopped', data: { clusterId: CLUSTER_ID, lastNodeId: node(3).nodeId } }],
    [...servingCluster(), { type: 'AllowlistChanged', data: { clusterId: CLUSTER_ID, allowlist: ['10.0.0.0/8'] } }, { type: 'AllowlistEnforced', data: { clusterId: CLUSTER_ID, missing: ['n'] } }],
    [...servingCluster({ mode: 'multi-primary' }), failed('op-deploy', 'deploy-cluster'), { type: 'ClusterDeleted', data: { clusterId: CLUSTER_ID } }],
  ];
  it('have the shape whose number they carry: if this fails, raise CLUSTER_FOLD.shape and write down both anew', () => {
    const digest = createHash('sha256').update(JSON.stringify(histories.map(foldCluster))).digest('hex').slice(0, 16);
    expect({ shape: CLUSTER_FOLD.shape, digest }).toEqual({ shape: 25, digest: '782902c38e3dd2cd' });
  });
  it('are made by the same rules', () => {
    const fold = (events: ClusterEvent[]): unknown => events.reduce((state, event) => CLUSTER_FOLD.evolve(state, event as never), CLUSTER_FOLD.initial);
    expect(histories.map(fold)).toEqual(histories.map(foldCluster));
  });
});

it('a node remembers its kept data, and its inspection until that ends', () => {
  const inspected = clusterFor('end-inspection');
  expect(existing(...inspected).nodes[1]).toMatchObject({ kept: KEPT, inspectionPort: 5452 });
  const later = existing(...inspected, { type: 'NodeRejoined', data: { ...about(2), upstreamId: node(1).nodeId, way: 'as-is' } }, { type: 'InspectionEnded', data: about(2) });
  expect(later).toEqual(existing(...clusterFor('inspect-node')));
});

describe('questions to the state', () => {
  const cluster = existing(...servingCluster());
  it('knows the primary and the replicas', () => {
    expect(primaryOf(cluster)?.id).toBe(node(1).nodeId);
    expect(replicasOf(cluster).map((replica) => replica.id)).toEqual([node(2).nodeId, node(3).nodeId]);
  });
  it('finds a node by id and by name', () => {
    expect(findNode(cluster, node(2).nodeId)?.ordinal).toBe(2);
    expect(findNode(cluster, node(3).name)?.ordinal).toBe(3);
    expect(findNode(cluster, 'pg-000000')).toBeUndefined();
  });
  it('throws where a serving cluster has no primary, since that is a bug', () => {
    expect(servingPrimaryOf(cluster).id).toBe(node(1).nodeId);
    expect(() => servingPrimaryOf(existing(...requestedCluster()))).toThrow('orders has no primary');
  });
});

describe('the word for the state', () => {
  const histories: [string, ClusterEvent[]][] = [
    ['deploying', requestedCluster()],
    ['running', servingCluster()],
    ['changing', [...servingCluster(), acceptedOperation('op-2', 'promote-node')]],
    ['failing-over', [...servingCluster(), acceptedOperation('op-2', 'fail-over-cluster')]],
    ['stopping', [...servingCluster(), acceptedOperation('op-2', 'stop-cluster')]],
    ['stopped', [...servingCluster(), stopped]],
    ['starting', [...servingCluster(), stopped, acceptedOperation('op-2', 'start-cluster')]],
    ['deleting', [...servingCluster(), stopped, acceptedOperation('op-2', 'delete-cluster')]],
    ['deleting', [...servingCluster(), acceptedOperation('op-2', 'delete-cluster')]],
    ['deleted', [...servingCluster(), acceptedOperation('op-2', 'delete-cluster'), { type: 'ClusterDeleted', data: { clusterId: CLUSTER_ID } }]],
  ];
  it.each(histories)('is %s', (word, history) => {
    expect(statusWord(existing(...history))).toBe(word);
  });
});
