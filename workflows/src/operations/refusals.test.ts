import { ABSENT_CLUSTER, decideOperation, foldCluster, NODES_MAX, type Cluster, type ClusterEvent, type ClusterShape, type DeployClusterInput, type OperationContext, type OperationRequest } from '@holdfast/domain';
import { acceptedOperation, CLUSTER_ID, clusterFor, deployInput, existing, failed, given, node, requestedCluster, reserved, servingCluster } from '../../../domain/src/cluster/cluster.test-support.js';
import type { AddNodeInput } from './nodes/add-node.js';
import { failOverCluster, planOperation } from './index.js';

const GROUP = { mode: 'multi-primary', nodes: 4 } as const;
const SHARDS = { mode: 'sharded', shards: 3, replicasPerShard: 1, nodes: 6 } as const;
const CONTEXT: OperationContext = { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: ['18'] } };
const IDS = { operationId: 'op-2', requestHash: 'body', planHash: 'hash' };
const DEPLOY: OperationRequest = { kind: 'deploy-cluster', input: deployInput() };
const ADD: OperationRequest = { kind: 'add-node', input: {} };
const promote = (ordinal: number, confirm = node(ordinal).name): OperationRequest => ({ kind: 'promote-node', input: { nodeId: node(ordinal).nodeId, confirm } });
const remove = (ordinal: number, confirm = node(ordinal).name): OperationRequest => ({ kind: 'remove-node', input: { nodeId: node(ordinal).nodeId, confirm } });
const unknownNode: OperationRequest = { kind: 'remove-node', input: { nodeId: 'pg-000000', confirm: 'pg-000000' } };
const configure = (input: object): OperationRequest => ({ kind: 'configure-cluster', input });
const deletion = (confirm = 'orders', more = {}): OperationRequest => ({ kind: 'delete-cluster', input: { confirm, ...more } });

/** As the command handler does it: plan, then decide. */
const ask =
  (request: OperationRequest, ids = IDS) =>
  (cluster: Cluster) => {
    const result = planOperation(cluster, request, CONTEXT);
    return result.planned ? decideOperation(cluster, request, CONTEXT, result.plan, ids) : { accepted: false as const, refusal: result.refusal };
  };

const deleted: ClusterEvent = { type: 'ClusterDeleted', data: { clusterId: CLUSTER_ID } };
const raised: ClusterEvent = { type: 'ParametersChanged', data: { clusterId: CLUSTER_ID, parameters: { max_connections: '300' } } };
const drain = (ordinal: number, more: object = {}): OperationRequest => ({ kind: 'drain-node', input: { nodeId: node(ordinal).nodeId, ...more } });
const undrain = (ordinal: number): OperationRequest => ({ kind: 'undrain-node', input: { nodeId: node(ordinal).nodeId } });
const reboot = (ordinal: number, more: object = {}): OperationRequest => ({ kind: 'reboot-node', input: { nodeId: node(ordinal).nodeId, ...more } });
const stop: OperationRequest = { kind: 'stop-cluster', input: { confirm: 'orders' } };
const start: OperationRequest = { kind: 'start-cluster', input: {} };
const stopped: ClusterEvent = { type: 'ClusterStopped', data: { clusterId: CLUSTER_ID } };
const drained = (ordinal: number): ClusterEvent => ({ type: 'NodeDrained', data: { clusterId: CLUSTER_ID, nodeId: node(ordinal).nodeId } });
const isProtected: ClusterEvent = { type: 'SettingsChanged', data: { clusterId: CLUSTER_ID, terminationProtection: true } };

it.each([
  [{}, { replace: node(2).name }, 'conflict', 'no-replacement-here'],
  [SHARDS, { replace: node(1).name }, 'conflict', 'node-is-primary'],
  [SHARDS, { replace: node(2).name, shard: 1 }, 'invalid', 'replace-or-shard'],
  [GROUP, { replace: '' }, 'not-found', 'unknown-node'],
] as const)('a replacement in %j with %j is refused', (shape, input, kind, code) => {
  given(...servingCluster(shape)).when(ask({ kind: 'add-node', input })).thenRefused(kind, code);
});

it.each([1, 2])('node %i of a synchronous shard of two is not rebooted, since the shard would refuse writes', (ordinal) => {
  given(...servingCluster({ mode: 'sharded', nodes: 6, replication: 'sync' })).when(ask({ kind: 'reboot-node', input: { nodeId: node(ordinal).nodeId } })).thenRefused('conflict', 'no-other-node');
});

describe('a resync', () => {
  it.each([
    [GROUP, { copy: true }, 'invalid', 'copy-needs-node'],
    [SHARDS, { node: node(1).name }, 'conflict', 'not-a-replica'],
    [{ mode: 'single', nodes: 1 }, {}, 'conflict', 'no-replica'],
    [{}, { node: node(1).name }, 'conflict', 'not-a-replica'],
    [{}, { node: '' }, 'not-found', 'unknown-node'],
    [{}, { copy: true, checkOnly: true }, 'invalid', 'copy-compares-nothing'],
    [{}, { confirm: 'other' }, 'invalid', 'wrong-confirmation'],
  ] as const)('of %j with %j is refused', (shape, input, kind, code) => {
    given(...servingCluster(shape)).when(ask({ kind: 'resync-cluster', input: { confirm: 'orders', ...input } })).thenRefused(kind, code);
  });
});

describe('a renewal of certificates', () => {
  const RENEW: OperationRequest = { kind: 'renew-certificates', input: {} };
  const SHARDED = servingCluster({ ...SHARDS, engine: 'valkey', version: '9' });
  const about = { clusterId: CLUSTER_ID, nodeId: node(1).nodeId };
  const certified: ClusterEvent = { type: 'NodeCertified', data: { ...about, issuedAt: '2027-01-01T00:00:00.000Z', expiresAt: '2027-04-01T00:00:00.000Z', names: [], onlyEncrypted: true } };
  it('is refused where members or clients would be shut out', () => {
    given(...servingCluster({ ...GROUP, engine: 'mariadb', version: '10.11' })).when(ask(RENEW)).thenRefused('conflict', 'no-encryption');
    given(...SHARDED).when(ask(RENEW)).thenRefused('conflict', 'no-encryption');
  });
  it('only replaces what a stopped cluster has', () => {
    const stopped: ClusterEvent[] = [...servingCluster({ mode: 'single', nodes: 1 }), { type: 'ClusterStopped', data: { clusterId: CLUSTER_ID } }];
    given(...stopped).when(ask(RENEW)).thenRefused('conflict', 'cluster-stopped');
    given(...stopped, certified).when(ask({ ...RENEW, input: { refuseClear: true } })).thenRefused('conflict', 'cluster-stopped');
    expect(given(...stopped, certified).when(ask(RENEW)).thenState()).toMatchObject({ busyWith: { kind: RENEW.kind } });
  });
  it('is accepted for others, also for those that have no certificates yet', () => {
    for (const history of [servingCluster(), servingCluster({ ...GROUP, engine: 'mysql', version: '9.7' }), [...SHARDED, certified]]) expect(given(...history).when(ask(RENEW)).thenState()).toMatchObject({ busyWith: { kind: RENEW.kind } });
  });
});

describe('an accepted operation', () => {
  it.each<[string, OperationRequest, ClusterEvent[]]>([
    ['add-node', ADD, servingCluster()],
    ['add-node to a single node', ADD, servingCluster({ mode: 'single', nodes: 1 })],
    ['add-node of another size', { kind: 'add-node', input: { plan: 'MEDIUM-2C-4G' } }, servingCluster()],
    ['promote-node', promote(2), servingCluster()],
    ['promote-node by name', { kind: 'promote-node', input: { nodeId: node(2).name, confirm: node(2).name } }, servingCluster()],
    ['remove-node', remove(3), servingCluster()],
    ['remove-node of the last asynchronous replica', remove(2), servingCluster({ nodes: 2 })],
    ['remove-node of one of two synchronous replicas', remove(3), servingCluster({ replication: 'sync' })],
    ['configure-cluster', configure({ set: { max_connections: '300', work_mem: '8MB' }, unset: ['jit'] }), servingCluster()],
    ["configure-cluster back to Holdfast's value", configure({ unset: ['fsync'] }), servingCluster()],
    ['configure-cluster without a change', configure({}), servingCluster()],
    ['drain-node', drain(2), servingCluster()],
    ['drain-node of a primary', drain(1, { graceMs: 0 }), servingCluster()],
    ['undrain-node', undrain(2), [...servingCluster(), drained(2)]],
    ['reboot-node', reboot(1), servingCluster()],
    ['reboot-node of a single node whose clients may wait', reboot(1, { allowDowntime: true }), servingCluster({ mode: 'single', nodes: 1 })],
    ['reboot-node of one of two synchronous replicas', reboot(2), servingCluster({ replication: 'sync' })],
    ['stop-cluster', stop, servingCluster()],
    ['start-cluster', start, [...servingCluster(), stopped]],
    ['delete-cluster of a stopped cluster', { kind: 'delete-cluster', input: { confirm: 'orders', skipLastBackup: true } }, [...servingCluster(), stopped]],
    ['restrict-access', { kind: 'restrict-access', input: { allow: ['203.0.113.0/24'] } }, servingCluster()],
    ['rotate-credentials after a leak in a grace period', { kind: 'rotate-credentials', input: { graceMs: 0 } }, clusterFor('retire-credentials')],
    ['rotate-credentials of the other login in a grace period', { kind: 'rotate-credentials', input: { login: 'administrator' } }, clusterFor('retire-credentials')],
    ['delete-cluster', deletion(), servingCluster()],
    ['delete-cluster of a half deployed cluster', deletion(), [...requestedCluster(), reserved(1), failed('op-deploy', 'deploy-cluster')]],
  ])('%s takes the lock', (_, request, history) => {
    const cluster = given(...history).when(ask(request)).thenState();
    expect(cluster).toMatchObject({ busyWith: { operationId: 'op-2', kind: request.kind } });
  });
  it('of a deployment makes the cluster first', () => {
    const decision = ask(DEPLOY)(ABSENT_CLUSTER);
    expect(decision.accepted && decision.events.map((event) => event.type)).toEqual(['ClusterRequested', 'OperationAccepted']);
    expect(given().when(ask(DEPLOY)).thenState()).toMatchObject({ status: 'deploying', name: 'orders', busyWith: { operationId: 'op-2' } });
  });
  it('of a deployment may reuse the name of a deleted cluster', () => {
    expect(given(...servingCluster(), deleted).when(ask(DEPLOY)).thenState()).toMatchObject({ status: 'deploying' });
  });
  it('carries its input, its plan and both digests', () => {
    const decision = ask(remove(3))(foldCluster(servingCluster()));
    expect(decision).toMatchObject({
      events: [{ data: { ...IDS, clusterId: CLUSTER_ID, kind: 'remove-node', input: remove(3).input, plan: { kind: 'remove-node' } } }],
    });
  });
});

describe('a refused operation', () => {
  it.each<[string, 'invalid' | 'conflict' | 'not-found', string, OperationRequest, ClusterEvent[]]>([
    ['no such cluster', 'not-found', 'unknown-cluster', ADD, []],
    ['a deleted cluster', 'conflict', 'cluster-deleted', deletion(), [...servingCluster(), deleted]],
    ['a pool for MariaDB', 'conflict', 'no-pool', { kind: 'enable-pool', input: {} }, servingCluster({ engine: 'mariadb', version: '10.11' })],
    ['no pool to disable', 'conflict', 'no-pool', { kind: 'disable-pool', input: { confirm: 'orders' } }, servingCluster()],
    ['a second rotation in a grace period', 'conflict', 'rotation-unfinished', { kind: 'rotate-credentials', input: {} }, clusterFor('retire-credentials')],
    ['a reset of a password in a grace period', 'conflict', 'rotation-unfinished', configure({ resetPassword: 'application' }), clusterFor('retire-credentials')],
    ['a grace period of 31 days', 'invalid', 'grace-too-long', { kind: 'rotate-credentials', input: { graceMs: 31 * 86_400_000 } }, servingCluster()],
    ['a retirement without a rotation', 'conflict', 'nothing-to-retire', { kind: 'retire-credentials', input: {} }, servingCluster()],
    ['a name in use', 'conflict', 'name-in-use', DEPLOY, servingCluster()],
    ['a size nobody has', 'invalid', 'unknown-plan', { kind: 'add-node', input: { plan: 'HUGE' } }, servingCluster()],
    ['a full cluster', 'conflict', 'too-many-nodes', ADD, servingCluster({ nodes: NODES_MAX })],
    ['an unknown node to promote', 'not-found', 'unknown-node', { kind: 'promote-node', input: { nodeId: 'pg-000000', confirm: 'pg-000000' } }, servingCluster()],
    ['a node of another cluster to promote', 'not-found', 'unknown-node', { kind: 'promote-node', input: { nodeId: 'c-bills-1-n2', confirm: 'x' } }, servingCluster()],
    ['the primary to promote', 'conflict', 'already-primary', promote(1), servingCluster()],
    ['a replica that is not active to promote', 'conflict', 'node-not-active', promote(4), [...servingCluster(), reserved(4)]],
    ['another name typed to promote', 'invalid', 'wrong-confirmation', promote(2, 'pg-2'), servingCluster()],
    ['an unknown node to remove', 'not-found', 'unknown-node', unknownNode, servingCluster()],
    ['the primary to remove', 'conflict', 'node-is-primary', remove(1), servingCluster()],
    ['the last synchronous replica to remove', 'conflict', 'last-sync-replica', remove(2), servingCluster({ nodes: 2, replication: 'sync' })],
    [
      'the last active synchronous replica to remove',
      'conflict',
      'last-sync-replica',
      remove(2),
      [...servingCluster({ nodes: 2, replication: 'sync' }), reserved(3)],
    ],
    ['another name typed to remove', 'invalid', 'wrong-confirmation', remove(2, 'orders'), servingCluster()],
    ['another name typed to delete', 'invalid', 'wrong-confirmation', deletion('Orders'), servingCluster()],
    ['machines of no single computer as lost with it', 'invalid', 'no-host', deletion('orders', { hostIsGone: true }), servingCluster()],
    ['a name that no parameter can have', 'invalid', 'invalid-parameter', configure({ set: { 'work mem': '1MB' } }), servingCluster()],
    ['a parameter in two spellings', 'invalid', 'invalid-parameter', configure({ set: { TimeZone: 'UTC', timezone: 'CET' } }), servingCluster()],
    ["a parameter that is Holdfast's own, in another spelling", 'invalid', 'parameter-refused', configure({ set: { Archive_Command: 'x' } }), servingCluster()],
    ["a parameter that is Holdfast's own", 'invalid', 'parameter-refused', configure({ set: { fsync: 'off' } }), servingCluster()],
    ['a variable that is not open to users', 'invalid', 'parameter-refused', configure({ set: { sync_binlog: '0' } }), servingCluster({ engine: 'mysql', version: '9.7' })],
    ['a setting that is not open to users', 'invalid', 'parameter-refused', configure({ unset: ['appendonly'] }), servingCluster({ engine: 'valkey', version: '9' })],
    ['a parameter that is both set and unset', 'invalid', 'set-and-unset', configure({ set: { jit: 'on' }, unset: ['jit'] }), servingCluster()],
    ['too few connections for Holdfast itself', 'invalid', 'parameter-refused', configure({ set: { max_connections: '10' } }), [...servingCluster(), raised]],
    ['a value that the server would refuse', 'invalid', 'parameter-refused', configure({ set: { work_mem: '16 apples' } }), servingCluster()],
    ['a restart that no parameter of the engine needs', 'invalid', 'no-restart', configure({ restart: true }), servingCluster({ engine: 'valkey', version: '9' })],
    ['too many parameters', 'invalid', 'too-many-parameters', configure({ unset: Array.from({ length: 201 }, (_, at) => `p${at}`) }), servingCluster()],
    ['a cluster that is stopped', 'conflict', 'cluster-stopped', ADD, [...servingCluster(), stopped]],
    ['a cluster that is stopped already', 'conflict', 'cluster-stopped', stop, [...servingCluster(), stopped]],
    ['a cluster to start that runs', 'conflict', 'not-stopped', start, servingCluster()],
    ['a drained node to drain', 'conflict', 'already-drained', drain(2), [...servingCluster(), drained(2)]],
    ['a drained node to promote', 'conflict', 'node-drained', promote(2), [...servingCluster(), drained(2)]],
    ['a node to drain that does not serve yet', 'conflict', 'node-not-active', drain(4), [...servingCluster(), reserved(4)]],
    ['a primary to drain whose replicas are drained', 'conflict', 'no-other-node', drain(1), [...servingCluster({ nodes: 2 }), drained(2)]],
    ['days of grace for clients', 'invalid', 'invalid-grace', drain(2, { graceMs: 1e9 }), servingCluster()],
    ['a node to put back that is not drained', 'conflict', 'not-drained', undrain(2), servingCluster()],
    ['a node to restart that does not serve yet', 'conflict', 'node-not-active', reboot(4), [...servingCluster(), reserved(4)]],
    ['a single node to restart', 'conflict', 'no-other-node', reboot(1), servingCluster({ mode: 'single', nodes: 1 })],
    ['the last synchronous replica to restart', 'conflict', 'no-other-node', reboot(2), servingCluster({ nodes: 2, replication: 'sync' })],
    ['a primary to restart that commits would wait for as a replica', 'conflict', 'no-other-node', reboot(1), servingCluster({ nodes: 2, replication: 'sync' })],
    ['an unknown node to leave out of a repair', 'not-found', 'unknown-node', { kind: 'repair-cluster', input: { leaveOut: ['pg-000000'] } }, servingCluster()],
    ['a member to leave out of a repair', 'invalid', 'group-is-whole', { kind: 'repair-cluster', input: { leaveOut: [node(2).name] } }, servingCluster(GROUP)],
    ['addresses to update where none change', 'invalid', 'addresses-are-fixed', { kind: 'repair-cluster', input: { addressesOnly: true } }, servingCluster()],
    ['a protected cluster to delete', 'conflict', 'termination-protected', deletion(), [...servingCluster(), isProtected]],
  ])('says %s', (_, kind, code, request, history) => {
    given(...history).when(ask(request)).thenRefused(kind, code);
  });

  it('names the operation that deploys', () => {
    const { extra } = given(...requestedCluster()).when(ask(ADD)).thenRefused('conflict', 'cluster-not-running');
    expect(extra).toEqual({ operationId: 'op-deploy' });
    expect(given(...requestedCluster()).when(ask(DEPLOY)).thenRefused('conflict', 'name-in-use').extra).toEqual({ operationId: 'op-deploy' });
  });
  it('names none where none runs', () => {
    const half = [...requestedCluster(), failed('op-deploy', 'deploy-cluster')];
    expect(given(...half).when(ask(ADD)).thenRefused('conflict', 'cluster-not-running').extra).toEqual({});
  });
  it('names the operation that holds the lock', () => {
    const busy = [...servingCluster(), acceptedOperation('op-1', 'promote-node')];
    expect(given(...busy).when(ask(ADD)).thenRefused('conflict', 'cluster-busy').extra).toEqual({ operationId: 'op-1' });
  });
  it('keeps the code of a single fault, and tells several together', () => {
    const one: OperationRequest = { kind: 'deploy-cluster', input: deployInput({ nodes: 100 }) };
    const two: OperationRequest = { kind: 'deploy-cluster', input: deployInput({ nodes: 100, engine: 'oracle' }) };
    expect(given().when(ask(one)).thenRefused('invalid', 'invalid-node-count').extra?.['errors']).toHaveLength(1);
    expect(given().when(ask(two)).thenRefused('invalid', 'invalid-request').extra?.['errors']).toHaveLength(2);
  });
  it('names the field of a wrong confirmation', () => {
    const { extra } = given(...servingCluster()).when(ask(deletion('x'))).thenRefused('invalid', 'wrong-confirmation');
    expect(extra?.['errors']).toEqual([{ field: 'confirm', code: 'wrong-confirmation', detail: 'Expected orders.' }]);
  });
});

const add = (input: AddNodeInput): OperationRequest => ({ kind: 'add-node', input });
const removeWith = (ordinal: number, more: { wholeShard?: boolean; lost?: boolean }): OperationRequest => ({ kind: 'remove-node', input: { ...remove(ordinal).input, ...more } });
const asked = (request: OperationRequest, shape: Partial<DeployClusterInput>, ...more: ClusterEvent[]) => planOperation(existing(...servingCluster(shape), ...more), request, CONTEXT);

describe('a change of a cluster of another mode', () => {
  it.each<[string, Partial<DeployClusterInput>, OperationRequest]>([
    ['one member more', GROUP, add({})],
    ['one member fewer', GROUP, remove(1)],
    ['one of three members that is lost', { ...GROUP, nodes: 3 }, removeWith(2, { lost: true })],
    ['a replica of a shard', SHARDS, add({ shard: 2 })],
    ['a shard', SHARDS, add({ newShard: true, plan: 'MEDIUM-2C-4G' })],
    ['a switchover within a shard', SHARDS, promote(2)],
    ['one of two replicas of a shard less', { ...SHARDS, replicasPerShard: 2, nodes: 9 }, remove(2)],
    ['a shard less, named by its primary', { ...SHARDS, shards: 4, nodes: 8 }, removeWith(3, { wholeShard: true })],
    ['a shard less, named by its replica', { ...SHARDS, shards: 4, nodes: 8 }, removeWith(4, { wholeShard: true })],
    ['the end of a group', GROUP, { kind: 'delete-cluster', input: { confirm: 'orders' } }],
    ['parameters of a group', GROUP, configure({ set: { max_connections: '200' } })],
    ['parameters of shards', { ...SHARDS, engine: 'valkey', version: '9' }, configure({ set: { hz: '20' } })],
    ['the end of shards', SHARDS, { kind: 'delete-cluster', input: { confirm: 'orders' } }],
  ])('has a plan: %s', (_, shape, request) => {
    expect(asked(request, shape)).toMatchObject({ planned: true, plan: { kind: request.kind } });
  });

  it.each<[string, string, string, Partial<DeployClusterInput>, OperationRequest]>([
    ['a node of an engine that cannot add one while it serves', 'conflict', 'add-node-not-built', { engine: 'scylladb', version: '6' }, add({})],
    ['a node of an unheard-of size', 'invalid', 'unknown-plan', SHARDS, add({ shard: 1, plan: 'HUGE' })],
    ['a member to promote', 'conflict', 'all-members-write', GROUP, promote(2)],
    ['the third member to remove', 'conflict', 'too-few-members', { ...GROUP, nodes: 3 }, remove(2)],
    ['one of two members that is lost', 'conflict', 'quorum-lost', { ...GROUP, nodes: 2 }, removeWith(2, { lost: true })],
    ['a lost node of a shard', 'invalid', 'lost-not-in-mode', SHARDS, removeWith(2, { lost: true })],
    ['a lost member whose name was not typed', 'invalid', 'wrong-confirmation', GROUP, { kind: 'remove-node', input: { nodeId: node(2).nodeId, confirm: 'orders', lost: true } }],
    ['a shard for a group', 'invalid', 'shards-not-in-mode', GROUP, add({ shard: 1 })],
    ['a new shard for replicas', 'invalid', 'shards-not-in-mode', {}, add({ newShard: true })],
    ['a whole shard of a group to remove', 'invalid', 'shards-not-in-mode', GROUP, removeWith(1, { wholeShard: true })],
    ['a node without a shard', 'invalid', 'shard-or-new-shard', SHARDS, add({})],
    ['a shard and a new one', 'invalid', 'shard-or-new-shard', SHARDS, add({ shard: 1, newShard: true })],
    ['a shard that is not there', 'not-found', 'unknown-shard', SHARDS, add({ shard: 4 })],
    ['a shard that does not fit', 'conflict', 'too-many-nodes', { ...SHARDS, shards: 5, replicasPerShard: 2, nodes: 15 }, add({ newShard: true })],
    ['the primary of a shard to promote', 'conflict', 'already-primary', SHARDS, promote(3)],
    ['the primary of a shard to remove', 'conflict', 'node-is-primary', SHARDS, remove(3)],
    ['the last replica of a shard to remove', 'conflict', 'last-shard-replica', SHARDS, remove(4)],
    ['the third shard to remove', 'conflict', 'too-few-shards', SHARDS, removeWith(3, { wholeShard: true })],
  ])('is refused: %s', (_, kind, code, shape, request) => {
    expect(asked(request, shape)).toMatchObject({ planned: false, refusal: { kind, code } });
  });
  it('counts only members that serve', () => {
    const lost: ClusterEvent = { type: 'NodeProvisioned', data: { clusterId: CLUSTER_ID, nodeId: node(4).nodeId, address: '127.0.0.4', port: 1 } };
    expect(asked(remove(1), GROUP, lost)).toMatchObject({ planned: false, refusal: { code: 'too-few-members' } });
  });
  it('tells everybody what all members do', () => {
    const refusal = asked(promote(2), GROUP);
    expect(!refusal.planned && refusal.refusal.detail).toMatch(/orders.*none to promote/);
  });
});

describe('termination protection', () => {
  const switched = (terminationProtection: boolean) => ({ type: 'SettingsChanged', data: { clusterId: CLUSTER_ID, terminationProtection }, at: '2027-01-01T00:00:00.000Z', meta: { actor: 'token:ana', reason: 'live', correlationId: '' } }) as unknown as ClusterEvent;
  it('says in a refused deletion, and in the plan of one, who has switched it', () => {
    const note = '(token:ana, 2027-01-01T00:00:00.000Z: live)';
    expect(given(...servingCluster(), switched(true)).when(ask(deletion())).thenRefused('conflict', 'termination-protected').detail).toContain(note);
    expect(asked(deletion(), {}, switched(true), switched(false))).toMatchObject({
      plan: { warnings: [expect.any(String), expect.stringContaining(`switched off ${note}`)] },
    });
  });
});

describe('a primary that is restarted', () => {
  it('is replaced first, and where nobody can take over the plan says that clients wait', () => {
    const steps = (result: ReturnType<typeof asked>): unknown => result.planned && result.plan.steps.map(({ name }) => name);
    expect(steps(asked(reboot(1), {}))).toEqual(expect.arrayContaining(['promote', 'restart-machine']));
    const single = asked(reboot(1, { allowDowntime: true }), { mode: 'single', nodes: 1 });
    expect(steps(single)).not.toContain('promote');
    expect(single).toMatchObject({ plan: { expectedWritePauseMs: 60_000, warnings: [expect.stringContaining('clients can neither read nor write orders')] } });
  });
});

describe('a failover', () => {
  const whyNotNow = (cluster: ClusterShape, input: object, condition: 'healthy' | 'unreachable'): string | undefined =>
    failOverCluster.whyNotNow?.({ cluster, input }, cluster.nodes.map(({ id }) => ({ nodeId: id, condition, evidence: '', since: '' })));
  it('is told to be useless while the primary serves, before anybody begins it', () => {
    const [cluster, shards] = [existing(...servingCluster()), existing(...servingCluster(SHARDS))];
    expect(whyNotNow(cluster, {}, 'healthy')).toContain(`${node(1).name} is up.`);
    expect(whyNotNow(shards, { shard: 2 }, 'healthy')).toContain(`${shards.nodes[2]?.name} is up.`);
    expect(whyNotNow(cluster, {}, 'unreachable')).toBeUndefined();
  });
});
