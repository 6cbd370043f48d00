// What a comparison of both sides means for the operation that has asked for it.
import {
  comparisonCheck,
  type ComparisonSummary,
  type ExistingCluster,
  type Migration,
  type MigrationComparison,
  type TableDifference,
} from '@holdfast/domain';
import { counted } from '@holdfast/domain/grammar';
import { Context } from '@temporalio/activity';
import { ATTEMPTS_MAX } from '../backups/backup-checks.js';
import { ConditionNotMet, problemOf, Refused } from '../calls/failures.js';
import { listed, LISTED_MAX, short } from './migration-reports.js';

export type Ending = 'roll-back' | 'cancel' | 'finish';

/** A comparison that a user has just run after the cut-over is not repeated for finishing. */
const RECENT_MS = 3_600_000;

export const judgeComparison = async (
  cluster: ExistingCluster,
  before: Ending | undefined,
  now: Date,
  compare: () => Promise<MigrationComparison>,
): Promise<{ notice: string }> => {
  const { name } = cluster;
  const migration = cluster.migration as Migration;
  if (isStillValid(migration, before, now)) return { notice: `The rows were equal at ${migration.comparison?.at}.` };
  let found: MigrationComparison | undefined;
  const run = async (): Promise<undefined> => void (found = await compare());
  // A migration whose sides cannot be compared must still be able to end.
  const problem = await (before === undefined ? run() : problemOf(run));
  // But one broken connection must not let a side be given up unchecked.
  if (problem !== undefined && before !== 'finish' && Context.current().info.attempt < ATTEMPTS_MAX) {
    throw new ConditionNotMet('not-compared', problem, undefined, false);
  }
  if (found === undefined) return { notice: `The rows could not be compared. ${short(String(problem))}` };

  const { tables, rows, differences, skipped } = found;
  const notCompared = listed(skipped)
    .map((each) => ` Not compared: ${each}`)
    .join('');
  if (differences.length === 0) return { notice: `${counted(rows, 'row')} in ${counted(tables, 'table')} ${rows === 1 ? 'is' : 'are'} equal.${notCompared}` };
  const problems = listed(differences.map(({ table, problem }) => `${table}: ${problem}`)).join(' ');
  const detail = `${differences.length} of ${counted(tables, 'table')} ${differences.length === 1 ? 'differs' : 'differ'}. ${problems} For the keys: ./holdfast migrations show ${name}`;
  if (before === 'finish') return { notice: `Keep the source: it may have writes that passed its fence. ${detail}` };
  if (before !== 'cancel') throw new Refused({ code: 'rows-differ', detail });

  const ahead = differences.filter(({ keys }) => keys.some(({ is }) => is === 'extra')).map(({ table }) => table);
  if (ahead.length === 0) return { notice: `${detail}${notCompared}` };
  const advice = `./holdfast migrations show ${name} lists them. If they were deleted on purpose: ./holdfast migrations cancel ${name} --allow-data-loss`;
  throw new Refused({ code: 'only-copy', detail: `The copy has rows that the source lacks, in ${short(listed(ahead).join(', '))}. ${advice}` });
};

const isStillValid = (migration: Migration, before: Ending | undefined, now: Date): boolean => {
  const { comparison, since } = migration;
  if (comparison?.differingTables !== 0) return false;
  if (before === 'roll-back') return comparisonCheck(migration, now).length === 0;
  return before === 'finish' && comparison.at > since && now.getTime() - Date.parse(comparison.at) < RECENT_MS;
};

/** The first differences with their keys, and what is recorded. */
export const summarize = ({ tables, rows, differences, skipped }: MigrationComparison): { first: TableDifference[]; summary: ComparisonSummary } => {
  const first = differences.slice(0, LISTED_MAX).map(({ table, problem, keys }) => ({
    table: short(table),
    problem: short(problem),
    keys: keys.slice(0, LISTED_MAX).map(({ key, is }) => ({ key: short(key), is })),
  }));
  const named = first.map(({ table, problem }) => ({ table, problem }));
  return { first, summary: { tables, rows, differingTables: differences.length, differences: named, skipped: listed(skipped) } };
};
