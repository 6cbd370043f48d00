import { beforeAll, expect, it } from '@jest/globals';
import { hasFailed, simulate, type CaseResult } from './launch.js';

const COUNT = 24;
let results: CaseResult[];

beforeAll(async () => {
  results = await simulate('--seed', '1', '--count', String(COUNT));
}, 900_000);

it('keeps every invariant through random operations and faults', () => {
  expect(results.filter(hasFailed)).toEqual([]);
});

it('plays most sequences to the deletion of their cluster', () => {
  expect(results.filter(({ ending }) => ending === 'deleted').length).toBeGreaterThan(COUNT / 2);
});

it('has another trace for each seed', () => {
  expect(new Set(results.map(({ digest }) => digest)).size).toBe(COUNT);
});

it('repeats a trace exactly, in another process and after other cases', async () => {
  const some = results.slice(-4).reverse();
  expect(await simulate(...some.flatMap(({ name }) => ['--case', name]))).toEqual(some);
}, 300_000);
