// What the archiver and backups ask a member of a group. See "Archiving the log of a group" in ../README.md.
import type { BackupJob } from '@holdfast/domain';
import type { Dialect } from '../dialect.js';
import { isConnectionProblem, type Session, withSession } from '../session.js';
import { countTransactions, FIRST_GROUP_TIMELINE } from './archive.js';

interface GroupLog {
  /** One row while the member is in its group: the UUID of the group's history, and the id of its present membership. */
  readonly view: string;
  /** The transactions that the member has. */
  readonly position: string;
  /** Statements that return once the member has applied all that the group has committed, and fail outside a majority. The last one selects its position. */
  readonly catchUp: readonly string[];
}

const status = (name: string): string => `(SELECT LOWER(VARIABLE_VALUE) FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'wsrep_${name}')`;

/** The tables that the view of Group Replication is read from. */
export const VIEW_TABLES = ['replication_group_members', 'replication_group_member_stats'].map((table) => `performance_schema.${table}`);
const WAIT_SECONDS = 50;

export const GROUP_LOG: Readonly<Record<Dialect['software'], GroupLog>> = {
  mariadb: {
    view: `SELECT ${status('cluster_state_uuid')} AS history, ${status('cluster_conf_id')} FROM DUAL WHERE ${status('ready')} = 'on'`,
    position: 'WSREP_LAST_SEEN_GTID()',
    // A transaction has its number before it is logged, so the second SELECT waits again.
    catchUp: ['SET wsrep_sync_wait = 1', 'SELECT WSREP_LAST_SEEN_GTID() INTO @position', 'SELECT @position AS position'],
  },
  mysql: {
    view: `SELECT @@global.group_replication_group_name AS history, VIEW_ID FROM ${VIEW_TABLES.join(' JOIN ')} USING (MEMBER_ID)
      WHERE MEMBER_ID = @@global.server_uuid AND MEMBER_STATE = 'ONLINE'`,
    position: '@@global.gtid_executed',
    // A SELECT without a table does not wait. `wait_timeout` ends the wait in the server.
    catchUp: [
      `SET group_replication_consistency = 'BEFORE', wait_timeout = ${WAIT_SECONDS}`,
      'START TRANSACTION READ ONLY',
      'SELECT @@global.gtid_executed AS position',
    ],
  },
};

/**
 * Where the archived log continues a backup that begins now: the backup will have every segment that ends by `from`, whichever member stores it.
 * Undefined outside the group, and for a member of an earlier release that writes no binary log.
 */
export const placeInGroup = async (session: Session, job: BackupJob): Promise<{ timeline: string; from: string } | undefined> => {
  const { dialect } = session;
  const { view, catchUp } = GROUP_LOG[dialect.software];
  const [[seen], [own]] = [await session.query(view), await session.query('SELECT @@global.log_bin AS logs')];
  if (seen === undefined || own?.['logs'] !== '1') return undefined;
  // MySQL's members log concurrent transactions in different orders. Up to the least of their counts, all logs hold only what this member applies next.
  const counts = dialect.software === 'mysql' ? await countsOfMembers(dialect, job) : [];
  for (const statement of catchUp.slice(0, -1)) await session.query(statement);
  const [row] = await session.query(catchUp.at(-1) ?? '');
  const timeline = FIRST_GROUP_TIMELINE + Number.parseInt(seen['history']?.slice(0, 8) ?? '', 16);
  return { timeline: String(timeline), from: String(Math.min(countIn(row?.['position']), ...counts)) };
};

const countIn = (gtids: string | null | undefined): number => countTransactions((gtids ?? '').replaceAll(/\s/g, ''));

const countsOfMembers = async (dialect: Dialect, { node, credentials }: BackupJob): Promise<number[]> => {
  const { view, position } = GROUP_LOG[dialect.software];
  const count = async (session: Session): Promise<number[]> =>
    (await session.query(view)).length === 0 ? [] : [countIn((await session.query(`SELECT ${position} AS position`))[0]?.['position'])];
  const asked = (node.members ?? [node]).map((member) =>
    withSession(dialect, member, credentials.superuser, count).catch((error: unknown): number[] => {
      if (!isConnectionProblem(error)) throw error;
      return [];
    }),
  );
  return (await Promise.all(asked)).flat();
};
