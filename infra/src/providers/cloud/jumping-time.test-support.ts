import { setImmediate as nextTurn } from 'node:timers/promises';
import type { CloudTime } from './cloud-access.js';

/** Starts at 0, and moves only by sleeps, which take no real time. */
export const jumpingTime = (): CloudTime => {
  let now = 0;
  return {
    now: () => now,
    sleep: async (ms) => {
      const end = now + ms;
      await nextTurn();
      now = Math.max(now, end);
    },
  };
};
