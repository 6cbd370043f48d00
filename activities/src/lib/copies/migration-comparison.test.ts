import { expect, it } from '@jest/globals';
import type { ExistingCluster } from '@holdfast/domain';
import { asyncLocalStorage, type Context } from '@temporalio/activity';
import { judgeComparison } from './migration-comparison.js';

const CLUSTER = { name: 'shop', migration: {} } as ExistingCluster;

it.each(['cancel', 'roll-back'] as const)('retries a comparison that fails before a %s, but not for ever', async (ending) => {
  const judge = (attempt: number) =>
    asyncLocalStorage.run({ info: { attempt }, cancellationSignal: new AbortController().signal } as Context, () =>
      judgeComparison(CLUSTER, ending, new Date(), () => Promise.reject(new Error('The connection broke.'))),
    );
  await expect(judge(2)).rejects.toThrow('The connection broke.');
  expect(await judge(3)).toEqual({ notice: expect.stringContaining('could not be compared') });
});
