import {
  type BackupSubject,
  canBeUndone,
  COMPARED_TABLES_MAX,
  COMPARISON_DAYS,
  describePast,
  type InspectionOrder,
  LOGINS,
  openInspection,
  type RowsPast,
} from '@holdfast/domain';
import { type InputOf, operation, type Resolved, type RunbookGiven, type StepResult } from '../../lib/operation.js';
import { conflict, invalid, namesOf } from '../../lib/plan-operation.js';
import { inspectBackup } from '../backups/inspect-backup.js';
import { enforcementOf } from '../security/restrict-access.js';
import { mayHoldLastCopy, refuseRows, report } from '../shared/row-steps.js';
import { sqlRefusal } from '../shared/sql-steps.js';

const INPUT = {
  tables: { type: 'texts', required: true, option: '--table <name>', description: 'A table, in PostgreSQL with its schema unless that is public.' },
  database: { type: 'text', exact: true, description: 'Their database. Default: the application’s.' },
  at: {
    type: 'text',
    option: '--at <time>',
    description: 'A time before the mistake. Default: the time that was being inspected.',
    example: '2026-11-21T12:00:01Z',
  },
  until: { type: 'text', option: '--until <time>', description: 'A time just after the mistake. Later deletions and updates are then told from it.' },
  node: { type: 'text', description: 'Compare with this former primary’s preserved data, which is being inspected.', example: 'shop-2' },
} as const;

interface Input extends InputOf<typeof INPUT> {
  readonly before?: InspectionOrder;
  readonly after?: InspectionOrder;
  readonly replaces?: true;
}

const HOUR_MS = 3_600_000;

/**
 * Finds the rows in which tables differ from their past, and sets them aside in the cluster's own data. Changes no table of a user.
 * If it fails, what it set aside is removed, and a copy that is ready stays for the next try.
 */
export const compareRows = operation<typeof INPUT, Input>({
  name: 'compare-rows',
  summary: 'Compares tables with a past time or a former primary, and shows which rows are missing or changed.',
  route: 'POST /v1/clusters/{cluster}/rows/compare',
  permission: 'rows.compare',
  furtherPermission: ({ node }) => (node === undefined ? 'backup.inspect' : 'node.inspect'),
  command: 'rows compare <cluster>',
  examples: ['shop --table orders --table items --at 2026-11-21T12:00:01Z --wait', 'shop --table orders --node shop-2 --wait'],
  confirm: false,
  // The replication back to the source would stop at a table that it does not know.
  duringMigration: 'never',
  input: INPUT,
  withBackups: (input, subject) => resolve(input, subject),
  refuse: refuseRows,
  runbook: (given) => {
    const { cluster, input, step } = given;
    const { tables, database = LOGINS.application.database, node = '', before, after } = input;
    const past: RowsPast = before ? { at: before.at, ...(after && { until: after.at }) } : { node };
    if (before) showCopy(given, 'start-copy', before);
    step('begin-comparison', {
      title: 'Remove any former comparison, and record this one.',
      deadline: '10m',
      do: ({ backups }) => backups.beginRowComparison(database, past),
      undo: { title: 'Remove the rows that were set aside.', do: ({ backups }) => backups.discardRowComparison('own'), skippable: true },
    });
    const noUndo = 'The undo of begin-comparison removes its rows.';
    step('compare-tables', {
      title: `Compare ${tables.join(', ')} in ${database} with ${describePast(past)}, and set the differing rows aside on the primary.`,
      deadline: '24h',
      do: ({ backups }) => backups.compareTables(tables),
      noUndo,
    });
    if (after) {
      showCopy(given, 'advance-copy', after);
      step('narrow', {
        title: `Tell what was written until ${after.at} from later writes.`,
        deadline: '24h',
        do: ({ backups }) => backups.narrowRowComparison(),
        noUndo,
      });
    }
    step('count-rows', { title: 'Count the rows, and record the numbers.', deadline: '2h', do: ({ backups }) => backups.publishRowComparison(), noUndo });
    report(given);
    return {
      nodesTouched: [],
      dataAtRisk: 'Nothing: the tables are only read.',
      warnings: [
        'Each table is read once on the primary. A change of its definition waits meanwhile, and so do the writes behind that.',
        `The differing rows are kept in the cluster, under a name that begins with holdfast_rows, for ${COMPARISON_DAYS} days.`,
        ...(before ? ['The copy needs disk space on a node for up to twice the data. Scheduled backups wait until the comparison has ended.'] : []),
        ...(cluster.changeCapture
          ? [{ danger: 'Consumers that capture all tables get the differing rows too. One that stops at an unknown table must skip holdfast_rows*.' }]
          : []),
        ...(input.replaces ? ['It first removes the former comparison. If this one fails, that one must be repeated.'] : []),
        ...(before && cluster.restricted === true ? enforcementOf(cluster) : []),
      ],
      undo: 'Discard the comparison.',
    };
  },
});

const showCopy = ({ step }: RunbookGiven<Input>, name: string, order: InspectionOrder): void => {
  const shown: StepResult<void> = step(name, {
    title: `Roll ${order.backup} forward to ${order.at} on a read-only copy.`,
    deadline: '12h',
    do: ({ backups }) => backups.inspectBackup(order),
    undo: { title: 'Remove the copy, unless it is ready.', do: async ({ backups }) => shown.hasEnded || backups.endBackupInspection('where-possible') },
  });
};

const resolve = (input: InputOf<typeof INPUT>, subject: BackupSubject): Resolved<Input> => {
  const { cluster, backups } = subject;
  const refusal = refuseRows(subject) ?? sqlRefusal(cluster, 'database', input.database ?? LOGINS.application.database, false);
  if (refusal !== undefined) return { refusal };
  if (input.tables.length === 0 || input.tables.length > COMPARED_TABLES_MAX) {
    return { refusal: invalid({ field: 'tables', code: 'invalid-tables', detail: `Name from 1 to ${COMPARED_TABLES_MAX} tables.` }) };
  }
  if (backups.rows && canBeUndone(backups.rows)) {
    const detail = `A new comparison would end the undo of the last restore. First keep its rows with ./holdfast rows discard ${cluster.name}, or run rows undo.`;
    return { refusal: conflict('rows-restored', detail) };
  }
  if (mayHoldLastCopy(subject)) {
    const why = 'The former comparison could not be repeated now, so it may hold the last copy of its rows.';
    return { refusal: conflict('comparison-not-repeatable', `${why} First restore them, or run ./holdfast rows discard ${cluster.name}`) };
  }
  const base = { ...input, ...(backups.rows && { replaces: true as const }) };
  return input.node === undefined ? withTimes(base, subject) : withNode(base, subject);
};

const withNode = (input: Input, { cluster }: BackupSubject): Resolved<Input> => {
  const refuse = (code: string, detail: string): Resolved<Input> => ({ refusal: invalid({ field: 'node', code, detail }) });
  const node = cluster.nodes.find(({ id, name }) => input.node === name || input.node === id);
  if ((input.at ?? input.until) !== undefined) return refuse('invalid-time', 'Give either a node or times.');
  if (node === undefined) return refuse('unknown-node', `Cluster ${cluster.name} has no node ${input.node}. It has: ${namesOf(cluster.nodes).join(', ')}.`);
  if (node.inspectionPort !== undefined) return { input: { ...input, node: node.name } };
  return { refusal: conflict('no-inspection', `The preserved data of ${node.name} is not being inspected. First run ./holdfast nodes inspect ${node.name}`) };
};

const withTimes = (input: Input, subject: BackupSubject): Resolved<Input> => {
  const open = openInspection(subject);
  const former = subject.backups.rows?.past;
  // A comparison with an end has left the copy after the mistake.
  const shown = open && former && 'at' in former && former.until === open.at ? former.at : open?.at;
  const at = input.at ?? shown;
  if (at === undefined)
    return { refusal: invalid({ field: 'at', code: 'invalid-time', detail: 'Give a time before the mistake with --at, or a former primary with --node.' }) };
  // The steps that read the copy renew this, so it only has to outlast a worker's absence.
  const forMs = Math.max(open?.forMs ?? 0, HOUR_MS);
  const choose = (asked: Partial<InspectionOrder>): Resolved<InspectionOrder> =>
    inspectBackup.withBackups?.({ ...asked, forMs }, subject) as Resolved<InspectionOrder>;
  const before = choose({ at });
  if (!('input' in before)) return before;
  if (input.until === undefined) return { input: { ...input, before: before.input } };
  // From the same backup, the copy only has to roll forward.
  const same = choose({ at: input.until, backup: before.input.backup });
  const after = 'input' in same ? same : choose({ at: input.until });
  if (!('input' in after)) return after;
  if (after.input.at <= before.input.at)
    return { refusal: invalid({ field: 'until', code: 'invalid-time', detail: `Expected a time after ${before.input.at}.` }) };
  return { input: { ...input, before: before.input, after: after.input } };
};
