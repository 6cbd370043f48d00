import { defaultPlanOf, HOST_PLAN, type Cluster, type ClusterNode, type ExistingCluster, type MachineSize, type OperationRequest } from '@holdfast/domain';
import { operationNamed } from '@holdfast/workflows/operations';
import type { NodeGateway } from './node-gateway.js';

/** Only hosts have a size of their own, and workers watch only a cluster that runs. */
export const isMeasurable = ({ provider, status }: ExistingCluster): boolean => defaultPlanOf(provider) === HOST_PLAN && status === 'running';

/** Measures the machines now. Returns their sizes by node id. Throws as `NodeGateway.call` does. */
export const measureMachines = async (gateway: Pick<NodeGateway, 'call'>, cluster: ExistingCluster): Promise<Record<string, MachineSize>> => {
  const measure = (node: ClusterNode): Promise<MachineSize> => gateway.call({ cluster, node }, 'readMachineSize', { clusterId: cluster.id, nodeId: node.id });
  const nodes = cluster.nodes.filter(({ address }) => address !== undefined);
  return Object.fromEntries(await Promise.all(nodes.map(async (node) => [node.id, await measure(node)] as const)));
};

/** Completes the request of an operation whose plan follows from the machines' sizes. */
export const withMachineSizes = async (gateway: Pick<NodeGateway, 'call'>, cluster: Cluster, request: OperationRequest): Promise<OperationRequest> => {
  if (operationNamed(request.kind).measuresMachines !== true || cluster.status === 'absent' || !isMeasurable(cluster)) return request;
  return { ...request, input: { ...request.input, machines: await measureMachines(gateway, cluster) } };
};
