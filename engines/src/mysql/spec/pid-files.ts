import type { PidFiles } from '@holdfast/domain';

/** MySQL locks its socket with a pid file, and Galera its transfer of data. Neither MySQL nor MariaDB reads its `pid_file`. */
export const MYSQL_PID_FILES: PidFiles = {
  mysql: ['data/server.sock.lock', 'data/wsrep_sst.pid'],
  copy: ['copy-scratch/data/s.lock', 'data/clone.sock.lock'],
  inspection: ['inspection/data/server.sock.lock'],
  'backup-inspection': ['backup-inspection/data/server.sock.lock'],
  'backup-workspace': ['backup-workspace/data/sandbox.sock.lock'],
};
