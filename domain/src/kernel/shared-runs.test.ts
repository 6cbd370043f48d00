import { expect, it } from '@jest/globals';
import { SharedRuns } from './shared-runs.js';

it('shares a run among the callers with its key, until it has ended or failed', async () => {
  const runs = new SharedRuns();
  let count = 0;
  const next = (key: string) => runs.run(key, async () => (count += 1));
  expect(await Promise.all(['a', 'a', 'b'].map(next))).toEqual([1, 1, 2]);
  await expect(runs.run('a', () => Promise.reject(new Error('It failed.')))).rejects.toThrow('It failed.');
  expect(await next('a')).toBe(3);
});
