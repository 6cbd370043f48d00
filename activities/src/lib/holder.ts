import { setTimeout as delay } from 'node:timers/promises';
import { allNodesOf, endpointPortsOf, findNode, holderCandidates, holderOf, type ClusterNode, type EndpointPlace, type Machine } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import type { EndpointMove, StepContext } from '@holdfast/workflows/contracts';
import { endpointMachine, isGone, type ClusterAccess, type OpenCluster } from './cluster-access.js';
import { ConditionNotMet } from './failures.js';
import { forAll } from './poll.js';
import { withPool } from './pool.js';
import { recordedOrder, recordRouting, routingOf, type RoutingOrder } from './routing.js';
import { firstAnswering, ifAnswers, unlessSilent } from './silence.js';

/** How long waiting clients are kept waiting for a former holder. One that takes longer stays in the facts, and is closed later. */
const URGENT_RELEASE_MS = 500;

/** Starts the proxy on the endpoint's machine, or brings it up to date, and gives that machine the moving address. */
export const openProxy = async (clusters: ClusterAccess, open: OpenCluster, order: RoutingOrder): Promise<void> => {
  const { allowlist, pool, endpoint, engine } = open.cluster;
  const usual = traitsOf(engine).endpointPorts;
  const ports = endpoint === undefined ? usual : { readWrite: endpoint.readWritePort, readOnly: endpoint.readOnlyPort };
  const machine = await endpointMachine(open);
  // A former holder that was never closed may have a list that is no longer in force.
  const clients = allowlist ?? (endpoint?.isPending === true && holderOf(open.cluster) !== undefined ? [] : undefined);
  if (clients !== undefined) await clusters.drivers.endpoint.admit(machine, pool === undefined ? clients : withPool(machine, clients));
  await clusters.drivers.endpoint.open(machine, ports, await routingOf(clusters, open, order));
  // Last, so that no client finds the address with nobody listening.
  if (endpoint?.isMoving === true) await machine.movingAddress?.hold(endpoint.address);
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

const chooseHolder = async (open: OpenCluster, { awayFrom = [], to, orElsewhere }: EndpointMove): Promise<ClusterNode> => {
  const { cluster } = open;
  // Where no other node serves, one that is still rejoining will do. A single node keeps the address.
  const returning = cluster.nodes.filter((node) => node.returning === true && !awayFrom.includes(node.id));
  const all = [...holderCandidates(cluster, awayFrom), ...returning];
  const isPresent = ({ id }: ClusterNode): boolean => id === cluster.endpoint?.machineId;
  // A fenced node keeps the address unless told otherwise: only its server is out of service.
  const present = cluster.nodes.filter((node) => isPresent(node) && (all.length === 0 || !awayFrom.includes(node.id)));
  const others = to === undefined || orElsewhere === true ? [...present, ...all.filter((node) => !isPresent(node))] : [];
  const candidates = [...new Set([...cluster.nodes.filter(({ id }) => id === to), ...others])];
  const holder = await firstAnswering(open, candidates);
  if (holder !== undefined) return holder;
  const why = candidates.length === 0 ? 'there is no other node that serves' : `none of ${candidates.map(({ name }) => name).join(', ')} answers`;
  throw new ConditionNotMet('no-holder', `No node can take the address of ${cluster.name}: ${why}. Bring a node back, and try again.`, undefined, true);
};

const placeOn = ({ cluster }: OpenCluster, { id, address = '', addresses }: ClusterNode): EndpointPlace => {
  const moving = cluster.endpointOnNodes?.address;
  const reached = moving === undefined ? { address, ...(addresses && { addresses }) } : { address: moving, isMoving: true as const };
  return { clusterId: cluster.id, machineId: id, ...reached, ...endpointPortsOf(cluster, traitsOf(cluster.engine).endpointPorts) };
};

/** Closes the proxy and the pool of former holders, and takes the address from them. Returns a notice about those that do not answer. */
export const releaseFormer = async (clusters: ClusterAccess, context: StepContext, open: OpenCluster, isUrgent = false): Promise<string | undefined> => {
  const { cluster, provider, fencing } = open;
  const left = await forAll(cluster.endpoint?.formerHolderIds ?? [], async (machineId) => {
    const isNode = allNodesOf(cluster).some(({ id }) => id === machineId);
    const isRemoved = !isNode && (await isGone(provider, machineId));
    const closed = isRemoved || ifAnswers(open, machineId, async () => closeOn(clusters, await provider.get(machineId, fencing)));
    if (!(await (isUrgent ? Promise.race([closed, delay(URGENT_RELEASE_MS, false)]) : closed))) return findNode(cluster, machineId)?.name ?? [];
    await clusters.ledger.record(context, [{ type: 'EndpointReleased', data: { clusterId: cluster.id, machineId } }]);
    return [];
  });
  const names = left.flat();
  return names.length === 0 ? undefined : `${names.join(', ')} had the address and does not answer. Its proxy is closed when it is back.`;
};

const closeOn = async ({ drivers }: ClusterAccess, machine: Machine): Promise<void> => {
  await machine.movingAddress?.release();
  await drivers.pool.close(machine);
  await drivers.endpoint.close(machine);
};

/** Opens the addresses on the holder. Throws MachineUnreachable if it is lost meanwhile, so that the next try chooses another. */
export const openOnHolder = (clusters: ClusterAccess, open: OpenCluster, order: RoutingOrder): Promise<void> =>
  unlessSilent(open, open.cluster.endpoint?.machineId ?? '', () => openProxy(clusters, open, order));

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
