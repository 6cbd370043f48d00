// What the operations on a comparison of rows share.
import { type BackupSubject, hasFoundRows, type Refusal, rowsRefusal, type TableComparison } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import type { Given, InputOf, RunbookGiven } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { inspectBackup } from '../backups/inspect-backup.js';

export const refuseRows = ({ cluster }: Pick<Given, 'cluster'>): Refusal | undefined => rowsRefusal(specOf(cluster.engine), cluster);

export const COMPARISON_FIELD = {
  comparisonId: { type: 'text', option: '--comparison <id>', description: 'Refuse unless the cluster’s comparison has this id.' },
} as const;

export type NamedComparison = InputOf<typeof COMPARISON_FIELD>;

/** Stands for the id while a cluster has no comparison. */
export const NO_COMPARISON = 'none';

export const refuseOtherComparison = ({ cluster: { name }, backups }: BackupSubject, { comparisonId }: NamedComparison): Refusal | undefined => {
  const id = backups.rows?.id ?? NO_COMPARISON;
  if ((comparisonId ?? id) === id) return undefined;
  return conflict('comparison-replaced', `The comparison of ${name} is now ${id}, not ${comparisonId}. See ./holdfast rows show ${name}, and ask again.`);
};

/** The cluster's comparison, or why there is none to work on. */
export const comparisonOf = (subject: BackupSubject, asked: NamedComparison): TableComparison | { readonly refusal: Refusal } => {
  const { name } = subject.cluster;
  const refusal = refuseRows(subject) ?? refuseOtherComparison(subject, asked);
  if (refusal !== undefined) return { refusal };
  return (
    subject.backups.rows ?? {
      refusal: conflict('no-comparison', `No tables of ${name} are compared. Run ./holdfast rows compare ${name} --table TABLE --at TIME`),
    }
  );
};

/** Whether the cluster's comparison has rows of a past that could not be compared again now. */
export const mayHoldLastCopy = (subject: BackupSubject): boolean => {
  const { rows } = subject.backups;
  if (rows === undefined || !hasFoundRows(rows)) return false;
  const { past } = rows;
  if ('node' in past) return !subject.cluster.nodes.some(({ name, inspectionPort }) => name === past.node && inspectionPort !== undefined);
  return inspectBackup.withBackups?.({ at: past.at }, subject).refusal !== undefined;
};

export const report = ({ forwardStep }: Pick<RunbookGiven, 'forwardStep'>): void => {
  forwardStep('report', {
    title: 'Show the numbers of rows, and what can be done next.',
    deadline: '1m',
    do: ({ backups }) => backups.describeRowComparison(),
  });
};
