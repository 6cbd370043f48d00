// What the operations on a comparison of rows share.
import { type BackupSubject, type Refusal, rowsRefusal, type TableComparison } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import type { Given, RunbookGiven } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';

export const refuseRows = ({ cluster }: Pick<Given, 'cluster'>): Refusal | undefined => rowsRefusal(specOf(cluster.engine), cluster);

/** The cluster's comparison, or why there is none to work on. */
export const comparisonOf = (subject: BackupSubject): TableComparison | { readonly refusal: Refusal } => {
  const { name } = subject.cluster;
  const refusal = refuseRows(subject);
  if (refusal !== undefined) return { refusal };
  return (
    subject.backups.rows ?? {
      refusal: conflict('no-comparison', `No tables of ${name} are compared. Run ./holdfast rows compare ${name} --table TABLE --at TIME`),
    }
  );
};

export const report = ({ forwardStep }: Pick<RunbookGiven, 'forwardStep'>): void => {
  forwardStep('report', {
    title: 'Show the numbers of rows, and what can be done next.',
    deadline: '1m',
    do: ({ backups }) => backups.describeRowComparison(),
  });
};
