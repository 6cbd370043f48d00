import { expect, it } from '@jest/globals';
import { HOUR_MS, MIB } from '../grammar/quantities.js';
import type { SeenIndex } from '../ports/checker.js';
import { FINDING_LIMITS } from './finding.js';
import { duplicateFinding, duplicatesAmong, indexesToWatch, rememberUses, unusedFinding, type IndexHistories, type IndexHistory } from './indexes.js';

const PLAIN = { table: 't', form: 'btree', servesPrefixes: true, isUnique: false, isRequired: false, worksUncounted: false };
/** Each letter of `columns` is one. */
const index = (name: string, columns: string, more: Partial<SeenIndex> = {}): SeenIndex => ({ ...PLAIN, id: name, name, columns: columns.split(''), ...more });
const pairs = (...indexes: SeenIndex[]): string[] => duplicatesAmong(indexes).map(({ index: { name }, keeper }) => `${name}>${keeper.name}`);
const [UNIQUE, KEY] = [{ isUnique: true }, { isUnique: true, isRequired: true }];
const remedy = { advice: 'Drop it.' };

it('keeps one of several equal indexes: the one that does most', () => {
  expect(pairs(index('y', 'a'), index('x', 'a'), index('z', 'a'))).toEqual(['y>x', 'z>x']);
  expect(pairs(index('x', 'a'), index('y', 'a', UNIQUE), index('z', 'a', KEY))).toEqual(['y>z', 'x>z']);
  expect(pairs(index('x', 'a'), index('y', 'ab'), index('z', 'abc'))).toEqual(['y>z', 'x>z']);
});

it('calls no index a duplicate that does something of its own', () => {
  const others = [index('x', 'a', UNIQUE), index('x', 'ab', KEY), index('x', 'ac'), index('x', 'a', { form: 'hash' }), index('x', 'a', { table: 'u' })];
  expect(others.flatMap((other) => pairs(other, index('y', 'ab', KEY)))).toEqual([]);
  expect(pairs(index('x', 'a'), index('y', 'ab', { servesPrefixes: false }))).toEqual([]);
  expect(pairs(index('x', 'a', UNIQUE), index('y', 'a', { isRequired: true }))).toEqual([]);
});

it('compares an index with a bounded number of others, since any user can create thousands', () => {
  let reads = 0;
  const counting = (at: number): SeenIndex => Object.defineProperty(index(`x${at}`, ''), 'columns', { get: () => (reads++, ['a', String(at)]) });
  expect(duplicatesAmong(Array.from({ length: 3_000 }, (_, at) => counting(at)))).toEqual([]);
  expect(reads / 3_000).toBeLessThan(500);
});

it('says how a duplicate is covered', () => {
  const found = duplicatesAmong([index('x', 'ab'), index('y', 'ab', { bytes: MIB }), index('z', 'a')]).map((each) => duplicateFinding(each, remedy).evidence);
  expect(found).toEqual(['x of t has the same columns. It takes 1 MiB and slows writes.', 'x of t begins with the same columns. It slows writes.']);
});

it('watches only indexes that could go and are worth it', () => {
  const needed = [index('u', 'a', UNIQUE), index('r', 'b', { isRequired: true }), index('f', 'c', { worksUncounted: true }), index('1', 'd'), index('2', 'd')];
  const all = [...needed, index('small', 'e', { bytes: 8192 }), index('unknown', 'f'), index('large', 'g', { bytes: 2 * MIB })];
  expect(indexesToWatch(all, duplicatesAmong(all), FINDING_LIMITS).map(({ name }) => name)).toEqual(['large', 'unknown']);
});

/** Returns the quiet hours after each reading. A node's value is its mark, empty for none, or undefined if it cannot be read. */
const quietHours = (...readings: [hour: number, nodes: Record<string, string | undefined>][]): number[] => {
  let memory: IndexHistories | undefined;
  return readings.map(([hour, nodes]) => {
    const marks = Object.entries(nodes).map(([node, mark]) => [node, mark === undefined ? undefined : new Map(mark ? [['x', mark]] : [])] as const);
    memory = rememberUses(memory, [index('x', 'a')], new Map(marks), new Date(hour * HOUR_MS));
    return Number(memory.indexes[0]?.quietMs) / HOUR_MS;
  });
};

it('counts a use on any node, also on a new one', () => {
  expect(quietHours([0, { a: '5', b: '' }], [1, { a: '5', b: '' }], [2, { a: '5', b: '1' }], [3, { a: '5' }], [4, { a: '5', c: '1' }])).toEqual([
    0, 1, 0, 1, 0,
  ]);
});

it('takes a reset for no use, and a lower count for one', () => {
  expect(quietHours([0, { a: '5' }], [1, { a: '' }], [2, { a: '5' }], [3, { a: '5' }], [4, { a: '2' }])).toEqual([0, 1, 0, 1, 0]);
});

it('counts only the time in which it saw all nodes', () => {
  expect(quietHours([0, { a: '5' }], [1, { a: undefined }], [2, { a: '5' }], [3, { a: '5' }], [99, { a: '5' }], [0, { a: '5' }])).toEqual([0, 0, 0, 1, 7, 7]);
  expect(quietHours([0, { a: undefined }], [1, { a: '' }], [2, { a: '' }])).toEqual([0, 0, 1]);
});

it('says for how long it has watched, and when it last noticed a use', () => {
  const history: IndexHistory = { name: 'x', quietMs: 200 * HOUR_MS, marks: {} };
  expect(unusedFinding(index('x', 'a'), history, 3, remedy).evidence).toMatch(/on 3 nodes for 8d8h .* never/);
  expect(unusedFinding(index('x', 'a', { bytes: MIB }), { ...history, usedAt: '2027-01-02T03:04:05Z' }, 1, remedy).evidence).toContain('on 2027-01-02.');
});
