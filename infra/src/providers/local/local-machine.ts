import { constants, existsSync } from 'node:fs';
import { open, readdir, readFile, readlink, realpath, rename, rm, stat, statfs, type FileHandle } from 'node:fs/promises';
import { createConnection } from 'node:net';
import { availableParallelism, loadavg } from 'node:os';
import { setImmediate } from 'node:timers/promises';
import { basename, dirname, relative, resolve } from 'node:path';
import {
  CommandFailed, sameAddresses, type AddOn, type Command, type CommandResult, type LogPlace, type Machine, type MachineAddresses, type MachineMetrics,
  type MachineUsage, type ServiceLogLine, type ServiceSpec, type ServiceStatus,
} from '@holdfast/domain';
import { readProc } from '../../processes/index.js';
import { CondaSeries } from '../../toolchain/conda-updates.js';
import type { LocalSoftware } from '../../toolchain/local-software.js';
import { networkBytesIn } from '../debian/debian-machine.js';
import { diskTrafficIn } from '../debian/disk-traffic.js';
import { endOrphanedCommands, Fence } from './fencing.js';
import { LocalBuilds } from './local-builds.js';
import { LocalServices } from './local-services.js';
import { LocalUpdates } from './local-updates.js';
import { isAbandoned, partialFileOf } from './partial-files.js';
import type { MachinePlace } from './machine-directory.js';
import { outputTail, runCommand } from './run-command.js';

/** A directory, a loopback address and supervised processes of this computer, as a machine. */
export class LocalMachine implements Machine {
  readonly id: string;
  readonly dataDirectory: string;
  readonly addresses: MachineAddresses;
  readonly updates: LocalUpdates;
  private readonly builds: LocalBuilds;
  private readonly files: MachineFiles;
  private readonly services: LocalServices;
  private readonly fence: Fence;

  constructor(
    private readonly place: MachinePlace,
    readonly address: string,
    private readonly toolsDirectory: string,
    private readonly software: LocalSoftware,
    fencingToken?: bigint,
  ) {
    this.id = place.machineId;
    this.addresses = sameAddresses(address);
    this.dataDirectory = place.dataDirectory;
    this.fence = new Fence(place, fencingToken);
    this.files = new MachineFiles(place, this.fence);
    this.services = new LocalServices(place, this.fence);
    this.builds = new LocalBuilds(place, toolsDirectory, software, this.fence);
    this.updates = new LocalUpdates(place, toolsDirectory, this.fence, this.builds);
  }

  async assertFencingToken(): Promise<void> {
    await this.fence.enter();
  }

  async exec(command: Command): Promise<CommandResult> {
    await this.takeOver();
    return runCommand(this.place, command, this.fence);
  }

  async run(command: Command): Promise<CommandResult> {
    const result = await this.exec(command);
    if (result.exitCode !== 0) throw new CommandFailed(this.id, command.argv, result.exitCode, outputTail(result));
    return result;
  }

  async writeFile(path: string, content: string | Uint8Array, options?: { mode?: number }): Promise<void> {
    await this.takeOver();
    await this.files.write(path, content, options?.mode);
  }

  async upload(path: string, source: AsyncIterable<Uint8Array>, options?: { mode?: number; signal?: AbortSignal }): Promise<void> {
    await this.takeOver();
    await this.files.write(path, source, options?.mode, options?.signal);
  }

  download(path: string): AsyncIterable<Uint8Array> {
    return this.files.stream(path);
  }

  readFile(path: string): Promise<string> {
    return this.files.read(path);
  }

  fileExists(path: string): Promise<boolean> {
    return this.files.exists(path);
  }

  async removePath(path: string): Promise<void> {
    await this.takeOver();
    await this.files.remove(path);
  }

  async ensureSoftware(software: string, version: string, addOn?: AddOn): Promise<{ binDirectory: string }> {
    if (addOn !== undefined) return { binDirectory: (await this.software.findAddOn(software, version, addOn, this.toolsDirectory)).binDirectory };
    const pinned = await this.builds.ensure(software, version);
    if (pinned !== undefined) return { binDirectory: pinned };
    const wanted = version === 'newest' ? 'any' : version;
    const inUse = this.services.programFolders().map((folder) => CondaSeries.of(folder, this.toolsDirectory)?.firstBuild ?? folder);
    const { binDirectory } = await this.software.findSoftware(software, wanted, this.toolsDirectory, undefined, inUse);
    return { binDirectory: this.updates.buildFor(binDirectory) };
  }

  async ensureService(spec: ServiceSpec): Promise<void> {
    await this.takeOver();
    await this.services.ensure(this.updates.onChosenBuild(spec));
  }

  stopService(name: string, options: Parameters<Machine['stopService']>[1]): Promise<void> {
    return this.services.stop(name, options);
  }

  reloadService(name: string): Promise<void> {
    return this.services.reload(name);
  }

  removeService(name: string): Promise<void> {
    return this.services.remove(name);
  }

  async serviceStatus(name: string): Promise<ServiceStatus> {
    return this.services.status(name);
  }

  hasCrashed(): Promise<boolean> {
    return this.services.haveCrashed();
  }

  async serviceLog(name: string, lines: number): Promise<string[]> {
    return this.services.log(name, lines);
  }

  readServiceLog(name: string, place: LogPlace): Promise<ServiceLogLine[]> {
    return this.services.readLog(name, place);
  }

  exchange(socketPath: string, text: string, timeoutMs: number): Promise<string> {
    return this.fence.during(() => exchangeOverSocket(this.files.absolute(socketPath), text, timeoutMs));
  }

  metrics(): Promise<MachineMetrics> {
    return readMetrics(this.dataDirectory);
  }

  async usage(service: string): Promise<MachineUsage> {
    const [metrics, network] = await Promise.all([this.metrics(), readFile('/proc/net/dev', 'utf8')]);
    const disk = diskTrafficIn(existsSync(DISKSTATS) ? await readFile(DISKSTATS, 'utf8') : '', (await stat(this.dataDirectory)).dev);
    // Local machines talk over the loopback interface.
    return { ...metrics, ...disk, ...networkBytesIn(network, () => true), ...(await usageOfProcesses(this.services.status(service).pid)) };
  }

  /** Kills the commands of workers that have died or have an older fencing token. */
  private async takeOver(): Promise<void> {
    await this.fence.enter();
    await endOrphanedCommands(this.place);
  }
}

/** Of the file system that holds the folder, and of the whole computer: local machines share them. */
const readMetrics = async (directory: string): Promise<MachineMetrics> => {
  const [disk, memory] = await Promise.all([statfs(directory), readFile('/proc/meminfo', 'utf8')]);
  return {
    diskTotalBytes: disk.blocks * disk.bsize,
    // Without the blocks that are reserved for root.
    diskFreeBytes: disk.bavail * disk.bsize,
    memoryTotalBytes: memoryField(memory, 'MemTotal'),
    memoryAvailableBytes: memoryField(memory, 'MemAvailable'),
    cpuCount: availableParallelism(),
    loadAverage1m: loadavg()[0] ?? 0,
  };
};

/** Lines such as `MemTotal:  24654348 kB`; the unit is 1024 bytes, see proc(5). */
const memoryField = (text: string, name: string): number => {
  const kibibytes = new RegExp(`^${name}:\\s+(\\d+) kB$`, 'm').exec(text)?.[1];
  if (kibibytes === undefined) throw new Error(`/proc/meminfo has no ${name}.`);
  return Number(kibibytes) * 1024;
};

/** Some sandboxes lack it. */
const DISKSTATS = '/proc/diskstats';

/** The unit of times in /proc, USER_HZ. */
const TICKS_PER_SECOND = 100;

/** Of a process and its descendants; unknown if it does not run. Memory that they share is counted once, and cached files are not counted. */
const usageOfProcesses = async (pid: number | undefined): Promise<Pick<MachineUsage, 'cpuSeconds' | 'memoryUsedBytes'>> => {
  if (pid === undefined) return { cpuSeconds: NaN, memoryUsedBytes: NaN };
  const pids = [pid];
  let [ticks, ownKib, sharedKib] = [0, 0, 0];
  for (const each of pids) {
    // A server can have thousands of processes, and the watcher must not wait until all are read.
    await setImmediate();
    pids.push(...(readProc(each, `task/${each}/children`).match(/\d+/g) ?? []).map(Number));
    const [stat, status] = [readProc(each, 'stat'), readProc(each, 'status')];
    // Fields 14 to 17 of proc(5): its own times, and those of its children that have ended.
    for (const field of stat.slice(stat.lastIndexOf(')') + 2).split(' ').slice(11, 15)) ticks += Number(field);
    ownKib += Number(/^RssAnon:\s+(\d+)/m.exec(status)?.[1] ?? 0);
    sharedKib = Math.max(sharedKib, Number(/^RssShmem:\s+(\d+)/m.exec(status)?.[1] ?? 0));
  }
  return { cpuSeconds: ticks / TICKS_PER_SECOND, memoryUsedBytes: (ownKib + sharedKib) * 1024 };
};

/** A longer answer means that something else listens there. */
const ANSWER_BYTES_MAX = 16 * 1024 * 1024;

/**
 * Sends a text to a Unix socket, closes the sending side, and returns the answer when the other side closes.
 *
 * A socket's address has at most 107 bytes (unix(7)). Longer paths are reached through an open handle of their folder.
 */
const exchangeOverSocket = async (path: string, text: string, timeoutMs: number): Promise<string> => {
  const folder = await open(dirname(path), constants.O_RDONLY | constants.O_DIRECTORY);
  try {
    return await converse(`/proc/self/fd/${folder.fd}/${basename(path)}`, text, timeoutMs);
  } finally {
    await folder.close();
  }
};

const converse = (address: string, text: string, timeoutMs: number): Promise<string> =>
  new Promise((resolve, reject) => {
    const socket = createConnection(address);
    const pieces: Buffer[] = [];
    let bytes = 0;
    const timer = setTimeout(() => socket.destroy(Object.assign(new Error(`No complete response within ${timeoutMs} ms.`), { code: 'ETIME' })), timeoutMs);
    socket.on('data', (piece: Buffer) => {
      pieces.push(piece);
      bytes += piece.length;
      if (bytes > ANSWER_BYTES_MAX) socket.destroy(new Error(`The response is longer than ${ANSWER_BYTES_MAX} bytes.`));
    });
    socket.once('error', (problem) => {
      clearTimeout(timer);
      reject(problem);
    });
    socket.once('end', () => {
      clearTimeout(timer);
      resolve(Buffer.concat(pieces).toString('utf8'));
    });
    socket.end(text);
  });

const DEFAULT_MODE = 0o644;
const STREAM_PIECE_BYTES = 256 * 1024;

/**
 * Files of a machine. Its user owns the data directory and may put symbolic links there, which root must not follow out of it:
 * a folder is therefore opened, its real path is checked, and it is then used through that open handle (/proc/self/fd).
 */
class MachineFiles {
  constructor(
    private readonly place: MachinePlace,
    private readonly fence: Fence,
  ) {}

  /** Writes atomically and durably. The folder must exist. */
  async write(path: string, content: string | Uint8Array | AsyncIterable<Uint8Array>, mode = DEFAULT_MODE, signal?: AbortSignal): Promise<void> {
    await this.inFolderOf(path, async (folder, inFolder, name) => {
      const unfinished = inFolder(partialFileOf(name));
      const flags = constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL | constants.O_NOFOLLOW;
      const file = await open(unfinished, flags, 0o600);
      try {
        await file.writeFile(content, signal ? { signal } : {});
        await file.chmod(mode);
        if (this.place.runAs) await file.chown(this.place.runAs.uid, this.place.runAs.gid);
        await file.sync();
        await this.fence.during(async () => {
          await rename(unfinished, inFolder(name));
          // A write that was killed leaves its partial file, which may hold an old secret.
          for (const left of await readdir(inFolder('.'))) {
            if (isAbandoned(left, name)) await rm(inFolder(left), { force: true });
          }
          await folder.sync();
        });
      } catch (problem) {
        await rm(unfinished, { force: true });
        throw problem;
      } finally {
        await file.close();
      }
    });
  }

  async read(path: string): Promise<string> {
    const file = await open(this.absolute(path), constants.O_RDONLY | constants.O_NONBLOCK);
    try {
      if (this.isWithinData(path)) await this.requireInside(file, path);
      return await file.readFile('utf8');
    } finally {
      await file.close();
    }
  }

  async *stream(path: string): AsyncGenerator<Uint8Array> {
    const file = await open(this.absolute(path), constants.O_RDONLY | constants.O_NONBLOCK);
    try {
      if (this.isWithinData(path)) await this.requireInside(file, path);
      const buffer = Buffer.alloc(STREAM_PIECE_BYTES);
      for (;;) {
        const { bytesRead } = await file.read(buffer, 0, buffer.length);
        if (bytesRead === 0) return;
        yield Uint8Array.from(buffer.subarray(0, bytesRead));
      }
    } finally {
      await file.close();
    }
  }

  async exists(path: string): Promise<boolean> {
    try {
      await stat(this.absolute(path));
      return true;
    } catch (problem) {
      if (isMissing(problem)) return false;
      throw problem;
    }
  }

  /** Removes recursively. Does nothing if the path does not exist. */
  async remove(path: string): Promise<void> {
    try {
      await this.inFolderOf(path, (_folder, inFolder, name) => this.fence.during(() => rm(inFolder(name), { recursive: true, force: true, maxRetries: 3 })));
    } catch (problem) {
      if (!isMissing(problem)) throw problem;
    }
  }

  absolute(path: string): string {
    return resolve(this.place.dataDirectory, path);
  }

  private async inFolderOf(path: string, use: (folder: FileHandle, inFolder: (name: string) => string, name: string) => Promise<void>): Promise<void> {
    if (!this.isWithinData(path)) throw new Error(`${path} is not within the data directory of ${this.place.machineId}.`);
    const folder = await open(dirname(this.absolute(path)), constants.O_RDONLY | constants.O_DIRECTORY);
    try {
      await this.requireInside(folder, path);
      await use(folder, (name) => `/proc/self/fd/${folder.fd}/${name}`, basename(this.absolute(path)));
    } finally {
      await folder.close();
    }
  }

  private isWithinData(path: string): boolean {
    return isBelow(this.place.dataDirectory, this.absolute(path));
  }

  private async requireInside(file: FileHandle, path: string): Promise<void> {
    const data = await realpath(this.place.dataDirectory);
    const real = await readlink(`/proc/self/fd/${file.fd}`);
    if (real !== data && !isBelow(data, real)) throw new Error(`${path} points outside the data directory of ${this.place.machineId}.`);
  }
}

const isBelow = (folder: string, path: string): boolean => {
  const way = relative(folder, path);
  return way !== '' && way !== '..' && !way.startsWith('../');
};

const isMissing = (problem: unknown): boolean => ['ENOENT', 'ENOTDIR'].includes((problem as NodeJS.ErrnoException).code ?? '');
