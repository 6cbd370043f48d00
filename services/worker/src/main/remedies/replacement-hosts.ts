import { ADDITION, portsOfNode, scopeOfAddition, type ExistingCluster, type Offer, type OperationRequest, type Provider } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { planOperation } from '@holdfast/workflows/operations';

const NOTHING: Offer = { engineVersions: [] };

/**
 * The offer from which the watcher plans an operation: for a replacement, the hosts. If none fits, the replacement begins all the same and names no
 * host, so that its step shows the cause and waits for one.
 */
export const offerForRemedy = async (provider: Provider | undefined, cluster: ExistingCluster, request: OperationRequest): Promise<Offer> => {
  if (request.kind !== ADDITION || provider?.supply === undefined) return NOTHING;
  const spec = specOf(cluster.engine);
  const offer = { ...NOTHING, machines: await provider.supply(portsOfNode(spec, cluster.mode), scopeOfAddition(spec, cluster, request.input)) };
  return planOperation(cluster, request, { clusterId: cluster.id, generation: cluster.generation, offer }).planned ? offer : NOTHING;
};
