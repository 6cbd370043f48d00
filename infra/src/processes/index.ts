import { readdirSync, readFileSync, readlinkSync } from 'node:fs';

export { WORKER_NODE_OPTIONS } from './worker-options.js';

/** Identifies a process even if its PID is reused. */
export interface ProcessIdentity {
  readonly pid: number;
  /** Clock ticks after the boot at which it was started. */
  readonly startTicks: string;
  /** The boot of the machine it belongs to. */
  readonly bootId: string;
}

export interface ProcessTable {
  /** Returns undefined if the process does not exist or is a zombie. */
  readonly identifyProcess: (pid: number) => ProcessIdentity | undefined;
  readonly isAlive: (identity: ProcessIdentity) => boolean;
  /** Sends the signal only if the PID still belongs to this process. Returns false if the process is gone. */
  readonly signalProcess: (identity: ProcessIdentity, signal: NodeJS.Signals) => boolean;
}

/** @param endsWith when a process counts as ended. Its sockets stay open until its last thread has ended. */
export const processTable = (endsWith: 'main-thread' | 'last-thread'): ProcessTable => {
  const identifyProcess: ProcessTable['identifyProcess'] = (pid) => {
    // The name in brackets may itself hold blanks and brackets; see proc(5).
    const stat = readProc(pid, 'stat');
    const { 0: state, 19: startTicks } = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    const hasEnded = state === 'X' || (state === 'Z' && (endsWith === 'main-thread' || listProc(pid, 'task').length <= 1));
    return hasEnded || startTicks === undefined ? undefined : { pid, startTicks, bootId: bootId() };
  };
  const isAlive: ProcessTable['isAlive'] = (identity) => identity.bootId === bootId() && identifyProcess(identity.pid)?.startTicks === identity.startTicks;
  return { identifyProcess, isAlive, signalProcess: (identity, signal) => isAlive(identity) && sendSignal(identity.pid, signal) };
};

/** Returns false when there is no such process or group. */
export const sendSignal = (target: number, signal: NodeJS.Signals): boolean => {
  try {
    return process.kill(target, signal);
  } catch (problem) {
    if ((problem as NodeJS.ErrnoException).code === 'ESRCH') return false;
    throw problem;
  }
};

export const processIds = (): number[] => readdirSync('/proc').filter((name) => /^\d+$/.test(name)).map(Number);

/** What the process has open, as paths (`socket:[inode]` for sockets). */
export const openFiles = (pid: number): string[] => listProc(pid, 'fd').map((fd) => readProcLink(pid, `fd/${fd}`));

export const argumentsOf = (pid: number): string[] => readProc(pid, 'cmdline').split('\0');

export const readProc = (pid: number, file: string): string => orEmpty(() => readFileSync(`/proc/${pid}/${file}`, 'utf8'), '');
export const readProcLink = (pid: number, link: string): string => orEmpty(() => readlinkSync(`/proc/${pid}/${link}`), '');
const listProc = (pid: number, folder: string): string[] => orEmpty(() => readdirSync(`/proc/${pid}/${folder}`), []);

/** Ignores errors: the process may have ended, or belong to another user. */
const orEmpty = <T>(read: () => T, empty: T): T => {
  try {
    return read();
  } catch {
    return empty;
  }
};

let knownBootId: string | undefined;
const bootId = (): string => (knownBootId ??= readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim());
