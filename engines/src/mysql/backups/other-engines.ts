// Adds to a backup of MySQL the tables whose rows its clone lacks.
import type { BackupJob } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { runFor, runJobFor, WORKSPACE, WORKSPACE_DATA } from '../../kit/backup-workspace.js';
import { LAYOUT } from '../layout.js';
import { listOtherTables, LOCK_SECONDS, PACK } from '../other-engines.js';
import type { Server } from '../server.js';
import type { Session } from '../session.js';

/** The files of those tables, beside the clone's. */
const ARCHIVE = `${WORKSPACE_DATA}/other-engines.tar`;

const LOCK = `${WORKSPACE}/lock.sql`;
/** The most that the server allows. The session ends with the job. */
const IDLE_SECONDS = 31_536_000;

const WHILE_LOCKED = readScript(import.meta.url, 'scripts/clone-while-locked.sh');

/** Runs a clone as a job, and adds the files of the tables that it lacks. They have no snapshots, so writes to them wait until the clone has ended. */
export const cloneWithOtherEngines = async (server: Server, job: BackupJob, tables: readonly string[], clone: readonly string[]): Promise<void> => {
  const {
    node,
    credentials: { superuser },
  } = job;
  const lock = `SET lock_wait_timeout = ${LOCK_SECONDS}, wait_timeout = ${IDLE_SECONDS};\nFLUSH TABLES ${tables.join(', ')} WITH READ LOCK;\nSELECT 1;\n`;
  await node.machine.writeFile(LOCK, lock);
  const options = [
    ...['no-defaults', 'protocol=socket', `socket=${LAYOUT.data}/server.sock`, `user=${superuser.user}`, ...server.dialect.socketOptions],
    ...['batch', 'binary-mode', 'skip-column-names', 'unbuffered', 'skip-reconnect', 'default-character-set=utf8mb4'],
  ];
  const client = [await server.program(node, 'mysql'), ...options.map((option) => `--${option}`)];
  const input = { stdin: client.join('\n'), env: { MYSQL_PWD: superuser.password, pack: PACK } };
  await runJobFor(job, 'clone', ['bash', '-c', WHILE_LOCKED, 'bash', LOCK, ARCHIVE, ...clone], input);
};

export const requireSameTables = async (session: Session, tables: readonly string[]): Promise<void> => {
  if (String(await listOtherTables(session)) !== String(tables)) {
    throw new Error(`A table outside InnoDB was created on ${session.nodeName} during the backup. Take it again.`);
  }
};

/** Puts the files in place of the empty ones, in a sandbox that has just started. Does nothing if the backup has none. */
export const restoreOtherEngines = async (sandbox: Session, job: BackupJob): Promise<void> => {
  if (!(await job.node.machine.fileExists(ARCHIVE))) return;
  await sandbox.query('FLUSH LOCAL TABLES');
  await runFor(job, ['sh', '-c', `tar -xf ${ARCHIVE} -C ${WORKSPACE_DATA} && rm ${ARCHIVE}`]);
};
