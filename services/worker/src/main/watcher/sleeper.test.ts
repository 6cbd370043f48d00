import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { Sleeper } from './sleeper.js';

beforeEach(() => void jest.useFakeTimers());
afterEach(() => void jest.useRealTimers());

const sleptMs = async (sleeper: Sleeper) => {
  const begun = Date.now();
  const slept = sleeper.sleep(1000).then(() => Date.now() - begun);
  await jest.runAllTimersAsync();
  return slept;
};

it('cuts one pause short when it is woken, during the pause or before it', async () => {
  const sleeper = new Sleeper(new AbortController().signal);
  setTimeout(() => sleeper.wake(), 300);
  expect([await sleptMs(sleeper), await sleptMs(sleeper)]).toEqual([300, 1000]);
  sleeper.wake();
  expect([await sleptMs(sleeper), await sleptMs(sleeper)]).toEqual([0, 1000]);
});

it('pauses no more once its signal is aborted', async () => {
  const ending = new AbortController();
  const sleeper = new Sleeper(ending.signal);
  setTimeout(() => ending.abort(), 300);
  expect([await sleptMs(sleeper), await sleptMs(sleeper)]).toEqual([300, 0]);
});
