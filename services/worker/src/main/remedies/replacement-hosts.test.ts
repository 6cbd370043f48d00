import type { FreeHost, Provider } from '@holdfast/domain';
import { planOperation } from '@holdfast/workflows/operations';
import { existing, node, servingCluster } from '../../../../../domain/src/cluster/cluster.test-support.js';
import { offerForRemedy } from './replacement-hosts.js';

const GIB = 1024 ** 3;
const cluster = existing(...servingCluster({ engine: 'mariadb', version: '10.11', mode: 'multi-primary', hostLabels: { env: 'prod' }, zones: 3 }));
const request = { kind: 'add-node', input: { replace: node(3).name } };
const host = (id: string, zone: string, env = 'prod', diskFreeBytes = 50 * GIB): FreeHost => ({
  id,
  zone,
  labels: { env },
  memoryBytes: GIB,
  cpuCount: 1,
  diskFreeBytes,
});

const plannedWith = async (free: FreeHost[]): Promise<unknown> => {
  const inUse = ['a', 'b', 'c'].map((zone, at) => ({ id: `used-${zone}`, machineId: node(at + 1).nodeId, zone }));
  const supply = { free: free.length, inUse: 3, unusable: [], remedy: '', hosts: { free, inUse, data: { bytes: 10 * GIB, isInMemory: false } } };
  const offer = await offerForRemedy({ supply: async () => supply } as unknown as Provider, cluster, request);
  const result = planOperation(cluster, request, { clusterId: cluster.id, generation: 1, offer });
  return result.planned ? result.plan.hosts?.map(({ hostId }) => hostId) : result.refusal;
};

describe('an automatic replacement', () => {
  const unfit = [host('other-zone', 'a'), host('other-label', 'c', 'test'), host('small', 'c', 'prod', 6 * GIB)];
  it('names a host with the labels of the cluster, room for its data, and the zone that it has lost', async () => {
    expect(await plannedWith([...unfit, host('right', 'c')])).toEqual(['right']);
  });
  it('begins without a host while none fits', async () => {
    expect(await plannedWith(unfit)).toBeUndefined();
  });
});
