import { longestBlockingMs, progressOf, SCHEMA_LIMITS, type ExistingCluster } from '@holdfast/domain';
import { operation, type InputOf, type Resolved } from '../../lib/operation.js';
import { conflict, invalid } from '../../lib/plan-operation.js';
import { evidenceOf, type SchemaChangeInput } from './change-schema.evidence.js';
import { needsForUser, whyNoSchemaChange } from './rehearse-schema-change.js';

const LOCK_TIMEOUT_MS = { usual: SCHEMA_LIMITS.lockTimeoutMs, min: 10, max: 600_000 };
const RETRY_MS = { usual: SCHEMA_LIMITS.retryForMs, max: 3_600_000 };

const INPUT = {
  rehearsalId: { type: 'text', option: '--rehearsal <id>', description: 'Refuse unless the newest rehearsal is the operation with this id.' },
  lockTimeoutMs: { type: 'duration', description: 'How long a statement waits for a lock, while clients queue behind it. Default: 2s.' },
  retryForMs: { type: 'duration', description: 'How long a statement is tried again after lock timeouts. Default: 5m.' },
  again: { type: 'flag', description: 'Run a file that has already run on this cluster, wholly or in part.' },
  inDoubt: {
    type: 'choice',
    of: ['applied', 'not-applied'],
    option: '--in-doubt <outcome>',
    description: 'What became of an interrupted statement, if the server cannot tell.',
  },
} as const;

/** The statements come before the point of no return, so that a lost primary ends the operation and frees the lock for a failover. */
export const changeSchema = operation<typeof INPUT, SchemaChangeInput>({
  name: 'change-schema',
  summary: 'Runs the SQL file of the newest rehearsal, after a restore point and with a lock timeout. It goes on where an interrupted one has stopped.',
  route: 'POST /v1/clusters/{cluster}/schema/changes',
  permission: 'schema.change',
  command: 'schema apply <cluster>',
  examples: ['shop', 'shop --lock-timeout 500ms --retry-for 30m --confirm shop --wait'],
  confirm: true,
  duringMigration: 'never',
  input: INPUT,
  withBackups: (input, { cluster }) => resolve(input, cluster),
  pins: { field: 'rehearsalId', to: ({ rehearsal }) => rehearsal.id },
  refuse: ({ cluster, input }) => whyNoSchemaChange(cluster, input.rehearsal.database),
  runbook: ({ cluster, input, step, forwardStep }) => {
    const { rehearsal, done, lockTimeoutMs, retryForMs, inDoubt, doubtTurn } = input;
    const { id, sha256, user, database } = rehearsal;
    const [rehearsed, run] = [
      { id, sha256, user, database },
      { lockTimeoutMs, retryForMs, inDoubt, doubtTurn },
    ];
    const statements = rehearsal.statements.filter(({ unit }) => unit >= done);
    step('preflight', {
      title: `Check that the schema of ${database} is as it was in the rehearsal.`,
      deadline: '12h',
      do: ({ schema }) => schema.checkSchemaChange(rehearsed, run),
      noUndo: 'It changes no data.',
    });
    const point = step('make-restore-point', {
      title: 'Archive the log up to now. If that is not possible, take a backup.',
      deadline: '12h',
      do: ({ schema }) => schema.makeRestorePoint(rehearsed),
      noUndo: 'It expires as any backup does.',
    });
    step('run-statements', {
      title: `Run the statements as ${user} in the database ${database}.`,
      deadline: '48h',
      do: ({ schema }) => schema.applySchemaChange(rehearsed, run, point.result.restorePoint),
      undo: { title: 'End the running statement. Those before it stay applied.', do: ({ schema }) => schema.stopSchemaChange(rehearsed), skippable: true },
    });
    forwardStep('publish', {
      title: 'Record the change.',
      deadline: '1m',
      do: ({ record }) => record({ type: 'SchemaChanged', rehearsalId: id, sha256, user, database, restorePoint: point.result.restorePoint }),
    });
    return {
      nodesTouched: cluster.nodes.filter(({ role }) => role === 'primary'),
      writePauseMs: longestBlockingMs(statements),
      dataAtRisk: 'What the statements drop or overwrite. The restore point keeps it for as long as the backups do.',
      warnings: evidenceOf(cluster, input, statements),
      undo: 'Apply a file that reverses it, or restore the restore point as a new cluster.',
    };
  },
});

const resolve = (asked: InputOf<typeof INPUT>, cluster: ExistingCluster): Resolved<SchemaChangeInput> => {
  const { rehearsalId, lockTimeoutMs = LOCK_TIMEOUT_MS.usual, retryForMs = RETRY_MS.usual, inDoubt: outcome, again, ...rest } = asked;
  const { name, schemaChanges: changes = {} } = cluster;
  const { rehearsal, ran = [] } = changes;
  const outOfRange = (field: string, detail: string): Resolved<never> => ({ refusal: invalid({ field, code: 'invalid-duration', detail }) });
  if (lockTimeoutMs < LOCK_TIMEOUT_MS.min || lockTimeoutMs > LOCK_TIMEOUT_MS.max) return outOfRange('lockTimeoutMs', 'The lock timeout must be 10ms to 10m.');
  if (retryForMs > RETRY_MS.max) return outOfRange('retryForMs', 'A statement can be tried again for at most 1h.');
  const rehearse = `./holdfast schema rehearse ${name} --sql-file FILE`;
  if (rehearsal === undefined) return { refusal: conflict('no-rehearsal', `No rehearsed file of ${name} waits to be applied. Run ${rehearse}.`) };
  if ((rehearsalId ?? rehearsal.id) !== rehearsal.id) {
    return { refusal: conflict('rehearsal-replaced', `The newest rehearsal of ${name} is ${rehearsal.id}. See ./holdfast schema show ${name}.`) };
  }
  if (rehearsal.failure !== undefined) {
    return { refusal: conflict('rehearsal-failed', `Line ${rehearsal.failure.line} of the file failed in the rehearsal. Correct it, and run ${rehearse}.`) };
  }
  if ((cluster.swaps?.at(-1)?.at ?? '') > rehearsal.at) {
    return { refusal: conflict('rehearsal-outdated', `A restore or an upgrade has replaced the data of ${name} since the rehearsal. Run ${rehearse}.`) };
  }
  const { done, turn, mark } = progressOf(changes, rehearsal);
  if (outcome !== undefined && mark === undefined) return { refusal: conflict('nothing-in-doubt', 'No statement is in doubt. Leave out --in-doubt.') };
  const hasRunBefore = turn === 0 && ran.includes(rehearsal.sha256);
  if (hasRunBefore && again !== true) {
    return { refusal: conflict('file-has-run', `This file has already run on ${name}, wholly or in part. To run all its statements once more, add --again.`) };
  }
  const abandons = turn === 0 && changes.progress !== undefined;
  const known = { ...(outcome && { inDoubt: outcome, doubtTurn: turn }), ...(hasRunBefore && { again: true as const }), ...(abandons && { abandons }) };
  return { input: { ...rest, rehearsal, done, lockTimeoutMs, retryForMs, ...known }, needs: needsForUser(rehearsal.user) };
};
