import { execFile, execFileSync, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { chownSync, closeSync, existsSync, fchownSync, mkdirSync, openSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Client } from 'pg';
import { readUnlinkedFile, withUnlinkedFile } from '../configuration/unlinked-file.js';
import { argumentsOf, processIds, readProc, readProcLink } from '../processes/index.js';

export interface EmbeddedPostgresOptions {
  /** Folder with initdb and postgres. */
  readonly programs: string;
  /** Folder of its own; the data lies in `data` below it. */
  readonly directory: string;
  readonly host: string;
  readonly port: number;
  readonly database: string;
  /** Required under root, because PostgreSQL refuses to run as root. */
  readonly runAs?: RunAs;
  readonly logFile: string;
}

const USER = 'holdfast';
const PID_FILE = 'postmaster.pid';
const READY_TIMEOUT_MS = 60_000;
const INITDB_TIMEOUT_MS = 120_000;
const KILLED_TIMEOUT_MS = 10_000;
const POLL_MS = 25;
const LAUNCHES_MAX = 4;
const RELAUNCH_DELAY_MS = 250;

/** The event store's own server: initialised once, started detached, reached with a generated password. */
export class EmbeddedPostgres {
  private readonly data: string;
  private readonly passwordFile: string;

  constructor(private readonly options: EmbeddedPostgresOptions) {
    this.data = join(options.directory, 'data');
    this.passwordFile = join(options.directory, 'password');
  }

  /** With the password; never log it. The server must have been initialised. */
  get url(): string {
    const { host, port, database } = this.options;
    return `postgresql://${USER}:${readUnlinkedFile(this.passwordFile)}@${host}:${port}/${database}`;
  }

  /** Runs initdb if necessary and starts the server. Returns its PID when it accepts connections. */
  async start(): Promise<number> {
    await this.initialise();
    const deadline = Date.now() + READY_TIMEOUT_MS;
    for (let launches = 0; ;) {
      const running = this.pid();
      if (running === undefined) {
        await this.clearAway();
        launches += 1;
      }
      const pid = running ?? this.launch();
      const problem = await this.untilReady(pid, deadline);
      if (problem === undefined) return pid;
      // Retry: an existing server may have been shutting down, or a child of a killed server may have blocked the start.
      if (alive(pid) || launches === LAUNCHES_MAX) throw new Error(`The event store's server did not start (${problem}). See ${this.options.logFile}.`);
      await delay(RELAUNCH_DELAY_MS);
    }
  }

  /** Clean stop; SIGKILL past the limit. */
  async stop(timeoutMs = 20_000): Promise<void> {
    const pid = this.pid();
    if (pid === undefined) return;
    send('SIGINT', pid);
    if (!(await gone(pid, timeoutMs))) await this.kill();
  }

  /** kill -9 of the postmaster and its children. */
  async kill(): Promise<void> {
    const pid = this.pid();
    if (pid === undefined) return;
    // Each child leads a process group of its own, and a new server refuses to start while one of them lives.
    const all = [pid, ...childrenOf(pid)];
    for (const each of all) send('SIGKILL', each);
    await Promise.all(all.map((each) => gone(each, KILLED_TIMEOUT_MS)));
  }

  /** Pid of the server that runs on this data directory. */
  pid(): number | undefined {
    const pid = pidIn(join(this.data, PID_FILE));
    // A killed server leaves its PID file, and the PID may have been reused.
    return Number.isInteger(pid) && hasArgument(pid, this.data) && alive(pid) ? pid : undefined;
  }

  /** Cleans up after a killed server: children that hold its shared memory, and a PID file whose PID may have been reused. */
  private async clearAway(): Promise<void> {
    // Children have the data directory as their working directory, but only the postmaster has it as an argument.
    const orphans = processesIn(this.data).filter((pid) => !hasArgument(pid, this.data));
    for (const orphan of orphans) send('SIGKILL', orphan);
    await Promise.all(orphans.map((orphan) => gone(orphan, KILLED_TIMEOUT_MS)));
    const file = join(this.data, PID_FILE);
    // PostgreSQL assumes that any process of its user with that PID is a running server, even a zombie. It refuses an empty file too.
    const isInTheWay = existsSync(`/proc/${pidIn(file)}`) || (pidIn(file) === 0 && processesIn(this.data).length === 0);
    if (this.pid() === undefined && isInTheWay) await this.remove(file);
  }

  private async initialise(): Promise<void> {
    if (existsSync(join(this.data, 'PG_VERSION'))) return;
    const { directory, programs, runAs } = this.options;
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    if (runAs !== undefined) chownSync(directory, runAs.uid, runAs.gid);
    const unfinished = `${this.data}.unfinished`;
    await this.remove(unfinished);
    if (!existsSync(this.passwordFile)) writeFileSync(this.passwordFile, `${randomBytes(24).toString('base64url')}\n`, { mode: 0o600, flag: 'wx' });
    if (runAs !== undefined) withUnlinkedFile(this.passwordFile, (descriptor) => fchownSync(descriptor, runAs.uid, runAs.gid));
    await promisify(execFile)(
      join(programs, 'initdb'),
      [
        '-D',
        unfinished,
        '--username',
        USER,
        `--pwfile=${this.passwordFile}`,
        '--auth',
        'scram-sha-256',
        '--encoding',
        'UTF8',
        '--locale',
        'C',
        '--data-checksums',
        '--no-instructions',
      ],
      { timeout: INITDB_TIMEOUT_MS, cwd: directory, env: environment(), ...this.options.runAs },
    );
    renameSync(unfinished, this.data);
  }

  private launch(): number {
    const { programs, host, port, logFile, runAs, directory } = this.options;
    mkdirSync(dirname(logFile), { recursive: true });
    const log = openSync(logFile, 'a');
    try {
      // A worker opens up to 30 connections, an API and the projector 16 each.
      const settings = [`listen_addresses=${host}`, 'unix_socket_directories=', 'max_connections=200', 'shared_buffers=64MB', 'log_min_messages=warning'];
      const argv = ['-D', this.data, '-p', String(port), ...settings.flatMap((setting) => ['-c', setting])];
      const child = spawn(join(programs, 'postgres'), argv, { cwd: directory, detached: true, stdio: ['ignore', log, log], env: environment(), ...runAs });
      // A program that is missing shows as a process that is gone.
      child.on('error', () => undefined);
      child.unref();
      return child.pid ?? 0;
    } finally {
      closeSync(log);
    }
  }

  /** Returns undefined when the server is ready, or the last error if it exits or the deadline passes. */
  private async untilReady(pid: number, deadline: number): Promise<string | undefined> {
    for (;;) {
      const problem = await this.ensureDatabase();
      if (problem === undefined || pid === 0 || !alive(pid) || Date.now() > deadline) return problem;
      await delay(POLL_MS);
    }
  }

  /** Creates the database if it is missing. Returns the error message if that fails. */
  private async ensureDatabase(): Promise<string | undefined> {
    const url = new URL(this.url);
    url.pathname = '/postgres';
    const client = new Client({ connectionString: url.href, connectionTimeoutMillis: 2_000 });
    client.on('error', () => undefined); // The query says it.
    try {
      await client.connect();
      const { rowCount } = await client.query('select 1 from pg_database where datname = $1', [this.options.database]);
      if (rowCount === 0) await client.query(`create database ${client.escapeIdentifier(this.options.database)}`);
      return undefined;
    } catch (error) {
      return error instanceof Error ? error.message : String(error);
    } finally {
      await client.end().catch(() => undefined); // It may never have been open.
    }
  }

  /** Removes with the rights of the server's user, who owns the folder and could lead root elsewhere with a link. */
  private async remove(path: string): Promise<void> {
    await promisify(execFile)('rm', ['-rf', '--', path], { timeout: INITDB_TIMEOUT_MS, cwd: '/', env: environment(), ...this.options.runAs });
  }
}

/** Returns NaN if the file does not exist, as after a clean shutdown. */
const pidIn = (file: string): number => {
  try {
    return Number(readFileSync(file, 'utf8').split('\n')[0]);
  } catch {
    return Number.NaN;
  }
};

/** Passes on only the environment variables that the programs need. */
const environment = (): NodeJS.ProcessEnv => {
  const { PATH, LD_LIBRARY_PATH, TZ } = process.env;
  return { PATH, LD_LIBRARY_PATH, TZ, LC_ALL: 'C' };
};

/** Reports whether the process is running. A zombie is not. */
const alive = (pid: number): boolean => {
  try {
    process.kill(pid, 0);
    return !/\) Z /.test(readProc(pid, 'stat'));
  } catch {
    return false; // ESRCH: there is no such process.
  }
};

const send = (signal: NodeJS.Signals, pid: number): void => {
  try {
    process.kill(pid, signal);
  } catch {
    // ESRCH: it ended by itself, as children do when their parent is gone.
    return;
  }
};

/** Whether it ended within the time. */
const gone = async (pid: number, timeoutMs: number): Promise<boolean> => {
  const deadline = Date.now() + timeoutMs;
  while (alive(pid)) {
    if (Date.now() > deadline) return false;
    await delay(POLL_MS);
  }
  return true;
};

/** The second number after the program's name, which may itself hold anything, is the parent. */
const childrenOf = (parent: number): number[] => processIds().filter((pid) => Number(/\) \S (\d+)/.exec(readProc(pid, 'stat'))?.[1]) === parent);

const hasArgument = (pid: number, argument: string): boolean => argumentsOf(pid).includes(argument);

/** Processes that work in a directory. */
const processesIn = (directory: string): number[] => processIds().filter((pid) => readProcLink(pid, 'cwd') === directory);

export interface RunAs {
  readonly uid: number;
  readonly gid: number;
}

/** The user that servers run as when Holdfast itself is run by root. */
export const SYSTEM_USER = 'holdfast';

const TIMEOUT_MS = 20_000;

/** Returns the unprivileged user's IDs, creating the user if necessary. Undefined if not root: servers then run as the current user. */
export const unprivilegedUser = (name: string = SYSTEM_USER): RunAs | undefined => {
  if (process.getuid?.() !== 0) return undefined;
  return lookUp(name) ?? create(name);
};

const lookUp = (name: string): RunAs | undefined => {
  // Try /etc/passwd first. `id` also finds users of a directory service, but costs two processes.
  const [, , uid, gid] = readFileSync('/etc/passwd', 'utf8').split('\n').find((line) => line.startsWith(`${name}:`))?.split(':') ?? [];
  if (uid !== undefined && gid !== undefined) return { uid: Number(uid), gid: Number(gid) };
  try {
    return { uid: number(['-u', name]), gid: number(['-g', name]) };
  } catch (error) {
    // `id` ends with 1 for a name that does not exist.
    if ((error as { status?: number | null }).status !== 1) throw error;
    return undefined;
  }
};

const create = (name: string): RunAs => {
  const useradd = ['useradd', '--system', '--user-group', '--no-create-home', '--shell', '/usr/sbin/nologin', name];
  try {
    // useradd looks for the name before it takes its own lock. Of two at once, the second would replace the user with one of another ID.
    const lock = '/run/holdfast-account.lock';
    closeSync(openSync(lock, 'a', 0o600));
    execFileSync('flock', [lock, ...useradd], { timeout: TIMEOUT_MS, stdio: 'pipe' });
  } catch (error) {
    const made = lookUp(name); // Somebody else may have been faster.
    if (made === undefined) throw error;
    return made;
  }
  const made = lookUp(name);
  if (made === undefined) throw new Error(`useradd did not create the user ${name}.`);
  return made;
};

const number = (argv: readonly string[]): number => Number(execFileSync('id', [...argv], { timeout: TIMEOUT_MS, stdio: 'pipe', encoding: 'utf8' }).trim());
