import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { closeSync, mkdirSync, openSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { basename, dirname, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { argumentsOf, openFiles, processIds, processTable, readProc, readProcLink, type ProcessIdentity } from '@holdfast/infra/processes';

export type { ProcessIdentity };
export const { identifyProcess, isAlive, signalProcess } = processTable('main-thread');

/** How long the process has lived. */
export const ageMs = ({ startTicks }: ProcessIdentity): number => {
  const upSeconds = Number(readFileSync('/proc/uptime', 'utf8').split(' ')[0]);
  return upSeconds * 1000 - (Number(startTicks) * 1000) / TICKS_PER_SECOND;
};

/** How long the process's main thread has waited for a core; 0 on a kernel that does not say. */
export const starvedMs = ({ pid }: ProcessIdentity): number => Number(readProc(pid, 'schedstat').split(' ')[1] ?? 0) / 1e6;

/** USER_HZ, in which Linux reports times to programs: 100 on every platform that Node runs on; see proc(5), sysconf(3). */
const TICKS_PER_SECOND = 100;

/**
 * Returns this home's processes whose command line matches, oldest first: a recent one may be a forked child that has not yet executed its own
 * program. Processes of other users are found by root only.
 */
export const findProcesses = (home: string, isWanted: (argv: readonly string[]) => boolean): readonly ProcessIdentity[] =>
  processIds()
    .filter((pid) => isWanted(argumentsOf(pid).slice(0, -1)))
    .filter((pid) => readProc(pid, 'environ').split('\0').includes(`HOLDFAST_HOME=${home}`))
    .map(identifyProcess)
    .filter((identity) => identity !== undefined)
    .sort((one, other) => Number(one.startTicks) - Number(other.startTicks));

/** A part that died and was started again. */
export interface Restarts {
  /** The number of consecutive crashes in quick succession. */
  readonly count: number;
  /** When it was last found dead, RFC 3339. */
  readonly diedAt: string;
  /** The last error in the part's log, or why it could not be started; one line. */
  readonly reason?: string;
}

/** A part that lives longer than this after a death has recovered. Longer than the longest pause between two starts. */
const RECOVERED_MS = 90_000;
const CRASH_LOOP_COUNT = 3;

const isRecent = ({ diedAt }: Restarts): boolean => Date.now() - Date.parse(diedAt) < RECOVERED_MS;
export const isCrashLoop = (restarts: Restarts): boolean => restarts.count >= CRASH_LOOP_COUNT && isRecent(restarts);

/**
 * Records a part's process in `<home>/run/<part>.json`. The record is removed when the part is stopped on purpose, so a record
 * without a living process means that the part has died.
 */
export class PartRecord {
  private readonly file: string;
  private readonly restartsFile: string;

  constructor(home: string, part: string) {
    this.file = join(home, 'run', `${part}.json`);
    this.restartsFile = join(home, 'run', `${part}.restarts.json`);
  }

  /** Returns the process if it is running. */
  read(): ProcessIdentity | undefined {
    const identity = this.identity();
    return identity !== undefined && isAlive(identity) ? identity : undefined;
  }

  hasDied(): boolean {
    const identity = this.identity();
    return identity !== undefined && !isAlive(identity);
  }

  write(identity: ProcessIdentity): void {
    replaceFile(this.file, identity);
  }

  /** Marks the part as intentionally stopped. */
  clear(): void {
    rmSync(this.file, { force: true });
    this.clearRestarts();
  }

  restarts(): Restarts | undefined {
    const { count, diedAt, reason } = jsonOf<Restarts>(this.restartsFile);
    return count === undefined || diedAt === undefined ? undefined : { count, diedAt, ...(reason === undefined ? {} : { reason }) };
  }

  noteDeath(reason: string | undefined): Restarts {
    const before = this.restarts();
    const count = before !== undefined && isRecent(before) ? before.count + 1 : 1;
    const restarts = { count, diedAt: new Date().toISOString(), ...(reason === undefined ? {} : { reason }) };
    replaceFile(this.restartsFile, restarts);
    return restarts;
  }

  clearRestarts(): void {
    rmSync(this.restartsFile, { force: true });
  }

  private identity(): ProcessIdentity | undefined {
    const { pid, startTicks, bootId: boot } = jsonOf<ProcessIdentity>(this.file);
    return pid === undefined || startTicks === undefined || boot === undefined ? undefined : { pid, startTicks, bootId: boot };
  }
}

/** Renamed into place, so that a reader never sees half of it. */
const replaceFile = (file: string, content: object): void => {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(`${file}.new`, `${JSON.stringify(content)}\n`);
  renameSync(`${file}.new`, file);
};

/** Empty when there is no such file, or another version has written it. */
const jsonOf = <T extends object>(file: string): Partial<T> => {
  try {
    return JSON.parse(readFileSync(file, 'utf8')) as Partial<T>;
  } catch {
    return {};
  }
};

/** The process that listens on a port. `pid` is absent when it belongs to another user. */
export interface PortHolder {
  readonly pid?: number;
  /** The program's name, or a placeholder if it cannot be determined. */
  readonly name: string;
}

/** For people: `postgres (pid 4711)`. */
export const describeHolder = ({ pid, name }: PortHolder): string => (pid === undefined ? name : `${name} (pid ${pid})`);

/** A process that was killed is a zombie until its last threads have closed their sockets. */
const DYING_MS = 3_000;
const LOOK_EVERY_MS = 50;

/** The port's holder, once a process that is just dying has had the time to close its sockets. */
export const findLastingHolder = async (port: number): Promise<PortHolder | undefined> => {
  const deadline = Date.now() + DYING_MS;
  for (;;) {
    const holder = findPortHolder(port);
    // A holder with a visible pid is not a zombie.
    if (holder === undefined || holder.pid !== undefined || Date.now() > deadline) return holder;
    await delay(LOOK_EVERY_MS);
  }
};

const LISTEN = '0A';

/** Returns undefined if no process listens on that port of 127.0.0.1 (or of all addresses). */
export const findPortHolder = (port: number): PortHolder | undefined => {
  const inodes = [...listeningInodes('/proc/net/tcp', port), ...listeningInodes('/proc/net/tcp6', port)];
  if (inodes.length === 0) return undefined;
  const pid = processIds().find((id) => holdsSocket(id, inodes));
  return pid === undefined ? { name: 'a process of another user' } : { pid, name: programName(pid) };
};

/** Lines of /proc/net/tcp: number, local address, remote address, state, …, inode; numbers in hexadecimal, see proc(5). */
const listeningInodes = (table: string, port: number): string[] => {
  const wanted = port.toString(16).toUpperCase().padStart(4, '0');
  return readFileSync(table, 'utf8')
    .split('\n')
    .slice(1)
    .map((line) => line.trim().split(/\s+/))
    .filter((fields) => fields[3] === LISTEN && fields[1]?.endsWith(`:${wanted}`) === true && isOurAddress(fields[1]))
    .map((fields) => fields[9] ?? '');
};

/** 127.0.0.1, 0.0.0.0, :: and ::1 in the kernel's byte order; other loopback addresses belong to nodes. */
const isOurAddress = (local: string): boolean => {
  const address = local.split(':')[0] ?? '';
  return ['0100007F', '00000000', '0'.repeat(32), '00000000000000000000000001000000', '0000000000000000FFFF00000100007F'].includes(address);
};

const holdsSocket = (pid: number, inodes: readonly string[]): boolean => openFiles(pid).some((path) => inodes.some((inode) => path === `socket:[${inode}]`));

/** Node names its first thread `node-MainThread`, or `MainThread` up to version 24; the program's file says more. */
const programName = (pid: number): string => {
  const name = readProc(pid, 'comm').trim();
  if (name === '') return 'a process that has since exited';
  return name.endsWith('MainThread') ? basename(readProcLink(pid, 'exe')) : name;
};

const RETRY_MS = 100;

/**
 * Runs `work` under an interprocess lock on `subject` (a home or one of its parts). The lock is an abstract Unix socket,
 * which the kernel releases however the process exits. Throws if the lock is not acquired within `timeoutMs`.
 */
export const runAlone = async <T>(subject: string, timeoutMs: number, work: () => Promise<T>): Promise<T> => {
  const name = `holdfast-${createHash('sha256').update(subject).digest('hex').slice(0, 32)}`;
  const deadline = Date.now() + timeoutMs;
  const tryLock = process.env['HOLDFAST_MEMBER'] ? tryFileLock : trySocketLock;
  let lock = await tryLock(name);
  while (lock === undefined) {
    if (Date.now() > deadline) {
      throw new Error(`Another ./holdfast has been starting or stopping ${subject} for more than ${timeoutMs / 1000} s. Wait for it, then run this again.`);
    }
    await delay(RETRY_MS);
    lock = await tryLock(name);
  }
  try {
    return await work();
  } finally {
    lock.close();
  }
};

/** For members: a database's account shares the server, and could take an abstract socket. The lock stays with this process's descriptor. */
const tryFileLock = async (name: string): Promise<{ close(): void } | undefined> => {
  const folder = process.getuid?.() === 0 ? '/run' : join(process.env['HOLDFAST_HOME'] ?? '/', 'run');
  const file = openSync(join(folder, `${name}.lock`), 'a', 0o600);
  const { status, error } = spawnSync('flock', ['--nonblock', '0'], { stdio: [file, 'ignore', 'inherit'] });
  if (status === 0) return { close: () => closeSync(file) };
  closeSync(file);
  if (error !== undefined) throw error;
  return undefined;
};

const trySocketLock = (name: string): Promise<Server | undefined> =>
  new Promise((resolve, reject) => {
    const server = createServer((socket) => socket.destroy());
    server.once('error', (problem: NodeJS.ErrnoException) => (problem.code === 'EADDRINUSE' ? resolve(undefined) : reject(problem)));
    server.listen(`\0${name}`, () => {
      server.unref();
      resolve(server);
    });
  });
