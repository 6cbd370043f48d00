// Runs engines/contracts/suites.ts on Jest's fake clock, which jumps to the next timer whenever all promises have settled.
import { setImmediate } from 'node:timers/promises';
import { afterAll, beforeAll, jest } from '@jest/globals';

const delay = (ms: number, value?: unknown, { signal }: { signal?: AbortSignal } = {}): Promise<unknown> =>
  new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const abort = (): void => reject(signal?.reason as Error);
    signal?.addEventListener('abort', abort);
    setTimeout(() => {
      signal?.removeEventListener('abort', abort);
      resolve(value);
    }, ms);
  });

// Jest replaces only the global timers.
jest.unstable_mockModule('node:timers/promises', () => ({ setTimeout: delay, setImmediate }));
jest.useFakeTimers({ doNotFake: ['nextTick', 'queueMicrotask', 'setImmediate'] });

let isOver = false;
const advance = async (): Promise<void> => {
  for (; !isOver; await setImmediate()) jest.advanceTimersToNextTimer();
};
beforeAll(() => void advance());
afterAll(() => void (isOver = true));

await import('./engines/contracts/suites.js');
