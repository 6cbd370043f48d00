import { allTold, followsPrimary, grantorIdsOf, holderOf, MachineUnreachable, otherSitesAddressesOf, type Told } from '@holdfast/domain';
import { namesThat } from '@holdfast/domain/grammar';
import {
  NOBODY, type ConversionActivities, type EndpointActivities, type EndpointMove, type MachineActivities, type PoolActivities, type RoutingChange,
  type StepContext,
} from '@holdfast/workflows/contracts';
import type { Certifier } from './lib/security/certifier.js';
import { awaitAddress, hasCloudAddress, isRecovering, sendAddress } from './lib/endpoints/cloud-address.js';
import { endpointIdOf, endpointMachine, isGone, type ClusterAccess, type OpenCluster } from './lib/cluster/cluster-access.js';
import { pointName } from './lib/endpoints/dns-name.js';
import { ConditionNotMet, problemOf } from './lib/calls/failures.js';
import { addressesAmong, findMachines, refusedSourcesIn } from './lib/security/firewall.js';
import { memberPortsOf } from './lib/security/member-ports.js';
import { assignHolder, onEveryMachine, openOnHolder, openProxy, prepareForRoles, releaseFormer, towardsPrimary } from './lib/endpoints/holder.js';
import { unlessHung } from './lib/failover/hung-calls.js';
import { isLeftToCloud, whileEndpointLives } from './lib/failover/lost-node.js';
import { endSessionsOfLostHolders } from './lib/endpoints/lost-proxy.js';
import { expectNoLostSwitch } from './lib/copies/lost-switch.js';
import { readUntil, forAll } from './lib/calls/poll.js';
import { PAUSE_NOTICES, restorePool, startPoolAhead, withPool } from './lib/endpoints/pool.js';
import { backendOf, orderFor, recordedOrder, recordPending, recordRouting, routingOf, type RoutingOrder } from './lib/endpoints/routing.js';
import { secureCheck } from './lib/endpoints/secure-check.js';
import { firstAnswering, unlessSilent } from './lib/failover/silence.js';
import { waitDeadline } from './lib/calls/wait-deadline.js';

/** Each call sets the whole state of the two addresses, so each may be repeated. */
export class EndpointActivitiesOnDriver implements Omit<EndpointActivities, keyof PoolActivities | keyof ConversionActivities> {
  constructor(
    private readonly clusters: ClusterAccess,
    private readonly certifier: Certifier,
  ) {}

  async installEndpoint(context: StepContext): Promise<void> {
    const open = await this.clusters.open(context);
    if (open.cluster.endpointOnNodes === undefined) return this.clusters.drivers.endpoint.install(await endpointMachine(open));
    const silent = await onEveryMachine(open, (machine) => prepareForRoles(this.clusters, open, machine));
    if (silent.length > 0) throw new MachineUnreachable(`The proxy cannot be installed on ${silent.join(', ')}: the machine is unreachable.`);
  }

  async checkAddress(context: StepContext, nodeIds?: readonly string[]): Promise<void> {
    const all = await this.clusters.open(context);
    const open = { ...all, cluster: { ...all.cluster, nodes: all.cluster.nodes.filter(({ id }) => nodeIds?.includes(id) ?? true) } };
    const { endpoint, endpointOnNodes: { address } = {} } = open.cluster;
    if (address === undefined) return;
    // Concurrent requests pass the API's check together. Each records its address before this step, so at least one finds the other.
    if (endpoint?.address !== address && (await this.clusters.ledger.isAddressOfAnother(context, address))) {
      throw new ConditionNotMet('address-in-use', `Another cluster uses or has requested the address ${address}. Choose another.`, undefined, true);
    }
    const silent = await onEveryMachine(open, async ({ movingAddress }, { name }) => {
      if (movingAddress === undefined) throw new ConditionNotMet('address-not-supported', `The machine of ${name} cannot take a second address.`, name, true);
      const problem = await movingAddress.check(address);
      // The cluster's own endpoint answers for an address that it has.
      if (problem === undefined || (problem.code === 'address-in-use' && endpoint?.address === address)) return;
      throw new ConditionNotMet(problem.code, `${name} cannot take the address. ${problem.detail}`, name, true);
    });
    if (silent.length > 0) throw new MachineUnreachable(`Cannot check whether ${silent.join(', ')} can take ${address}: the machine is unreachable.`);
  }

  async openEndpoint(context: StepContext, how?: 'secure-check'): Promise<Told> {
    const { open, told } = await secureCheck(this.clusters, context, how !== undefined);
    return allTold(told, await this.#open(context, open));
  }

  async #open(context: StepContext, open: OpenCluster): Promise<Told> {
    const { endpoint, endpointOnNodes, pool, status } = open.cluster;
    // An endpoint whose conversion has only begun stays on its machine.
    if (endpointOnNodes !== undefined && (endpoint === undefined || holderOf(open.cluster) !== undefined)) {
      // In a running cluster this is an undo, which must end without the cloud.
      return settleOnNodes(this.certifier, context, open, {}, status !== 'running');
    }
    const order = orderFor(open, {});
    const start = (): Promise<void> => unlessHung(open, () => openProxy(this.clusters, open, order));
    // The watcher replaces only the endpoints of running clusters.
    if (status !== 'running') await start();
    else if (!(await whileEndpointLives(open, start))) return recordPending(this.clusters, context, open, order);
    return allTold(await recordRouting(this.clusters, context, open, order, 'as-needed'), pool && (await restorePool(this.certifier, open)));
  }

  async moveEndpoint(context: StepContext, move: EndpointMove): Promise<Told> {
    const open = await this.clusters.open(context);
    if (open.cluster.endpointOnNodes === undefined) return undefined;
    if (open.cluster.status !== 'stopped') return settleOnNodes(this.certifier, context, open, move, !isRecovering(open));
    // The new holder opens the addresses when the cluster is started.
    return allTold(await releaseFormer(this.clusters, context, await assignHolder(this.clusters, context, open, move)));
  }

  async takeOverAddress(context: StepContext, { writesTo, ...move }: EndpointMove & Pick<RoutingChange, 'writesTo'>): Promise<Told> {
    const before = await this.clusters.open(context);
    await expectNoLostSwitch(this.clusters, context, before);
    const open = await assignHolder(this.clusters, context, before, move);
    const order = orderFor(open, writesTo === undefined ? {} : { writesTo });
    const reroute = (): Promise<void> => unlessSilent(open, endpointIdOf(open.cluster), () => route(this.clusters, open, order));
    // Quicker than opening, which also mends whatever made this fail.
    if (open.cluster.endpoint?.isPending !== true && (await problemOf(reroute)) === undefined) return undefined;
    const opened = await openOnHolder(this.clusters, context, open, { order, move });
    if (hasCloudAddress(opened.open)) sendAddress(opened.open);
    else await releaseFormer(this.clusters, context, opened.open, true);
    return opened.told;
  }

  async handAddressOver(context: StepContext, to: string): Promise<Told> {
    const open = await assignHolder(this.clusters, context, await this.clusters.open(context), { to });
    if (open.cluster.endpoint?.isPending !== true) return undefined;
    const drains = (await startPoolAhead(this.certifier, open)) !== undefined;
    // The former holder gives the address up when it hears the announcement, so clients need not wait for it to be closed.
    return (await openOnHolder(this.clusters, context, open, { order: orderFor(open, { writesTo: NOBODY }), move: { to }, drains })).told;
  }

  async moveLeases(context: StepContext, { awayFrom = [] }: Pick<EndpointMove, 'awayFrom'>): Promise<Told> {
    const open = await this.clusters.open(context);
    const order = { ...recordedOrder(open), hasSuccessor: orderFor(open, { without: awayFrom }).hasSuccessor, awayFrom };
    return recordRouting(this.clusters, context, open, order, 'as-needed', open.cluster.endpoint?.isPending === true);
  }

  async routeEndpoint(context: StepContext, change: RoutingChange | RoutingOrder = {}): Promise<Told> {
    const open = await this.clusters.open(context);
    // Workflows from before version 0.2 pass the complete routing.
    const order = 'readOnlyNodeIds' in change ? change : orderFor(open, change);
    const apply = (): Promise<void> => route(this.clusters, open, order, 'disconnect' in change);
    // The next step relies on a routing that takes clients away, so that one cannot be left for later.
    if (takesClientsAway(change)) await unlessSilent(open, endpointIdOf(open.cluster), apply);
    else if (!(await whileEndpointLives(open, apply))) return recordPending(this.clusters, context, open, order);
    return recordRouting(this.clusters, context, open, order, 'writesTo' in change ? 'later' : 'as-needed');
  }

  async holdPooledWrites(context: StepContext): Promise<Told> {
    const open = await this.clusters.open(context);
    const { endpoint, pool } = this.clusters.drivers;
    const machine = await endpointMachine(open);
    const routing = await routingOf(this.clusters, open, orderFor(open, { writesTo: NOBODY }));
    const hold = (): Promise<void> => endpoint.route(machine, routing);
    const { readWrite } = (await unlessHung(open, () => endpoint.inspect(machine))).routing;
    if (readWrite !== undefined) return PAUSE_NOTICES[await unlessHung(open, () => pool.whilePaused(machine, hold))];
    // After an earlier attempt the pool's connections wait at the read-write address, and a pause would fail them.
    await unlessHung(open, hold);
    return undefined;
  }

  async waiveLeases(context: StepContext): Promise<Told> {
    const open = await this.clusters.open(context);
    await expectNoLostSwitch(this.clusters, context, open);
    if (holderOf(open.cluster) === undefined) return recordRouting(this.clusters, context, open, recordedOrder(open), 'waived');
    return (await mayWaive(open)) ? recordRouting(this.clusters, context, open, recordedOrder(open), 'waived', true) : undefined;
  }

  async drainNode(context: StepContext, nodeId: string, graceMs: number): Promise<{ notice?: string }> {
    const open = await this.clusters.open(context);
    const { endpoint } = this.clusters.drivers;
    // A drained replica gets no clients but is still a failover candidate.
    const order = { ...orderFor(open, { without: [nodeId] }), hasSuccessor: orderFor(open, {}).hasSuccessor };
    const [machine, backend] = [await endpointMachine(open), backendOf(open, nodeId)];
    await unlessHung(open, async () => endpoint.route(machine, await routingOf(this.clusters, open, order), { leaving: backend }));
    await recordRouting(this.clusters, context, open, order, 'as-needed');
    const deadline = await waitDeadline(this.clusters.ledger, context, graceMs, { after: 'EndpointRouted' });
    const count = (): Promise<number> => unlessHung(open, () => endpoint.connectionsTo(machine, backend));
    const left = await readUntil(count, (found) => found === 0, { timeoutMs: deadline - performance.now(), intervalMs: DRAIN_LOOK_EVERY_MS });
    return left === 0 ? {} : { notice: `${left} connections to ${backend.name} were still open after ${Math.round(graceMs / 1000)} s, and were closed.` };
  }

  async closeEndpoint(context: StepContext): Promise<void> {
    const open = await this.clusters.open(context);
    const { cluster, provider } = open;
    const close = async (): Promise<void> => {
      if (cluster.pool !== undefined) await this.clusters.drivers.pool.close(await endpointMachine(open));
      await this.clusters.drivers.endpoint.close(await endpointMachine(open));
    };
    if (await isLeftToCloud(open, endpointIdOf(cluster))) return;
    // The holder of a stopped cluster keeps the address, so that nobody else takes it.
    if (!(await isGone(provider, endpointIdOf(cluster)))) await unlessSilent(open, endpointIdOf(cluster), close);
  }
}

const DRAIN_LOOK_EVERY_MS = 500;

const takesClientsAway = (change: RoutingChange | RoutingOrder): boolean =>
  'readOnlyNodeIds' in change ? change.readWriteNodeId === undefined : change.writesTo === NOBODY || (change.without !== undefined && change.unlessLost !== true);

const route = async (clusters: ClusterAccess, open: OpenCluster, order: RoutingOrder, disconnect = false): Promise<void> =>
  unlessHung(open, async () => clusters.drivers.endpoint.route(await endpointMachine(open), await routingOf(clusters, open, order), { disconnect }));

/** Brings the address, the leases and the pool to the nodes that are to have them. */
const settleOnNodes = async (certifier: Certifier, context: StepContext, before: OpenCluster, asked: EndpointMove, isPlanned: boolean): Promise<Told> => {
  const { clusters } = certifier;
  const move = await towardsPrimary(clusters, before, asked);
  const assigned = await assignHolder(clusters, context, before, move);
  const { awayFrom = [], without = [] } = move;
  const order = { ...orderFor(assigned, { without }), hasSuccessor: orderFor(assigned, { without: awayFrom }).hasSuccessor, awayFrom };
  const ahead = isPlanned || followsPrimary(before.cluster) ? await startPoolAhead(certifier, assigned) : undefined;
  const { open: opened, told: passedOver } = await openOnHolder(clusters, context, assigned, { order, move, drains: ahead !== undefined });
  const delayed = hasCloudAddress(opened) ? await awaitAddress(clusters, context, opened, isPlanned) : undefined;
  const open = delayed?.fallbackId === undefined ? opened : await moveBack(clusters, context, opened, order, delayed.fallbackId);
  // Side by side: until the primary has leases again, a failover needs a person.
  const parts: (() => Promise<Told | string>)[] = [
    () => recordRouting(clusters, context, open, order, 'as-needed', false),
    async () => (ahead && endpointIdOf(open.cluster) === endpointIdOf(assigned.cluster) ? ahead.notice : open.cluster.pool && restorePool(certifier, open)),
    () => releaseFormer(clusters, context, open),
    () => endSessionsOfLostHolders(open),
    () => pointName(clusters.drivers, open),
  ];
  const told = await forAll(parts, (part) => part());
  const isElsewhere = move.to !== undefined && move.to !== open.cluster.endpoint?.machineId;
  const elsewhere = `The chosen node is unreachable or cannot start the proxy, so ${holderOf(open.cluster)?.name} holds the endpoint.`;
  return allTold(...told, isElsewhere ? elsewhere : undefined, passedOver, delayed?.notice);
};

/** Makes a former holder the holder again, since the cloud has not taken the address from it. */
const moveBack = async (clusters: ClusterAccess, context: StepContext, before: OpenCluster, order: RoutingOrder, to: string): Promise<OpenCluster> => {
  const move = { to, orElsewhere: true } as const;
  const { open } = await openOnHolder(clusters, context, await assignHolder(clusters, context, before, move), { order, move });
  sendAddress(open);
  return open;
};

/** Leases stay while a grantor answers. They also stay while the primary does not: a failover needs them if the grantor is back first. */
const mayWaive = async (open: OpenCluster): Promise<boolean> => {
  const { leasedNodeId, isPending } = open.cluster.endpoint ?? {};
  if (leasedNodeId === undefined) return isPending === true;
  const answers = async (...ids: string[]): Promise<boolean> => (await firstAnswering(open, ids.map((id) => ({ id })))) !== undefined;
  return !(await answers(...grantorIdsOf(open.cluster))) && answers(leasedNodeId);
};

/** Who may connect to a cluster's machines, and to its two addresses. */
export class AccessActivities implements Pick<MachineActivities, 'enforceAllowlist'> {
  constructor(private readonly clusters: ClusterAccess) {}

  async enforceAllowlist(context: StepContext, allowlist?: readonly string[]): Promise<{ readonly notice?: string }> {
    const open = await this.clusters.open(context);
    const clients = allowlist ?? open.cluster.allowlist ?? [];
    const { found, silent } = await findMachines(open, allowlist !== undefined);
    const peers = addressesAmong([...found, ...silent]);
    await forAll(found, async ({ id, machine, ports, isEndpoint }) => {
      if (id === open.cluster.endpoint?.machineId && context.aside !== true) {
        const [proxy, hasPool] = [await endpointMachine(open), open.cluster.pool !== undefined];
        await unlessHung(open, () => this.clusters.drivers.endpoint.admit(proxy, hasPool ? withPool(proxy, clients) : clients));
        if (hasPool) await unlessHung(open, () => this.clusters.drivers.pool.admit(proxy, clients));
      }
      if (!isEndpoint && open.cluster.migration !== undefined) await open.engine.migrator?.admit?.(machine, clients);
      // The cluster's own machines need no access to the endpoint.
      if (clients.length === 0) await machine.firewall?.open();
      else if (isEndpoint) await machine.firewall?.restrict(ports, clients);
      else await machine.firewall?.restrict(ports, [...clients, ...otherSitesAddressesOf(open.cluster), ...peers], memberPortsOf(open.cluster, peers));
    });
    await this.clusters.ledger.record(context, [{ type: 'AllowlistEnforced', data: { clusterId: context.clusterId, missing: silent.map(({ id }) => id) } }]);
    const missed = `${namesThat(silent.map(({ name }) => name), 'is unreachable and still has', 'are unreachable and still have')} the old allowlist. A node is repaired automatically on its return.`;
    return allTold(silent.length === 0 ? undefined : missed, ...refusedSourcesIn(found)) ?? {};
  }
}
