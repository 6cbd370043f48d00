import { expect, it } from '@jest/globals';
import { pollOn, type Polling } from './waiting.js';

const progress = [true, false];

it.each<[string, Polling, unknown, number[]]>([
  ['returns the first wanted result', {}, 6, [0, 5, 10, 15, 20, 25]],
  ['lets pauses grow', { intervalMs: (waitedMs) => 1 + waitedMs }, 6, [0, 1, 3, 7, 15, 31]],
  ['looks once more at its timeout', { timeoutMs: 10 }, 3, [0, 5, 10]],
  ['begins its timeout again after progress', { timeoutMs: 10, hasProgressed: () => progress.shift() === true }, 5, [0, 5, 10, 15, 20]],
  ['does not look once it is aborted', { signal: AbortSignal.abort(new Error('aborted')) }, 'Error: aborted', []],
])('a wait %s', async (_, options, end, times) => {
  let now = 0;
  const looks: number[] = [];
  const timer = { nowMs: () => now, sleep: async (ms: number) => (now += ms) };
  const result = await pollOn(
    timer,
    () => looks.push(now),
    (count) => count === 6,
    options,
  ).catch(String);
  expect([result, looks]).toEqual([end, times]);
});
