import { spawn } from 'node:child_process';
import { appendFileSync, closeSync, copyFileSync, existsSync, fstatSync, mkdirSync, openSync, readSync, statSync, truncateSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import {
  describeHolder, findLastingHolder, findProcesses, identifyProcess, isAlive, isCrashLoop, PartRecord, runAlone, signalProcess, starvedMs,
  type ProcessIdentity, type Restarts,
} from './processes.js';

/** The parts that `./holdfast up` starts, in the order of their start. */
export const PART_NAMES = ['event-store', 'temporal', 'api', 'worker', 'projector'] as const;

export type PartName = (typeof PART_NAMES)[number];

/**
 * `not-answering`: the process lives, but is not ready. `crash-loop`: it ends again soon after each start.
 * `elsewhere`: the environment configures an external instance.
 */
export type PartState = 'running' | 'not-answering' | 'crash-loop' | 'stopped' | 'elsewhere';

export interface PartStatus {
  readonly name: PartName;
  readonly state: PartState;
  readonly pid?: number;
  /** Where it is reached: an URL, or host and port. */
  readonly address?: string;
  /** Absent unless it has died since `up`. */
  readonly restarts?: Restarts;
}

const LOCK_MS = 180_000;

/** One part of the stack: a process that outlives the command that started it. Every call may be repeated. */
export abstract class Part {
  readonly logFile: string;
  protected readonly record: PartRecord;

  constructor(
    readonly name: PartName,
    private readonly home: string,
  ) {
    this.logFile = join(home, 'log', `${name}.log`);
    this.record = new PartRecord(home, name);
  }

  async status(): Promise<PartStatus> {
    const status = await this.look();
    const restarts = this.record.restarts();
    if (restarts === undefined) return status;
    return { ...status, state: isCrashLoop(restarts) ? 'crash-loop' : status.state, restarts };
  }

  /** Starts the part unless it is running, and waits until it is ready. Throws PortInUse or PartNotReady. */
  async start(): Promise<'started' | 'was-running'> {
    const [identity, outcome] = await this.alone(async () => {
      const running = this.find();
      return running === undefined ? ([await this.launch(), 'started'] as const) : ([running, 'was-running'] as const);
    });
    await this.waitUntilReady(identity);
    this.record.clearRestarts();
    return outcome;
  }

  /** Like `start`, without waiting until it is ready. */
  async begin(): Promise<void> {
    await this.alone(async () => this.find() ?? this.launch());
  }

  /** Records a crash and its reason. Returns undefined if the part is running or was stopped intentionally. */
  noteDeath(reason: string | undefined): Promise<Restarts | undefined> {
    return this.alone(async () => (this.record.hasDied() ? this.record.noteDeath(reason) : undefined));
  }

  /** Restarts the part if it has crashed. Returns false if it is running or was stopped intentionally. Throws like `start`. */
  async restart(): Promise<boolean> {
    const identity = await this.alone(async () => (this.record.hasDied() ? (this.find() ?? (await this.launch())) : undefined));
    if (identity !== undefined) await this.waitUntilReady(identity);
    return identity !== undefined;
  }

  /** Stops the part gracefully, and kills it after the timeout. */
  async stop(): Promise<'stopped' | 'was-stopped'> {
    return this.alone(async () => {
      const identity = this.find();
      if (identity !== undefined) await this.end(identity);
      this.record.clear();
      return identity === undefined ? 'was-stopped' : 'stopped';
    });
  }

  /** Sends SIGKILL and waits for the process to exit; for tests. The part is not restarted. */
  async kill(): Promise<void> {
    await this.alone(async () => {
      const identity = this.find();
      if (identity !== undefined) await this.endByForce(identity);
      this.record.clear();
    });
  }

  protected abstract look(): Promise<PartStatus>;
  /** The process that is this part, recorded or not. */
  protected abstract find(): ProcessIdentity | undefined;
  /** Starts the process and records it. */
  protected abstract launch(): Promise<ProcessIdentity>;
  protected abstract waitUntilReady(identity: ProcessIdentity): Promise<void>;
  protected abstract end(identity: ProcessIdentity): Promise<void>;
  protected abstract endByForce(identity: ProcessIdentity): Promise<void>;

  /** `up`, `down` and the supervisor change a part one after the other, so that none is started twice. */
  private alone<T>(work: () => Promise<T>): Promise<T> {
    return runAlone(`${this.name} in ${this.home}`, LOCK_MS, work);
  }

  protected notReady(problem: string): PartNotReady {
    return new PartNotReady(this.name, problem, this.logFile, tailLog(this.logFile, TAIL_LINES));
  }
}

export interface ProcessPartSpec {
  readonly name: PartName;
  readonly home: string;
  readonly argv: readonly [string, ...string[]];
  readonly cwd: string;
  readonly env: NodeJS.ProcessEnv;
  /** Ports it listens on, with the variables that choose them. */
  readonly ports: readonly { readonly port: number; readonly variable: string }[];
  /** A function if the process chooses its port. */
  readonly address?: string | ((identity: ProcessIdentity) => string | undefined);
  /** Polled until it returns true. */
  isReady(identity: ProcessIdentity): Promise<boolean>;
  readonly readyTimeoutMs: number;
  /** From SIGTERM to SIGKILL. */
  readonly stopTimeoutMs: number;
}

const POLL_MS = 50;
const TAIL_LINES = 12;
const KILL_MS = 10_000;

/** A part that is identified by its command line. */
export class ProcessPart extends Part {
  constructor(private readonly spec: ProcessPartSpec) {
    super(spec.name, spec.home);
  }

  protected async look(): Promise<PartStatus> {
    const { name, address: named } = this.spec;
    const identity = this.find();
    const address = typeof named === 'function' ? identity && named(identity) : named;
    const place = address === undefined ? {} : { address };
    if (identity === undefined) return { name, state: 'stopped', ...place };
    return { name, state: (await this.spec.isReady(identity)) ? 'running' : 'not-answering', pid: identity.pid, ...place };
  }

  /** Returns the recorded process, or finds and records an unrecorded one: `up` may have been killed between starting and recording it. */
  protected find(): ProcessIdentity | undefined {
    const recorded = this.record.read();
    if (recorded !== undefined) return recorded;
    const commandLine = this.spec.argv.join('\0');
    const [unrecorded] = findProcesses(this.spec.home, (argv) => argv.join('\0') === commandLine);
    if (unrecorded !== undefined) this.record.write(unrecorded);
    return unrecorded;
  }

  protected async launch(): Promise<ProcessIdentity> {
    await checkPorts(this.name, this.spec.ports);
    const [program, ...rest] = this.spec.argv;
    markStart(this.logFile);
    const log = openLog(this.logFile);
    mkdirSync(this.spec.cwd, { recursive: true, mode: 0o700 });
    try {
      const child = spawn(program, rest, { cwd: this.spec.cwd, env: this.spec.env, detached: true, stdio: ['ignore', log, log] });
      // A program that is missing shows as a process that is gone.
      child.on('error', () => undefined);
      child.unref();
      const identity = child.pid === undefined ? undefined : identifyProcess(child.pid);
      if (identity === undefined) throw this.notReady(`could not be started as ${program}`);
      this.record.write(identity);
      return identity;
    } finally {
      closeSync(log);
    }
  }

  protected async waitUntilReady(identity: ProcessIdentity): Promise<void> {
    // On a busy computer a start is slow, not stuck, so the time in which the part waits for a core does not count.
    const clock = (): number => Date.now() - starvedMs(identity);
    const deadline = clock() + this.spec.readyTimeoutMs;
    for (;;) {
      if (!isAlive(identity)) throw this.notReady('exited during startup');
      if (await this.spec.isReady(identity)) return;
      if (clock() > deadline) throw this.notReady(`was not ready after ${this.spec.readyTimeoutMs / 1000} s`);
      await delay(POLL_MS);
    }
  }

  protected async end(identity: ProcessIdentity): Promise<void> {
    signalProcess(identity, 'SIGTERM');
    if (!(await isGone(identity, this.spec.stopTimeoutMs))) await this.endByForce(identity);
  }

  protected async endByForce(identity: ProcessIdentity): Promise<void> {
    signalProcess(identity, 'SIGKILL');
    if (!(await isGone(identity, KILL_MS))) throw new Error(`${this.name} (pid ${identity.pid}) did not exit, even after SIGKILL.`);
  }
}

/** Waits for the process to exit. Returns false on timeout. */
export const isGone = async (identity: ProcessIdentity, timeoutMs: number): Promise<boolean> => {
  const deadline = Date.now() + timeoutMs;
  while (isAlive(identity)) {
    if (Date.now() > deadline) return false;
    await delay(POLL_MS);
  }
  return true;
};

/** Throws PortInUse. */
export const checkPorts = async (part: PartName, ports: ProcessPartSpec['ports']): Promise<void> => {
  for (const { port, variable } of ports) {
    const holder = await findLastingHolder(port);
    if (holder !== undefined) throw new PortInUse(part, port, describeHolder(holder), variable);
  }
};

/** A port that a part needs is held by another program. */
export class PortInUse extends Error {
  override readonly name = 'PortInUse';
  constructor(
    readonly part: PartName,
    readonly port: number,
    /** Name and pid. */
    readonly holder: string,
    /** The variable that chooses another port. */
    readonly variable: string,
  ) {
    const free = port + 100 <= 65535 ? port + 100 : port - 100;
    super(`Port ${port} for ${part} is in use by ${holder}: stop that program, or choose another port with ${variable}=${free} ./holdfast up`);
  }
}

/** A part was started and ended, or did not become ready in time. */
export class PartNotReady extends Error {
  override readonly name = 'PartNotReady';
  constructor(
    readonly part: PartName,
    problem: string,
    readonly logFile: string,
    logTail: readonly string[],
  ) {
    super([`${part} ${problem}. Last lines of its log (${logFile}):`, ...logTail.map((line) => `  ${line}`), `See: ./holdfast logs ${part}`].join('\n'));
  }
}

const LOG_BYTES_MAX = 10 * 1024 * 1024;
const TAIL_BYTES = 256 * 1024;

/** Opens a log for appending. The caller closes the descriptor. */
export const openLog = (file: string): number => {
  mkdirSync(dirname(file), { recursive: true });
  return openSync(file, 'a', 0o640);
};

/** Rotates an oversized log by copying it to `<log>.1` and truncating it. Writers use append mode, so they continue at the start. */
export const boundLog = (file: string): void => {
  if (!existsSync(file) || statSync(file).size <= LOG_BYTES_MAX) return;
  copyFileSync(file, `${file}.1`);
  truncateSync(file);
};

/** The newest lines, oldest first; none when there is no log. */
export const tailLog = (file: string, lines: number): readonly string[] => {
  if (!existsSync(file)) return [];
  const text = readFrom(file, Math.max(0, statSync(file).size - TAIL_BYTES)).text.trimEnd();
  return text === '' ? [] : text.split('\n').slice(-lines);
};

const START = 'holdfast: started here';

/** Separates the lines of one process from those of the next. */
export const markStart = (file: string): void => {
  mkdirSync(dirname(file), { recursive: true });
  appendFileSync(file, `${new Date().toISOString()} ${START}\n`, { mode: 0o640 });
};

const REASON_LINES_MAX = 200;
const REASON_LENGTH_MAX = 300;

/** Returns the last error line that the most recent process logged, truncated. */
export const lastErrorIn = (file: string): string | undefined => {
  const lines = tailLog(file, REASON_LINES_MAX);
  return lines
    .slice(lines.findLastIndex((line) => line.endsWith(START)) + 1)
    .map(messageOf)
    .findLast((line) => /error|fatal|panic|cannot|failed/i.test(line))
    ?.slice(0, REASON_LENGTH_MAX);
};

/** Services log JSON; the message and its error are what a person reads. */
const messageOf = (line: string): string => {
  if (!line.startsWith('{')) return line.trim();
  try {
    const { msg, err } = JSON.parse(line) as { msg?: string; err?: { message?: string } };
    return [msg, err?.message].filter((text) => text !== undefined).join(': ');
  } catch {
    return line.trim();
  }
};

/** What was written since `offset`; from the beginning when the log has been emptied since. */
export const readFrom = (file: string, offset: number): { text: string; offset: number } => {
  const descriptor = openSync(file, 'r');
  try {
    const { size } = fstatSync(descriptor);
    const start = offset > size ? 0 : offset;
    const buffer = Buffer.alloc(size - start);
    const length = readSync(descriptor, buffer, 0, buffer.length, start);
    return { text: buffer.toString('utf8', 0, length), offset: start + length };
  } finally {
    closeSync(descriptor);
  }
};
