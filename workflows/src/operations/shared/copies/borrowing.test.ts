import { describe, expect, it } from '@jest/globals';
import type { ClusterNode, ExistingCluster, FreeHost } from '@holdfast/domain';
import { CLUSTER_ID, clusterFor, existing, KEPT, node } from '../../../../../domain/src/cluster/cluster.test-support.js';
import { planOperation } from '../../index.js';

const CLUSTER = existing(...clusterFor('upgrade-cluster', { replication: 'sync' }));
const SHORT = { nodes: CLUSTER.nodes.slice(0, 2), borrowing: { nodes: 3, servers: [] } };
const replicasWith = (...changes: Partial<ClusterNode>[]) => ({ nodes: CLUSTER.nodes.map((each, at) => ({ ...each, ...changes[at - 1] })) });

const planned = (kind: string, input: object, changes: Partial<ExistingCluster> = {}, free: FreeHost[] = []) => {
  const inUse = [1, 2, 3].map((ordinal) => ({ id: `host-${ordinal}`, machineId: node(ordinal).nodeId }));
  const offer = { engineVersions: [], machines: { free: free.length, inUse: 3, unusable: [], remedy: '', hosts: { free, inUse } } };
  return planOperation({ ...CLUSTER, ...changes }, { kind, input: { confirm: 'orders', ...input } }, { clusterId: CLUSTER_ID, generation: 1, offer });
};

describe.each([
  ['restore-in-place', { backup: 'b-1', backupAt: '2027-01-01T03:00:00.000Z' }],
  ['upgrade-cluster', { version: '18' }],
])('%s without spare servers', (kind, own) => {
  const input = { ...own, borrowServers: true, allowSingleCopy: true };

  it('names the option in its refusal', () => {
    expect(planned(kind, own)).toMatchObject({ refusal: { code: 'not-enough-machines', detail: expect.stringContaining('--borrow-servers') } });
  });

  it.each<[string, Partial<ClusterNode>]>([
    ['host-3', {}],
    ['host-2', { priority: 'never' }],
    ['host-2', { kept: KEPT }],
  ])('borrows %s if the newest replica has %j', (hostId, changes) => {
    expect(planned(kind, input, replicasWith({}, changes))).toMatchObject({ plan: { hosts: [{ hostId, isBorrowed: true }] } });
  });

  it.each(['2 of its 3 nodes', 'commits are on one server', `way back depends on ${node(1).name}.`, KEPT.keptUntil, 'disk space'])('warns: %s', (words) => {
    expect(planned(kind, input, replicasWith({ kept: KEPT }))).toHaveProperty('plan.warnings', expect.arrayContaining([expect.stringContaining(words)]));
  });

  it.each<[string, Partial<ExistingCluster>]>([
    ['needs 3 nodes', { nodes: SHORT.nodes }],
    ['still lacks', SHORT],
    ['not in service', replicasWith({ differs: 'data' })],
    ['priority never', replicasWith({ priority: 'never' }, { priority: 'never' })],
  ])('is refused: %s', (words, changes) => {
    expect(planned(kind, input, changes)).toMatchObject({ refusal: { code: 'cannot-borrow', detail: expect.stringContaining(words) } });
  });

  it('needs consent only if synchronous commits would be on one server', () => {
    const fourth = { ...CLUSTER.nodes[2], id: node(4).nodeId, ordinal: 4 };
    const plans = [{}, { replication: 'async' as const }, { nodes: [...CLUSTER.nodes, fourth], nodesEverReserved: 4 }].map((changes) =>
      planned(kind, { ...own, borrowServers: true }, changes),
    );
    expect(plans).toMatchObject([{ refusal: { code: 'single-copy' } }, { planned: true }, { planned: true }]);
    expect(planned(kind, input)).toHaveProperty('plan.undo', expect.stringContaining('--allow-single-copy'));
  });

  it('takes no named host', () => {
    expect(planned(kind, { ...input, hosts: ['host-2'] })).toMatchObject({ refusal: { code: 'contradicting-options' } });
  });
});

it('an offline upgrade borrows nothing', () => {
  expect(planned('upgrade-cluster', { version: '18', offline: true, borrowServers: true })).toMatchObject({ refusal: { code: 'contradicting-options' } });
});

it('a node returns to the borrowed server, although a larger host is free', () => {
  const sized = (id: string, size: number): FreeHost => ({ id, memoryBytes: size, cpuCount: size, diskFreeBytes: size });
  expect(planned('add-node', {}, SHORT, [sized('large', 2), { ...sized('own', 1), isKept: true }])).toMatchObject({ plan: { hosts: [{ hostId: 'own' }] } });
});
