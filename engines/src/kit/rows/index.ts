import { type RowRestorer, RowsRefused } from '@holdfast/domain';
import { compareTables, narrowTables } from './compare.js';
import { type RowsDialect, StatementFailed } from './dialect.js';
import { surveyTable } from './survey.js';
import { restoreTables, undoTables } from './write.js';

export const rowRestorer = (dialect: RowsDialect): RowRestorer => ({
  compare: (job, copy, tables) => compareTables(dialect, job, copy, tables).catch(asRefusal),
  narrow: (job, copy, tables) => narrowTables(dialect, job, copy, tables).catch(asRefusal),
  survey: (job, table) => surveyTable(dialect, job, table).catch(asRefusal),
  restore: (job, tables, conflicts) => restoreTables(dialect, job, tables, conflicts).catch(asRefusal),
  undo: (job, tables) => undoTables(dialect, job, tables).catch(asRefusal),
  discard: (job) => dialect.discard(job),
});

const asRefusal = (error: unknown): never => {
  if (!(error instanceof StatementFailed) || error.reason === 'passing' || error.reason === 'locked') throw error;
  throw new RowsRefused('statement-rejected', `${error.message} Check that the tables' owners may write them, and that their triggers work.`);
};
