import { expect, it } from '@jest/globals';
import { jumpingTime } from './jumping-time.test-support.js';
import { RequestBudget, type RateLimit, type RateReport } from './request-budget.js';

/** Queues ordinary (o) and urgent (U) requests at once, and returns the second in which each was sent. */
const secondsOf = (kind: RateLimit['kind'], requests: string, report?: RateReport): Promise<number[]> => {
  const time = jumpingTime();
  const budget = new RequestBudget(time, [{ kind, requests: 4, periodMs: 4000, reserve: 2 }]);
  if (report) budget.follow(report);
  return Promise.all([...requests].map((letter) => budget.spend(letter === 'U', async () => Math.floor(time.now() / 1000))));
};

it('a bucket refills evenly, and a window after its period', async () => {
  expect(await secondsOf('bucket', 'ooooo')).toEqual([0, 0, 1, 2, 3]);
  expect(await secondsOf('window', 'ooooo')).toEqual([0, 0, 4, 4, 8]);
});

it('urgent requests pass the queue and use the reserve, within the limit', async () => {
  expect(await secondsOf('bucket', 'oooUUU')).toEqual([0, 0, 4, 0, 0, 1]);
});

it('ordinary requests wait while the vendor reports no more than the reserve', async () => {
  expect(await secondsOf('bucket', 'oU', { remaining: 1 })).toEqual([2, 0]);
  expect(await secondsOf('window', 'oU', { remaining: 2, refillsAt: 3000 })).toEqual([3, 0]);
});
