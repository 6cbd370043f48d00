import { setTimeout as delay } from 'node:timers/promises';
import { openFiles, processIds, processTable, readProc, sendSignal, type ProcessIdentity } from '../../processes/index.js';

export type { ProcessIdentity };
export type IsMarker = (path: string, holderPid: number) => boolean;

/** Short, because clients wait for a stop during a switchover. One look costs about 20 µs. */
const LOOK_EVERY_MS = 3;

export const { identifyProcess, isAlive, signalProcess } = processTable('last-thread');

/** Words of a line "pid start boot", as the supervisor writes them; undefined when it is not such a line. */
export const parseIdentity = (text: string): ProcessIdentity | undefined => {
  const [pid, startTicks, boot] = text.trim().split(' ');
  if (!pid || !startTicks || !boot || !/^\d+$/.test(pid)) return undefined;
  return { pid: Number(pid), startTicks, bootId: boot };
};

/** Kills a process group by its leader's number; nothing to do when nobody is left in it. */
export const killGroup = (leaderPid: number): void => void sendSignal(-leaderPid, 'SIGKILL');

/** False when some of them still live after the limit, or when it is given up. */
export const waitUntilGone = async (identities: readonly ProcessIdentity[], timeoutMs: number, isGivenUp = (): boolean => false): Promise<boolean> => {
  const deadline = performance.now() + timeoutMs;
  while (identities.some(isAlive)) {
    if (performance.now() > deadline || isGivenUp()) return false;
    await delay(LOOK_EVERY_MS);
  }
  return true;
};

/**
 * Processes that hold open a file for which `isMarker` is true. Whatever runs on a machine inherits such a file and cannot be
 * found otherwise when it has made itself a session of its own, or changed its name and environment (as PostgreSQL does).
 * Never this process. Those of other users are seen by root only.
 */
export const holdersOf = (isMarker: IsMarker): ProcessIdentity[] =>
  processIds()
    .filter((pid) => pid !== process.pid && openFiles(pid).some((path) => isMarker(path, pid)))
    .map(identifyProcess)
    .filter((identity) => identity !== undefined);

export const programName = (pid: number): string => (readProc(pid, 'comm') || 'a process that ended meanwhile').trim();
