import { setTimeout as delay } from 'node:timers/promises';

/** Longer in long waits, which would otherwise take the processor from the servers. */
export const pauseMs = (waitedMs: number, leastMs = 50): number => Math.min(Math.max(leastMs, waitedMs / 20), 500);
const LIMIT_MS = 30_000;

/**
 * Repeats assertions about what servers tell of each other until they hold: a server learns of another's end, or of a new role, a
 * moment after it has happened. Past the limit the last failure stands.
 */
export const holdsSoon = async (assertions: () => Promise<void>, limitMs = LIMIT_MS): Promise<void> => {
  for (const deadline = performance.now() + limitMs; ; await delay(pauseMs(performance.now() - deadline + limitMs))) {
    try {
      return await assertions();
    } catch (problem) {
      if (performance.now() > deadline) throw problem;
    }
  }
};
