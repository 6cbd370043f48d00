import { expect, it } from '@jest/globals';
import { waitOn, type WaitOptions } from './waiting.js';

const onTimeout = () => new Error('late');
const progress = [true, false];

it.each<[string, WaitOptions, unknown, number[]]>([
  ['returns the first result, even a false one', {}, false, [0, 5, 10, 15, 20, 25]],
  ['lets pauses grow', { intervalMs: (waitedMs) => 1 + waitedMs }, false, [0, 1, 3, 7, 15, 31]],
  ['looks once more at its timeout', { timeoutMs: 10, onTimeout }, 'Error: late', [0, 5, 10]],
  ['begins its timeout again after progress', { timeoutMs: 10, onTimeout, hasProgressed: () => progress.shift() === true }, 'Error: late', [0, 5, 10, 15, 20]],
  ['does not look once it is aborted', { signal: AbortSignal.abort(new Error('aborted')) }, 'Error: aborted', []],
])('a wait %s', async (_, options, end, times) => {
  let now = 0;
  const looks: number[] = [];
  const timer = { nowMs: () => now, sleep: async (ms: number) => (now += ms) };
  const result = await waitOn(timer, async () => (looks.push(now) > 5 ? false : undefined), options).catch(String);
  expect([result, looks]).toEqual([end, times]);
});
