/**
 * Incremental backups need the WAL summarizer. It runs only on nodes that backups are taken from, because it can do harm: a promotion waits
 * for it, and while it cannot read a segment, all later WAL is kept without a limit. Without it, the next backup is a full one.
 */
import type { EngineNode } from '@holdfast/domain';
import { majorOf } from './layout.js';
import { waitUntilInForce } from './settings.js';
import type { Session } from './sql.js';

const SUMMARIZES_SINCE = 17;

const canSummarize = (node: EngineNode): boolean => majorOf(node.engineVersion) >= SUMMARIZES_SINCE;

/** Reports whether it runs. It is not started while a segment is left that a promotion has renamed: it would never get past that. */
export const startSummarizer = async (node: EngineNode, session: Session): Promise<boolean> => {
  if (!canSummarize(node) || (await stopStuckSummarizer(node, session))) return false;
  if (await isOn(session)) return true;
  if ((await session.query(`select from pg_ls_waldir() where name like '%.partial'`)).length > 0) return false;
  await turn(node, session, 'on');
  return true;
};

export const stopSummarizer = async (node: EngineNode, session: Session): Promise<void> => {
  if (canSummarize(node) && (await isOn(session))) await turn(node, session, 'off');
};

/** Stops one that keeps more WAL than a slot may, and reports whether it did. */
export const stopStuckSummarizer = async (node: EngineNode, session: Session): Promise<boolean> => {
  if (!canSummarize(node)) return false;
  const stuck = await session.query(
    `select from pg_get_wal_summarizer_state(), pg_control_checkpoint()
     where current_setting('summarize_wal')::boolean and pending_lsn > '0/0'
       and redo_lsn - pending_lsn > greatest(pg_size_bytes(current_setting('max_slot_wal_keep_size')), pg_size_bytes(current_setting('max_wal_size')))`,
  );
  if (stuck.length > 0) await turn(node, session, 'off');
  return stuck.length > 0;
};

const isOn = async (session: Session): Promise<boolean> => (await session.query(`select where current_setting('summarize_wal')::boolean`)).length > 0;

const turn = async (node: EngineNode, session: Session, value: 'on' | 'off'): Promise<void> => {
  await session.query(`alter system set summarize_wal = ${value}`);
  await session.query('select pg_reload_conf()');
  await waitUntilInForce(node, session, 'summarize_wal', value);
};
