import { readFileSync } from 'node:fs';
import { expect, it } from '@jest/globals';
import { topologyOf } from '@holdfast/domain';
import { OPERATIONS } from '@holdfast/workflows/operations';
import { chaptersOf } from './chapters/index.js';
import { EXPECTED_FAILURES } from './expected-failures.js';
import { JOURNEYS, killsIn } from './table.js';

const all = JOURNEYS.flatMap((journey) => chaptersOf(journey).map((chapter) => ({ journey, chapter })));

it('every operation has a chapter in some journey', () => {
  expect(new Set(all.flatMap(({ chapter }) => chapter.operations))).toEqual(new Set(OPERATIONS.map(({ name }) => name)));
});

it('the worker is killed in every chapter with operations and in no other, in every topology', () => {
  const cells = (some: typeof all) => new Set(some.map(({ journey, chapter }) => `${topologyOf(journey).name}: ${chapter.name}`));
  expect(cells(all.filter(({ journey, chapter }) => killsIn(journey, chapter)))).toEqual(
    cells(all.filter(({ chapter }) => chapter.operations.length > 0 && chapter.includes === undefined)),
  );
});

it('kills and expected failures name chapters that their journeys have', () => {
  const known = all.map(({ journey, chapter }) => `${journey.name}: ${chapter.name}`);
  const lists = [...JOURNEYS.map(({ name, kills }) => ({ journeys: [name], chapters: kills === 'all' ? [] : kills })), ...EXPECTED_FAILURES];
  const named = lists.flatMap(({ journeys, chapters }) => journeys.flatMap((journey) => chapters.map((chapter) => `${journey}: ${chapter}`)));
  expect(named.filter((cell) => !known.includes(cell))).toEqual([]);
});

it('each kind of repository serves a cluster with a primary, and one of peers', () => {
  for (const topology of ['primary-replica', 'peers']) {
    const repositories = JOURNEYS.filter((journey) => topologyOf(journey).name === topology).map(({ repository }) => repository);
    expect(new Set(repositories)).toEqual(new Set(['local', 's3', 'borg']));
  }
});

it('a chapter that the journey lacks is refused', () => {
  expect(() => chaptersOf(JOURNEYS[0], ['reshard'])).toThrow('reshard');
});

it('each expected failure is a known limit', () => {
  const page = readFileSync(new URL('../../docs/reference/known-limits.md', import.meta.url), 'utf8');
  expect(EXPECTED_FAILURES.filter(({ id }) => !page.includes(`| \`${id}\` |`))).toEqual([]);
});
