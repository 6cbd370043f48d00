import { chooseBackup, copyOf, type BackupSubject, type Proof } from '@holdfast/domain';
import { operation, type InputOf, type Resolved, type RunbookGiven, type RunbookSummary, type StepResult } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { CLEAN_UP } from './back-up-cluster.js';

export const VERIFICATION_INPUT = {
  backup: { type: 'text', description: 'The backup’s id. Default: the latest backup.' },
  fromSecond: { type: 'flag', description: 'Verify its copy in the second repository.' },
} as const;

export interface Verification {
  readonly backup: string;
  readonly fromSecond?: true;
}

/** Proves a backup by restoring it beside a node's own server. Holdfast begins this by itself for every new backup. It does not lock the cluster. */
export const verifyBackup = operation<typeof VERIFICATION_INPUT, Verification>({
  name: 'verify-backup',
  summary: 'Restores a backup in a sandbox, starts it and checks it.',
  route: 'POST /v1/clusters/{cluster}/backups/verify',
  permission: 'backup.verify',
  command: 'backups verify <cluster>',
  examples: ['shop', 'shop --backup b-6f2b8f8e7a11'],
  confirm: false,
  duringMigration: 'always',
  input: VERIFICATION_INPUT,
  withBackups: (input, subject) => chooseToVerify(input, subject),
  runbook: (given) => proveBackup(given).summary,
});

export const chooseToVerify = (input: InputOf<typeof VERIFICATION_INPUT>, subject: BackupSubject): Resolved<Verification> => {
  const chosen = chooseBackup(subject, input.backup);
  if ('refusal' in chosen) return chosen;
  const { id } = chosen.backup;
  const copy = input.fromSecond && copyOf(subject.backups, chosen.backup);
  if (input.fromSecond && !copy)
    return { refusal: conflict('no-copy', `No second repository has backup ${id}. See ./holdfast backups list ${subject.cluster.name}.`) };
  // A copy that has taken its original's place is the backup.
  return { input: { backup: id, ...(copy && copy !== chosen.backup && { fromSecond: true as const }) } };
};

/** Lists the steps of a verification. */
export const proveBackup = ({ input, step, forwardStep }: RunbookGiven<Verification>): { proof: StepResult<Proof>; summary: RunbookSummary } => {
  const restored = input.fromSecond ? `${input.backup} from the second repository` : input.backup;
  const proof = step('restore-in-sandbox', {
    title: `Restore ${restored} on a replica's machine if there is one, check it, and remove the copy.`,
    deadline: '12h',
    do: ({ backups }) => backups.verifyBackup(input.backup, input.fromSecond),
    undo: CLEAN_UP,
  });
  forwardStep('publish', {
    title: 'Record the verification.',
    deadline: '1m',
    do: ({ backups }) => backups.publishProof(input.backup, proof.result, input.fromSecond),
  });
  const warnings = ['The node needs disk space for a second copy of the data.'];
  return { proof, summary: { nodesTouched: [], dataAtRisk: 'Nothing: the sandbox uses its own copy.', warnings, undo: 'Nothing to undo.' } };
};
