import { accessSync, chmodSync, constants, existsSync, mkdirSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { ConfigurationError, firstClosedFolder, ownerOfHome } from '@holdfast/infra/configuration';
import type { Report } from '@holdfast/infra/toolchain';
import { recordRelease } from './downgrade.js';
import { PART_NAMES, type Part, type PartName, type PartStatus } from './part.js';
import { partNamed, waitUntilReady } from './parts.js';
import { runAlone } from './processes.js';
import { isService, startService, stopAs, stopService, upgradeService } from './service.js';
import { stackPlaces, type StackPlaces } from './stack-places.js';
import { endSupervisors, ensureSupervisor, findSupervisors } from './supervisor.js';
import { recordProgram, runsOtherProgram } from './upgrade.js';

/** Long enough for another `up` that installs nothing. */
const ALONE_MS = 180_000;
const SERVICES: readonly PartName[] = ['api', 'worker', 'projector'];
/** Each wave depends on the previous one. */
const WAVES: readonly (readonly PartName[])[] = [['event-store', 'temporal'], SERVICES];

/**
 * The parts of one installation: event store, Temporal, API, worker, projector. They outlive the command that starts them. Several
 * stacks can run on one machine, each with a home and ports of its own: see `isolatedEnvironment`.
 */
export class Stack {
  readonly places: StackPlaces;

  /** Throws ConfigurationError. */
  constructor(
    env: NodeJS.ProcessEnv,
    repository: string,
    private readonly report: Report = () => undefined,
  ) {
    this.places = stackPlaces(env, repository);
  }

  /** Starts the parts that are not running, and waits until all are ready. Throws PortInUse, PartNotReady or ToolInstallFailed. */
  async start(): Promise<void> {
    refuseOnMember(this.places);
    if (this.isService) {
      await upgradeService(this.places, this.report);
      await startService();
      return this.waitUntilReady();
    }
    makeHome(this.places);
    checkEntrance(this.places);
    await runAlone(this.places.home, ALONE_MS, async () => {
      recordRelease(this.places);
      await this.stopOtherProgram();
      for (const wave of WAVES) await allDone(wave.map((name) => this.startAndTell(name)));
      ensureSupervisor(this.places);
      await this.waitUntilReady();
    });
  }

  /** Stops the parts in reverse order. Clusters keep running. */
  async stop(): Promise<void> {
    refuseOnMember(this.places);
    if (this.isService) return stopService();
    const owner = ownerOfHome(this.places.home);
    if (owner !== undefined) return stopAs(owner, this.places);
    await runAlone(this.places.home, ALONE_MS, async () => {
      // A part that is stopped on purpose is not started again by the supervisor, which may therefore be the last to end.
      for (const wave of WAVES.toReversed()) await allDone(wave.map((name) => this.stopAndTell(name)));
      await endSupervisors(this.places);
    });
  }

  /** Reports whether systemd runs the parts; see service.ts. */
  get isService(): boolean {
    return isService(this.places);
  }

  /** Returns undefined if the environment configures an external instance of the part. */
  part(name: PartName): Part | undefined {
    return partNamed(name, this.places);
  }

  /** In the order of PART_NAMES. */
  status(): Promise<PartStatus[]> {
    return Promise.all(PART_NAMES.map(async (name) => this.part(name)?.status() ?? this.elsewhere(name)));
  }

  /** Starts a single part. */
  startPart(name: PartName): Promise<'started' | 'was-running'> {
    return this.own(name).start();
  }

  stopPart(name: PartName): Promise<'stopped' | 'was-stopped'> {
    return this.own(name).stop();
  }

  /** kill -9. */
  killPart(name: PartName): Promise<void> {
    return this.own(name).kill();
  }

  /** After an upgrade or a move of the package, ends what was started from the former one. The event store and Temporal are not part of it. */
  private async stopOtherProgram(): Promise<void> {
    // Within the service, the supervisor is systemd's main process.
    if (this.places.env['HOLDFAST_SERVICE'] !== undefined || !runsOtherProgram(this.places)) return;
    if (findSupervisors(this.places).length > 0) this.report('Holdfast was upgraded or moved, so its services are restarted. Clusters keep running.');
    await endSupervisors(this.places);
    await allDone(SERVICES.map((name) => this.stopAndTell(name)));
    recordProgram(this.places);
  }

  private async waitUntilReady(): Promise<void> {
    const behind = await waitUntilReady(this.places);
    if (behind !== undefined) this.report(`All services are running, but lists may be out of date. ${behind}. See: ./holdfast doctor`);
  }

  private own(name: PartName): Part {
    const part = this.part(name);
    if (part === undefined) throw new Error(`${name} is not managed here: the environment points to an external one.`);
    return part;
  }

  private elsewhere(name: PartName): PartStatus {
    if (name === 'worker' || name === 'projector') return { name, state: 'elsewhere' };
    if (name === 'api') return { name, state: 'elsewhere', address: this.places.configuration.api.url };
    const { databaseUrl, temporal } = this.places.configuration;
    return { name, state: 'elsewhere', address: name === 'temporal' ? temporal.address : withoutPassword(databaseUrl) };
  }

  private async startAndTell(name: PartName): Promise<void> {
    const part = this.part(name);
    if (part === undefined) return;
    if ((await part.start()) === 'started') this.report(`${name} started`);
  }

  private async stopAndTell(name: PartName): Promise<void> {
    // Also a service that was taken out of HOLDFAST_PARTS while it ran.
    const part = partNamed(name, { ...this.places, configuration: { ...this.places.configuration, parts: PART_NAMES } });
    if ((await part?.stop()) === 'stopped') this.report(`${name} stopped`);
  }
}

/** Throws ConfigurationError on a member of a highly available control plane. */
export const refuseOnMember = ({ env }: StackPlaces): void => {
  if (!env['HOLDFAST_MEMBER']) return;
  throw new ConfigurationError('On a member, the services start and stop with the leader of the store. To move them: ./holdfast control-plane move');
};

/** Servers run as another user and must be able to traverse the home. Keys have a private directory. */
export const makeHome = ({ home }: StackPlaces): void => {
  mkdirSync(home, { recursive: true });
  chmodSync(home, 0o755);
  for (const [folder, mode] of [['run', 0o755], ['log', 0o755], ['keys', 0o700]] as const) {
    mkdirSync(`${home}/${folder}`, { recursive: true, mode });
  }
};

/** Throws ConfigurationError unless the home can be written, or created. */
export const checkHomeIsWritable = ({ home }: StackPlaces): void => {
  let existing = home;
  while (!existsSync(existing)) existing = dirname(existing);
  const refuse = (why: string): ConfigurationError =>
    new ConfigurationError(`Holdfast cannot keep its state in ${home}, because ${existing} ${why}: set HOLDFAST_HOME to a folder that you can write.`);
  if (!statSync(existing).isDirectory()) throw refuse('is not a folder');
  try {
    accessSync(existing, constants.W_OK | constants.X_OK);
  } catch (problem) {
    throw refuse((problem as NodeJS.ErrnoException).code === 'EROFS' ? 'is on a read-only file system' : 'cannot be written');
  }
};

/** Under root, servers run as another user, who must be able to enter home and tools. */
export const checkEntrance = ({ home, tools }: StackPlaces): void => {
  const closed = process.getuid?.() === 0 ? (firstClosedFolder(home) ?? firstClosedFolder(tools)) : undefined;
  if (closed === undefined) return;
  throw new ConfigurationError(`Servers run as the system user holdfast, who cannot enter ${closed}. Set HOLDFAST_HOME and HOLDFAST_TOOLS to folders that everybody may enter, or run: chmod o+x ${closed}`);
};

/** Waits for all promises before throwing the first failure, so that no work is left running. */
const allDone = async (works: readonly Promise<void>[]): Promise<void> => {
  const results = await Promise.allSettled(works);
  const failed = results.find((result) => result.status === 'rejected');
  if (failed !== undefined) throw failed.reason;
};

export const withoutPassword = (url: string): string => url.replace(/(\/\/[^:@/]*):.*@/, '$1:…@').replace(/([?&]password=)[^&]*/, '$1…');
