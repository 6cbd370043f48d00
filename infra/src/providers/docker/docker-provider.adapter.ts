import { cpus } from 'node:os';
import {
  isOfAnother,
  MachineGone,
  MachineUnreachable,
  requireOrderedBy,
  type Clock,
  type FencingOptions,
  type Machine,
  type MachineListing,
  type MachineRequest,
  type NewSize,
  type PackageRecipe,
  type Provider,
} from '@holdfast/domain';
import type Docker from 'dockerode';
import { DebianMachine } from '../debian/debian-machine.js';
import { exclusively } from '../debian/exclusively.js';
import { offeredPackages, PackageOffers } from '../debian/debian-software.js';
import { pinnedVersions, policyCommand, recipeOf, type PackageSettings } from '../debian/package-recipes.js';
import { ContainerMaker } from './container-maker.js';
import { askDocker, connectDocker, DockerTransport, unlessStatus } from './docker-api.js';
import { requireImage } from './machine-image.js';
import {
  containerName,
  LABEL,
  listingFrom,
  OwnContainers,
  requireMachineId,
  runErrand,
  startMachines,
  stopMachines,
  volumeName,
  type Found,
  type MachineState,
} from './own-containers.js';

export interface DockerProviderOptions {
  /** Tells this Holdfast's machines from those of another one at the same Docker: lower-case letters and digits. */
  readonly installation: string;
  /** The engines' recipes. Machines use the package sources of their image, and get no maker's. */
  readonly recipes: readonly PackageRecipe[];
  /** Applies only to pinned builds. */
  readonly makerSources?: PackageSettings['makerSources'];
  /** Docker's socket; default as DOCKER_HOST says. */
  readonly socketPath?: string;
  readonly clock?: Clock;
  /** See `Provider.workerHost`. */
  readonly workerHost?: string;
}

/** A machine's creation takes seconds, a stop up to REBOOT_STOP_SECONDS. */
const LOCK_WAIT_MS = 180_000;
const BOOT_MS = 60_000;
/** The state is empty until systemd responds; `degraded` also counts as up. */
const UNTIL_UP = 'until state=$(systemctl is-system-running --wait 2> /dev/null); echo "$state"; [ "$state" = running ] || [ "$state" = degraded ]; do sleep 0.05; done';
/** systemd's DefaultTimeoutStopSec. */
const REBOOT_STOP_SECONDS = 90;

/** Of a container that only marks a volume. */
const NO_ADDRESS = '';

/**
 * Provides machines as containers of the local Docker that behave like virtual machines. Linux only, because machines are reached
 * at their containers' addresses. Throws DockerUnavailable if Docker does not respond, and ImageMissing.
 */
export class DockerProvider implements Provider {
  readonly name = 'docker';
  readonly workerHost?: string;
  private readonly docker: Docker;
  private readonly own: OwnContainers;
  private readonly maker: ContainerMaker;
  private readonly clock: Clock;
  /** What is known of a machine's preparation and programs is kept as long as its container is the same. */
  private readonly machines = new Map<string, DebianMachine>();

  /** Keyed by image ID, because a rebuild with other package sources reuses the tag. */
  private readonly offers = new Map<string, PackageOffers>();

  constructor(private readonly options: DockerProviderOptions) {
    if (!/^[a-z0-9]+$/.test(options.installation)) throw new Error(`${JSON.stringify(options.installation)} is not an installation id: use lower-case letters and digits.`);
    this.docker = connectDocker(options.socketPath);
    this.own = new OwnContainers(this.docker, options.installation);
    this.clock = options.clock ?? { now: () => new Date() };
    if (options.workerHost !== undefined) this.workerHost = options.workerHost;
    this.maker = new ContainerMaker(this.docker, this.own, options.installation, this.clock);
  }

  /** A quarantined machine with this id is restored with its data; its services stay stopped. */
  async create(request: MachineRequest): Promise<Machine> {
    return this.alone(request.machineId, async () => {
      const image = await requireImage(this.docker);
      let found = await this.own.find(request.machineId);
      const labels = found?.labels ?? (await this.own.volumeOf(request.machineId))?.Labels;
      requireOrderedBy(request.machineId, labels?.[LABEL.operation], request.operationId);
      if (found?.state.kind === 'quarantined') found = await this.bringBack(found, image.name);
      if (found?.state.kind === 'complete' && found.isRunning) return this.machineOf(found);
      const started = await this.maker.start(found, request, image);
      const machine = this.machineOf(started);
      await this.waitUntilUp(started.id, request.machineId);
      await machine.prepare();
      if (started.state.kind !== 'complete') await this.rename(started, { kind: 'complete' });
      return machine;
    });
  }

  async get(machineId: string, fencing: FencingOptions = {}): Promise<Machine> {
    return this.machineOf(await this.require(machineId)).withFencingToken(fencing);
  }

  async destroy(machineId: string, { orderedBy }: { readonly orderedBy?: string } = {}): Promise<void> {
    await this.alone(machineId, async () => {
      const found = await this.own.find(machineId);
      const volume = await this.own.volumeOf(machineId);
      if (isOfAnother((found?.labels ?? volume?.Labels)?.[LABEL.operation], orderedBy)) return;
      if (found) await unlessStatus([404], () => this.docker.getContainer(found.id).remove({ force: true, v: true }));
      if (found) this.machines.delete(found.id);
      await this.maker.removeUnusedNetworks(volume?.Name);
      // Remove the volume last: after an interruption, its labels identify the rest.
      if (volume) await unlessStatus([404], () => this.docker.getVolume(volume.Name).remove());
    });
  }

  async reboot(machineId: string): Promise<void> {
    await this.alone(machineId, async () => {
      const { id } = await this.require(machineId);
      await askDocker(() => this.docker.getContainer(id).restart({ t: REBOOT_STOP_SECONDS }));
      await this.waitUntilUp(id, machineId);
    });
  }

  /** Docker cannot change the size of a container's /dev/shm. */
  async resize(machineId: string, { cpuCount, memoryBytes }: NewSize): Promise<undefined> {
    const limits = { Memory: memoryBytes, MemorySwap: memoryBytes, NanoCpus: Math.min(cpuCount, cpus().length) * 1e9 };
    const { id } = await this.require(machineId);
    await askDocker(() => this.docker.getContainer(id).update(limits));
  }

  readonly startAll = (): Promise<void> => startMachines(this.docker, this.own);
  readonly stopAll = (): Promise<void> => stopMachines(this.docker, this.own);

  /** Where Docker keeps the machines' data on this computer. */
  async dataFolder(): Promise<string> {
    return String(((await askDocker(() => this.docker.info())) as { DockerRootDir?: unknown }).DockerRootDir);
  }

  async list(): Promise<MachineListing[]> {
    const containers = await this.own.containers();
    const withContainer = new Set(containers.map(({ labels }) => labels[LABEL.machine]));
    const volumes = (await this.own.volumes()).filter(({ Labels: labels }) => !withContainer.has(labels[LABEL.machine]));
    return [
      ...containers.map(({ labels, createdAt, state }) => listingFrom(labels, createdAt, state)),
      ...volumes.map((volume) => listingFrom(volume.Labels, new Date((volume as { CreatedAt?: string }).CreatedAt ?? 0), { kind: 'new' })),
    ];
  }

  async quarantine(machineId: string): Promise<void> {
    await this.alone(machineId, async () => {
      const found = (await this.own.find(machineId)) ?? (await this.markVolume(machineId));
      if (!found) return;
      // Mark before stopping: the next call stops a marked container, but would miss a stopped, unmarked one.
      if (found.state.kind !== 'quarantined') await this.rename(found, { kind: 'quarantined', since: this.clock.now() });
      // An incomplete machine needs no clean shutdown, and ignores the stop signal early in its boot.
      const patience = found.state.kind === 'new' ? 0 : REBOOT_STOP_SECONDS;
      await unlessStatus([304], () => this.docker.getContainer(found.id).stop({ t: patience }));
    });
  }

  /** What the package sources of its image have. */
  async softwareVersions(software: string): Promise<string[]> {
    const entry = recipeOf(this.options.recipes, software);
    if (!entry) return [];
    if (entry.pinned !== undefined) return pinnedVersions(entry, await this.softwareVersions('java'), this.packages());
    const image = await requireImage(this.docker);
    const argv = policyCommand(this.options.recipes);
    const policy = await this.offersOf(image.id).read(() => runErrand(this.docker, this.options.installation, { image: image.id, argv }));
    return offeredPackages(entry, policy).map(({ version }) => version);
  }

  private packages(): PackageSettings {
    return { recipes: this.options.recipes, artifactSources: this.options.makerSources };
  }

  /** A volume cannot be marked, so one without a machine gets a container that is never started. */
  private async markVolume(machineId: string): Promise<Found | undefined> {
    const volume = await this.own.volumeOf(machineId);
    if (!volume) return undefined;
    const { installation } = this.options;
    const state = { kind: 'quarantined', since: this.clock.now() } as const;
    const labels = { ...volume.Labels, [LABEL.address]: NO_ADDRESS };
    const { id } = await askDocker(async () => this.docker.createContainer({ name: containerName(installation, machineId, state), Image: (await requireImage(this.docker)).name, Labels: labels, HostConfig: { NetworkMode: 'none' } }));
    return { id, labels, image: '', state, isRunning: false, createdAt: state.since };
  }

  /** Restores a quarantined machine with its services disabled; the caller decides what to start. */
  private async bringBack(found: Found, image: string): Promise<Found | undefined> {
    const machineId = found.labels[LABEL.machine] ?? '';
    const volume = volumeName(this.options.installation, machineId);
    await runErrand(this.docker, this.options.installation, { image, argv: ['sh', '-c', 'rm -rf /volume/wanted/*'], volume });
    if (found.labels[LABEL.address] === NO_ADDRESS) {
      await unlessStatus([404], () => this.docker.getContainer(found.id).remove());
      return undefined;
    }
    await this.rename(found, { kind: 'new' });
    return { ...found, state: { kind: 'new' } };
  }

  /** Polls from inside the container, because each exec costs more than the check itself. */
  private async waitUntilUp(id: string, machineId: string): Promise<void> {
    const transport = new DockerTransport(this.docker, machineId, id);
    let said = '';
    const onOutput = (stream: string, piece: Uint8Array): void => void (stream === 'stdout' && (said += Buffer.from(piece).toString()));
    const argv: [string, ...string[]] = ['timeout', String(BOOT_MS / 1000), 'sh', '-c', UNTIL_UP];
    const code = await transport.exec({ argv, stdin: nothing(), onOutput, signal: AbortSignal.timeout(2 * BOOT_MS) });
    if (code !== 0) throw new MachineUnreachable(`Machine ${machineId} was not up in ${BOOT_MS} ms: systemd says ${said.trim().split('\n').at(-1) || 'nothing'}.`);
  }

  private async rename({ id, labels }: Found, state: MachineState): Promise<void> {
    await askDocker(() => this.docker.getContainer(id).rename({ name: containerName(this.options.installation, labels[LABEL.machine] ?? '', state) }));
  }

  private machineOf({ id, labels, image }: Found): DebianMachine {
    const known = this.machines.get(id);
    if (known) return known;
    const machineId = labels[LABEL.machine] ?? '';
    const transport = new DockerTransport(this.docker, machineId, id);
    const machine = DebianMachine.over(transport, machineId, labels[LABEL.address] ?? '', this.packages(), this.offersOf(image));
    this.machines.set(id, machine);
    return machine;
  }

  private offersOf(image: string): PackageOffers {
    const offers = this.offers.get(image) ?? new PackageOffers();
    this.offers.set(image, offers);
    return offers;
  }

  private async require(machineId: string): Promise<Found> {
    const found = await this.own.find(machineId);
    if (!found) throw new MachineGone(`Machine ${machineId} does not exist: Docker has no container for it.`);
    if (found.state.kind !== 'complete') throw new MachineUnreachable(`Machine ${machineId} ${found.state.kind === 'new' ? 'is incomplete' : 'is in quarantine'}.`);
    if (!found.isRunning) throw new MachineUnreachable(`Machine ${machineId} is stopped. Start it: docker start ${containerName(this.options.installation, machineId, found.state)}`);
    return found;
  }

  private async alone<T>(machineId: string, work: () => Promise<T>): Promise<T> {
    requireMachineId(machineId);
    return exclusively(`machine ${machineId} of ${this.options.installation} at Docker`, LOCK_WAIT_MS, work);
  }
}

async function* nothing(): AsyncGenerator<Uint8Array> {}
