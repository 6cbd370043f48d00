import { COMPARISON_DAYS, counted, countText, describePast, type TableComparison, totalOf, type Warning } from '@holdfast/domain';
import { type InputOf, operation } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { COMPARISON_FIELD, comparisonOf, refuseRows, report } from '../shared/row-steps.js';

const INPUT = {
  overwriteConflicts: { type: 'flag', description: 'Also put back the rows in conflict, over what may be later writes.' },
  ...COMPARISON_FIELD,
} as const;

type Input = InputOf<typeof INPUT> & { readonly comparison?: Pick<TableComparison, 'id' | 'database' | 'past' | 'tables'> };

/**
 * Writes the compared rows back in short transactions. The plan names the comparison, so an approval holds for no other. After a failover the work goes on
 * at the new primary. If it fails or is cancelled, the rows so far stay: repeat it, or undo it.
 */
export const restoreRows = operation<typeof INPUT, Input>({
  name: 'restore-rows',
  summary: 'Gives back the rows and dropped tables that a comparison has found, and keeps later writes.',
  route: 'POST /v1/clusters/{cluster}/rows/restore',
  permission: 'rows.restore',
  command: 'rows restore <cluster>',
  examples: ['shop --plan-only', 'shop --wait'],
  confirm: false,
  // Also without the flag: a long period makes every updated row a changed one, and triggers run.
  mayLoseData: () => true,
  input: INPUT,
  withBackups: (input, subject) => {
    const found = comparisonOf(subject, input);
    if ('refusal' in found) return found;
    const { id, database, past, tables, state } = found;
    if (state === 'comparing') return { refusal: conflict('no-comparison', 'The comparison has not finished. Wait for it, or compare the tables again.') };
    if (rowsToWrite(tables, input) > 0 || tables.some(({ isDropped }) => isDropped)) return { input: { ...input, comparison: { id, database, past, tables } } };
    const advice = totalOf(tables, 'conflict') > 0 ? ' For those in conflict, compare again with --until, or use --overwrite-conflicts.' : '';
    return { refusal: conflict('nothing-to-restore', `The comparison has found no row to give back.${advice}`) };
  },
  pins: { field: 'comparisonId', to: ({ comparison }) => comparison?.id },
  refuse: refuseRows,
  runbook: (given) => {
    const { input, step } = given;
    const { id = '', database, past, tables = [] } = input.comparison ?? {};
    const overwrites = input.overwriteConflicts === true;
    const conflicts = totalOf(tables, 'conflict');
    const restored = totalOf(tables, 'restored');
    const except = restored > 0 ? `, except the ${countText(restored)} that are back already` : '';
    step('write-rows', {
      title: `Write ${counted(rowsToWrite(tables, input), 'row')} back${past ? ` from ${describePast(past)}, as comparison ${id} has found them` : ''}${except}.`,
      deadline: '24h',
      do: ({ backups }) => backups.restoreRows(id, overwrites ? 'overwrite' : 'keep'),
      noUndo: 'The rows that were written so far stay, until rows undo takes them back.',
    });
    report(given);
    const aboutConflicts: Warning = overwrites
      ? { danger: `It overwrites ${counted(conflicts, 'row')} in conflict, which may hold later writes.` }
      : `It leaves ${counted(conflicts, 'row')} in conflict unchanged.`;
    const changed = totalOf(tables, 'changed');
    const aboutChanged: Warning = { danger: `Every write to ${counted(changed, 'row')} between the comparison's two times is taken back, whoever made it.` };
    const atRisk = [
      ...(changed > 0 ? ['Writes to the changed rows within the period of the mistake, until the restore is undone.'] : []),
      ...(overwrites && conflicts > 0 ? ['Later writes to the rows in conflict, until the restore is undone.'] : []),
    ];
    const isOpenEnded = past !== undefined && !('until' in past) && tables.some(({ isDropped, counts }) => !isDropped && counts.missing > 0);
    return {
      nodesTouched: [],
      dataAtRisk: atRisk.join(' ') || 'Nothing: a row that was written since the comparison is skipped.',
      warnings: [
        ...(database === undefined ? [] : [`It writes to the database ${database}.`]),
        ...tables.map((table) => `${table.name}${table.isDropped ? ' is made again' : ''}: ${counted(rowsToWrite([table], input), 'row')}.`),
        ...(changed > 0 ? [aboutChanged] : []),
        ...(conflicts > 0 ? [aboutConflicts] : []),
        ...(isOpenEnded
          ? [`Rows that were deleted on purpose since then come back too.${'at' in past ? ' To leave them out, compare with --until.' : ''}`]
          : []),
        ...tables
          .filter(({ added, counts }) => added > 0 && counts.missing > 0)
          .map(({ name, added }) => `${name} keeps ${counted(added, 'row')} with a new key. If the mistake changed keys, those rows will be there twice.`),
        ...tables.flatMap(({ notes }) => notes),
      ],
      undo: `Run rows undo within ${COMPARISON_DAYS} days, and before the columns of these tables are changed.`,
    };
  },
});

const rowsToWrite = (tables: TableComparison['tables'], { overwriteConflicts }: InputOf<typeof INPUT>): number =>
  totalOf(tables, 'missing', 'changed') + (overwriteConflicts === true ? totalOf(tables, 'conflict') : 0);
