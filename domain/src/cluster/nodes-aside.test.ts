import { aboutAside, asideServedUntil, decideRecord, eraOf, machineIdsOf, primaryOf, type ClusterEvent } from '../index.js';
import { acceptedOperation, CLUSTER_ID, clusterFor, existing, node, servingCluster } from './cluster.test-support.js';

const ids = (...ordinals: number[]): string[] => ordinals.map((ordinal) => node(ordinal).nodeId);
const restoring = [...servingCluster(), acceptedOperation('op-1', 'restore-in-place')];
const swapped = [...clusterFor('revert-restore'), acceptedOperation('op-1', 'revert-restore')];
const primaryAside = (ordinal: number): ClusterEvent => aboutAside({ type: 'NodeReserved', data: { clusterId: CLUSTER_ID, ...node(ordinal), role: 'primary', plan: 'SMALL-1C-1G' } });
const removed = (nodeId: string): ClusterEvent => aboutAside({ type: 'NodeRemoved', data: { clusterId: CLUSTER_ID, nodeId } });
const swap = (era: number): ClusterEvent => ({ type: 'NodesSwapped', data: { clusterId: CLUSTER_ID, era, replacedIds: ids(4, 5, 6) } });

describe('nodes aside', () => {
  it('have one primary of their own', () => {
    expect(decideRecord(existing(...restoring), 'op-1', primaryAside(4))).toEqual({ accepted: true, events: [primaryAside(4)] });
    expect(decideRecord(existing(...restoring, primaryAside(4)), 'op-1', primaryAside(5))).toMatchObject({ refusal: { code: 'second-primary' } });
  });
  it('change nothing of the nodes that serve', () => {
    const unconfirmed = aboutAside({ type: 'SyncPolicyChanged', data: { clusterId: CLUSTER_ID, required: 0 } });
    expect(existing(...restoring, primaryAside(4), unconfirmed, ...ids(4).map(removed))).toStrictEqual({ ...existing(...restoring), nodesEverReserved: 4 });
  });
  it('keep their machines until the cluster is deleted', () => {
    expect(machineIdsOf(existing(...swapped))).toEqual(expect.arrayContaining(ids(1, 2, 3, 4, 5, 6)));
    expect(existing(...swapped, { type: 'ClusterDeleted', data: { clusterId: CLUSTER_ID } }).aside).toBeUndefined();
  });
  it('are swapped once, however often it is recorded', () => {
    expect([1, 2].map((era) => decideRecord(existing(...swapped), 'op-1', swap(era)))).toMatchObject([{ events: [] }, { events: [swap(2)] }]);
    expect([restoring, swapped, [...swapped, swap(2)]].map((history) => existing(...history)).map((cluster) => [eraOf(cluster), primaryOf(cluster)?.ordinal])).toEqual([[0, 1], [1, 4], [2, 1]]);
  });
  it('have served only if a swap has replaced them', () => {
    const accepted = [...swapped, ...ids(1, 2, 3).map(removed)];
    expect([swapped, restoring, accepted, [...accepted, primaryAside(7)]].map((history) => asideServedUntil(existing(...history)))).toEqual(['2027-01-02T00:00:00.000Z', undefined, undefined, undefined]);
  });
});
