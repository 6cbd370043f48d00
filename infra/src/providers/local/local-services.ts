import { existsSync, statSync } from 'node:fs';
import { open, rm } from 'node:fs/promises';
import { dirname, isAbsolute, join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { CommandFailed, MachineUnreachable, type LogPlace, type Machine, type ServiceLogLine, type ServiceSpec, type ServiceStatus } from '@holdfast/domain';
import { exclusively } from '../debian/exclusively.js';
import { Fence, killHolders } from './fencing.js';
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

  /**
   * The supervisor rotates `log` by copying it to `log.1`. A line's id is a generation and the line's offset. The generation of `log` is the time of
   * the last rotation, and every other one stands for `log.1`.
   */
  async readLog(name: string, place: LogPlace): Promise<ServiceLogLine[]> {
    const files = this.files(name);
    const rotatedAt = Math.floor(statSync(files.path('log.1'), { throwIfNoEntry: false })?.mtimeMs ?? 0);
    const [current, rotated] = [new LogFile(files.path('log'), String(rotatedAt)), new LogFile(files.path('log.1'), `r${rotatedAt}`)];
    const [, generation, digits] = place.side === 'end' ? ['', current.generation, 'Infinity'] : (/^(r?\d+)-(\d{1,15})$/.exec(place.id) ?? []);
    if (digits === undefined) throw new Error('The log has no line with this id.');
    const [file, offset] = [generation === current.generation ? current : rotated, Number(digits)];
    if (place.side === 'end' || place.side === 'before') {
      const lines = await file.before(offset);
      return lines.length > 0 || file === rotated ? lines : rotated.before(Infinity);
    }
    const lines = (await file.from(offset)).slice(place.side === 'after' ? 1 : 0);
    return lines.length > 0 || file === current ? lines : current.from(0);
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

const LOG_READ_BYTES = 128 * 1024;
/** A longer line is split. */
const LINE_BYTES_MAX = 48 * 1024;
const NEWLINE = 0x0a;

/** Reads whole lines near an offset. A file that does not exist has none. */
class LogFile {
  constructor(
    private readonly path: string,
    readonly generation: string,
  ) {}

  /** Begins with the line that holds the offset. Callers choose it, and a password cannot be recognised in the rest of a line. */
  async from(offset: number): Promise<ServiceLogLine[]> {
    const earliest = Math.max(0, offset - LINE_BYTES_MAX);
    const preceding = await this.read(earliest, offset - earliest);
    if (preceding.length < offset - earliest) return [];
    const newline = preceding.lastIndexOf(NEWLINE);
    const start = newline < 0 && preceding.length === LINE_BYTES_MAX ? offset : earliest + newline + 1;
    return this.linesIn(await this.read(start, LOG_READ_BYTES), start);
  }

  async before(offset: number): Promise<ServiceLogLine[]> {
    const end = Math.min(offset, statSync(this.path, { throwIfNoEntry: false })?.size ?? 0);
    const start = Math.max(0, end - LOG_READ_BYTES);
    const lines = this.linesIn(await this.read(start, end - start), start);
    // The first may have begun earlier.
    return start === 0 ? lines : lines.slice(1);
  }

  /** Leaves out a last line that is still being written. */
  private linesIn(bytes: Buffer, offset: number): ServiceLogLine[] {
    const lines: ServiceLogLine[] = [];
    for (let start = 0; ; ) {
      const piece = bytes.subarray(start, start + LINE_BYTES_MAX);
      const length = piece.indexOf(NEWLINE);
      if (length < 0 && piece.length < LINE_BYTES_MAX) return lines;
      lines.push({ id: `${this.generation}-${offset + start}`, text: piece.toString('utf8', 0, length < 0 ? undefined : length) });
      start += length < 0 ? LINE_BYTES_MAX : length + 1;
    }
  }

  private async read(position: number, length: number): Promise<Buffer> {
    if (!existsSync(this.path)) return Buffer.alloc(0);
    const file = await open(this.path);
    try {
      const { buffer, bytesRead } = await file.read(Buffer.alloc(length), 0, length, position);
      return buffer.subarray(0, bytesRead);
    } finally {
      await file.close();
    }
  }
}
