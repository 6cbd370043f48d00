import { RETENTION, type DeployClusterInput, type Warning } from '@holdfast/domain';

/** The field by which an operation that makes a cluster declines its backups. */
export const NO_BACKUPS_FIELD = {
  type: 'flag',
  description: 'Schedule no backups for the new cluster. By default it is backed up to the default repository immediately, and then daily.',
} as const;

export const DECLINED = { defaultBackups: { outcome: 'declined' } } as const;

/** What the plan of a new cluster says about its backups. */
export const backupWarningsOf = ({ name, supportLevel, defaultBackups }: DeployClusterInput): Warning[] => {
  switch (defaultBackups?.outcome) {
    case 'scheduled': {
      const { scope, url } = defaultBackups;
      const place = scope === 'folder' ? `${url}, on the same host as its data` : url;
      return [
        `It is backed up immediately and then daily to ${place}. Backups are kept for ${RETENTION[supportLevel].days} days.`,
        `Without their recovery file, the backups are lost with this installation. Save it afterwards: ./holdfast backups recovery-file ${name} FILE`,
      ];
    }
    case 'no-repository': {
      const { cause = 'there is no default repository.' } = defaultBackups;
      return [{ danger: `No backups: ${cause} Run ./holdfast backups set-default first, or ./holdfast backups configure ${name} afterwards.` }];
    }
    case 'declined':
      return [{ danger: `No backups, as requested. To start them later: ./holdfast backups use-default ${name}` }];
    case 'off':
      return [
        { danger: `No backups: this installation schedules none by default (HOLDFAST_DEFAULT_BACKUPS). To start them: ./holdfast backups use-default ${name}` },
      ];
    default:
      return [];
  }
};
