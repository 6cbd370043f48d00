import type { ClusterNode, FreeHost, OperationPlan, Provider } from '@holdfast/domain';
import { existing, node, servingCluster } from '../../../../domain/src/cluster/cluster.test-support.js';
import { hostWishOf, hostWishOfNode } from './host-wish.js';

const GIB = 1024 ** 3;
const cluster = existing(...servingCluster({ engine: 'mariadb', mode: 'multi-primary', nodes: 4, hostLabels: { env: 'prod' } }));
const added = cluster.nodes[3] as ClusterNode;
const accepted = (plan: Partial<OperationPlan> = {}) => ({ kind: 'add-node', input: { replace: node(3).name }, plan: plan as OperationPlan });
const host = (gib: number): FreeHost => ({ id: `has-${gib}`, labels: { env: 'prod' }, memoryBytes: GIB, cpuCount: 1, diskFreeBytes: gib * GIB });
const open = (free: FreeHost[], inUse: object[] = []) => {
  const supply = { free: free.length, inUse: 3, unusable: [], remedy: '', hosts: { free, inUse, data: { bytes: 10 * GIB, isInMemory: false } } };
  return { cluster, provider: { supply: async () => supply } as unknown as Provider };
};

describe('the host of a new machine', () => {
  it('is the one that the plan names', async () => {
    const hosts = [{ machineId: added.id, name: added.name, hostId: 'planned' }];
    expect(await hostWishOfNode(accepted({ hosts }), open([host(50)]), added)).toMatchObject({ hostId: 'planned' });
  });
  it('is the smallest with the labels for an endpoint that no plan names', () => {
    expect(hostWishOf(accepted(), open([]), 'endpoint')).toEqual({ labels: { env: 'prod' }, isSmallest: true });
  });
  it('is waited for, with the cause, in a replacement that began without one', async () => {
    const waiting = { code: 'no-free-host', final: false, message: expect.stringContaining('has-6 has 6.0 GiB of free disk space') };
    await expect(hostWishOfNode(accepted(), open([host(6)]), added)).rejects.toMatchObject(waiting);
    expect(await hostWishOfNode(accepted(), open([host(6), host(50)]), added)).toEqual({ hostId: 'has-50' });
    // An earlier attempt has taken the last one.
    await expect(hostWishOfNode(accepted(), open([], [{ id: 'has-50', machineId: added.id }]), added)).resolves.toMatchObject({ hostId: undefined });
  });
});
