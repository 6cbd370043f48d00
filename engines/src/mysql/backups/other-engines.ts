// Adds to a backup of MySQL the tables whose rows its clone lacks.
import type { BackupJob } from '@holdfast/domain';
import { runFor, WORKSPACE_DATA } from '../../kit/backup-workspace.js';
import { pathOn } from '../layout.js';
import { listOtherTables, PACK, whileFlushed } from '../other-engines.js';
import type { Session } from '../session.js';

/** The files of those tables, beside the clone's. */
const ARCHIVE = `${WORKSPACE_DATA}/other-engines.tar`;

/**
 * Makes the clone, and adds the files of the tables that it lacks. They have no snapshots, so writes to them wait until the clone has ended.
 *
 * @param clone returns undefined if it has made no clone, and so does this function
 */
export const cloneWithOtherEngines = async (session: Session, job: BackupJob, clone: () => Promise<true | undefined>): Promise<true | undefined> => {
  const tables = await listOtherTables(session);
  const copy = async (): Promise<true | undefined> => {
    const isCloned = await clone();
    if (isCloned && tables.length > 0) await runFor(job, ['bash', '-c', PACK, 'bash', pathOn(job.node, ARCHIVE)]);
    return isCloned;
  };
  if (!(await whileFlushed(session, tables, copy))) return undefined;
  await requireSameTables(session, tables);
  return true;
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
