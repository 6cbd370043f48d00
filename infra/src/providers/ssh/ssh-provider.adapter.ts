import {
  hasLabels,
  HostRefused,
  hostStatusWord,
  ipAddressOf,
  isOfAnother,
  largestFirst,
  MachineUnreachable,
  OWNER_FOLDER,
  RELEASED_OWNER,
  requireOrderedBy,
  showLabels,
  type Clock,
  type FencingOptions,
  type HostAssignment,
  type HostRegistry,
  type Machine,
  type MachineListing,
  type MachineRequest,
  type MachineSupply,
  type PortTaken,
  type Provider,
  type RegisteredHost,
  type SupplyScope,
} from '@holdfast/domain';
import { inNetworks } from '../../networks/index.js';
import { DebianMachine } from '../debian/debian-machine.js';
import type { PackageSettings } from '../debian/package-recipes.js';
import { dataFolderOf, MOUNT_DATA } from './data-disk.js';
import { GuardedTransport, MARKER_IS_THERE, markerFor, markerText, parseMarker, READ_MARKER, WRITE_MARKER, type HostMarker } from './host-marker.js';
import type { NameResolver } from './host-names.js';
import { ADD_HOSTS, supplyOf, whyReserved } from './host-supply.js';
import { askHost, portTakenOn, reaching, restartHost, SshHosts, tellHost, unlessUnreachable, whyUnusable } from './hosts.js';
import { MachineHosts } from './machine-hosts.js';
import { offeredVersions } from './offered-versions.js';
import { END_EVERYTHING, givingBack, HAND_OVER, LEAVE_FILES } from './release-scripts.js';
import type { SshLimits, SshTransport } from './ssh-transport.js';

export interface SshProviderOptions extends PackageSettings {
  readonly registry: HostRegistry;
  readonly clock?: Clock;
  readonly limits?: SshLimits;
  readonly resolveName?: NameResolver;
}

const MACHINE_ID = /^[A-Za-z0-9][A-Za-z0-9_.-]{0,127}$/;
const ASK_MS = 30_000;
/** A failover waits for this. The machine of a host that is slower counts as present, which is the safe answer. */
const ASSIGNED_MS = 1_000;
/** apt may wait for another apt, and fetch. */
const GIVE_BACK_MS = 900_000;
/** Data is not needed any more, but servers may have to release shared resources. */
const DESTROY_STOP_SECONDS = 5;
/** systemd's DefaultTimeoutStopSec. */
const QUARANTINE_STOP_SECONDS = 90;

/**
 * Provides machines on the user's own Debian or Ubuntu servers over SSH, one per host. The assignment is recorded in the host's stream
 * before the host is changed, and the marker file on the host confirms it.
 */
export class SshProvider implements Provider {
  readonly name = 'ssh';
  private readonly hosts: SshHosts;
  private readonly assigned: MachineHosts;
  private readonly clock: Clock;
  private readonly machines = new Map<string, { readonly marker: string; readonly machine: DebianMachine }>();

  constructor(private readonly options: SshProviderOptions) {
    this.hosts = new SshHosts(options.registry, options.limits, options.resolveName);
    this.assigned = new MachineHosts(options.registry);
    this.clock = options.clock ?? { now: () => new Date() };
  }

  /** A quarantined machine with this id is restored with its data; its services stay stopped. Throws NoFreeHost and PortTaken. */
  async create(request: MachineRequest): Promise<Machine> {
    assertMachineId(request.machineId);
    const host = (await this.assigned.search(request.machineId)) ?? (await this.choose(request));
    const owner = await this.options.registry.owner();
    const marker = await reaching(request.machineId, () => this.mark(host, markerFor(request, owner, this.clock.now().toISOString())));
    if (host.dataDirectory !== undefined) {
      const mount = { script: MOUNT_DATA, args: [dataFolderOf(host.dataDirectory, marker), host.dataMount ?? '/'], timeoutMs: ASK_MS };
      await reaching(request.machineId, () => tellHost(this.hosts.to(host), `Mounting the data directory of ${host.id}`, mount));
    }
    const machine = this.machineOn(host, marker);
    await machine.prepare();
    return machine;
  }

  async get(machineId: string, fencing: FencingOptions = {}): Promise<Machine> {
    assertMachineId(machineId);
    const { host, marker } = await this.find(machineId);
    if (host === undefined || marker === undefined || marker.quarantinedAt !== undefined) throw new MachineUnreachable(`Machine ${machineId} does not exist.`);
    return this.machineOn(host, marker).withFencingToken(fencing);
  }

  async destroy(machineId: string, { orderedBy, isLost }: Parameters<Provider['destroy']>[1] = {}): Promise<void> {
    assertMachineId(machineId);
    if (isLost === true) return this.giveUp(machineId);
    const { host, marker } = await this.find(machineId);
    if (host === undefined) return;
    await reaching(machineId, async () => {
      const transport = this.hosts.to(host);
      if (marker !== undefined && !isOfAnother(marker.operationId, orderedBy)) {
        // From here on no worker can start commands on it.
        if (marker.quarantinedAt === undefined) await this.setAside(transport, marker);
        await tellHost(transport, `Stopping services on ${machineId}`, { script: END_EVERYTHING, args: [String(DESTROY_STOP_SECONDS)], timeoutMs: ASK_MS + DESTROY_STOP_SECONDS * 1000 });
        await tellHost(transport, `Releasing host ${host.id}`, { ...givingBack(this.options.recipes), timeoutMs: GIVE_BACK_MS });
      }
    });
    this.machines.delete(host.id);
    await this.options.registry.free(host.id, machineId);
  }

  /** Records the host as free. It cannot be reused until its marker is removed. */
  private async giveUp(machineId: string): Promise<void> {
    const host = await this.assigned.find(machineId);
    if (host === undefined) return;
    this.machines.delete(host.id);
    await this.options.registry.free(host.id, machineId);
  }

  async leaveFiles(machineId: string, files: Readonly<Record<string, string>>): Promise<void> {
    const { host, marker } = await this.find(machineId);
    if (host === undefined || marker === undefined) throw new MachineUnreachable(`Machine ${machineId} does not exist.`);
    const lines = Object.entries(files).map(([name, text]) => `${name} ${Buffer.from(text).toString('base64')}\n`);
    const writing = { script: LEAVE_FILES, args: [OWNER_FOLDER, String(lines.length)], stdin: lines.join(''), timeoutMs: ASK_MS };
    await reaching(machineId, () => tellHost(this.hosts.to(host), `Writing ${OWNER_FOLDER} on ${host.id}`, writing));
  }

  /** The marker comes first, so that no command of Holdfast can bring back what is removed. */
  async handOver(machineId: string): Promise<void> {
    const host = await this.assigned.find(machineId);
    if (host === undefined) return;
    const [transport, what] = [this.hosts.to(host), `Handing ${host.id} over`];
    await reaching(machineId, async () => {
      const marker = await this.readMarker(transport);
      if (marker?.machineId !== machineId || ![await this.options.registry.owner(), RELEASED_OWNER].includes(marker.owner)) return;
      await tellHost(transport, what, { script: WRITE_MARKER, args: ['replace'], stdin: markerText({ ...marker, owner: RELEASED_OWNER }), timeoutMs: ASK_MS });
      await tellHost(transport, what, { script: HAND_OVER, timeoutMs: ASK_MS });
    });
  }

  async forget(machineId: string): Promise<void> {
    const host = await this.assigned.find(machineId);
    if (host === undefined) return;
    await this.options.registry.forget(host);
    this.machines.delete(host.id);
    await this.hosts.to(host).close();
  }

  async zoneOf(machineId: string): Promise<string | undefined> {
    return (await this.assigned.find(machineId))?.zone;
  }

  /** The check of an earlier release has recorded no networks. Refusing the addresses could then stop replication. */
  async amongNetworksOf(machineId: string, addresses: readonly string[]): Promise<readonly string[]> {
    const networks = (await this.assigned.find(machineId))?.networks;
    return networks === undefined ? addresses : addresses.filter(inNetworks(networks));
  }

  async reboot(machineId: string): Promise<void> {
    await this.get(machineId);
    const host = await this.assigned.find(machineId);
    if (host !== undefined) await reaching(machineId, () => restartHost(this.hosts.to(host)));
  }

  /** Lists the machines of unreachable hosts from the facts, so that none is missed. */
  async list(wanted?: { readonly machineId: string }): Promise<MachineListing[]> {
    const assigned = wanted && (await this.assigned.find(wanted.machineId));
    const owner = await this.options.registry.owner();
    const hosts = assigned ? [assigned] : (await this.options.registry.list()).filter(({ assignment }) => wanted === undefined || assignment === undefined);
    const listings = await Promise.all(hosts.map((host) => this.listingOf(host, owner, assigned ? ASSIGNED_MS : ASK_MS)));
    return listings.filter((listing) => listing !== undefined);
  }

  async quarantine(machineId: string): Promise<void> {
    assertMachineId(machineId);
    const { host, marker } = await this.find(machineId);
    // The host was assigned, but nothing was installed on it: the worker died in between. There is no data to keep.
    if (host !== undefined && marker === undefined) return this.options.registry.free(host.id, machineId);
    if (host === undefined || marker === undefined || marker.quarantinedAt !== undefined) return;
    await reaching(machineId, async () => {
      await this.setAside(this.hosts.to(host), marker);
      await tellHost(this.hosts.to(host), `Stopping services on ${machineId}`, { script: END_EVERYTHING, args: [String(QUARANTINE_STOP_SECONDS)], timeoutMs: ASK_MS + QUARANTINE_STOP_SECONDS * 1000 });
    });
    this.machines.delete(host.id);
  }

  /** Returns the versions available on every free host, because any of them may be chosen. */
  async softwareVersions(software: string): Promise<string[]> {
    const free = (await this.options.registry.list()).filter((host) => host.assignment === undefined && host.check?.problems.length === 0);
    return offeredVersions(free.map((host) => this.hosts.to(host)), software, this.options);
  }

  supply(ports: readonly number[], scope: SupplyScope = {}): Promise<MachineSupply> {
    return supplyOf(this.hosts, ports, scope, this.options);
  }

  /** Ends all connections. */
  close(): Promise<void> {
    return this.hosts.close();
  }

  /** Checks the planned host, or else the free hosts one after the other until one will do, and takes it. */
  private async choose(request: MachineRequest): Promise<RegisteredHost> {
    const owner = await this.options.registry.owner();
    const refused = new Map<string, string>();
    let squatted: PortTaken | undefined;
    const hosts = await this.options.registry.list();
    for (const listed of candidatesFor(request, hosts)) {
      const reserved = whyReserved(listed, request.clusterId, request.operationId);
      if (reserved !== undefined) {
        refused.set(listed.id, reserved);
        continue;
      }
      const { problems } = await this.hosts.check(listed, { machineId: request.machineId, owner });
      // The check may have pinned its address.
      const host = (await this.options.registry.find(listed.id)) ?? listed;
      const taken = problems.length > 0 ? undefined : await reaching(request.machineId, () => portTakenOn(host, this.hosts.to(host), request.ports));
      if (problems.length > 0 || taken !== undefined) {
        refused.set(host.id, taken?.message ?? whyUnusable(host, problems));
        squatted ??= taken;
        continue;
      }
      if (await this.take(host, request)) return this.agreedHost(request.machineId);
    }
    if (squatted !== undefined && refused.size === 1) throw squatted;
    throw noFreeHost(request, await this.options.registry.list(), refused);
  }

  private async take(host: RegisteredHost, { machineId, clusterId, name, ports }: MachineRequest): Promise<boolean> {
    const assignment: HostAssignment = { machineId, clusterId, name, ports, assignedAt: this.clock.now().toISOString() };
    try {
      await this.options.registry.assign(host.id, assignment);
      return true;
    } catch (error) {
      if (error instanceof HostRefused && error.code !== 'invalid-host') return false; // Somebody else was faster.
      throw error;
    }
  }

  /** Two workers that create one machine may each have taken a host: both give back all but the first. */
  private async agreedHost(machineId: string): Promise<RegisteredHost> {
    const [first, ...others] = (await this.options.registry.list()).filter(({ assignment }) => assignment?.machineId === machineId);
    if (first === undefined) throw new MachineUnreachable(`Machine ${machineId} was destroyed while it was being created.`);
    for (const other of others) await this.options.registry.free(other.id, machineId);
    return first;
  }

  /** Writes the marker, or takes the one that is there when it is this machine's; a quarantine ends. */
  private async mark(host: RegisteredHost, wanted: HostMarker): Promise<HostMarker> {
    const transport = this.hosts.to(host);
    const { exitCode, stderr } = await askHost(transport, { script: WRITE_MARKER, stdin: markerText(wanted), timeoutMs: ASK_MS });
    if (exitCode === 0) return wanted;
    if (exitCode !== MARKER_IS_THERE) throw new Error(`Host ${host.id} could not be marked (exit code ${exitCode}): ${stderr.trim().slice(-500)}`);
    const there = await this.readMarker(transport);
    if (there?.machineId !== wanted.machineId || there.owner !== wanted.owner) {
      throw new MachineUnreachable(`Host ${host.id} carries the marker of another machine, not of ${wanted.machineId}.`);
    }
    requireOrderedBy(wanted.machineId, there.operationId, wanted.operationId);
    if (there.quarantinedAt === undefined) return there;
    const { quarantinedAt: _, ...back } = there;
    await tellHost(transport, `Marking host ${host.id}`, { script: WRITE_MARKER, args: ['replace'], stdin: markerText(back), timeoutMs: ASK_MS });
    return back;
  }

  private async setAside(transport: SshTransport, marker: HostMarker): Promise<void> {
    const text = markerText({ ...marker, quarantinedAt: this.clock.now().toISOString() });
    await tellHost(transport, `Quarantining ${marker.machineId}`, { script: WRITE_MARKER, args: ['replace'], stdin: text, timeoutMs: ASK_MS });
  }

  private async readMarker(transport: SshTransport, timeoutMs = ASK_MS): Promise<HostMarker | undefined> {
    return parseMarker(await tellHost(transport, 'Reading the marker', { script: READ_MARKER, as: 'login', timeoutMs }));
  }

  /** A session answers only while the host has the marker that it began with, and much sooner than a new command. */
  private async markerOn(host: RegisteredHost): Promise<HostMarker | undefined> {
    const known = this.machines.get(host.id);
    return known !== undefined && (await known.machine.hasLiveSession()) ? parseMarker(known.marker) : this.readMarker(this.hosts.to(host));
  }

  /** Finds the host by the facts, or by the markers if the facts were restored from an older backup. Throws MachineUnreachable. */
  private async find(machineId: string): Promise<{ host?: RegisteredHost; marker?: HostMarker }> {
    const owner = await this.options.registry.owner();
    const ofMachine = (marker: HostMarker | undefined): { marker?: HostMarker } => (marker?.machineId === machineId && marker.owner === owner ? { marker } : {});
    const host = await this.assigned.find(machineId);
    if (host !== undefined) return { host, ...ofMachine(await reaching(machineId, () => this.markerOn(host))) };
    const idle = (await this.options.registry.list()).filter(({ assignment }) => assignment === undefined);
    const found = await Promise.all(idle.map(async (free) => ({ host: free, ...ofMachine(await this.readMarker(this.hosts.to(free)).catch(unlessUnreachable)) })));
    return found.find(({ marker }) => marker !== undefined) ?? {};
  }

  private async listingOf(host: RegisteredHost, owner: string, timeoutMs: number): Promise<MachineListing | undefined> {
    const marker = await this.readMarker(this.hosts.to(host), timeoutMs).catch(unlessUnreachable);
    if (marker?.owner === owner) {
      const { machineId, clusterId, operationId, name, createdAt, quarantinedAt } = marker;
      return { machineId, clusterId, ...(operationId === undefined ? {} : { operationId }), name, address: ipAddressOf(host), createdAt,
        ...(quarantinedAt === undefined ? { state: 'present' } : { state: 'quarantined', quarantinedAt }) };
    }
    if (host.assignment === undefined) return undefined;
    const { machineId, clusterId, name, assignedAt } = host.assignment;
    return { machineId, clusterId, name, address: ipAddressOf(host), createdAt: assignedAt, state: 'present' };
  }

  /** Caches one object per marker, so that a machine is prepared only once. */
  private machineOn(host: RegisteredHost, marker: HostMarker): DebianMachine {
    const text = markerText(marker);
    const known = this.machines.get(host.id);
    if (known?.marker === text) return known.machine;
    const machine = DebianMachine.over(new GuardedTransport(this.hosts.to(host), marker), marker.machineId, ipAddressOf(host), this.options);
    this.machines.set(host.id, { marker: text, machine });
    return machine;
  }
}

const candidatesFor = ({ host: { hostId, labels = {}, isSmallest } = {} }: MachineRequest, hosts: readonly RegisteredHost[]): RegisteredHost[] =>
  hosts
    .filter((host) => host.assignment === undefined && (hostId === undefined ? hasLabels(host, labels) : host.id === hostId))
    .sort((one, other) => (isSmallest === true ? -1 : 1) * largestFirst(one.check?.measured ?? {}, other.check?.measured ?? {}));

const assertMachineId = (machineId: string): void => {
  if (!MACHINE_ID.test(machineId)) throw new Error(`${JSON.stringify(machineId)} is not a valid machine id.`);
};

/** No host can take the machine; the message says how many there are, why none will do, and what would help. */
export class NoFreeHost extends Error {
  override readonly name = 'NoFreeHost';
}

/** @param refused why each host that was free would not do, by the host's id */
const noFreeHost = (request: MachineRequest, hosts: readonly RegisteredHost[], refused: ReadonlyMap<string, string>): NoFreeHost => {
  const { hostId: plannedId, labels } = request.host ?? {};
  if (plannedId !== undefined) {
    const other = hosts.find(({ id }) => id === plannedId)?.assignment?.machineId;
    const why = refused.get(plannedId) ?? (other === undefined ? 'It was removed.' : 'It is in use.');
    const remedy = 'The step continues when it can be used. To get another host, cancel the operation and run it again.';
    return new NoFreeHost(`The plan names host ${plannedId} for ${request.name}, but it cannot be used: ${why} ${remedy}`);
  }
  const inUse = hosts.filter((host) => hostStatusWord(host) === 'in-use').length;
  const reasons = [...refused].map(([hostId, why]) => `${hostId}: ${why}`);
  return new NoFreeHost(
    `No host${labels === undefined ? '' : ` with the labels ${showLabels(labels)}`} is free for ${request.name} (machine ${request.machineId}). ` +
      `Each node needs a host of its own, and so does the endpoint: 1 more is needed. ` +
      `Of ${hosts.length} registered, ${inUse} serve a machine and ${refused.size} cannot be used.` +
      `${reasons.length === 0 ? '' : ` ${reasons.join(' ')}`} ${ADD_HOSTS}`,
  );
};
