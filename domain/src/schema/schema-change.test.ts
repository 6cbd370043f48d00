import { expect, it } from '@jest/globals';
import { CLUSTER_ID, existing, servingCluster } from '../cluster/cluster.test-support.js';
import { effectsInWords } from '../grammar/schema-words.js';
import { dangersOf, decideProgress, longestBlockingMs, progressOf, schemaReportReference, type SchemaEvent } from './schema-change.js';
import { REHEARSED } from './schema-change.test-support.js';

const clusterId = CLUSTER_ID;
const { id: rehearsalId, sha256, user, database } = REHEARSED;
const rehearsed = (id = rehearsalId): SchemaEvent => ({ type: 'SchemaChangeRehearsed', data: { clusterId, rehearsal: { ...REHEARSED, id } } });
const FIRST = { rehearsalId, sha256, turn: 1, done: 0, mark: '7' };
const BEGUN: SchemaEvent = { type: 'SchemaChangeProgressed', data: { clusterId, ...FIRST } };
const CHANGED: SchemaEvent = { type: 'SchemaChanged', data: { clusterId, rehearsalId, sha256, user, database, restorePoint: '' } };
const after = (...events: SchemaEvent[]) => existing(...servingCluster(), ...events).schemaChanges ?? {};

it('forgets a rehearsal once it is applied, but not its file, and not a newer rehearsal', () => {
  expect(after(rehearsed(), BEGUN, BEGUN, CHANGED)).toEqual({ ran: [sha256], appliedId: rehearsalId });
  expect(after(rehearsed(), BEGUN, rehearsed('newer'))).toMatchObject({ progress: FIRST });
  expect(after(rehearsed(), BEGUN, rehearsed('newer'), CHANGED).rehearsal?.id).toBe('newer');
  expect(progressOf(after(BEGUN), { id: 'newer', sha256 })).toMatchObject({ turn: 0, done: 0 });
  expect(schemaReportReference(clusterId, 'applying')).toContain(clusterId);
});

it('takes progress only from the attempt that has read the last', () => {
  const isTaken = (turn: number, ...events: SchemaEvent[]) => decideProgress(after(...events), clusterId, { ...FIRST, turn }).accepted;
  expect([isTaken(1), isTaken(2, BEGUN), isTaken(1, BEGUN), isTaken(1, BEGUN, CHANGED)]).toEqual([true, true, false, false]);
});

it('adds up how long a transaction blocks writers, and has words for statements', () => {
  const [alter, update] = REHEARSED.statements;
  expect([longestBlockingMs([]), longestBlockingMs(REHEARSED.statements), longestBlockingMs([alter, alter, { ...alter, unit: 1 }])]).toEqual([0, 1500, 3000]);
  expect([alter, update, { ...update, changedRows: 1 }].map(effectsInWords)).toEqual([
    ['AccessExclusiveLock on public.orders (blocks reads and writes)', 'rewrites public.orders'],
    ['RowExclusiveLock on public.orders (blocks no client)', 'changes 5 rows'],
    ['RowExclusiveLock on public.orders (blocks no client)', 'changes 1 row'],
  ]);
});

it('counts the locks of rows until their transaction ends', () => {
  const update = { ...REHEARSED.statements[1], locksRows: true, discardsData: true } as const;
  expect(longestBlockingMs([update, REHEARSED.statements[1]])).toBe(40);
  expect(effectsInWords(update)).toEqual(['locks and changes 5 rows', 'discards or overwrites data']);
});

it.each<[string, number | undefined, string[]]>([
  ['update a set b = ? where c', 5, ['locksRows']],
  ['update a set b = ?', 5, ['locksRows', 'discardsData']],
  ['insert into a values (?)', 5, []],
  ['DELETE FROM a', 5, ['locksRows', 'discardsData']],
  [`alter table a ${'add b int, '.repeat(20)}drop column c`, undefined, ['discardsData']],
  ['alter table a drop constraint b', undefined, []],
  ['/*!50001 DROP TABLE a */', undefined, ['discardsData']],
  ['create or replace table a (b int)', undefined, ['discardsData']],
  ['create procedure p() delete from a', undefined, []],
])('knows the dangers of %s', (words, changedRows, expected) => {
  expect(Object.keys(dangersOf(words, { durationMs: 1, locks: [], rewrites: [], changedRows }))).toEqual(expected);
});
