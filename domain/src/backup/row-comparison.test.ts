import type { EngineSpec } from '../catalogue/engine-traits.js';
import { existing, servingCluster } from '../cluster/cluster.test-support.js';
import { RowsRefused } from '../ports/row-restorer.js';
import { evolveBackups, NO_BACKUPS } from './backups.state.js';
import {
  canBeUndone,
  comparedRowsReference,
  describeComparison,
  describePast,
  expiryOfComparison,
  hasFoundRows,
  rowsRefusal,
  type ComparedTable,
  type RowEvent,
  type TableComparison,
} from './row-comparison.js';

const AT = '2027-01-01T00:00:00.000Z';
const tablesWith = (restored: number, skipped: number): ComparedTable[] =>
  ['orders', 'items'].map((name) => ({
    name,
    isDropped: false,
    added: 0,
    notes: [],
    counts: { missing: 600, changed: 2, conflict: 1, later: 0, restored, skipped },
  }));
const LIFE: readonly RowEvent[] = [
  { type: 'RowComparisonBegun', data: { id: 'abc', database: 'app', past: { at: AT } } },
  { type: 'RowsCompared', data: { tables: tablesWith(0, 0) } },
  { type: 'RowRestoreBegun', data: { overwritesConflicts: false } },
  { type: 'RowsRestored', data: { tables: tablesWith(601, 1) } },
  { type: 'RowRestoreUndone', data: { tables: tablesWith(2, 2) } },
  { type: 'RowComparisonDiscarded', data: {} },
];
const fold = (events: readonly RowEvent[]): TableComparison | undefined => events.reduce((state, event) => evolveBackups(state, event, AT), NO_BACKUPS).rows;
const after = (count: number): TableComparison => fold(LIFE.slice(0, count)) as TableComparison;

describe('a comparison of rows', () => {
  it('can be undone from the beginning of a restore until it is undone', () => {
    expect([1, 2, 3, 4, 5].map((count) => `${after(count).state} ${canBeUndone(after(count))}`)).toEqual([
      ...['comparing false', 'compared false', 'restoring true', 'restored true', 'undone false'],
    ]);
  });
  it('is partly restored after an undo that has failed half way', () => {
    const tables = tablesWith(7, 0);
    expect(fold([...LIFE.slice(0, 4), { type: 'RowsPartlyRestored', data: { tables } }])).toMatchObject({ state: 'restoring', tables });
  });
  it('has found something if rows differ or a table was dropped', () => {
    const same = { ...(tablesWith(0, 0)[0] as ComparedTable), counts: { missing: 0, changed: 0, conflict: 0, later: 3, restored: 0, skipped: 0 } };
    expect([tablesWith(0, 0), [same], [{ ...same, isDropped: true }]].map((tables) => hasFoundRows({ tables }))).toEqual([true, false, true]);
  });
  it('is gone once it is discarded, also if a late attempt reports', () => {
    expect([fold(LIFE), fold([...LIFE, LIFE[3] as RowEvent])]).toEqual([undefined, undefined]);
  });
  it('expires after a week, and at once if it is unfinished', () => {
    expect([expiryOfComparison(after(1)), expiryOfComparison(after(4))]).toEqual([AT, '2027-01-08T00:00:00.000Z']);
  });
  it('is described by the sums of its tables', () => {
    expect([2, 4, 5].map((count) => describeComparison(after(count)))).toEqual([
      '1,200 rows missing, 4 changed in the period, 2 in conflict.',
      'Restored 1,202 rows, and skipped 2.',
      'The restore is undone. Restored rows that stay: 4.',
    ]);
    expect([describePast({ at: AT }), describePast({ node: 'shop-2' })]).toEqual([AT, 'the preserved data of shop-2']);
  });
  it('keeps its values among the secrets that are destroyed with the cluster', () => expect(comparedRowsReference('cl-1')).toMatch(/^cluster\/cl-1\//));
  it('is refused by a driver with a code', () =>
    expect(new RowsRefused('table-without-key', 'No key.')).toMatchObject({ name: 'RowsRefused', code: 'table-without-key' }));
});

describe('rows are given back', () => {
  const codeFor = (changes: object, traits: object = { inspectionPort: 5433 }): string | undefined =>
    rowsRefusal({ traits } as EngineSpec, { ...existing(...servingCluster()), ...changes })?.code;
  it('to a primary whose past can be inspected', () => {
    expect([codeFor({}), codeFor({}, {}), codeFor({ mode: 'multi-primary' })]).toEqual([undefined, 'not-supported', 'not-supported']);
  });
  it('neither to a standby nor during an upgrade', () => {
    expect([codeFor({ standby: { sourceName: 'east' } }), codeFor({ upgrade: {} })]).toEqual(['cluster-is-standby', 'upgrade-not-finished']);
  });
});
