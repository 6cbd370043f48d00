import { POOL_PORT } from '../ports/endpoint.js';
import type { ClusterEndpoint, ClusterNode, ClusterShape } from './cluster.shape.js';

/** Where no address moves, the holder listens on its own, beside its server: on the usual ports plus this. */
export const NODE_PORT_OFFSET = 10_000;

type Roles = Pick<ClusterShape, 'nodes' | 'aside' | 'endpoint'>;

const nodeWithId = ({ nodes, aside }: Roles, machineId: string | undefined): ClusterNode | undefined =>
  [...nodes, ...(aside?.nodes ?? [])].find(({ id }) => id === machineId);

/** The node that has the cluster's address, and runs the proxy and the pool. Undefined if the endpoint has a machine of its own. */
export const holderOf = (cluster: Roles): ClusterNode | undefined => nodeWithId(cluster, cluster.endpoint?.machineId);

/** The machines that grant the leases on which the primary depends. A lease from one suffices, so a failover must end the grants of all. */
export const grantorIdsOf = ({ endpoint }: Pick<ClusterShape, 'endpoint'>): string[] =>
  endpoint?.leasedNodeId === undefined ? [] : [endpoint.grantorId ?? endpoint.machineId, endpoint.secondGrantorId ?? []].flat();

/** The nodes that grant leases. Empty without leases, or if the endpoint's own machine grants them. */
export const grantorsOf = (cluster: Roles): ClusterNode[] => grantorIdsOf(cluster).flatMap((id) => nodeWithId(cluster, id) ?? []);

/** The first of `grantorIdsOf`. */
export const grantorIdOf = (cluster: Pick<ClusterShape, 'endpoint'>): string | undefined => grantorIdsOf(cluster)[0];

/** The first of `grantorsOf`. */
export const grantorOf = (cluster: Roles): ClusterNode | undefined => grantorsOf(cluster)[0];

/** Where clients depend on a replica for the address anyway, a second grantor would only be one more machine that a failover needs. */
export const grantorsWanted = ({ endpointOnNodes }: Pick<ClusterShape, 'endpointOnNodes'>): number => (endpointOnNodes?.addressOn === undefined ? 1 : 2);

/** The nodes other than the primary whose loss alone stops writes until Holdfast reacts: the holder, and an only grantor. */
export const neededReplicas = (cluster: Roles): ClusterNode[] =>
  cluster.nodes.filter(({ id, role }) => role !== 'primary' && (id === cluster.endpoint?.machineId || id === grantorIdsOf(cluster).join()));

/** The ports of the two addresses, for an engine whose endpoint usually has `usual`. */
export const endpointPortsOf = (
  { endpointOnNodes }: Pick<ClusterShape, 'endpointOnNodes'>,
  usual: { readonly readWrite: number; readonly readOnly: number },
): Pick<ClusterEndpoint, 'readWritePort' | 'readOnlyPort'> => {
  const offset = endpointOnNodes !== undefined && endpointOnNodes.address === undefined ? NODE_PORT_OFFSET : 0;
  return { readWritePort: usual.readWrite + offset, readOnlyPort: usual.readOnly + offset };
};

/** Every port that an endpoint on nodes may ever use, so that a move or a new address changes no gate and no firewall. */
export const portsOfEndpoint = (usual: { readonly readWrite: number; readonly readOnly: number }): number[] => [
  ...[0, NODE_PORT_OFFSET].flatMap((offset) => [usual.readWrite + offset, usual.readOnly + offset]),
  POOL_PORT,
];

/** The nodes that may take the address, best first: grantors, other replicas, the primary, and drained nodes last. */
export const holderCandidates = (cluster: Roles, without: readonly string[] = []): ClusterNode[] => {
  const rank = ({ id, role, drained }: ClusterNode): number => {
    if (drained === true) return 3;
    if (grantorIdsOf(cluster).includes(id)) return 0;
    return role === 'primary' ? 2 : 1;
  };
  return cluster.nodes.filter(({ id, status }) => status === 'active' && !without.includes(id)).sort((a, b) => rank(a) - rank(b));
};

/** The nodes that may grant leases to this primary, best first: the holder, present grantors, other replicas, and drained ones last. */
export const grantorCandidates = (cluster: Roles, primaryId: string, without: readonly string[] = []): ClusterNode[] => {
  const rank = ({ id, drained }: ClusterNode): number => {
    if (id === cluster.endpoint?.machineId) return 0;
    if (drained === true) return 3;
    return grantorIdsOf(cluster).includes(id) ? 1 : 2;
  };
  return cluster.nodes
    .filter(({ id, role, status }) => id !== primaryId && role === 'replica' && status === 'active' && !without.includes(id))
    .sort((a, b) => rank(a) - rank(b));
};

/** The standby node of a live upgrade that holds the endpoint, or else one that has held it and is not closed yet. No other standby node is watched. */
export const standbyHolderOf = ({ upgrade, aside, endpoint }: Pick<ClusterShape, 'upgrade' | 'aside' | 'endpoint'>): ClusterNode | undefined =>
  upgrade &&
  [endpoint?.machineId, endpoint?.formerHolderIds]
    .flat()
    .map((machineId) => aside?.nodes.find(({ id }) => id === machineId))
    .find(Boolean);
