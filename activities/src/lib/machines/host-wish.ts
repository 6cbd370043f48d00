import {
  ADDITION,
  findNode,
  HOST_PLAN,
  placeMachines,
  whyTooSmallToJoin,
  portsOfNode,
  scopeOfAddition,
  type Addition,
  type ClusterNode,
  type HostWish,
  type OperationAcceptedData,
} from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import type { OpenCluster } from '../cluster/cluster-access.js';
import { ConditionNotMet } from '../calls/failures.js';

type Accepted = Pick<OperationAcceptedData, 'kind' | 'input' | 'plan'> | undefined;
type Open = Pick<OpenCluster, 'cluster' | 'provider'>;

/** The host that the plan names for a machine. Plans of earlier releases name none, and neither does the replacement of an endpoint's machine. */
export const hostWishOf = (accepted: Accepted, { cluster }: Open, machineId: string): HostWish => ({
  hostId: accepted?.plan.hosts?.find((planned) => planned.machineId === machineId)?.hostId,
  labels: cluster.hostLabels,
  isSmallest: findNode(cluster, machineId) === undefined,
});

/** As `hostWishOf`. An automatic replacement also begins while no host fits: its host is then chosen here, by the rules of a plan, once one does. */
export const hostWishOfNode = async (accepted: Accepted, open: Open, node: ClusterNode): Promise<HostWish> => {
  const { cluster, provider } = open;
  const wish = hostWishOf(accepted, open, node.id);
  const addition: Addition = accepted?.kind === ADDITION ? accepted.input : {};
  if (wish.hostId !== undefined || addition.replace === undefined) return wish;
  const spec = specOf(cluster.engine);
  const supply = await provider.supply?.(portsOfNode(spec, cluster.mode), scopeOfAddition(spec, cluster, addition));
  if (supply?.hosts === undefined || supply.hosts.inUse.some(({ machineId }) => machineId === node.id)) return wish;
  const lost = findNode(cluster, addition.replace);
  const staying = cluster.nodes.filter(({ id }) => id !== node.id && id !== lost?.id);
  const whyTooLittleMemory = (bytes: number): string | undefined => (node.plan === HOST_PLAN ? whyTooSmallToJoin(spec, cluster, bytes) : undefined);
  const placed = placeMachines({ nodes: [node], staying, request: {}, rules: cluster, whyTooLittleMemory }, { ...supply, hosts: supply.hosts });
  if ('refusal' in placed) throw new ConditionNotMet('no-free-host', placed.refusal.detail, node.name, false);
  return { hostId: placed.hosts[0]?.hostId };
};
