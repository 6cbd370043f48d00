import type { PidFiles } from '@holdfast/domain';

/** Sandboxes are commands, and remove the file by themselves. */
export const POSTGRESQL_PID_FILES: PidFiles = {
  postgresql: ['pgdata/postmaster.pid'],
  inspection: ['inspection/data/postmaster.pid'],
  'backup-inspection': ['backup-inspection/data/postmaster.pid'],
};
