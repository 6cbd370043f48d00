import type { OperationPlan } from '../operation/operation.state.js';
import type { ClusterEvent } from './cluster.events.js';
import { ABSENT_CLUSTER, foldCluster, type Cluster } from './cluster.state.js';
import { acceptedOperation, CLUSTER_ID, deployInput, failed, given, servingCluster } from './cluster.test-support.js';
import { acceptanceFacts, allowlistFaults, clusterToPlan, decideOperation, findRepeat, operationIdOf, type OperationContext, type OperationRequest } from './operation.decide.js';

const CONTEXT: OperationContext = { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: ['18'] } };
const IDS = { operationId: 'op-2', requestHash: 'body', planHash: 'hash' };
const DEPLOY: OperationRequest = { kind: 'deploy-cluster', input: deployInput() };
const ADD: OperationRequest = { kind: 'add-node', input: {} };
const PLAN = { kind: 'any', steps: [] } as unknown as OperationPlan;

const ask =
  (request: OperationRequest, ids = IDS) =>
  (cluster: Cluster) =>
    decideOperation(cluster, request, CONTEXT, PLAN, ids);

describe('an accepted operation', () => {
  it('takes the lock, and carries the cluster that it was planned for', () => {
    const decision = ask(ADD)(foldCluster(servingCluster()));
    expect(decision).toMatchObject({ accepted: true, events: [{ type: 'OperationAccepted', data: { ...IDS, kind: 'add-node', plan: PLAN, cluster: { name: 'orders', nodes: [{}, {}, {}] } } }] });
    expect(JSON.stringify(decision)).not.toContain('operations');
    expect(given(...servingCluster()).when(ask(ADD)).thenState()).toMatchObject({ busyWith: { operationId: 'op-2', kind: 'add-node' } });
  });
  it('of a deployment makes the cluster first', () => {
    const decision = ask(DEPLOY)(ABSENT_CLUSTER);
    expect(decision.accepted && decision.events.map((event) => event.type)).toEqual(['ClusterRequested', 'OperationAccepted']);
    expect(decision).toMatchObject({ events: [{}, { data: { cluster: { status: 'deploying', nodes: [] } } }] });
  });
  it('has an id that reads, and facts whose ids follow from it', () => {
    const operationId = operationIdOf('add-node', 'orders', '6f2d4e2a-1d5f-4b0e-9a53-0c8c7f6f2d41');
    expect(operationId).toBe('add-node.orders.9a530c8c7f6f2d41');
    const decision = ask(DEPLOY)(ABSENT_CLUSTER);
    const facts = acceptanceFacts(decision.accepted ? decision.events : [], { operationId, actor: 'token:admin', reason: 'More load.' }, (namespace, name) => `${namespace} ${name}`);
    expect(facts.map(({ id }) => id)).toEqual([0, 1].map((index) => `0e8d3f52-9c63-4d0a-8d6f-5a9b2c7e4f10 ${operationId}#accepted#${index}`));
    expect(facts[1]).toMatchObject({ type: 'OperationAccepted', schemaVersion: 1, meta: { actor: 'token:admin', reason: 'More load.', correlationId: operationId } });
  });
  it('is refused while another holds the lock', () => {
    const busy = [...servingCluster(), acceptedOperation('op-1', 'promote-node')];
    expect(given(...busy).when(ask(ADD)).thenRefused('conflict', 'cluster-busy').extra).toEqual({ operationId: 'op-1' });
  });
  it('does not run beside one that works on the same tables', () => {
    const isAccepted = (running: string, kind: string): boolean =>
      ask({ kind, input: {} })(foldCluster([...servingCluster(), acceptedOperation('op-1', running)])).accepted;
    expect([isAccepted('restore-rows', 'upgrade-cluster'), isAccepted('restore-in-place', 'undo-row-restore')]).toEqual([false, false]);
    expect([isAccepted('restore-rows', 'fail-over-cluster'), isAccepted('add-node', 'restore-rows')]).toEqual([true, true]);
  });
  it('carries whether machines have rules about who may connect, and no list', () => {
    const planned = (...more: ClusterEvent[]) => clusterToPlan(foldCluster([...servingCluster(), ...more]), ADD, CONTEXT);
    expect(planned()).not.toHaveProperty('restricted');
    const restricted = planned({ type: 'AllowlistChanged', data: { clusterId: CLUSTER_ID, allowlist: ['10.0.0.0/8'] } });
    expect([restricted.restricted, JSON.stringify(restricted).includes('10.0.0.0')]).toEqual([true, false]);
    expect(planned({ type: 'AllowlistEnforced', data: { clusterId: CLUSTER_ID, missing: ['n'] } }).restricted).toBe(true);
  });
  it('numbers the nodes of an undeleted cluster after those that it had', () => {
    const request = { kind: 'undelete-cluster', input: deployInput() };
    expect(clusterToPlan(ABSENT_CLUSTER, request, { ...CONTEXT, nodesBefore: 4 })).toMatchObject({ nodesEverReserved: 4, numbersNodes: true });
  });
  it('has a cluster to plan for', () => {
    expect(() => clusterToPlan(ABSENT_CLUSTER, ADD, CONTEXT)).toThrow('no cluster');
  });
});

describe('a repeated request', () => {
  const busy = [...servingCluster(), acceptedOperation('op-2', 'add-node')];
  it('is accepted without events, running or ended', () => {
    const same = { ...IDS, requestHash: 'request of op-2' };
    given(...busy).when(ask(ADD, same)).thenAccepted();
    given(...busy, failed('op-2', 'add-node')).when(ask(ADD, same)).thenAccepted();
  });
  it('is refused when the body differs', () => {
    expect(given(...busy).when(ask(ADD)).thenRefused('conflict', 'idempotency-key-reused').extra).toEqual({ operationId: 'op-2' });
  });
  it('is found before any plan is made', () => {
    expect(findRepeat(foldCluster(busy), 'op-2', 'request of op-2')).toEqual({ repeat: 'same' });
    expect(findRepeat(foldCluster(busy), 'op-2', 'another body')).toMatchObject({ repeat: 'other', refusal: { code: 'idempotency-key-reused' } });
    expect(findRepeat(foldCluster(busy), 'op-3', 'x')).toEqual({ repeat: 'none' });
    expect(findRepeat(ABSENT_CLUSTER, 'op-2', 'x')).toEqual({ repeat: 'none' });
  });
});

const caller = { address: '198.51.100.7', isIn: (networks: readonly string[]): boolean => networks.includes('198.51.100.0/24') };
const codes = (allow: readonly string[], agreed: { allowLockout?: true } = {}, asking: typeof caller | undefined = caller): string[] => allowlistFaults(allow, agreed, asking).map(({ code }) => code);

describe('a list of who may connect', () => {
  it('holds whoever gives it, unless they agree to be locked out', () => {
    expect(codes(['198.51.100.0/24'])).toEqual([]);
    expect(codes(['203.0.113.0/24'])).toEqual(['locks-you-out']);
    expect(allowlistFaults(['203.0.113.0/24'], {}, caller)[0]?.detail).toContain('198.51.100.7');
    expect(codes(['203.0.113.0/24'], { allowLockout: true })).toEqual([]);
  });
  it('may hold anybody where it is not known who asks, and nobody when everybody may connect', () => {
    expect(allowlistFaults(['203.0.113.0/24'], {}, undefined)).toEqual([]);
    expect(codes([])).toEqual([]);
  });
  it('has no entry that no client can have', () => {
    expect(codes(['0.0.0.0', '::'], { allowLockout: true })).toEqual(['unspecified-address', 'unspecified-address']);
  });
  it('does not mean everybody by the way, and tells all that is wrong', () => {
    expect(codes(['198.51.100.0/24', '0.0.0.0/0', '::/0'])).toEqual(['means-everybody', 'means-everybody']);
    expect(codes(['::/0'])).toEqual(['means-everybody', 'locks-you-out']);
  });
});
