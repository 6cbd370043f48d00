import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { dirname, isAbsolute, join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { CommandFailed, MachineUnreachable, type LogPlace, type Machine, type ServiceLogLine, type ServiceSpec, type ServiceStatus } from '@holdfast/domain';
import { exclusively } from '../debian/exclusively.js';
import { Fence, killHolders } from './fencing.js';
import { readLogFiles } from './log-files.js';
import { isAlive, killGroup, LABELS_FILE, signalProcess, waitUntilGone, type MachinePlace, type ProcessIdentity } from './machine-directory.js';
import { endSupervisor, hasLostSupervisor, hasNoProcess, isSupervised, newestLines, ServiceFiles, startSupervisor } from './supervisor.js';

type StopOptions = Parameters<Machine['stopService']>[1];

/** How long to wait for another change of the machine's services. */
const LOCK_WAIT_MS = 180_000;
/** Time for a clean stop when the caller gives none; systemd's default. */
const STOP_TIMEOUT_MS = 90_000;
const KILL_TIMEOUT_MS = 10_000;
/** Time for the processes of a killed program to exit. */
const DYING_MS = 100;
const FAILURE_LOG_LINES = 20;

/** The supervised programs of one machine. Changes are serialized over all processes. */
export class LocalServices {
  constructor(
    private readonly place: MachinePlace,
    private readonly fence = new Fence(place),
  ) {}

  ensure(spec: ServiceSpec): Promise<void> {
    return this.exclusively(async () => {
      if (!existsSync(join(this.place.directory, LABELS_FILE))) throw new MachineUnreachable(`Machine ${this.place.machineId} does not exist.`);
      const files = this.files(spec.name);
      const plain = JSON.parse(JSON.stringify(spec)) as ServiceSpec;
      const known = files.definition();
      const isSame = isDeepStrictEqual(known?.spec, plain);
      if (isSame && known?.enabled && isSupervised(files)) return;
      if (known && !isSame) await this.end(files, known.spec, { timeoutMs: STOP_TIMEOUT_MS, killAfterTimeout: true });
      files.make();
      await files.saveDefinition({ spec: plain, enabled: true });
      await this.superviseAnew(files, plain);
    });
  }

  stop(name: string, options: StopOptions): Promise<void> {
    return this.exclusively(async () => {
      const files = this.files(name);
      const known = files.definition();
      if (!known) return;
      await this.end(files, known.spec, options, () => files.saveDefinition({ ...known, enabled: false }));
    });
  }

  reload(name: string): Promise<void> {
    return this.exclusively(async () => {
      const files = this.files(name);
      const spec = files.definition()?.spec;
      const child = files.child();
      const told = spec?.reloadSignal !== undefined && child !== undefined && signalProcess(child, spec.reloadSignal);
      if (!told) throw new CommandFailed(this.place.machineId, ['reload', name], 1, spec?.reloadSignal ? 'It is not running.' : 'It has no reload signal.');
    });
  }

  remove(name: string): Promise<void> {
    return this.exclusively(async () => {
      const files = this.files(name);
      if (!existsSync(files.directory)) return;
      const [known, wasSupervised] = [files.definition(), isSupervised(files)];
      if (known) await this.end(files, known.spec, { timeoutMs: STOP_TIMEOUT_MS, killAfterTimeout: true });
      // Searching all processes is slow. A supervisor's own children have ended with it.
      const isNothingLeft = wasSupervised && (await hasNoProcess(files, 0));
      if (!isNothingLeft) await killHolders((path) => path.startsWith(`${files.directory}/`) && path.endsWith('.lock'));
      await rm(files.directory, { recursive: true, force: true, maxRetries: 3 });
    });
  }

  status(name: string): ServiceStatus {
    const files = this.files(name);
    if (!files.definition()) return { state: 'absent' };
    const child = files.child();
    return child && isAlive(child) ? { state: 'running', pid: child.pid } : { state: 'stopped' };
  }

  /** See `Machine.hasCrashed`. */
  async haveCrashed(): Promise<boolean> {
    const enabled = ServiceFiles.namesOn(this.place).map((name) => this.files(name)).filter((files) => files.definition()?.enabled === true);
    if (enabled.length === 0 || !enabled.every(hasLostSupervisor)) return false;
    const ended = await Promise.all(enabled.map((files) => hasNoProcess(files, DYING_MS)));
    return ended.every(Boolean) && enabled.every(hasLostSupervisor);
  }

  /** The folders of the programs that the services run, also of those that are stopped. A program may be an argument of a script. */
  programFolders(): string[] {
    const words = ServiceFiles.namesOn(this.place).flatMap((name) => this.files(name).definition()?.spec.argv ?? []);
    return words.filter((word) => isAbsolute(word)).map((path) => dirname(path));
  }

  log(name: string, lines: number): string[] {
    return newestLines(this.files(name).directory, lines);
  }

  async readLog(name: string, place: LogPlace): Promise<ServiceLogLine[]> {
    return readLogFiles(this.files(name).directory, place);
  }

  /**
   * Stops all services but leaves them enabled. Kills those that have not stopped after `timeoutMs`.
   *
   * @param afterwards runs before any service can be started again
   */
  endAll(timeoutMs: number, afterwards: () => Promise<void>): Promise<void> {
    return this.exclusively(async () => {
      const all = ServiceFiles.namesOn(this.place).map((name) => this.files(name));
      await Promise.all(all.map((files) => this.endKnown(files, timeoutMs)));
      await afterwards();
    });
  }

  /** Starts enabled services that are not running, as after a reboot. */
  startEnabled(): Promise<void> {
    return this.exclusively(async () => {
      for (const files of ServiceFiles.namesOn(this.place).map((name) => this.files(name))) {
        const known = files.definition();
        if (known?.enabled && !isSupervised(files)) await this.superviseAnew(files, known.spec);
      }
    });
  }

  private async endKnown(files: ServiceFiles, timeoutMs: number): Promise<void> {
    const known = files.definition();
    if (known) await this.end(files, known.spec, { timeoutMs, killAfterTimeout: true });
  }

  /** Starts a new supervisor, which adopts a running program or starts it immediately. */
  private async superviseAnew(files: ServiceFiles, spec: ServiceSpec): Promise<void> {
    files.removeToken();
    await endSupervisor(files);
    await startSupervisor(this.place, files, spec);
  }

  /** @param meanwhile runs concurrently with the program's shutdown */
  private async end(files: ServiceFiles, spec: ServiceSpec, options: StopOptions, meanwhile?: () => Promise<void>): Promise<void> {
    const enabledBefore = files.definition()?.enabled ?? false;
    files.removeToken();
    const known = files.child();
    const child = known && signalProcess(known, options.signal ?? spec.stopSignal) ? known : undefined;
    const [isGone] = await Promise.all([child ? waitUntilGone([child], options.timeoutMs, () => this.fence.isStale()) : true, meanwhile?.()]);
    this.fence.check();
    if (!isGone && !options.killAfterTimeout) {
      await files.saveDefinition({ spec, enabled: enabledBefore });
      await this.superviseAnew(files, spec);
      throw new CommandFailed(this.place.machineId, ['stop', spec.name], 'timeout', this.log(spec.name, FAILURE_LOG_LINES).join('\n'));
    }
    await endSupervisor(files);
    if (child) await this.endRest(files, child, isGone);
  }

  /** Kills the processes that the program left behind. */
  private async endRest(files: ServiceFiles, child: ProcessIdentity, isGone: boolean): Promise<void> {
    killGroup(child.pid);
    if (isGone) return;
    if (!(await waitUntilGone([child], KILL_TIMEOUT_MS))) throw new Error(`Process ${child.pid} did not exit after being killed.`);
    await killHolders((path) => path === files.path('run.lock'));
  }

  private files(name: string): ServiceFiles {
    return new ServiceFiles(this.place, name);
  }

  private exclusively<T>(work: () => Promise<T>): Promise<T> {
    return this.fence.during(() =>
      exclusively(`services of ${this.place.directory}`, LOCK_WAIT_MS, () => {
        this.fence.check();
        return work();
      }),
    );
  }
}
