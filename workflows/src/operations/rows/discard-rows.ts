import { canBeUndone } from '@holdfast/domain';
import { operation } from '../../lib/operation.js';
import { COMPARISON_FIELD, mayHoldLastCopy, type NamedComparison, NO_COMPARISON, refuseOtherComparison, refuseRows, report } from '../shared/row-steps.js';

type Input = NamedComparison & { readonly database?: string; readonly endsUndo?: boolean; readonly isLastCopy?: boolean };

/**
 * Removes what `compare-rows` has set aside, also without a comparison: the rows travel with the data, and the record does not. A standby only forgets its
 * record. Holdfast begins this by itself when a comparison expires.
 */
export const discardRows = operation<typeof COMPARISON_FIELD, Input>({
  name: 'discard-rows',
  summary: 'Removes a comparison, and all rows that comparisons have set aside. Restored rows stay.',
  route: 'POST /v1/clusters/{cluster}/rows/discard',
  permission: 'rows.discard',
  command: 'rows discard <cluster>',
  examples: ['shop --wait'],
  confirm: false,
  // It makes a restore final, or removes rows that nothing else has.
  mayLoseData: () => true,
  input: COMPARISON_FIELD,
  withBackups: (input, subject) => {
    const { rows } = subject.backups;
    return {
      input: rows
        ? { comparisonId: rows.id, database: rows.database, endsUndo: canBeUndone(rows), isLastCopy: mayHoldLastCopy(subject) }
        : { comparisonId: NO_COMPARISON },
      refusal: refuseOtherComparison(subject, input),
    };
  },
  pins: { field: 'comparisonId', to: ({ comparisonId = NO_COMPARISON }) => comparisonId },
  refuse: (given) => (given.cluster.standby !== undefined && given.input.comparisonId !== NO_COMPARISON ? undefined : refuseRows(given)),
  runbook: (given) => {
    const { comparisonId: id = NO_COMPARISON, database, endsUndo = false, isLastCopy = false } = given.input;
    const { standby } = given.cluster;
    const comparison = `comparison ${id}${database === undefined ? '' : ` of the database ${database}`}`;
    given.step('remove-rows', {
      title: standby ? `Forget ${comparison}.` : `Remove the rows that were set aside${id === NO_COMPARISON ? '' : ` by ${comparison}`}.`,
      deadline: '10m',
      do: ({ backups }) => backups.discardRowComparison({ id }),
      noUndo: 'It removes only copies of rows.',
    });
    report(given);
    const losses = [
      ...(endsUndo ? ['The restore can no longer be undone afterwards.'] : []),
      ...(isLastCopy ? ['The comparison could not be repeated now, so its rows that are not restored may be lost.'] : []),
    ];
    return {
      nodesTouched: [],
      whenLate: 'undo',
      dataAtRisk: losses.join(' ') || 'Nothing: the backups stay.',
      warnings:
        id === NO_COMPARISON ? ['A restore of rows that was made at another site can no longer be undone there.'] : losses.map((danger) => ({ danger })),
      undo: 'Compare the tables again.',
    };
  },
});
