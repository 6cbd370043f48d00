import { expect, it } from '@jest/globals';
import { type Pair, waitWhileApplying } from './replication.js';

/** A reader that has to confirm position 5, and gains one at each look up to `last`. */
const applyingUpTo = (last: number): Pair => {
  let confirmed = 0;
  const link = {
    row: async () => ({ position: '0/5' }),
    rows: async () => [{ isThere: (confirmed = Math.min(confirmed + 1, last)) >= 5 }],
    texts: async () => [`0/${confirmed}`],
  };
  return { job: { id: 'a', source: { databases: ['app'] } }, database: 'app', writer: link, reader: link } as unknown as Pair;
};

it('waits past its limit for a reader that advances', async () => {
  expect(await waitWhileApplying(applyingUpTo(5), 0)).toBe('0/5');
});

it('gives up on a reader that stalls', async () => {
  await expect(waitWhileApplying(applyingUpTo(3), 0)).rejects.toThrow('did not apply all changes to app');
});
