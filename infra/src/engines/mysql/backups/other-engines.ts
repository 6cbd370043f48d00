// A clone of MySQL has only InnoDB's rows, and the server empties all other tables when it first starts on one.
import { setTimeout as sleep } from 'node:timers/promises';
import type { BackupJob } from '@holdfast/domain';
import { escapeId } from 'mysql2';
import { runFor, WORKSPACE_DATA } from '../../../engine-support/backup-workspace.js';
import { LAYOUT, pathOn } from '../layout.js';
import type { Session } from '../session.js';

/** The files of those tables, beside the clone's. */
const ARCHIVE = `${WORKSPACE_DATA}/other-engines.tar`;
const LOCK_SECONDS = 30;
/** The server ends the session of a worker that freezes while it holds the lock. */
const IDLE_SECONDS = 120;
const KEEP_ALIVE_MS = 5_000;

const LIST_TABLES = `SELECT TABLE_SCHEMA AS db, TABLE_NAME AS name FROM information_schema.TABLES
  WHERE ENGINE IN ('MyISAM', 'CSV', 'ARCHIVE') AND TABLE_SCHEMA <> 'mysql' ORDER BY 1, 2`;
const PACK = `set -eo pipefail
cd ${LAYOUT.data}
find . -ignore_readdir_race -mindepth 2 -maxdepth 2 ! -path './mysql/*' -regex '.*[.]\\(MY[DI]\\|CS[VM]\\|AR[ZM]\\)' -print0 | tar --null -T - -cf "$1"`;

const listTables = async (session: Session): Promise<string> =>
  (await session.query(LIST_TABLES)).map(({ db, name }) => `${escapeId(db, true)}.${escapeId(name, true)}`).join(', ');

/**
 * Makes the clone, and adds the files of the tables that it lacks. They have no snapshots, so writes to them wait until the clone has ended.
 *
 * @param clone returns undefined if it has made no clone, and so does this function
 */
export const cloneWithOtherEngines = async (session: Session, job: BackupJob, clone: () => Promise<true | undefined>): Promise<true | undefined> => {
  const tables = await listTables(session);
  await session.query(`SET lock_wait_timeout = ${LOCK_SECONDS}, wait_timeout = ${IDLE_SECONDS}`);
  if (tables !== '') await session.query(`FLUSH TABLES ${tables} WITH READ LOCK`);
  const copy = async (): Promise<true | undefined> => {
    const isCloned = await clone();
    if (isCloned && tables !== '') await runFor(job, ['bash', '-c', PACK, 'bash', pathOn(job.node, ARCHIVE)]);
    return isCloned;
  };
  const copying = copy();
  const hasEnded = Promise.allSettled([copying]);
  try {
    while (!(await Promise.race([hasEnded, sleep(KEEP_ALIVE_MS, false, { ref: false })]))) await session.query('DO 0');
  } finally {
    await hasEnded;
  }
  if (!(await copying)) return undefined;
  // Fails if the session, and so the lock, has ended early.
  await session.query('UNLOCK TABLES');
  if ((await listTables(session)) !== tables) throw new Error(`A table outside InnoDB was created on ${job.node.name} during the backup. Take it again.`);
  return true;
};

/** Puts the files in place of the empty ones, in a sandbox that has just started. Does nothing if the backup has none. */
export const restoreOtherEngines = async (sandbox: Session, job: BackupJob): Promise<void> => {
  if (!(await job.node.machine.fileExists(ARCHIVE))) return;
  await sandbox.query('FLUSH LOCAL TABLES');
  await runFor(job, ['sh', '-c', `tar -xf ${ARCHIVE} -C ${WORKSPACE_DATA} && rm ${ARCHIVE}`]);
};
