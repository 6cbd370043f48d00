import { clusterStream, foldCluster, type ClusterEvent, type ExistingCluster } from '@holdfast/domain';
import type { TestStack } from './test-stack.js';

/** The cluster as its facts say, read from the store itself. */
export const readCluster = async (stack: TestStack, nameOrId: string): Promise<ExistingCluster> => {
  const { body } = await stack.api.get(`/clusters/${nameOrId}`);
  return readClusterById(stack, String(body['id']));
};

export const readClusterById = async (stack: TestStack, clusterId: string): Promise<ExistingCluster> => {
  const facts = await stack.store.readStream(clusterStream(clusterId));
  const cluster = foldCluster(facts as unknown as ClusterEvent[]);
  if (cluster.status === 'absent') throw new Error(`There is no cluster ${clusterId}.`);
  return cluster;
};
