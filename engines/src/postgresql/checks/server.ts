// The cheap checks of one server. They read shared memory and shared catalogues, and lock no table of a user.
import { LOGINS, QUERY_CHARACTERS_MAX, type CheckedServer, type FindingRemedy, type Observation, type SeenSession } from '@holdfast/domain';
import { CHECKED_MAX, END_SESSION, OWN_SESSION, TRANSACTION_KINDS, type Check } from '../../kit/checks.js';
import { oneRow, quoteLiteral, type Session } from '../sql.js';

export const serverChecks = (session: Session, { clusterName, isReplica }: CheckedServer): Check[] => {
  // A replica has the ages and the prepared transactions of its primary.
  const ofPrimary: Check[] = [
    [['wraparound'], () => readAges(session)],
    [['cleanup-held'], () => readHorizons(session, clusterName)],
  ];
  return [
    ...(isReplica ? [] : ofPrimary),
    [TRANSACTION_KINDS, () => readTransactions(session)],
    [['lock-queue'], (skip) => readLocks(session, skip)],
    [['connections'], () => readConnections(session, clusterName)],
  ];
};

/** The server stops three million ids before they would wrap around. */
const IDS_MAX = 2 ** 31 - 3_000_000;
/** A file of pg_multixact/members has 32 pages of 1,636 members, and their offsets have 32 bits. */
const [MEMBERS_PER_FILE, MEMBERS_MAX] = [32 * 1636, 2 ** 32];

const AGES = `
  (select 'transaction ids' as counter, datname::text as database, datallowconn as "isOpen", age(datfrozenxid)::float8 as used, ${IDS_MAX}::float8 as most
   from pg_database where datconnlimit <> -2 order by used desc, datallowconn desc, oid desc limit 1)
  union all
  select kind.counter, datname::text, datallowconn, kind.used, kind.most
  from (select * from pg_database where datconnlimit <> -2 order by mxid_age(datminmxid) desc, datallowconn desc, oid desc limit 1) as oldest, lateral (values
    ('multixact ids', mxid_age(datminmxid)::float8, ${IDS_MAX}::float8),
    ('multixact members', (select count(*) from pg_ls_dir('pg_multixact/members'))::float8 * ${MEMBERS_PER_FILE}, ${MEMBERS_MAX}::float8)
  ) as kind (counter, used, most)`;

const readAges = async (session: Session): Promise<Observation[]> => {
  const rows = await session.query<{ counter: string; database: string; isOpen: boolean; used: number; most: number }>(AGES);
  const first = 'First end whatever holds back the cleanup of old rows; that is a finding of its own.';
  // A plain vacuum freezes the tables with old ids, and FREEZE would rewrite the others too. But members can run out while their ids are young.
  const byHand = (counter: string): FindingRemedy => ({
    advice: `${first} Then vacuum this database as the administrator. Autovacuum does the tables that it may not, and the next oldest database is shown.`,
    statement: `VACUUM (${counter === 'multixact members' ? 'FREEZE, ' : ''}INDEX_CLEANUP OFF);`,
  });
  const byItself = { advice: `${first} This database takes no connections; autovacuum then freezes it by itself.` };
  return rows.map(({ isOpen, ...row }) => ({ type: 'wraparound', ...row, remedy: isOpen ? byHand(row.counter) : byItself }));
};

const msSince = (time: string): string => `greatest(0, round(extract(epoch from clock_timestamp() - ${time}) * 1000))::float8`;
const IS_CLIENT = `(backend_type = 'client backend' and coalesce(usename, '') !~* '^${LOGINS.superuser.user}')`;
const SESSION_COLUMNS = `pid, coalesce(usename::text, backend_type) as user, datname::text as database, ${IS_CLIENT} as "isClient",
  ${msSince('xact_start')} as "transactionMs", case when state like 'idle%' then ${msSince('state_change')} end as "idleMs",
  left(query, ${QUERY_CHARACTERS_MAX}) as text, xact_start is not null as "isInTransaction",
  to_char(coalesce(xact_start, backend_start) at time zone 'UTC', 'YYYY-MM-DD HH24:MI:SS.US+00') as began`;

type SessionRow = {
  pid: number;
  user: string;
  database: string | null;
  isClient: boolean;
  transactionMs: number;
  idleMs: number | null;
  text: string | null;
  isInTransaction: boolean;
  began: string;
};

/** The statement ends nothing if the process has gone on to another transaction, or its id to another session. */
const ending = (pid: number | null, since: 'xact_start' | 'backend_start', began: string): string =>
  `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid = ${pid} AND ${since} = '${began}';`;

const sessionOf = ({ pid, user, database, isClient, transactionMs, idleMs, text, isInTransaction, began }: SessionRow): SeenSession => {
  const statement = ending(pid, isInTransaction ? 'xact_start' : 'backend_start', began);
  const common = { id: String(pid), user, database: database ?? undefined, transactionMs, idleMs: idleMs ?? undefined };
  return isClient ? { ...common, text: text ?? undefined, remedy: { advice: END_SESSION, statement } } : { ...common, remedy: OWN_SESSION };
};

/** A vacuum's own snapshot holds nothing back. */
const IS_NO_VACUUM = 'pid not in (select pid from pg_stat_progress_vacuum)';

const readTransactions = async (session: Session): Promise<Observation[]> => {
  const sql = `select ${SESSION_COLUMNS} from pg_stat_activity where ${IS_CLIENT} and xact_start is not null and ${IS_NO_VACUUM} order by xact_start limit $1`;
  return (await session.query<SessionRow>(sql, [CHECKED_MAX.waits])).map((row) => ({ type: 'transaction', session: sessionOf(row) }));
};

const HELD_BY_SESSIONS = `select ${SESSION_COLUMNS}, greatest(age(backend_xid), age(backend_xmin)) as transactions from pg_stat_activity
  where backend_type <> 'walsender' and pid <> pg_backend_pid() and coalesce(backend_xid, backend_xmin) is not null and ${IS_NO_VACUUM}
  order by transactions desc limit $1`;
const HELD_BY_PREPARED = `select gid, database::text, age(transaction) as transactions, ${msSince('prepared')} as "forMs" from pg_prepared_xacts
  order by prepared limit $1`;
/** The feedback of a replica with a slot is kept in that slot. */
const HELD_BY_REPLICATION = `
  select slot_name::text as name, case when slot_type = 'logical' then 'logical' when active then 'feedback' else 'absent' end as kind, database::text,
    greatest(age(xmin), age(catalog_xmin)) as transactions from pg_replication_slots where coalesce(xmin, catalog_xmin) is not null
  union all select application_name, 'feedback', null, age(backend_xmin) from pg_stat_replication where backend_xmin is not null
  order by transactions desc limit $1`;

type ReplicationRow = { name: string; kind: 'logical' | 'feedback' | 'absent'; database: string | null; transactions: number };

const readHorizons = async (session: Session, clusterName: string): Promise<Observation[]> => {
  const limit = [CHECKED_MAX.sessions];
  const sessions = await session.query<SessionRow & { transactions: number }>(HELD_BY_SESSIONS, limit);
  const prepared = await session.query<{ gid: string; database: string; transactions: number; forMs: number }>(HELD_BY_PREPARED, limit);
  const replication = await session.query<ReplicationRow>(HELD_BY_REPLICATION, limit);
  const decide = 'Ask its transaction manager what was decided, and end it with COMMIT PREPARED or ROLLBACK PREPARED, as the user who prepared it.';
  return [
    ...sessions.map((row): Observation => {
      const { id, user, database, remedy } = sessionOf(row);
      return { type: 'horizon', holder: `Session ${id} of ${user}`, database, transactions: row.transactions, remedy };
    }),
    ...prepared.map(({ gid, ...row }): Observation => {
      const remedy = { advice: decide, statement: `SELECT * FROM pg_prepared_xacts WHERE gid = ${quoteLiteral(gid).trim()};` };
      return { type: 'horizon', holder: `The prepared transaction ${gid}`, ...row, remedy };
    }),
    ...replication.map(({ name, kind, database, transactions }): Observation => {
      const holder = kind === 'feedback' ? `The feedback of the replica ${name}` : `The replication slot ${name}`;
      return { type: 'horizon', holder, database: database ?? undefined, transactions, remedy: releasing(kind, name, clusterName) };
    }),
  ];
};

/** From version 16 on, the number of a temporary schema is the id of its session's process. */
const TEMPORARY = `
  select c.oid::regclass::text as name, age(relfrozenxid) as transactions, pid, usename::text as user,
    to_char(backend_start at time zone 'UTC', 'YYYY-MM-DD HH24:MI:SS.US+00') as began
  from pg_class c left join pg_stat_activity on current_setting('server_version_num')::int >= 160000 and datname = current_database()
    and pid = pg_stat_get_backend_pid(substring(relnamespace::regnamespace::text from '[0-9]+$')::int)
  where relpersistence = 't' and relkind = 'r' order by transactions desc limit ${CHECKED_MAX.sessions}`;

/** Unlike the other checks here, this one is for each database. */
export const readTemporaryTables = async (session: Session, database: string): Promise<Observation[]> => {
  const rows = await session.query<{ name: string; transactions: number; pid: number | null; user: string; began: string }>(TEMPORARY);
  const advice = 'Have its client drop the table or reconnect, and limit how long pools keep a connection. Ending the session drops the table too.';
  return rows.map(({ pid, user, began, ...table }) => {
    const [common, statement] = [{ type: 'unfrozen', database, ...table } as const, ending(pid, 'backend_start', began)];
    return pid === null ? { ...common, remedy: { advice } } : { ...common, holder: `Session ${pid} of ${user}`, remedy: { advice, statement } };
  });
};

const releasing = (kind: ReplicationRow['kind'], slot: string, clusterName: string): FindingRemedy => {
  const show = `./holdfast clusters show ${clusterName}`;
  if (kind === 'absent') return { advice: 'Its replica is not connected. Repair or remove that node or standby.', command: show };
  if (kind === 'feedback') {
    const advice = 'End the long transaction on that replica, or let the logical slots that it keeps advance.';
    return { advice, command: `./holdfast queries list ${clusterName}` };
  }
  if (slot.startsWith('holdfast_')) return { advice: 'The slot belongs to a migration or an upgrade. Finish or cancel that.', command: show };
  const advice = 'Start its consumer. If that is gone for good, drop the slot.';
  return { advice, command: `./holdfast clusters cdc drop-slot ${clusterName} --slot ${slot}` };
};

/** Reading locks briefly stops the lock manager, so that is done only for statements that have been under way for a second. */
const WAITING = `select pid from pg_stat_activity where wait_event_type = 'Lock' and coalesce(query_start, backend_start) < clock_timestamp() - interval '1 s'
  order by query_start limit $1`;
const WAITS = `select pid::text as "sessionId", ${msSince('waitstart')} as "waitMs", pg_blocking_pids(pid)::text[] as "blockerIds"
  from pg_locks where not granted and pid = any($1::int[])`;

const readLocks = async (session: Session, skip: (reason: string) => void): Promise<Observation[]> => {
  const waiting = (await session.query<{ pid: number }>(WAITING, [CHECKED_MAX.waits])).map(({ pid }) => String(pid));
  if (waiting.length === 0) return [];
  if (waiting.length === CHECKED_MAX.waits) skip(`Only the ${CHECKED_MAX.waits} longest waits are counted.`);
  const waits = await session.query<{ sessionId: string; waitMs: number; blockerIds: string[] }>(WAITS, [waiting]);
  const blockers = [...new Set(waits.flatMap(({ blockerIds }) => blockerIds))];
  const rows = await session.query<SessionRow>(`select ${SESSION_COLUMNS} from pg_stat_activity where pid = any($1::int[])`, [blockers]);
  const unknown = { advice: 'A prepared transaction holds the lock. Commit it or roll it back.', statement: 'SELECT * FROM pg_prepared_xacts;' };
  return [{ type: 'locks', waits, sessions: rows.map(sessionOf), unknown }];
};

const CONNECTIONS = `select count(*)::int as used, count(*) filter (where state = 'idle')::int as idle, mode() within group (order by usename::text) as "topUser",
    current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
      - coalesce(current_setting('reserved_connections', true)::int, 0) as most
  from pg_stat_activity where backend_type = 'client backend'`;

const readConnections = async (session: Session, clusterName: string): Promise<Observation[]> => {
  const row = await oneRow<{ used: number; idle: number; topUser: string; most: number }>(session, CONNECTIONS);
  const advice = 'Look for a lock queue first. Otherwise make the clients’ pools smaller, raise max_connections, or let clients share connections.';
  return [{ type: 'connections', ...row, remedy: { advice, command: `./holdfast clusters enable-pool ${clusterName}` } }];
};
