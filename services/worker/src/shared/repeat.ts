import { setTimeout as delay } from 'node:timers/promises';
import type { Logger } from 'pino';

export interface Rhythm {
  readonly name: string;
  readonly intervalMs: number;
  readonly signal: AbortSignal;
  readonly logger: Pick<Logger, 'warn'>;
}

/** Runs the work repeatedly until the signal is aborted. Errors are logged and do not end the loop. */
export const repeat = async ({ name, intervalMs, signal, logger }: Rhythm, work: () => Promise<void>): Promise<void> => {
  while (!signal.aborted) {
    try {
      await work();
    } catch (error) {
      if (signal.aborted) return;
      logger.warn({ err: error }, `${name} failed; retrying in ${intervalMs} ms.`);
    }
    await pause(intervalMs, signal);
  }
};

/** Sleeps, and returns early if the signal is aborted. */
export const pause = async (ms: number, signal: AbortSignal): Promise<void> => {
  try {
    await delay(ms, undefined, { signal });
  } catch (error) {
    if (!signal.aborted) throw error;
  }
};
