import { canBeUndone } from '@holdfast/domain';
import { operation } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { comparisonOf, refuseRows, report } from '../shared/row-steps.js';

/** Deletes the rows that `restore-rows` has inserted, and puts back those that it has overwritten. The comparison stays, so they can be restored again. */
export const undoRowRestore = operation<Record<never, never>, { readonly comparisonId?: string; readonly tables?: readonly string[] }>({
  name: 'undo-row-restore',
  summary: 'Takes back a restore of rows, except rows that were written or referred to since.',
  route: 'POST /v1/clusters/{cluster}/rows/undo',
  permission: 'rows.undo',
  command: 'rows undo <cluster>',
  examples: ['shop --wait'],
  confirm: false,
  input: {},
  withBackups: (_, subject) => {
    const found = comparisonOf(subject);
    if ('refusal' in found) return found;
    // Rows that an undo had to keep may be free by now.
    if (canBeUndone(found) || found.state === 'undone') return { input: { comparisonId: found.id, tables: found.tables.map(({ name }) => name) } };
    return { refusal: conflict('nothing-to-undo', `No rows of ${subject.cluster.name} were restored from its comparison.`) };
  },
  refuse: refuseRows,
  runbook: (given) => {
    const { comparisonId = '', tables = [] } = given.input;
    given.step('take-rows-back', {
      title: `Take back the rows that were restored${comparisonId && ` from comparison ${comparisonId} into ${tables.join(', ')}`}.`,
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
