// A clone of MySQL has only InnoDB's rows, and the server empties all other tables when it first starts on one.
import { setTimeout as sleep } from 'node:timers/promises';
import { escapeId } from 'mysql2';
import { LAYOUT } from './layout.js';
import type { Row, Session } from './session.js';

export const LOCK_SECONDS = 30;
/** The server ends the session of a worker that freezes while it holds the lock. */
const IDLE_SECONDS = 120;
const KEEP_ALIVE_MS = 5_000;

const LIST_TABLES = `SELECT TABLE_SCHEMA AS db, TABLE_NAME AS name FROM information_schema.TABLES
  WHERE ENGINE IN ('MyISAM', 'CSV', 'ARCHIVE') AND TABLE_SCHEMA <> 'mysql' ORDER BY 1, 2`;

/** Writes the files of those tables, and the lists of parts of MERGE tables, to the tar archive that its argument names. */
export const PACK = `set -eo pipefail
cd ${LAYOUT.data}
find . -ignore_readdir_race -mindepth 2 -maxdepth 2 ! -path './mysql/*' -regex '.*[.]\\(MY[DI]\\|MRG\\|CS[VM]\\|AR[ZM]\\)' -print0 | tar --null -T - -cf "$1"`;

/** Returns the quoted names of the tables whose rows a clone lacks. */
export const listOtherTables = async (session: Pick<Session, 'query'>): Promise<string[]> =>
  (await session.query(LIST_TABLES)).map(({ db, name }: Row) => `${escapeId(db, true)}.${escapeId(name, true)}`);

/** Runs the work while the tables' files are complete and do not change. They have no snapshots, so writes to them wait. */
export const whileFlushed = async <T>(session: Session, tables: readonly string[], work: () => Promise<T>): Promise<T> => {
  await session.query(`SET lock_wait_timeout = ${LOCK_SECONDS}, wait_timeout = ${IDLE_SECONDS}`);
  if (tables.length > 0) await session.query(`FLUSH TABLES ${tables.join(', ')} WITH READ LOCK`);
  const working = work();
  const hasEnded = Promise.allSettled([working]);
  try {
    while (!(await Promise.race([hasEnded, sleep(KEEP_ALIVE_MS, false, { ref: false })]))) await session.query('DO 0');
  } finally {
    await hasEnded;
  }
  const result = await working;
  // Fails if the session, and so the lock, has ended early.
  await session.query('UNLOCK TABLES');
  return result;
};
