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

it('reads short streams that it does not know together, and long ones alone', async () => {
  const fold = { name: 'count', shape: 1, initial: 0, evolve: (count: number) => count + 1 };
  const factsOf = (stream: string) => [0, 1].map((version) => ({ id: `${stream} ${version}`, stream, version }) as RecordedFact);
  const reads: string[] = [];
  const states = new StreamStates(
    async () => [],
    async (stream) => (reads.push(stream), factsOf(stream)),
  );
  const readWhole = async (streams: readonly string[]) => (reads.push(streams.join()), streams.flatMap(factsOf));
  const ends = Object.entries({ a: 1, b: 1, long: 900 }).map(([stream, lastVersion]) => ({ stream, lastId: `${stream} 1`, lastVersion }));
  for (const _ of [1, 2]) expect(Object.fromEntries(await states.readEach(ends, fold, readWhole))).toEqual({ a: 2, b: 2, long: 2 });
  expect(reads).toEqual(['a,b', 'long']);
});
