import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { chownSync, closeSync, existsSync, fstatSync, mkdirSync, openSync, readdirSync, readFileSync, readSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { CommandFailed, type ServiceSpec } from '@holdfast/domain';
import { readUntil } from '../../waiting/index.js';
import { REMOVE_STALE_PID_FILES } from '../../machine-files/index.js';
import { argumentsOf } from '../../processes/index.js';
import { readScript, withArguments } from '../../scripts/index.js';
import {
  baseEnvironment, identifyProcess, isAlive, killGroup, parseIdentity, programName, replaceFile, SERVICES_FOLDER, unlessMissing, waitUntilGone,
  type MachinePlace, type ProcessIdentity,
} from './machine-directory.js';

const SUPERVISOR_SCRIPT = readScript(import.meta.url, 'supervise.sh');
/** Generous, for an overloaded computer. */
const START_TIMEOUT_MS = 20_000;
const KILL_TIMEOUT_MS = 10_000;
const LOOK_EVERY_MS = 2;
const FAILURE_LOG_LINES = 20;

/** Starts a supervisor with a new token, which supersedes any previous one. Returns when its program is running. */
export const startSupervisor = async (place: MachinePlace, files: ServiceFiles, spec: ServiceSpec): Promise<void> => {
  const script = await installScript(place);
  await installPreparation(files, place.pidFiles?.get(spec.name));
  const token = randomBytes(12).toString('hex');
  await files.saveToken(token);
  const log = openLog(place, files);
  try {
    const ids = place.runAs ? [String(place.runAs.uid), String(place.runAs.gid)] : ['-', '-'];
    const supervisor = spawn('/bin/sh', [script, files.directory, token, ...ids, ...spec.argv], {
      cwd: place.dataDirectory,
      env: { ...baseEnvironment(place), ...spec.env },
      detached: true,
      stdio: ['ignore', log, log],
    });
    const failed = new Promise<never>((_, reject) => supervisor.once('error', reject));
    supervisor.unref();
    await Promise.race([failed, waitForProgram(place, files, spec, token)]);
  } finally {
    closeSync(log);
  }
};

/** Returns when the program was started. Whether it serves is for the caller to check. */
const waitForProgram = async (place: MachinePlace, files: ServiceFiles, spec: ServiceSpec, token: string): Promise<void> => {
  const hasStarted = (): boolean => (files.childToken() === token || isSupervised(files)) && !isBecomingProgram(files, token);
  if (await readUntil(hasStarted, Boolean, { timeoutMs: START_TIMEOUT_MS, intervalMs: LOOK_EVERY_MS })) return;
  throw new CommandFailed(place.machineId, spec.argv, 'timeout', newestLines(files.directory, FAILURE_LOG_LINES).join('\n'));
};

/** Reports whether the shell has written its PID but not yet exec'd the program. A signal at that point would abort the start. */
const isBecomingProgram = (files: ServiceFiles, token: string): boolean => {
  const child = files.child();
  if (!child || !isAlive(child)) return false;
  return ['setsid', 'setpriv', 'flock'].includes(programName(child.pid)) || argumentsOf(child.pid).includes(token);
};

/** The program lives and is watched by the supervisor that holds the token. */
export const isSupervised = (files: ServiceFiles): boolean => {
  const [child, supervisor] = [files.child(), files.supervisor()];
  return child !== undefined && isAlive(child) && supervisor !== undefined && isAlive(supervisor) && files.token() !== undefined && files.supervisorToken() === files.token();
};

/**
 * Reports whether the supervisor was killed, so that nothing will restart the program. An orderly stop removes the token first,
 * and after a boot of the computer Holdfast starts new supervisors.
 */
export const hasLostSupervisor = (files: ServiceFiles): boolean => {
  const [supervisor, token] = [files.supervisor(), files.token()];
  if (supervisor === undefined || token === undefined || files.supervisorToken() !== token) return false;
  return supervisor.bootId === identifyProcess(process.pid)?.bootId && !isAlive(supervisor);
};

/** Reports whether the program and all its children have exited within this time: each of them holds the lock. False if that cannot be found out. */
export const hasNoProcess = (files: ServiceFiles, waitMs: number): Promise<boolean> =>
  new Promise((resolve) => {
    const argv = ['--shared', '--timeout', String(waitMs / 1000), files.path('run.lock'), 'true'];
    spawn('flock', argv, { stdio: 'ignore' }).once('error', () => resolve(false)).once('exit', (code) => resolve(code === 0));
  });

/** Ends the supervisor without touching its program, which is in a group of its own. */
export const endSupervisor = async (files: ServiceFiles): Promise<void> => {
  const supervisor = files.supervisor();
  if (!supervisor || !isAlive(supervisor)) return;
  killGroup(supervisor.pid);
  if (!(await waitUntilGone([supervisor], KILL_TIMEOUT_MS))) throw new Error(`Supervisor ${supervisor.pid} did not exit.`);
};

const installScript = async (place: MachinePlace): Promise<string> => {
  const script = join(place.directory, 'supervise.sh');
  const isCurrent = existsSync(script) && readFileSync(script, 'utf8') === SUPERVISOR_SCRIPT;
  if (!isCurrent) await replaceFile(script, SUPERVISOR_SCRIPT, 0o644, false);
  return script;
};

/** The supervisor runs this file before each start of the program. */
const installPreparation = async (files: ServiceFiles, pidFiles: readonly string[] | undefined): Promise<void> => {
  if (pidFiles !== undefined) await replaceFile(files.path('prepare.sh'), withArguments(REMOVE_STALE_PID_FILES, pidFiles), 0o644, false);
};

/** The log is owned by the machine's user, because programs reopen /dev/stderr by name. */
const openLog = (place: MachinePlace, files: ServiceFiles): number => {
  const path = files.path('log');
  const log = openSync(path, 'a', 0o640);
  if (place.runAs) chownSync(path, place.runAs.uid, place.runAs.gid);
  return log;
};

/** What is to run, and whether it is to run after a reboot. */
interface ServiceDefinition {
  readonly spec: ServiceSpec;
  readonly enabled: boolean;
}

const NAME = /^[a-z0-9][a-z0-9-]{0,62}$/;

/** The files of one service, in a folder where the machine's user may not write. Shared with the supervisor's script. */
export class ServiceFiles {
  readonly directory: string;

  constructor(place: MachinePlace, name: string) {
    if (!NAME.test(name)) throw new Error(`${JSON.stringify(name)} is not a valid service name: use lower-case letters, digits and hyphens.`);
    this.directory = join(place.directory, SERVICES_FOLDER, name);
  }

  static namesOn(place: MachinePlace): string[] {
    const folder = join(place.directory, SERVICES_FOLDER);
    return existsSync(folder) ? readdirSync(folder).filter((name) => NAME.test(name)) : [];
  }

  path(file: string): string {
    return join(this.directory, file);
  }

  make(): void {
    mkdirSync(this.directory, { recursive: true, mode: 0o755 });
  }

  definition(): ServiceDefinition | undefined {
    const text = this.read('definition.json');
    return text === undefined ? undefined : (JSON.parse(text) as ServiceDefinition);
  }

  /** Durable on return: a deliberately stopped server must stay stopped after a reboot. */
  async saveDefinition(definition: ServiceDefinition): Promise<void> {
    await replaceFile(this.path('definition.json'), `${JSON.stringify(definition)}\n`, 0o600);
  }

  /** The current supervisor's token. Any other supervisor exits when its program does. */
  token(): string | undefined {
    return this.read('token')?.trim();
  }

  async saveToken(token: string): Promise<void> {
    await replaceFile(this.path('token'), `${token}\n`, 0o644, false);
  }

  removeToken(): void {
    rmSync(this.path('token'), { force: true });
  }

  /** The most recently started program, which may have exited. */
  child(): ProcessIdentity | undefined {
    return parseIdentity(this.read('child') ?? '');
  }

  /** The token of the supervisor that started the program. */
  childToken(): string | undefined {
    return this.read('child')?.trim().split(' ')[3];
  }

  supervisorToken(): string | undefined {
    return this.read('supervisor')?.trim().split(' ')[3];
  }

  supervisor(): ProcessIdentity | undefined {
    return parseIdentity(this.read('supervisor') ?? '');
  }

  private read(file: string): string | undefined {
    return unlessMissing(() => readFileSync(this.path(file), 'utf8'));
  }
}

/** Enough for any number of lines that people read; a log may be 20 MiB. */
const READ_BYTES_MAX = 1024 * 1024;

/** Returns the last lines of a service's output, oldest first, reading the rotated log if necessary. */
export const newestLines = (serviceDirectory: string, count: number): string[] => {
  const current = linesOf(join(serviceDirectory, 'log'));
  const older = current.length >= count ? [] : linesOf(join(serviceDirectory, 'log.1'));
  return count <= 0 ? [] : [...older, ...current].slice(-count);
};

const linesOf = (path: string): string[] => {
  const lines = endOf(path).split('\n');
  if (lines.at(-1) === '') lines.pop();
  return lines;
};

const endOf = (path: string): string => {
  const file = unlessMissing(() => openSync(path, 'r'));
  if (file === undefined) return '';
  try {
    const { size } = fstatSync(file);
    const from = Math.max(0, size - READ_BYTES_MAX);
    const buffer = Buffer.alloc(size - from);
    const text = buffer.subarray(0, readSync(file, buffer, 0, buffer.length, from)).toString('utf8');
    // Drop the first line, which may be partial.
    return from === 0 ? text : text.slice(text.indexOf('\n') + 1);
  } finally {
    closeSync(file);
  }
};
