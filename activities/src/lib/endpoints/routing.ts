import {
  allTold,
  forwardingOf,
  grantorOf,
  hasManagedFailover,
  holderOf,
  logsIn,
  peerAddressOf,
  topologyOf,
  type Backend,
  type ClusterNode,
  type MemberCheck,
  type Routing,
  type Told,
} from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { NOBODY, type RoutingChange, type StepContext } from '@holdfast/workflows/contracts';
import { checkPasswords, memberOf, type ClusterAccess, type OpenCluster } from '../cluster/cluster-access.js';
import { ConditionNotMet } from '../calls/failures.js';
import { grantLeases, isLeased, recordedLeases, waiveLease, type Leases } from '../failover/leases.js';

/** The backends of the two addresses, by node id. */
export interface RoutingOrder {
  /** Absent: new connections wait. */
  readonly readWriteNodeId?: string;
  readonly readOnlyNodeIds: readonly string[];
  /** Whether a replica could take over: also one that is drained. Unknown to workflows of versions before 0.2. */
  readonly hasSuccessor?: boolean;
  /** Nodes that must not grant leases. */
  readonly awayFrom?: readonly string[];
}

/**
 * The only place that decides routing. Writes go to the primary, or to the first member of a group to avoid write conflicts between
 * members. Reads go to all other nodes. Only nodes recorded as active get clients; a drained node gets them only if it is the primary.
 */
export const orderFor = ({ cluster }: OpenCluster, change: RoutingChange): RoutingOrder & { readonly hasSuccessor: boolean } => {
  const { writesTo, without = [], awayFrom = [] } = change;
  const serving = cluster.nodes.filter(({ id, status }) => status === 'active' && !without.includes(id));
  const takesWrites = ({ id, role, drained }: ClusterNode): boolean =>
    writesTo === undefined ? role === 'primary' || (role === 'member' && drained !== true) : id === writesTo;
  const writer = serving.find(takesWrites);
  const readers = serving.filter(({ id, role, drained }) => id !== writer?.id && role !== 'primary' && drained !== true);
  const hasSuccessor = serving.some(({ id, role }) => id !== writer?.id && role === 'replica');
  const writes = writer === undefined || writesTo === NOBODY ? {} : { readWriteNodeId: writer.id };
  return { ...writes, readOnlyNodeIds: readers.map(({ id }) => id), hasSuccessor, awayFrom };
};

/** The routing that the facts have. */
export const recordedOrder = ({ cluster }: OpenCluster): RoutingOrder => {
  const { readWriteNodeId, readOnlyNodeIds = [] } = cluster.endpoint ?? {};
  return { ...(readWriteNodeId === undefined ? {} : { readWriteNodeId }), readOnlyNodeIds };
};

/**
 * Records the routing and whether the primary needs a lease. A lease is required only if a replica could take over, so that the primary is never fenced
 * needlessly. `later` defers leases in the middle of an operation, and `kept` leaves them as they are.
 * While writes are paused, the facts keep the previous routing.
 *
 * @param isPending by default an endpoint on nodes stays pending: a routing alone opens no pool, and takes no address
 */
export const recordRouting = async (
  { ledger }: ClusterAccess,
  context: StepContext,
  open: OpenCluster,
  { readWriteNodeId, readOnlyNodeIds, hasSuccessor = readOnlyNodeIds.length > 0, awayFrom = [] }: RoutingOrder,
  leases: 'as-needed' | 'later' | 'kept' | 'waived',
  isPending = (leases === 'waived' || holderOf(open.cluster) !== undefined) && open.cluster.endpoint?.isPending === true,
): Promise<Told> => {
  if (readWriteNodeId === undefined) return undefined;
  const { clusterId, fencingToken: leaseToken } = context;
  const mayNodeGrant = open.cluster.endpointOnNodes !== undefined || grantorOf(open.cluster) !== undefined;
  const record = ({ isLeased: hasLease, grantorIds: [grantorId, secondGrantorId] = [], isUnchanged }: Leases, pending: boolean): Promise<void> => {
    const isOrdered = mayNodeGrant && leaseToken !== undefined && isUnchanged !== true;
    // See `EndpointRouted` for why two grantors come without `leasedNodeId`.
    const kind = secondGrantorId === undefined ? { leasedNodeId: readWriteNodeId } : { secondGrantorId };
    const leased = hasLease && { ...kind, ...(grantorId !== undefined && { grantorId }) };
    const rest = { ...leased, ...(isOrdered && { leaseToken }), ...(pending && { isPending: true as const }) };
    return ledger.record(context, [{ type: 'EndpointRouted', data: { clusterId, readWriteNodeId, readOnlyNodeIds: [...readOnlyNodeIds], ...rest } }]);
  };
  const wanted = { isRequired: hasManagedFailover(open.cluster) && hasSuccessor, awayFrom, turnOff: () => record({ isLeased: false }, true) };
  const unasked: Leases = leases === 'kept' ? recordedLeases(open, readWriteNodeId) : { isLeased: false };
  const found = leases === 'as-needed' ? await grantLeases(open, readWriteNodeId, wanted) : unasked;
  await record(found, isPending || found.isPending === true);
  // Waive only after recording, so that a failover never relies on a lease that is not enforced.
  const notWaived = found.isLeased || found.hasNoGate === true || leases === 'later' ? undefined : await waiveLease(open, readWriteNodeId);
  // The watcher repeats what is pending.
  if (notWaived !== undefined) await record(found, true);
  return allTold(found.notice, notWaived);
};

/** Records a routing that the lost endpoint does not have, so that the watcher starts replace-endpoint even if the machine comes back. See docs/explanation/failover.md. */
export const recordPending = async (clusters: ClusterAccess, context: StepContext, open: OpenCluster, order: RoutingOrder): Promise<Told> => {
  // The lost holder may be the primary, whose failover needs the leases. If it is the grantor, replace-endpoint waives them.
  const isKept = holderOf(open.cluster) !== undefined && isLeased(open, order.readWriteNodeId ?? '');
  await recordRouting(clusters, context, open, order, isKept ? 'kept' : 'later', true);
  const byHand = `during maintenance, run ./holdfast clusters replace-endpoint ${open.cluster.name}.`;
  return { notice: `The endpoint's machine is unreachable. It will be updated or replaced after this operation; ${byHand}` };
};

/** Returns the endpoint's health check, with its password. */
const checkOf = async ({ secrets }: ClusterAccess, { cluster }: OpenCluster): Promise<MemberCheck | undefined> => {
  const check = traitsOf(cluster.engine).memberChecks?.[cluster.mode];
  if (logsIn(check) && cluster.isCheckSecured === true) return { ...check, ...(await checkPasswords(secrets, cluster)), provesPassword: true };
  if (check?.protocol === 'postgresql') return { ...check, ...(await checkPasswords(secrets, cluster)) };
  const isEncrypted = cluster.nodes.some(({ certificate }) => certificate !== undefined);
  return check?.protocol === 'redis' && isEncrypted ? { ...check, encrypted: true } : check;
};

export const routingOf = async (clusters: ClusterAccess, open: OpenCluster, { readWriteNodeId, readOnlyNodeIds }: RoutingOrder): Promise<Routing> => {
  const check = await checkOf(clusters, open);
  return {
    ...(readWriteNodeId === undefined ? {} : { readWrite: { ...backendOf(open, readWriteNodeId), ...forwardingOf(open.cluster) } }),
    readOnly: readOnlyNodeIds.map((nodeId) => backendOf(open, nodeId)),
    ...(topologyOf(open.cluster).allTakeWrites ? { allTakeWrites: true } : {}),
    ...(check === undefined ? {} : { check }),
  };
};

/** Uses only the facts: routing must not wait for a node. */
export const backendOf = ({ cluster }: OpenCluster, nodeId: string): Backend => {
  const member = memberOf(cluster, nodeId);
  const { name, address, port } = member;
  if (address === undefined) throw new ConditionNotMet('node-not-provisioned', `${name} has no machine yet.`, name, true);
  return { name, host: peerAddressOf(member), port: port ?? traitsOf(cluster.engine).serverPort };
};
