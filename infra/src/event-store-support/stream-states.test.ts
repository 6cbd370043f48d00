import { expect, it } from '@jest/globals';
import type { RecordedFact } from '@holdfast/domain';
import { StreamStates } from './index.js';

it('folds no event twice when it reads four streams of 1,000 clusters in turn', async () => {
  let folded = 0;
  const fold = { name: 'count', shape: 1, initial: 0, evolve: () => (folded += 1) };
  const states = new StreamStates(
    async () => [],
    async (stream) => [{ id: stream, version: 0 } as RecordedFact],
  );
  for (let read = 0; read < 8000; read++) await states.read(`stream-${read % 4000}`, fold);
  expect(folded).toBe(4000);
});
