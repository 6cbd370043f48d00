import type { ClusterShape } from '../cluster/cluster.shape.js';
import type { AlertDescription } from './alerts.state.js';

interface Subject {
  readonly cluster: ClusterShape;
  readonly signals: readonly { readonly type: string }[];
  readonly expectsBackups?: boolean;
}

/** Finds a cluster that has no backup schedule, although nobody has declined or ended one. */
export const missingBackupsOf = ({ cluster, signals, expectsBackups }: Subject): (AlertDescription & { readonly cause: string })[] => {
  if (expectsBackups !== true || cluster.standby !== undefined || cluster.defaultBackups?.outcome === 'declined') return [];
  // A default repository that cannot be set up is reported as failing backups.
  const isSettingUp = cluster.defaultBackups?.outcome === 'scheduled';
  if (signals.some(({ type }) => type === 'schedule' || (isSettingUp && type === 'backups'))) return [];
  return [
    {
      cause: 'no-backups',
      rule: 'no-backups',
      title: 'it is not backed up',
      evidence: `${cluster.name} has no backup schedule.`,
      advice: 'Data that is deleted or lost cannot be restored. Use the default repository, or add one with ./holdfast backups configure.',
      command: `./holdfast backups use-default ${cluster.name}`,
    },
  ];
};

/** Finds backups that may not be restorable, because their server's version is not to be had. */
export const outdatedBackupsOf = ({
  cluster,
  signals,
}: Pick<Subject, 'cluster'> & { readonly signals: readonly { type: string; text: string }[] }): (AlertDescription & { readonly cause: string })[] =>
  signals
    .filter(({ type }) => type === 'backup-versions' && cluster.status !== 'deleted')
    .map(({ text }) => ({
      cause: 'backup-versions',
      rule: 'end-of-life',
      title: 'some of its backups may soon not be restorable',
      evidence: text,
      advice: 'Keep the packages of that version, or restore each backup that you need, upgrade the copy, and back that up.',
      command: `./holdfast backups list ${cluster.name}`,
    }));
