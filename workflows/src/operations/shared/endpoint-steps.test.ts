import type { ClusterEvent, DeployClusterInput, OperationPlan } from '@holdfast/domain';
import { CLUSTER_ID, clusterFor, existing, node } from '../../../../domain/src/cluster/cluster.test-support.js';
import { heldBy, idOf, MOVING, onNodes } from '../../../../domain/src/cluster/endpoint.test-support.js';
import { endpointLike } from './endpoint-steps.js';
import { planOperation, type PlanResult } from '../index.js';

const clusterId = CLUSTER_ID;
const CONTEXT = { clusterId, generation: 1, offer: { engineVersions: ['18'] } };
const about = (ordinal: number): object => ({ nodeId: idOf(ordinal), confirm: node(ordinal).name });
const drained = (ordinal: number): ClusterEvent => ({ type: 'NodeDrained', data: { clusterId, nodeId: idOf(ordinal) } });
const fenced = (ordinal: number): ClusterEvent => ({ type: 'NodeFenced', data: { clusterId, nodeId: idOf(ordinal) } });
const WITHOUT_ADDRESS: ClusterEvent[] = [...onNodes(), { type: 'EndpointChosen', data: { clusterId, onNodes: {} } }];

const ask = (kind: string, input: object, later: readonly ClusterEvent[], shape: Partial<DeployClusterInput> = {}): PlanResult =>
  planOperation(existing(...clusterFor(kind, { provider: 'ssh', ...shape }), ...later), { kind, input: { confirm: 'orders', ...input } }, CONTEXT);

const planOf = (...asked: Parameters<typeof ask>): OperationPlan => {
  const result = ask(...asked);
  if (!result.planned) throw new Error(result.refusal.detail);
  return result.plan;
};
const stepsOf = (...asked: Parameters<typeof ask>): string => planOf(...asked).steps.reduce((names, { name }) => `${names} ${name}`.trim(), '');
const warningsOf = (...asked: Parameters<typeof ask>): string => planOf(...asked).warnings.join('\n');

describe('an address that follows the primary', () => {
  const chosen = (onNodes: object): ClusterEvent => ({ type: 'EndpointChosen', data: { clusterId, onNodes } });
  const following = [...onNodes(1, 2), chosen({ address: MOVING, addressOn: 'primary' })];
  const byDefault = [...onNodes(1, 2), chosen({ address: MOVING, addressOn: 'primary-by-default' })];
  const pooled: ClusterEvent[] = [...following, { type: 'PoolOpened', data: { clusterId, port: 6432 } }];

  it.each([
    ['promote-node', about(2)],
    ['drain-node', about(1)],
    ['reboot-node', about(1)],
    ['reboot-cluster', {}],
    ['update-cluster', {}],
  ])('moves once in %s, within the pause of the switchover', (kind, input) => {
    expect(stepsOf(kind, input, pooled)).toMatch(/move-address fence-primary .* settle-endpoint/);
    expect(warningsOf(kind, input, pooled).match(/drop once|stay connected|get 5 s/g)).toEqual(['drop once', 'get 5 s']);
    expect(planOf(kind, input, pooled).expectedWritePauseMs).toBe(planOf('promote-node', about(2), pooled).expectedWritePauseMs);
  });

  it('moves after the pause if a cloud moves it', () => {
    const later = [...pooled, chosen({ address: MOVING, isFromCloud: true, addressOn: 'primary' })];
    expect(stepsOf('promote-node', about(2), later)).toMatch(/prepare-switchover fence-primary .* settle-endpoint/);
    expect(warningsOf('promote-node', about(2), later)).toMatch(/afterwards.*are cut off/);
  });

  it('is recorded only after the move, and refuses no move that earlier releases accepted', () => {
    expect(stepsOf('move-endpoint', { addressOn: 'primary' }, onNodes(2))).toBe('move-endpoint record-choice confirm-routing');
    expect(planOf('move-endpoint', { to: idOf(1) }, byDefault).expectedWritePauseMs).toBe(0);
    for (const kind of ['move-endpoint', 'enable-pool']) expect(warningsOf(kind, {}, byDefault)).toContain('stops following the primary');
    expect(JSON.stringify(ask('move-endpoint', { addressOn: 'primary', to: idOf(3) }, onNodes(2)))).toContain('contradicting-fields');
  });

  it('is inherited by a copy if it was chosen, as is the opposite', () => {
    const like = (later: ClusterEvent[]) => endpointLike(existing(...clusterFor('add-node', { provider: 'ssh' }), ...later), { address: '10.0.0.101' });
    expect([following, byDefault, onNodes()].map((later) => like(later).addressOn)).toEqual(['primary', undefined, 'replica']);
  });
});

describe('an endpoint on nodes', () => {
  it.each([
    ['promote-node', about(3), 'stay connected'],
    ['resize-cluster', { plan: 'LARGE-4C-8G' }, 'unpooled,stay connected'],
    ['update-cluster', {}, 'unpooled,stay connected,only if,drop once'],
    ['reboot-cluster', {}, 'unpooled,stay connected,drop once'],
    ['reboot-node', about(1), 'stay connected'],
    ['reboot-node', about(2), 'read from,drop once'],
    ['reboot-node', about(3), 'read from'],
  ])('with a pool on a replica, says what clients see of %s %j', (kind, input, said) => {
    const warnings = warningsOf(kind, input, [...onNodes(2), { type: 'PoolOpened', data: { clusterId, port: 6432 } }]);
    expect(warnings.match(/unpooled|read from|stay connected|only if|drop once/g)?.join()).toBe(said);
  });

  it.each([
    ['the holder', onNodes(2), 2, 'move-endpoint leave-endpoint stop-server'],
    ['the grantor', onNodes(1, 2), 2, 'move-leases leave-endpoint stop-server'],
    ['a drained grantor', [...onNodes(1, 2), drained(2)], 2, 'move-leases stop-server restart-machine start-server check-server open-endpoint'],
    ['a primary that is the holder', onNodes(1, 2), 1, 'verify move-endpoint stop-server'],
  ])('leaves %s before it is rebooted', (_, later, ordinal, steps) => {
    expect(stepsOf('reboot-node', about(ordinal), later)).toContain(steps);
  });

  it.each(['reboot-node', 'drain-node', 'remove-node'])('is moved by %s only from its holder, with a warning', (kind) => {
    expect(warningsOf(kind, about(2), onNodes(2))).toContain(`drop once; clients reconnect to ${MOVING}.`);
    expect(planOf(kind, about(2), onNodes(2)).expectedWritePauseMs).toBeGreaterThan(0);
    expect(stepsOf(kind, about(2), onNodes(2))).toContain('move-endpoint');
    expect(planOf(kind, about(3), onNodes(2))).toEqual(planOf(kind, about(3), []));
  });

  it('can be replaced although the last check of a switchover waits for its lost holder', () => {
    const verifyOf = (later: readonly ClusterEvent[]) => planOf('promote-node', about(3), later).steps.find(({ name }) => name === 'verify');
    expect([verifyOf(onNodes(2))?.dispensable, verifyOf([])?.dispensable]).toEqual([true, undefined]);
  });

  it('stays on a single node that is rebooted', () => {
    const later = [...onNodes().slice(0, 1), heldBy(1, 'EndpointProvisioned')];
    const { steps } = planOf('reboot-node', { ...about(1), allowDowntime: true }, later, { mode: 'single', nodes: 1 });
    expect(steps[0]).toMatchObject({ name: 'leave-endpoint', title: expect.stringContaining('since it holds the endpoint') });
  });

  it('leaves a drained replica, which still grants leases if no other can', () => {
    expect(stepsOf('drain-node', about(2), onNodes(2))).toBe('wait-for-clients set-aside move-endpoint');
    expect(stepsOf('drain-node', about(2), [...onNodes(2), fenced(3)])).toBe('wait-for-clients set-aside move-endpoint grant-leases');
  });

  it('is not on the replica that takes over from a drained primary, if there is another', () => {
    expect(planOf('drain-node', about(1), onNodes(2)).steps.find(({ name }) => name === 'promote')?.nodes).toEqual([node(3).name]);
    expect(warningsOf('promote-node', about(2), onNodes(2))).toContain('keeps the endpoint');
  });

  it('leaves a replica that may be aligned, and nodes that are set aside', () => {
    expect(stepsOf('resync-cluster', {}, onNodes(2))).toContain('compare move-endpoint withdraw-replica-1');
    expect(stepsOf('resync-cluster', { node: idOf(3) }, onNodes(2))).not.toContain('move-endpoint');
    expect(stepsOf('resync-cluster', { checkOnly: true }, onNodes(2))).not.toContain('move-endpoint');
    expect(stepsOf('restore-in-place', { backup: 'b-1', backupAt: '2027-01-01T03:00:00.000Z' }, onNodes(2))).toContain('swap-nodes move-endpoint');
    expect(stepsOf('revert-restore', {}, onNodes(5))).toContain('swap-nodes move-endpoint');
    expect(warningsOf('revert-restore', {}, WITHOUT_ADDRESS)).toContain('clients need the addresses of the other nodes');
  });

  it('is inherited by a restored cluster, without its address', () => {
    const source = existing(...clusterFor('add-node', { provider: 'ssh' }), ...onNodes());
    expect(endpointLike(source, {})).toEqual({ endpoint: 'nodes' });
    expect(endpointLike(source, { dnsName: 'Copy.example.com.' })).toEqual({ endpoint: 'nodes', dnsName: 'copy.example.com' });
    expect([endpointLike(source, {}, 'local'), endpointLike(existing(...clusterFor('add-node')), {})]).toEqual([{}, {}]);
  });

  it('needs no grantor while the cluster is stopped, and no machine of its own to start it', () => {
    expect(stepsOf('stop-cluster', {}, onNodes(2))).toBe('close-endpoint waive-lease stop-nodes publish');
    expect(stepsOf('start-cluster', {}, onNodes(2))).not.toContain('check-endpoint');
  });

  it('without an address that moves, is certified for a new node and tells clients of it', () => {
    const certificate = { issuedAt: '2027-01-01T00:00:00.000Z', expiresAt: '2027-04-01T00:00:00.000Z', names: [], onlyEncrypted: true };
    const certified: ClusterEvent = { type: 'NodeCertified', data: { clusterId, nodeId: idOf(1), ...certificate } };
    expect(stepsOf('add-node', {}, [...WITHOUT_ADDRESS, certified])).toContain('certify-servers clone-data');
    expect(stepsOf('add-node', {}, [...onNodes(), certified])).not.toContain('certify-servers');
    expect(warningsOf('add-node', {}, WITHOUT_ADDRESS)).toContain("Add its address to your clients' host lists");
    expect(warningsOf('remove-node', about(3), WITHOUT_ADDRESS)).toContain("from your clients' host lists");
  });
});

describe('move-endpoint', () => {
  const KIND = 'move-endpoint';
  const provisioned: ClusterEvent = { type: 'NodeProvisioned', data: { clusterId, nodeId: idOf(3), address: '10.0.0.3', port: 5432 } };

  it('frees the machine of a converted endpoint only after the new one is open', () => {
    expect(stepsOf(KIND, { address: MOVING }, [])).toBe('choose-endpoint check-address prepare-nodes move-leases move-endpoint free-machine');
    expect(warningsOf(KIND, { address: MOVING }, [])).toMatch(/10\.0\.0\.9 is closed.*new URLs/);
    expect(warningsOf(KIND, {}, [])).toContain('is closed, and the ports change.');
  });

  it('can be cancelled while it waits for the address of that machine', () => {
    const { steps, warnings } = planOf(KIND, { address: '10.0.0.9' }, []);
    expect(steps.slice(-3).map(({ name, afterPointOfNoReturn }) => [name, afterPointOfNoReturn])).toEqual([
      ['move-leases', false],
      ['await-address', false],
      ['move-endpoint', true],
    ]);
    expect(warnings.join()).not.toContain('new URLs');
  });

  it('breaks no connection for a new name alone', () => {
    expect(planOf(KIND, { dnsName: 'db.example.com' }, onNodes(2))).toMatchObject({ expectedWritePauseMs: 0, warnings: [] });
  });

  it('chooses a replica unless it is told a node', () => {
    expect(planOf(KIND, {}, onNodes(2)).nodesTouched).toEqual([node(3).name]);
    expect(warningsOf(KIND, { to: node(1).name }, onNodes(2))).toContain('is the primary');
  });

  it.each<[string, object, ClusterEvent[], Partial<DeployClusterInput>?]>([
    ['no-endpoint', {}, [], { mode: 'sharded', shards: 3, replicasPerShard: 1, nodes: 6 }],
    ['endpoint-not-on-nodes', {}, [], { provider: 'local' }],
    ['invalid-address', { address: '10.0.0.1/24' }, []],
    ['invalid-dns-name', { dnsName: 'no name' }, []],
    ['address-in-use', { address: '10.0.0.3' }, [provisioned]],
    ['address-in-use', { address: '10.0.0.9' }, [], { provider: 'docker' }],
    ['node-not-active', {}, [fenced(3)]],
    ['node-not-active', { to: idOf(3) }, [...onNodes(2), fenced(3)]],
    ['node-drained', { to: idOf(3) }, [...onNodes(2), drained(3)]],
    ['unknown-node', { to: 'pg-000000' }, onNodes(2)],
    ['already-holder', { to: idOf(2), address: MOVING }, onNodes(2)],
    ['no-other-node', {}, [...onNodes(1, 2), drained(2), fenced(3)]],
    ['restore-not-accepted', {}, clusterFor('revert-restore').slice(clusterFor('add-node').length)],
  ])('is refused with %s for %j', (...[code, input, later, shape]) => {
    expect(ask(KIND, input, later, shape)).toMatchObject({ planned: false, refusal: { code } });
  });
});
