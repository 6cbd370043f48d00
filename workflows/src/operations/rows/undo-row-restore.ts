import { canBeUndone } from '@holdfast/domain';
import { operation } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { COMPARISON_FIELD, comparisonOf, type NamedComparison, NO_COMPARISON, refuseRows, report } from '../shared/row-steps.js';

type Input = NamedComparison & { readonly database?: string; readonly tables?: readonly string[] };

/** Deletes the rows that `restore-rows` has inserted, and puts back those that it has overwritten. The comparison stays, so they can be restored again. */
export const undoRowRestore = operation<typeof COMPARISON_FIELD, Input>({
  name: 'undo-row-restore',
  summary: 'Takes back a restore of rows, except rows that were written or referred to since.',
  route: 'POST /v1/clusters/{cluster}/rows/undo',
  permission: 'rows.undo',
  command: 'rows undo <cluster>',
  examples: ['shop --wait'],
  confirm: false,
  // It deletes rows that clients may have relied on for days, and one person could then discard their only copy.
  mayLoseData: () => true,
  input: COMPARISON_FIELD,
  withBackups: (input, subject) => {
    const found = comparisonOf(subject, input);
    if ('refusal' in found) return found;
    const { id: comparisonId, database, tables } = found;
    // Rows that an undo had to keep may be free by now.
    if (canBeUndone(found) || found.state === 'undone') return { input: { comparisonId, database, tables: tables.map(({ name }) => name) } };
    return { refusal: conflict('nothing-to-undo', `No rows of ${subject.cluster.name} were restored from its comparison.`) };
  },
  pins: { field: 'comparisonId', to: ({ comparisonId = NO_COMPARISON }) => comparisonId },
  refuse: refuseRows,
  runbook: (given) => {
    const { comparisonId = '', database, tables = [] } = given.input;
    given.step('take-rows-back', {
      title: `Take back the rows that were restored${database ? ` from comparison ${comparisonId} into ${tables.join(', ')} in ${database}` : ''}.`,
      deadline: '24h',
      do: ({ backups }) => backups.undoRowRestore(comparisonId),
      noUndo: 'The rows are still set aside, and rows restore writes them again.',
    });
    report(given);
    return {
      nodesTouched: [],
      dataAtRisk: 'Nothing: a row that was written or referred to since the restore is kept.',
      warnings: ['A table that the restore has made is dropped if it ends up empty. Triggers run, and sequences are not moved back.'],
      undo: 'Restore the rows again.',
    };
  },
});
