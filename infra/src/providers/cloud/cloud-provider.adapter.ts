import {
  SharedRuns,
  CloudRefused,
  CloudUnavailable,
  clusterIdOfMachine,
  isWanted,
  MachineGone,
  MachineUnreachable,
  messageOf,
  wantedOrder,
  type CloudAccountEntry,
  type EventStore,
  type FencingOptions,
  type Holdings,
  type Machine,
  type MachineListing,
  type MachineOrder,
  type MachineRequest,
  type NewSize,
  type Presence,
  type Provider,
  type Told,
} from '@holdfast/domain';
import type { PackageSettings } from '../debian/package-recipes.js';
import { IncompleteList, type ListGap } from '../incomplete-list.js';
import { requireOwnCluster } from '../cluster-epoch.js';
import { reaching, restartHost, tellHost } from '../ssh/hosts.js';
import { END_EVERYTHING } from '../ssh/release-scripts.js';
import { unlessAbandoned } from './abandoning.js';
import { askingOver, CloudFirewalls } from './cloud-firewalls.js';
import { timestamp, type CloudParts } from './cloud-parts.js';
import { FloatingAddresses } from './floating-addresses.js';
import { about, HoldingsLedger } from './holdings-ledger.js';
import { rotateKeys } from './key-rotation.js';
import { requireOurs } from './labels.js';
import { MachineBoot, type BootLimits } from './machine-boot.js';
import { addressesOf, MachineLinks, type MachineLink } from './machine-links.js';
import { MachineLocator } from './machine-locator.js';
import { MachineResizer } from './machine-resizer.js';
import { isCertainlyGone, PresenceLooks } from './presence.js';
import { Removals } from './removals.js';
import { ServerOrders } from './server-orders.js';
import { cloudSoftwareVersions } from './software-versions.js';
import { UnknownServers } from './unknown-servers.js';

export interface CloudProviderOptions extends PackageSettings, Omit<CloudParts, 'ledger'> {
  readonly store: EventStore;
  readonly bootLimits?: BootLimits;
  readonly powerMs?: number;
}

/** It becomes the value of a label. */
const MACHINE_ID = /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/;
/** Below the limit of the step that stops a primary, so that its operator gets a reason. */
const POWER_MS = 90_000;
const STOP_SERVICES = { script: END_EVERYTHING, args: ['90', 'flush'], timeoutMs: 150_000 };

/** Provides machines at any cloud that has a driver. A machine that exists is reached by the facts, without the cloud's API. */
export class CloudProvider implements Provider {
  readonly name: string;
  private readonly parts: CloudParts;
  private readonly orders: ServerOrders;
  private readonly addresses: FloatingAddresses;
  private readonly links: MachineLinks;
  private readonly firewalls: CloudFirewalls;
  private readonly boot: MachineBoot;
  private readonly locator: MachineLocator;
  private readonly resizer: MachineResizer;
  private readonly removals: Removals;
  private readonly looks: PresenceLooks;
  private readonly unknown: UnknownServers;
  private readonly creating = new SharedRuns();
  /** The accounts that existed at the first sweep, until each was searched. */
  private unsearched: Set<string> | undefined;

  constructor(private readonly options: CloudProviderOptions) {
    this.name = options.provider;
    this.parts = { ...options, ledger: new HoldingsLedger(options.store) };
    this.orders = new ServerOrders(this.parts);
    this.addresses = new FloatingAddresses(this.parts);
    this.links = new MachineLinks(this.parts, options, this.addresses);
    this.firewalls = new CloudFirewalls(this.parts, askingOver(this.links), (clusterId) => requireOwnCluster(this, options.store, clusterId));
    this.boot = new MachineBoot(this.parts, this.links, options.bootLimits);
    this.locator = new MachineLocator(this.parts, this.links);
    this.resizer = new MachineResizer(this.parts, this.links, this.boot);
    this.removals = new Removals(this.parts, (order) => this.links.answers(order));
    this.looks = new PresenceLooks(this.parts, (order) => this.links.answers(order));
    this.unknown = new UnknownServers(this.parts);
  }

  async create(request: MachineRequest): Promise<Machine> {
    if (!MACHINE_ID.test(request.machineId)) throw new Error(`${JSON.stringify(request.machineId)} is not a valid machine id.`);
    if (request.cloud === undefined) throw new Error(`The request for ${request.name} names no cloud account, region and size.`);
    const order = await this.orders.place(request, request.cloud);
    if (order.status !== 'ready' || order.quarantinedAt !== undefined) {
      await this.creating.run(order.orderId, async () => {
        if (order.quarantinedAt !== undefined) await this.power(order, 'on');
        await this.boot.complete(order, await this.orders.fulfil(order));
      });
    }
    await this.firewalls.sweep(clusterIdOfMachine(request.machineId));
    return this.get(request.machineId);
  }

  async get(machineId: string, fencing: FencingOptions = {}): Promise<Machine> {
    return (await this.ready(machineId)).machine.withFencingToken(fencing);
  }

  async destroy(machineId: string, { orderedBy, isLost }: Parameters<Provider['destroy']>[1] = {}): Promise<void> {
    const orders = await this.removals.giveUp(machineId, orderedBy);
    if (orders.length === 0 && orderedBy === undefined) await this.unknown.destroy(machineId);
    try {
      for (const order of orders) await this.removals.deleteMachine(order).then(() => this.links.drop(order.orderId));
      await this.removals.deleteShared(clusterIdOfMachine(machineId));
    } catch (error) {
      if (!(error instanceof CloudRefused || error instanceof CloudUnavailable)) throw error;
      // Credentials that could not order a server must not hold up the undo.
      const wasNeverSent = error instanceof CloudRefused && orderedBy !== undefined && orders.every(({ request }) => request === undefined);
      if (isLost !== true && !wasNeverSent) throw error;
      this.parts.warn(error, `What the cloud has of ${machineId} will be deleted later.`);
    }
  }

  /** Over SSH, since a cloud reports only that it has sent the signal. A machine that is off is turned on. */
  async reboot(machineId: string): Promise<void> {
    const { order, transport } = await this.ready(machineId);
    if (!(await this.links.answers(order)) && (await this.start(order))) return;
    await reaching(machineId, () => restartHost(transport));
  }

  async resize(machineId: string, { size }: NewSize, signal: AbortSignal): Promise<Told> {
    const { order } = await this.ready(machineId);
    return unlessAbandoned(signal, `The resize of ${order.name} was interrupted.`, () => this.resizer.resize(order, size));
  }

  async recoverFromResize(machineId: string, formerSize: string): Promise<string> {
    return this.resizer.recover((await this.ready(machineId)).order, formerSize);
  }

  async growDisk(machineId: string, diskBytes: number): Promise<Told> {
    return this.resizer.growDisk((await this.ready(machineId)).order, diskBytes);
  }

  async powerOff(machineId: string): Promise<void> {
    const { orders } = await this.parts.ledger.read(clusterIdOfMachine(machineId));
    for (const order of orders) if (order.machineId === machineId && order.status !== 'deleted') await this.power(order, 'off');
  }

  async powerOn(machineId: string): Promise<void> {
    const { order } = await this.ready(machineId);
    if (!(await this.links.answers(order))) await this.start(order);
  }

  async quarantine(machineId: string): Promise<void> {
    const { ledger, time } = this.parts;
    const recorded = await this.orderOf(machineId);
    if (recorded === undefined) return this.unknown.quarantine(machineId);
    // Restored facts may end before the machine was ready, although it has data by now.
    const order = await this.orders.identify(recorded);
    if (order.server === undefined) return this.destroy(machineId);
    if (order.contact !== undefined && (await this.links.answers(order))) {
      const { transport } = this.links.to(order, order.contact);
      await tellHost(transport, `Stopping services on ${order.name}`, STOP_SERVICES).catch((error: unknown) =>
        this.parts.warn(error, `${order.name} is powered off without a clean stop.`),
      );
    }
    await this.power(order, 'off');
    // Last, so that the reaper repeats one that was interrupted.
    await ledger.advance(order, (now) => (now.quarantinedAt ? undefined : { type: 'CloudMachineQuarantined', data: { ...about(order), at: timestamp(time) } }));
  }

  presence(machineId: string): Promise<Presence> {
    return this.looks.of(machineId);
  }

  async locate(machineId: string): Promise<string> {
    const { order } = await this.ready(machineId);
    if (!(await this.links.answers(order))) await this.locator.locate(order);
    return (await this.ready(machineId)).machine.address;
  }

  reserveAddress(clusterId: string): Promise<string> {
    return this.addresses.reserve(clusterId);
  }

  releaseAddress(clusterId: string): Promise<void> {
    return this.addresses.release(clusterId);
  }

  rotateKeys(clusterId: string): Promise<Told> {
    return rotateKeys(this.parts, clusterId);
  }

  updateFirewall(clusterId: string): Promise<Told> {
    return this.firewalls.update(clusterId, 'always');
  }

  admitHoldfast(machineId: string): Promise<void> {
    return this.firewalls.admitHoldfast(machineId);
  }

  async zoneOf(machineId: string): Promise<string | undefined> {
    return wantedOrder(await this.parts.ledger.read(clusterIdOfMachine(machineId)), machineId)?.request?.zone;
  }

  async neighbours(machineId: string): Promise<string[]> {
    const { accountId, server } = (await this.ready(machineId)).order;
    const ids = (server && (await (await this.parts.accounts.open(accountId)).neighbours?.(server))) ?? [];
    const { orders } = await this.parts.ledger.read(clusterIdOfMachine(machineId));
    return orders.filter((order) => isWanted(order) && order.machineId !== machineId && ids.includes(order.server?.id ?? '')).map(({ name }) => name);
  }

  async list(wanted?: { readonly machineId: string }): Promise<MachineListing[]> {
    if (wanted !== undefined) return this.listingsOf(await this.parts.ledger.read(clusterIdOfMachine(wanted.machineId)));
    const gaps: ListGap[] = [];
    for (const { id, name, project } of await this.accounts()) {
      const subject = `${this.name} account ${name} of project ${project}`;
      await this.unknown.search(id).catch((error: unknown) => gaps.push({ subject, detail: messageOf(error) }));
    }
    const machines = [...[...(await this.parts.ledger.readAll()).values()].flatMap((holdings) => this.listingsOf(holdings)), ...this.unknown.list()];
    if (gaps.length > 0) throw new IncompleteList(machines, gaps);
    return machines;
  }

  /** Unknown servers come from a restore of the event store, after which workers start. So each account is searched for them only once. */
  async sweep(): Promise<MachineListing[]> {
    const { ledger, warn } = this.parts;
    const accountIds = (await this.accounts()).map(({ id }) => id);
    const unsearched = (this.unsearched ??= new Set(accountIds));
    if (accountIds.length === 0) return [];
    for (const id of accountIds.filter((one) => unsearched.has(one))) {
      await this.unknown.search(id).then(
        () => unsearched.delete(id),
        (error: unknown) => warn(error, `Cloud account ${id} could not be searched for unknown servers.`),
      );
    }
    const own = [...(await ledger.readAll())].filter(([, { orders, places }]) =>
      [...orders, ...places].some(({ accountId }) => accountIds.includes(accountId)),
    );
    for (const [id, holdings] of own) {
      await this.firewalls.sweep(id);
      if (holdings.isAddressGivenUp === true) await this.addresses.sweep(id);
      await this.removals
        .sweep(id, holdings)
        .catch((error: unknown) => warn(error, `What cluster ${id} has given up could not be deleted, and is still billed.`));
    }
    return [...own.flatMap(([, holdings]) => this.listingsOf(holdings)), ...this.unknown.list()];
  }

  async softwareVersions(software: string): Promise<string[]> {
    return cloudSoftwareVersions(software, this.options, this.options.debianRelease);
  }

  close(): Promise<void> {
    return this.links.close();
  }

  /** Returns whether the machine was off. It may come back with another public address. */
  private async start(order: MachineOrder): Promise<boolean> {
    const wasOff = await this.power(order, 'on');
    if (wasOff) await this.boot.complete(order, await this.orders.fulfil(order));
    return wasOff;
  }

  /** Returns whether the server was in another state. */
  private power(order: MachineOrder, state: 'on' | 'off'): Promise<boolean> {
    const { powerMs = POWER_MS } = this.options;
    const late = `The cloud has not powered the machine of ${order.name} ${state} within ${powerMs / 1000} s.`;
    return unlessAbandoned(AbortSignal.timeout(powerMs), late, () => this.switchPower(order, state));
  }

  private async switchPower(order: MachineOrder, state: 'on' | 'off'): Promise<boolean> {
    if (order.server === undefined) return false;
    const cloud = await this.parts.accounts.open(order.accountId);
    const server = await cloud.getServer(order.server, { isUrgent: state === 'off' });
    if (server === undefined) {
      if (await isCertainlyGone(this.parts, cloud, order)) return false;
      throw new CloudUnavailable(`The cloud does not find the machine of ${order.name}, but it may exist. Check the account's credentials: holdfast doctor`);
    }
    if (state === 'on' && server.state === 'running') return false;
    await requireOurs(this.parts.secrets, server);
    await cloud.power(server, state);
    await this.links.drop(order.orderId);
    return true;
  }

  private async orderOf(machineId: string): Promise<MachineOrder | undefined> {
    return wantedOrder(await this.parts.ledger.read(clusterIdOfMachine(machineId)), machineId);
  }

  private async ready(machineId: string): Promise<MachineLink & { readonly order: MachineOrder }> {
    const order = await this.orderOf(machineId);
    if (order === undefined) throw new MachineGone(`Machine ${machineId} does not exist.`);
    if (order.status !== 'ready' || order.contact === undefined) throw new MachineUnreachable(`The machine of ${order.name} is not ready yet.`);
    if (order.quarantinedAt !== undefined) throw new MachineUnreachable(`The machine of ${order.name} is in quarantine.`);
    return { order, ...this.links.to(order, order.contact) };
  }

  private async accounts(): Promise<CloudAccountEntry[]> {
    return (await this.parts.accounts.list()).filter(({ provider }) => provider === this.name);
  }

  private listingsOf({ orders }: Holdings): MachineListing[] {
    return orders.filter((order) => order.provider === this.name && isWanted(order)).map(listingOf);
  }
}

const listingOf = ({ machineId, clusterId, orderedBy, name, contact, orderedAt, quarantinedAt }: MachineOrder): MachineListing => ({
  ...{ machineId, clusterId, name, address: contact?.publicAddress ?? '', createdAt: orderedAt },
  ...(contact && { addresses: addressesOf(contact) }),
  ...(orderedBy !== undefined && { operationId: orderedBy }),
  ...(quarantinedAt === undefined ? { state: 'present' } : { state: 'quarantined', quarantinedAt }),
});
