import { afterEach, expect, it, jest } from '@jest/globals';
import { Turns } from './turns.js';

afterEach(() => void jest.useRealTimers());

it('runs so much at once, and passes the turn on after a failure or a hang', async () => {
  jest.useFakeTimers();
  const turns = new Turns(1, 1000);
  const ends: ((error: Error) => void)[] = [];
  const results = [0, 1, 2, 3].map(() => turns.take(() => new Promise((_, reject) => ends.push(reject))).catch(String));
  const begunAfter = (ms: number): Promise<number> => jest.advanceTimersByTimeAsync(ms).then(() => ends.length);
  expect(await begunAfter(0)).toBe(1);
  ends[0]?.(new Error('failed'));
  expect([await results[0], await begunAfter(0), await begunAfter(1000)]).toEqual(['Error: failed', 2, 3]);
  // The one that hung has passed its turn on already.
  ends[1]?.(new Error('late'));
  expect(await begunAfter(0)).toBe(3);
});
