import { canBeUndone } from '@holdfast/domain';
import { operation } from '../../lib/operation.js';
import { comparisonOf, refuseRows, report } from '../shared/row-steps.js';

/** Removes what `compare-rows` has set aside. Holdfast begins this by itself when a comparison expires. */
export const discardRows = operation<Record<never, never>, { readonly comparisonId?: string; readonly endsUndo?: boolean }>({
  name: 'discard-rows',
  summary: 'Removes a comparison with the rows that it has set aside. Restored rows stay.',
  route: 'POST /v1/clusters/{cluster}/rows/discard',
  permission: 'rows.discard',
  command: 'rows discard <cluster>',
  examples: ['shop --wait'],
  confirm: false,
  input: {},
  withBackups: (_, subject) => {
    const found = comparisonOf(subject);
    return 'refusal' in found ? found : { input: { comparisonId: found.id, endsUndo: canBeUndone(found) } };
  },
  refuse: refuseRows,
  runbook: (given) => {
    const { comparisonId: id = '', endsUndo = false } = given.input;
    given.step('remove-rows', {
      title: `Remove the rows that were set aside${id && ` by comparison ${id}`}.`,
      deadline: '10m',
      do: ({ backups }) => backups.discardRowComparison({ id }),
      noUndo: 'It removes only copies of rows.',
    });
    report(given);
    return {
      nodesTouched: [],
      whenLate: 'undo',
      dataAtRisk: endsUndo ? 'The way back: the restore can no longer be undone.' : 'Nothing: the backups stay.',
      undo: 'Compare the tables again.',
    };
  },
});
