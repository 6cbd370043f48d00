import { setTimeout as delay } from 'node:timers/promises';
import {
  addressHomeOf,
  allTold,
  allNodesOf,
  byPriority,
  endpointPortsOf,
  findNode,
  followsPrimary,
  holderCandidates,
  holderOf,
  type ClusterNode,
  type EndpointPlace,
  type Machine,
  type Told,
} from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import type { EndpointMove, StepContext } from '@holdfast/workflows/contracts';
import { hasCloudAddress } from './cloud-address.js';
import { endpointIdOf, endpointMachine, isGone, type ClusterAccess, type OpenCluster } from '../cluster/cluster-access.js';
import { ConditionNotMet, problemOf, toApplicationFailure } from '../calls/failures.js';
import { unlessHung } from '../failover/hung-calls.js';
import { CALL_TIMED_OUT } from '../calls/inner-calls.js';
import { forAll } from '../calls/poll.js';
import { drainFormerPool, withPool } from './pool.js';
import { recordedOrder, recordRouting, routingOf, type RoutingOrder } from './routing.js';
import { firstAnswering, ifAnswers, unlessSilent } from '../failover/silence.js';

/** How long clients or a failover are kept waiting for a former holder. One that takes longer stays in the facts, and is closed later. */
const URGENT_RELEASE_MS = 500;
/** Failures that say nothing against the holder, or after which the next try chooses another anyway. */
const NOT_THE_HOLDERS = ['stale-fencing-token', 'control-plane-superseded', 'event-store-unavailable', 'machine-unreachable', CALL_TIMED_OUT];

/** Starts the proxy on the endpoint's machine, or brings it up to date. */
export const openProxy = async (clusters: ClusterAccess, open: OpenCluster, order: RoutingOrder): Promise<void> => {
  const { allowlist, pool, endpoint, engine } = open.cluster;
  const usual = traitsOf(engine).endpointPorts;
  const ports = endpoint === undefined ? usual : { readWrite: endpoint.readWritePort, readOnly: endpoint.readOnlyPort };
  const machine = await endpointMachine(open);
  // A former holder that was never closed may have a list that is no longer in force.
  const clients = allowlist ?? (endpoint?.isPending === true && holderOf(open.cluster) !== undefined ? [] : undefined);
  if (clients !== undefined) await clusters.drivers.endpoint.admit(machine, pool === undefined ? clients : withPool(machine, clients));
  await clusters.drivers.endpoint.open(machine, ports, await routingOf(clusters, open, order));
};

/** Gives the holder the moving address, unless a cloud has to. */
const claimAddress = async (open: OpenCluster, abandoned: AbortSignal): Promise<void> => {
  const [{ endpoint }, machine] = [open.cluster, await endpointMachine(open)];
  // A later claim under the same token would outrank that of the node that was chosen instead.
  abandoned.throwIfAborted();
  if (endpoint?.isMoving === true && !hasCloudAddress(open)) await machine.movingAddress?.hold(endpoint.address);
};

/** Records which node has the address from now on: the present one, unless it must give it up or does not answer. Returns the cluster after that. */
export const assignHolder = async (clusters: ClusterAccess, context: StepContext, open: OpenCluster, move: EndpointMove): Promise<OpenCluster> => {
  const { cluster } = open;
  const holder = await chooseHolder(open, move);
  const data = placeOn(open, holder);
  const { endpoint } = cluster;
  if (endpoint === undefined) {
    await clusters.ledger.record(context, [{ type: 'EndpointProvisioned', data }]);
    return clusters.open(context);
  }
  if (endpoint.machineId === holder.id && endpoint.address === data.address) return open;
  // The gate of a primary whose endpoint had a machine does not cover the proxy's ports.
  if (holderOf(cluster) === undefined && holder.id === endpoint.leasedNodeId) await recordRouting(clusters, context, open, recordedOrder(open), 'later');
  await clusters.ledger.record(context, [{ type: 'EndpointMoved', data }]);
  return clusters.open(context);
};

/** Directs a move that names no node to the primary, if the address follows it and it serves. */
export const towardsPrimary = async (clusters: ClusterAccess, { cluster }: OpenCluster, move: EndpointMove): Promise<EndpointMove> => {
  const home = move.to === undefined ? addressHomeOf(cluster) : undefined;
  if (home === undefined || move.awayFrom?.includes(home.id) === true) return move;
  return cluster.status === 'running' && (await clusters.isPrimaryUnreachable(cluster)) ? move : { ...move, to: home.id, orElsewhere: true };
};

const chooseHolder = async (open: OpenCluster, { awayFrom = [], to, orElsewhere }: EndpointMove): Promise<ClusterNode> => {
  const { cluster } = open;
  // Where no other node serves, one that is still rejoining will do. A single node keeps the address.
  const returning = cluster.nodes.filter((node) => node.returning === true && !awayFrom.includes(node.id));
  const active = holderCandidates(cluster, awayFrom);
  // An address that follows the primary leaves it for the likeliest successor.
  const all = [...(followsPrimary(cluster) ? active.toSorted(byPriority) : active), ...returning];
  const isPresent = ({ id }: ClusterNode): boolean => id === cluster.endpoint?.machineId;
  // A fenced node keeps the address unless told otherwise: only its server is out of service.
  const present = cluster.nodes.filter((node) => isPresent(node) && (all.length === 0 || !awayFrom.includes(node.id)));
  const others = to === undefined || orElsewhere === true ? [...present, ...all.filter((node) => !isPresent(node))] : [];
  const candidates = [...new Set([...cluster.nodes.filter(({ id }) => id === to), ...others])];
  const holder = await firstAnswering(open, candidates);
  if (holder !== undefined) return holder;
  const why = candidates.length === 0 ? 'no other node is in service' : `none of ${candidates.map(({ name }) => name).join(', ')} is reachable`;
  throw new ConditionNotMet('no-holder', `No node can take the address of ${cluster.name}: ${why}. Bring a node back, and try again.`, undefined, true);
};

const placeOn = ({ cluster }: OpenCluster, { id, address = '', addresses }: ClusterNode): EndpointPlace => {
  const moving = cluster.endpointOnNodes?.address;
  const reached = moving === undefined ? { address, ...(addresses && { addresses }) } : { address: moving, isMoving: true as const };
  return { clusterId: cluster.id, machineId: id, ...reached, ...endpointPortsOf(cluster, traitsOf(cluster.engine).endpointPorts) };
};

/** Closes the proxy and the pool of former holders, and takes the address from them. Returns a notice about those that the watcher closes later. */
export const releaseFormer = async (clusters: ClusterAccess, context: StepContext, open: OpenCluster, isUrgent = false): Promise<string | undefined> => {
  const { cluster, provider, fencing } = open;
  const left = await forAll(cluster.endpoint?.formerHolderIds ?? [], async (machineId) => {
    const isNode = allNodesOf(cluster).some(({ id }) => id === machineId);
    const close = async (): Promise<void> => {
      if (!isNode && (await isGone(provider, machineId))) return;
      await unlessSilent(open, machineId, async () => closeOn(clusters, await provider.get(machineId, fencing)));
    };
    const problem = await unlessNeeded(problemOf(close), async () => isUrgent || clusters.isPrimaryUnreachable(cluster));
    const name = findNode(cluster, machineId)?.name;
    if (problem !== undefined) return name === undefined ? [] : [`${name} had the address; its proxy will be stopped later. ${problem}`];
    await clusters.ledger.record(context, [{ type: 'EndpointReleased', data: { clusterId: cluster.id, machineId } }]);
    return [];
  });
  return left.flat().join(' ') || undefined;
};

/** Returns the problem of `closing`, but stops waiting for it once the cluster is needed for something more urgent. */
const unlessNeeded = async (closing: Promise<string | undefined>, isNeeded: () => Promise<boolean>): Promise<string | undefined> => {
  for (;;) {
    const end = await Promise.race([closing, delay(URGENT_RELEASE_MS, false as const, { ref: false })]);
    if (end !== false) return end;
    if (await isNeeded()) return 'It did not stop in time, and the operation is too urgent to wait. If this persists, check its machine.';
  }
};

const closeOn = async ({ drivers }: ClusterAccess, machine: Machine): Promise<void> => {
  await machine.movingAddress?.release();
  await drivers.pool.close(machine);
  await drivers.endpoint.close(machine);
};

/**
 * Opens the addresses on the holder, and returns the cluster after that. A new holder that answers but cannot open them, as with a full disk,
 * passes them on to another node, with a notice, unless only it was asked for.
 * Throws MachineUnreachable if it is lost meanwhile, so that the next try chooses another.
 *
 * @param drains whether pooled transactions on the former holder end first. A cloud moves its address too slowly for that.
 */
export const openOnHolder = async (
  clusters: ClusterAccess,
  context: StepContext,
  open: OpenCluster,
  { order, move, drains = false }: { readonly order: RoutingOrder; readonly move: EndpointMove; readonly drains?: boolean },
): Promise<{ readonly open: OpenCluster; readonly told?: Told }> => {
  const { cluster } = open;
  const abandoned = new AbortController();
  const start = async (): Promise<string | undefined> => {
    await openProxy(clusters, open, order);
    // Last, so that no client finds the address with nobody listening.
    const claim = (): Promise<void> => claimAddress(open, abandoned.signal);
    return drains && !hasCloudAddress(open) ? drainFormerPool(clusters, open, claim) : claim().then(() => undefined);
  };
  try {
    return { open, told: allTold(await unlessSilent(open, endpointIdOf(cluster), () => unlessHung(open, start))) };
  } catch (error) {
    abandoned.abort();
    const awayFrom = [...(move.awayFrom ?? []), endpointIdOf(cluster)];
    const { type, message } = toApplicationFailure(error);
    const isNew = cluster.endpoint?.isPending === true && cluster.endpoint.formerHolderIds !== undefined;
    const mayPassOn = isNew && (move.to === undefined || move.orElsewhere === true) && !NOT_THE_HOLDERS.includes(type ?? '');
    if (!mayPassOn || holderCandidates(cluster, [...awayFrom, ...(await open.silentIds())]).length === 0) throw error;
    // The watcher tries the primary again and again, and none of those attempts may move the clients between replicas.
    const to = followsPrimary(cluster) ? cluster.endpoint?.formerHolderIds?.findLast((id) => !awayFrom.includes(id)) : undefined;
    const onward: EndpointMove = { awayFrom, ...(to !== undefined && { to, orElsewhere: true }) };
    const next = await openOnHolder(clusters, context, await assignHolder(clusters, context, open, onward), { order, move: onward });
    const why = `${holderOf(cluster)?.name} cannot start the proxy and was skipped: ${message.replace(/\.?$/, '.')}`;
    return { open: next.open, told: allTold(why, next.told) };
  }
};

/** Installs on a node what it needs to have the address and to grant leases, so that neither takes long when it comes to that. */
export const prepareForRoles = async ({ drivers }: ClusterAccess, { cluster }: OpenCluster, machine: Machine): Promise<void> => {
  await drivers.endpoint.install(machine);
  if (cluster.endpointOnNodes?.address !== undefined) await machine.movingAddress?.install();
  await machine.leases?.serve();
  if (cluster.pool !== undefined) await drivers.pool.install(machine);
};

/** Calls `work` with the machine of every node that has one. Returns the names of those that do not answer. */
export const onEveryMachine = async (open: OpenCluster, work: (machine: Machine, node: ClusterNode) => Promise<unknown>): Promise<string[]> => {
  const provisioned = open.cluster.nodes.filter(({ address }) => address !== undefined);
  const silent = await forAll(provisioned, async (node) =>
    (await ifAnswers(open, node.id, async () => work(await open.provider.get(node.id, open.fencing), node))) ? [] : [node.name],
  );
  return silent.flat();
};
