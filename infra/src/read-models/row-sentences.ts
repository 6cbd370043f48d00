import { counted, describePast, totalOf, type RowEvent } from '@holdfast/domain';

type Sentences = { readonly [E in RowEvent as E['type']]: (data: E['data'], names: { readonly cluster: string }) => string };

/** For the audit. */
export const ROW_SENTENCES: Sentences = {
  RowComparisonBegun: ({ database, past }, { cluster }) => `A comparison of tables in ${database} of ${cluster} with ${describePast(past)} started`,
  RowsCompared: ({ tables }, { cluster }) =>
    `${tables.map(({ name }) => name).join(', ')} of ${cluster} had ${counted(totalOf(tables, 'missing'), 'missing row')}`,
  RowRestoreBegun: ({ overwritesConflicts }, { cluster }) =>
    `A restore of rows of ${cluster} started${overwritesConflicts ? ', which overwrites conflicts' : ''}`,
  RowsRestored: ({ tables }, { cluster }) => `${cluster} got ${counted(totalOf(tables, 'restored'), 'row')} back`,
  RowRestoreUndone: (_, { cluster }) => `The restore of rows of ${cluster} was undone`,
  RowsPartlyRestored: ({ tables }, { cluster }) => `Work on the rows of ${cluster} failed with ${counted(totalOf(tables, 'restored'), 'row')} restored`,
  RowComparisonDiscarded: (_, { cluster }) => `The comparison of tables of ${cluster} was discarded`,
};
