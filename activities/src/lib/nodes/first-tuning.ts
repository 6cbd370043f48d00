import { firstTuning, HOST_PLAN, machineSizeOf, whyTooSmallToJoin, type ClusterEvent, type MachineSize } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { hasServed, memberOf, type OpenCluster } from '../cluster/cluster-access.js';
import { Refused } from '../calls/failures.js';

/**
 * Measures the machine of a new node of the plan HOST, and returns the fact to record before its server first starts.
 * Throws Refused with `host-too-small` if it could not take over from the nodes that serve.
 */
export const measureNewNode = async ({ cluster, provider }: Pick<OpenCluster, 'cluster' | 'provider'>, nodeId: string): Promise<ClusterEvent[]> => {
  const { name, plan, tunedFor } = memberOf(cluster, nodeId);
  if (plan !== HOST_PLAN || tunedFor !== undefined) return [];
  const measure = async (id: string): Promise<MachineSize> => machineSizeOf(await (await provider.get(id)).metrics());
  const others = cluster.nodes.some(hasServed) ? [] : cluster.nodes.filter(({ id }) => id !== nodeId);
  const [own, theirs] = await Promise.all([measure(nodeId), Promise.all(others.map(({ id }) => measure(id)))]);
  const tooSmall = whyTooSmallToJoin(specOf(cluster.engine), cluster, own.memoryBytes);
  if (tooSmall !== undefined) throw new Refused({ code: 'host-too-small', detail: `The host of ${name} is too small for ${cluster.name}: ${tooSmall}` });
  return [{ type: 'NodeTuned', data: { clusterId: cluster.id, nodeId, plan, tunedFor: firstTuning(cluster, own, [own, ...theirs]) } }];
};
