import { addAbortListener } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Command, CommandResult, Machine } from '@holdfast/domain';
import { CommandFailed, pollOn, type Polling } from '@holdfast/domain';

/** Work whose time grows with the data is given up when it has shown no progress for this long. See engines/README.md. */
export const STALL_MS = 60 * 60_000;
/** For commands whose time grows with the data: 24 days, about the longest timer that Node has. */
export const LONGEST_MS = 24 * 24 * 60 * 60_000;

/** `pollOn` with the clock of this process. The signal also ends a pause. */
export const readUntil = <T>(read: () => Promise<T> | T, isWanted: (result: T) => boolean, polling: Polling): Promise<T> =>
  pollOn({ nowMs: () => performance.now(), sleep: (ms) => sleep(ms, undefined, { signal: polling.signal }) }, read, isWanted, polling);

export interface WaitOptions extends Polling {
  readonly timeoutMs: number;
  /** Creates the timeout error; may inspect the node first. */
  readonly onTimeout: () => Promise<Error> | Error;
}

/** Returns the first result of `look` other than undefined. */
export const waitFor = async <T>(look: () => Promise<T | undefined>, options: WaitOptions): Promise<T> => {
  const seen = await readUntil(look, (result) => result !== undefined, options);
  if (seen === undefined) throw await options.onTimeout();
  return seen;
};

type Limit = Required<Pick<Polling, 'timeoutMs' | 'hasProgressed'>>;

/** A limit for work that counts its progress. */
export const whileChanging = (read: () => Promise<unknown>, timeoutMs = STALL_MS): Limit => {
  let last: unknown;
  const hasProgressed = async (): Promise<boolean> => {
    const before = last;
    last = await read();
    return last !== before;
  };
  return { timeoutMs, hasProgressed };
};

/** A limit for work that shows its progress only by changing files in one folder. The rest of the machine's data directory has other writers, such as backups. */
export const whileWriting = (machine: Machine, folder: string, timeoutMs = STALL_MS): Limit => ({
  timeoutMs,
  hasProgressed: async () => {
    // By the machine's clock, and by ctime: a copy may keep the mtime of its source.
    const argv = ['find', folder, '-ignore_readdir_race', '-type', 'f', '-newerct', `${timeoutMs / 1000} seconds ago`, '-print', '-quit'] as const;
    return (await machine.exec({ argv, timeoutMs: STALL_MS })).stdout !== '';
  },
});

/** As `Machine.run`, for as long as files in the folder change. A command that has stalled is ended, and fails as after a timeout. */
export const runWhileWriting = async (machine: Machine, folder: string, command: Omit<Command, 'timeoutMs'>, stallMs = STALL_MS): Promise<CommandResult> => {
  const over = new AbortController();
  const running = machine.run({ ...command, timeoutMs: LONGEST_MS, signal: AbortSignal.any([command.signal ?? over.signal, over.signal]) });
  const onTimeout = (): Error => new CommandFailed(machine.id, command.argv, 'timeout', `It has not changed any file for ${stallMs / 1000} s.`);
  const stalled = waitFor<never>(async () => undefined, { ...whileWriting(machine, folder, stallMs), intervalMs: stallMs / 10, signal: over.signal, onTimeout });
  try {
    return await Promise.race([running, stalled]);
  } finally {
    over.abort();
    await Promise.allSettled([running]);
  }
};

/** Stops waiting for a long statement when the signal is aborted. The caller closes its connection. */
export const unlessAborted = <T>(work: Promise<T>, signal: AbortSignal): Promise<T> =>
  new Promise((resolve, reject) => {
    const listener = addAbortListener(signal, () => reject(signal.reason as Error));
    void work.then(resolve, reject).finally(() => listener[Symbol.dispose]());
  });

/** As `Promise.all`, but nothing is still running when it fails: an undo may follow. */
export const allEnded = async <T>(works: readonly Promise<T>[]): Promise<T[]> => {
  await Promise.allSettled(works);
  return Promise.all(works);
};
