import type { ClusterEvent } from './cluster.events.js';
import { evolveCluster, type Cluster, type ExistingCluster } from './cluster.state.js';
import { acceptedOperation, CLUSTER_ID, existing, given, node, servingCluster } from './cluster.test-support.js';
import { servingStandby } from '../standby/standby.test-support.js';
import { decideMaintenance, decideSettings, maintenanceOf, type MaintenanceOrder } from './settings.decide.js';

const protect = (on: boolean) => (cluster: Cluster) => decideSettings(cluster, { terminationProtection: on });
const changed = (on: boolean): ClusterEvent => ({ type: 'SettingsChanged', data: { clusterId: CLUSTER_ID, terminationProtection: on } });

describe('termination protection', () => {
  it('is switched on and off', () => {
    given(...servingCluster()).when(protect(true)).thenAccepted(changed(true));
    given(...servingCluster(), changed(true)).when(protect(false)).thenAccepted(changed(false));
  });
  it('is not switched twice', () => {
    given(...servingCluster()).when(protect(false)).thenAccepted();
    given(...servingCluster(), changed(true)).when(protect(true)).thenAccepted();
  });
  it('can be switched while an operation runs', () => {
    given(...servingCluster(), acceptedOperation('op-2', 'add-node')).when(protect(true)).thenAccepted(changed(true));
  });
  it('comes too late once the deletion runs', () => {
    const { extra } = given(...servingCluster(), acceptedOperation('op-2', 'delete-cluster')).when(protect(true)).thenRefused('conflict', 'cluster-busy');
    expect(extra).toEqual({ operationId: 'op-2' });
  });
  it('can still be switched off while the deletion runs', () => {
    given(...servingCluster(), changed(true), acceptedOperation('op-2', 'delete-cluster')).when(protect(false)).thenAccepted(changed(false));
  });
  it('needs a cluster', () => {
    given().when(protect(true)).thenRefused('not-found', 'unknown-cluster');
    given(...servingCluster(), { type: 'ClusterDeleted', data: { clusterId: CLUSTER_ID } }).when(protect(true)).thenRefused('conflict', 'cluster-deleted');
  });
});

describe('the limits of automatic failover', () => {
  it('are changed alone, and say by whom', () => {
    const changedTo: ClusterEvent = { type: 'SettingsChanged', data: { clusterId: CLUSTER_ID, maxLossBytes: 0, failoversPerHour: 5 } };
    const set = (cluster: Cluster) => decideSettings(cluster, { maxLossBytes: 0, failoversPerHour: 5 });
    given(...servingCluster()).when(set).thenAccepted(changedTo);
    given(...servingCluster(), changedTo).when(set).thenAccepted();
    expect(given(...servingCluster()).when(set).thenState()).toMatchObject({ autoFailover: true, maxLossBytes: 0, failoversPerHour: 5, settingsChanged: { maxLossBytes: { by: '' } } });
    given(...servingCluster({ mode: 'sharded', nodes: 6 })).when(set).thenRefused('conflict', 'no-failover-here');
    expect(given(...servingStandby()).when(set).thenRefused('conflict', 'no-failover-here').detail).toContain('is a standby');
  });
});

describe('automatic failover', () => {
  const turned = (on: boolean): ClusterEvent => ({ type: 'SettingsChanged', data: { clusterId: CLUSTER_ID, autoFailover: on } });
  const turn = (on: boolean) => (cluster: Cluster) => decideSettings(cluster, { terminationProtection: undefined, autoFailover: on });
  it('is on until it is switched off', () => {
    given(...servingCluster()).when(turn(true)).thenAccepted();
    given(...servingCluster()).when(turn(false)).thenAccepted(turned(false));
    given(...servingCluster(), turned(false)).when(turn(true)).thenAccepted(turned(true));
  });
  it('begins to count its failovers anew when it is switched on again', () => {
    expect(given(...servingCluster(), turned(false)).when(turn(true)).thenState()).toMatchObject({ autoFailover: true, autoFailoverSince: 'op-deploy' });
  });
  it.each([
    ['single', 'it has no replica'],
    ['sharded', 'handle failover themselves'],
  ] as const)('is no setting of a %s cluster', (mode, because) => {
    const { detail } = given(...servingCluster()).when((cluster) => turn(false)({ ...cluster, mode } as Cluster)).thenRefused('conflict', 'no-failover-here');
    expect(detail).toContain(because);
  });
});

describe('alternative names', () => {
  const named = (...alternativeNames: string[]): ClusterEvent => ({ type: 'SettingsChanged', data: { clusterId: CLUSTER_ID, alternativeNames } });
  const name = (...alternativeNames: string[]) => (cluster: Cluster) => decideSettings(cluster, { alternativeNames });
  it('are replaced as a whole', () => {
    given(...servingCluster()).when(name()).thenAccepted();
    given(...servingCluster()).when(name('db.example.com', '203.0.113.10', '2001:db8::7')).thenAccepted(named('db.example.com', '203.0.113.10', '2001:db8::7'));
    given(...servingCluster(), named('db.example.com')).when(name('db.example.com')).thenAccepted();
    given(...servingCluster(), named('db.example.com')).when(name()).thenAccepted(named());
  });
  it('are names that a client can connect to, and not too many', () => {
    for (const wrong of ['', 'a b', 'https://db']) given(...servingCluster()).when(name(wrong)).thenRefused('invalid', 'invalid-alternative-names');
    given(...servingCluster()).when(name(...Array.from({ length: 21 }, (_, at) => `db-${at}`))).thenRefused('invalid', 'invalid-alternative-names');
  });
});

const NOW = new Date('2027-01-01T12:00:00.000Z');
const LATER = new Date('2027-01-01T13:00:00.000Z');
const maintain = (order: MaintenanceOrder) => (cluster: Cluster) => decideMaintenance(cluster, order, NOW);
const began = (subjectId: string): ClusterEvent => ({ type: 'MaintenanceBegan', data: { clusterId: CLUSTER_ID, subjectId, until: LATER.toISOString() } });
const ended = (subjectId: string): ClusterEvent => ({ type: 'MaintenanceEnded', data: { clusterId: CLUSTER_ID, subjectId } });
const HOUR_MS = 3_600_000;

describe('maintenance', () => {
  it('begins for a cluster or a node, again as well, and ends before its time', () => {
    given(...servingCluster()).when(maintain({ forMs: HOUR_MS })).thenAccepted(began(CLUSTER_ID));
    given(...servingCluster(), began(CLUSTER_ID)).when(maintain({ forMs: HOUR_MS })).thenAccepted(began(CLUSTER_ID));
    given(...servingCluster()).when(maintain({ node: node(2).name, forMs: HOUR_MS })).thenAccepted(began(node(2).nodeId));
    given(...servingCluster(), began(node(2).nodeId)).when(maintain({ node: node(2).nodeId, forMs: 0 })).thenAccepted(ended(node(2).nodeId));
    given(...servingCluster()).when(maintain({ forMs: 0 })).thenAccepted();
  });
  it('needs a cluster, and a node of it', () => {
    given().when(maintain({ forMs: 1 })).thenRefused('not-found', 'unknown-cluster');
    given(...servingCluster(), { type: 'ClusterDeleted', data: { clusterId: CLUSTER_ID } }).when(maintain({ forMs: 1 })).thenRefused('conflict', 'cluster-deleted');
    given(...servingCluster()).when(maintain({ node: 'pg-000000', forMs: 1 })).thenRefused('not-found', 'unknown-node');
  });
  it('says whose it is and why, and is over by itself', () => {
    const told = { ...began(CLUSTER_ID), at: NOW.toISOString(), meta: { actor: 'token:ana', reason: 'new switch', correlationId: 'r' } };
    const cluster = evolveCluster(existing(...servingCluster()), told) as ExistingCluster;
    expect(maintenanceOf(cluster, CLUSTER_ID, NOW)).toEqual({ until: LATER.toISOString(), by: 'token:ana', reason: 'new switch', at: NOW.toISOString() });
    expect(maintenanceOf(cluster, CLUSTER_ID, LATER)).toBeUndefined();
    expect(maintenanceOf(cluster, node(2).nodeId, NOW)).toBeUndefined();
  });
  it('is forgotten with its node', () => {
    const cluster = existing(...servingCluster(), began(node(3).nodeId), began(node(2).nodeId), began(CLUSTER_ID), { type: 'NodeRemoved', data: { clusterId: CLUSTER_ID, nodeId: node(3).nodeId } }, ended(node(2).nodeId));
    expect(Object.keys(cluster.maintenance ?? {})).toEqual([CLUSTER_ID]);
  });
});

it('automatic replacement is a setting of groups and shards', () => {
  const set = (cluster: Cluster) => decideSettings(cluster, { replaceAfterMs: 0 });
  expect(given(...servingCluster({ mode: 'multi-primary' })).when(set).thenState()).toMatchObject({ replaceAfterMs: 0 });
  given(...servingCluster()).when(set).thenRefused('conflict', 'no-replacement-here');
});
