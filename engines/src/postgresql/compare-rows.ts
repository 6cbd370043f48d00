import { randomBytes } from 'node:crypto';
import pg from 'pg';
import { type EngineNode, messageOf, type RowComparison } from '@holdfast/domain';
import { unlessAborted } from '@holdfast/infra/waiting';
import type { Copy } from './copy.js';
import { waitUntilCaughtUp } from './start.js';
import { errorCode, isGarbled, type Login, oneRow, quoteIdentifier, quoteLiteral, type Session, TAKES_CONNECTIONS, withSession } from './sql.js';
import { scramVerifier } from './users.js';

/** Planning a query may run functions of the table's owner, so each owner's tables are read by a new role that has no more rights than the owner. */
const READER_PREFIX = 'holdfast_compare_';
const NOT_PERMITTED = '42501';
const LIMIT_EXCEEDED = '54000';
const TOO_LARGE = /^invalid memory alloc request size (?:1\d|2[01])\d{8}$/;
const DATABASE_IS_FULL = /too many connections for database/;
const STILL_REFERENCED = '2BP01';
/** 8 MiB. Short statements hold no lock or snapshot for long. */
const CHUNK_PAGES = 1024;
/** More transactions than begin while one chunk is compared. */
const RECENT_XIDS = 2 ** 24;
const ROUNDS = 3;
const CLEANUP_MS = 1_000;
/** A chunk's values may be stored out of line, and be much larger than its pages. */
const LIMITS = { queryTimeoutMs: 10 * 60_000 };
/** Dropped, renamed, replaced or emptied, locked, or in conflict with recovery. */
const BUSY = ['42P01', '3F000', '42809', '55000', '55P03', '40001', '40P01'];
/** Corrupted data, a corrupted index, a missing file. */
const DAMAGED = ['XX001', 'XX002', '58P01'];
/** Both servers must print values alike. */
const BEGIN = `begin read only; set local lock_timeout = '2s'; set local timezone = 'UTC'; set local datestyle = 'ISO'; set local intervalstyle = 'postgres';
  set local extra_float_digits = 3; set local bytea_output = 'hex'; set local lc_monetary = 'C'; set local jit = off; set local row_security = off;
  set local enable_tidscan = on`;

/** The role pg_database_owner can have no members. */
const TABLES = `
  from pg_class c join pg_namespace n on n.oid = relnamespace join pg_database on datname = current_database()
    join pg_roles r on r.oid = case relowner when 'pg_database_owner'::regrole then datdba else relowner end
  where relkind in ('r', 'm') and relispopulated and relpersistence = 'p'
    and (nspname not in ('pg_catalog', 'information_schema') or c.oid = 'pg_largeobject'::regclass and pg_relation_size('pg_largeobject') > 0)`;
/** BYPASSRLS gives an owner nothing, unless it may read a table of somebody else that has row security. It can lift that of its own tables anyway. */
const MAY_BYPASS = `bool_or(relforcerowsecurity) and not rolsuper and not exists (select from pg_class other
  where other.relrowsecurity and not pg_has_role(r.oid, other.relowner, 'usage') and has_any_column_privilege(r.oid, other.oid, 'select'))`;
const OWNERS = `
  select rolname as owner, rolsuper as "isSuperuser", string_agg(distinct quote_ident(nspname), ',') as schemas, ${MAY_BYPASS} as "mayBypass",
    json_agg(json_build_object('name', format('%I.%I', nspname, relname), 'isView', relkind = 'm',
      'isColumnar', exists (select from pg_am where pg_am.oid = relam and amname = 'columnar'),
      'pages', pg_relation_size(c.oid) / current_setting('block_size')::int)) as tables
  ${TABLES} group by 1, 2, r.oid order by 1`;

const DATABASES = `
  select datname as database,
    case when not datallowconn then 'it allows no connections' when not (${TAKES_CONNECTIONS}) then 'its encoding cannot be converted to UTF-8' end as obstacle
  from pg_database where datname <> 'template0' and datconnlimit <> -2 order by 1`;
const GARBLED = 'its name is not valid UTF-8';

type Table = { readonly name: string; readonly isView: boolean; readonly isColumnar: boolean; readonly pages: number | null };
type Owner = Readonly<{ owner: string; isSuperuser: boolean; mayBypass: boolean; schemas: string; tables: readonly Table[] }>;
type Found = { readonly different: string[]; readonly skipped: string[] };

interface Pair {
  /** The superuser on the primary. It only takes locks, and reads no table of a user. */
  readonly guard: Session;
  readonly owner: string;
  readonly primary: Session;
  readonly replica: Session;
  /** Returns when the replica shows every commit that the primary showed at the call. */
  readonly catchUp: () => Promise<void>;
  readonly signal: AbortSignal;
}

/**
 * Compares tables page by page; a physical replica has each row in the same place. Only rows of transactions that had already ended are hashed. That set can
 * only shrink, so a page that is unchanged on the primary before and after the replica was read must be identical on the replica.
 */
export const compareRows = ({ server, node, upstream, credentials, signal }: Copy): Promise<RowComparison> =>
  withSession(upstream, credentials.superuser, async (superuser) => {
    await superuser.query('set synchronous_commit = local');
    const catchUp = async (): Promise<void> => {
      // Flushes the log, also that of clients who commit asynchronously.
      await superuser.query(`select pg_logical_emit_message(true, 'holdfast', '')`);
      await waitUntilCaughtUp(server, node, upstream, credentials, signal);
    };
    const found: Found = { different: [], skipped: [] };
    const cleanUp = (): Promise<void> => dropReaders(superuser, upstream, credentials.superuser);
    try {
      for (const { database, obstacle } of await superuser.query<{ database: string; obstacle: string | null }>(DATABASES)) {
        if (obstacle !== null || isGarbled(database)) {
          found.skipped.push(`${database} (${obstacle ?? GARBLED})`);
          continue;
        }
        const inDatabase = <T>(work: (session: Session) => Promise<T>): Promise<T> => withSession(upstream, { ...credentials.superuser, database }, (session) => unlessAborted(work(session), signal), LIMITS);
        for (const owner of await inDatabase((session) => session.query<Owner>(OWNERS))) {
          await cleanUp();
          const login = await inDatabase((session) => createReader(session, database, owner));
          await catchUp();
          const compare = async (guard: Session, primary: Session, replica: Session): Promise<void> => {
            for (const table of owner.tables) await noteTable({ guard, owner: owner.owner, primary, replica, catchUp, signal }, database, table, found);
          };
          try {
            await inDatabase(async (guard) => {
              // The database owner could set transaction_timeout (version 17 and later), which would release the locks.
              await guard.query(`select set_config(name, '0', false) from pg_settings where name = 'transaction_timeout'`);
              const onReplica = (primary: Session): Promise<void> =>
                withSession(node, login, (replica) => unlessAborted(compare(guard, primary, replica), signal), LIMITS);
              await withSession(upstream, login, onReplica, LIMITS);
            });
          } catch (error) {
            if (!DATABASE_IS_FULL.test(messageOf(error))) throw error;
            found.skipped.push(`${database} (its connection limit is reached)`);
            break;
          }
        }
      }
      return { different: found.different.sort(), skipped: found.skipped.sort() };
    } finally {
      // A cancel may be for a failover, and must not wait long for the primary. The next comparison drops a role that is left.
      await (signal.aborted ? unlessAborted(cleanUp(), AbortSignal.timeout(CLEANUP_MS)) : cleanUp());
    }
  });

/** Compares one table, and notes the result unless it is the same on both servers. */
const noteTable = async (pair: Pair, database: string, table: Table, found: Found): Promise<void> => {
  const name = `${database}.${table.name}`;
  const skip = (why: string): void => void found.skipped.push(`${name} (${why})`);
  if (isGarbled(table.name)) return skip(GARBLED);
  if (table.isColumnar) return skip('a columnar table cannot be read page by page');
  try {
    const skippedPages = await compareTable(pair, table);
    if (skippedPages === 'different') found.different.push(name);
    else if (skippedPages > 0) skip(`${skippedPages} pages were being changed`);
  } catch (error) {
    if (errorCode(error) === NOT_PERMITTED) return skip('row security or a missing privilege prevents reading it');
    if (errorCode(error) === LIMIT_EXCEEDED || TOO_LARGE.test(messageOf(error))) return skip('a row is larger than 1 GB as text');
    if (error instanceof pg.DatabaseError) error.message += `, while comparing ${name}`;
    throw error;
  }
};

const createReader = async (session: Session, database: string, { owner, isSuperuser, mayBypass, schemas, tables }: Owner): Promise<Login> => {
  const [user, password] = [READER_PREFIX + randomBytes(8).toString('hex'), randomBytes(24).toString('hex')];
  // The name as this session must spell it, which differs if the database has another encoding than the name.
  const { spelled, hasTimeout } = await oneRow<{ spelled: string; hasTimeout: boolean }>(
    session,
    `select current_database() as spelled, current_setting('transaction_timeout', true) is not null as "hasTimeout"`,
  );
  // A member of a superuser could become that superuser.
  const rights = isSuperuser ? [`usage on schema ${schemas}`, `select on ${tables.map(({ name }) => name).join(',')}`] : [quoteIdentifier(owner)];
  const grants = [`connect on database ${quoteIdentifier(spelled)}`, ...rights].map((right) => `grant ${right} to ${user}`);
  const settings = hasTimeout ? [`alter role ${user} set transaction_timeout = 0`] : [];
  await session.query('set synchronous_commit = local; set track_activities = off');
  const create = `create role ${user} login ${mayBypass ? 'bypassrls' : ''} password ${quoteLiteral(scramVerifier(password))}`;
  await session.query([create, ...grants, ...settings].join(';'));
  return { user, password, database, isUnprivileged: true };
};

/** Any user can grant a privilege to a reader role, which blocks DROP ROLE until it is revoked. */
const dropReaders = async (session: Session, primary: EngineNode, superuser: Login): Promise<void> => {
  for (const { role } of await session.query<{ role: string }>('select rolname as role from pg_roles where rolname ~ $1', [`^${READER_PREFIX}[0-9a-f]{16}$`])) {
    await session.query(`alter role ${role} nologin password null`);
    const databases = await session.query<{ database: string }>(
      'select datname as database from pg_database where datallowconn and datconnlimit <> -2 and oid in (select dbid from pg_shdepend where refobjid = $1::regrole)',
      [role],
    );
    try {
      for (const { database } of databases) await withSession(primary, { ...superuser, database }, (other) => other.query(`set synchronous_commit = local; drop owned by ${role}`));
      await session.query(`drop owned by ${role}; drop role ${role}`);
    } catch (error) {
      // DROP OWNED misses closed databases, and grants by others than an object's owner. The role stays locked, and the next reader has another name.
      if (errorCode(error) !== STILL_REFERENCED) throw error;
    }
  }
};

/** Returns how many pages could not be compared, unless one differs. */
const compareTable = async (pair: Pair, table: Table): Promise<number | 'different'> => {
  const pages = Number(table.pages);
  let skipped = 0;
  for (let first = 0; first < pages; first += CHUNK_PAGES) {
    let open = Array.from({ length: Math.min(CHUNK_PAGES, pages - first) }, (_, index) => first + index);
    let different = open;
    for (let round = 0; round < ROUNDS && open.length > 0; round += 1) {
      pair.signal.throwIfAborted();
      const verdictOf = (await whilePinned(pair, table, () => compareChunk(pair, table.name, first))) ?? (() => 'busy');
      open = open.filter((page) => verdictOf(page) !== 'same');
      different = different.filter((page) => verdictOf(page) === 'different');
    }
    if (different.length > 0) return 'different';
    skipped += open.length;
  }
  return skipped;
};

/**
 * Runs the work while the name is certain to mean a table of this owner; returns undefined if it does not, or is busy. The owner of its schema could otherwise
 * put a view in its place, whose functions would run with the reader's rights.
 */
const whilePinned = async <T>({ guard, owner }: Pair, { name: table, isView }: Table, work: () => Promise<T>): Promise<T | undefined> => {
  await guard.query(`begin; set local lock_timeout = '2s'`);
  try {
    // A lock on the table does not keep its schema from being renamed.
    const schemas = await guard.query('select from pg_namespace where nspname = (parse_ident($1))[1] for key share', [table]);
    // LOCK refuses a materialized view. PREPARE takes the same lock, and plans nothing.
    await guard.query(isView ? `prepare pin as select from only ${table}; deallocate pin` : `lock table only ${table} in access share mode`);
    const tables = await guard.query(`select ${TABLES} and c.oid = to_regclass($1) and rolname = $2`, [table, owner]);
    return schemas.length > 0 && tables.length > 0 ? await work() : undefined;
  } catch (error) {
    if (BUSY.includes(errorCode(error))) return undefined;
    throw error;
  } finally {
    await guard.query('rollback');
  }
};

/** `isChanging`: a row is being replaced. A replica shows a synchronous commit before the primary does. */
type Page = { readonly page: number; readonly hash: string; readonly isChanging: boolean };

const compareChunk = ({ primary, replica, catchUp }: Pair, table: string, first: number): Promise<(page: number) => 'same' | 'different' | 'busy'> =>
  inTransaction(primary, async () => {
    const { horizon } = await oneRow<{ horizon: string }>(primary, 'select pg_snapshot_xmin(pg_current_snapshot())::text as horizon');
    const isRecent = (xid: string): string => `((t.${xid}::text::bigint - ${BigInt(horizon)}) & 4294967295) < ${RECENT_XIDS}`;
    const hashes = async (session: Session): Promise<Map<number, Page>> => {
      const rows = await session.query<Page>(
        `select (t.ctid::text::point)[0] as page, sum(hashtextextended(format('%s', row(t.ctid, t.*)) collate "C", 0))::text as hash, bool_or(${isRecent('xmax')}) as "isChanging"
         from only ${table} t where t.ctid >= '(${first},0)' and t.ctid < '(${first + CHUNK_PAGES},0)' and not ${isRecent('xmin')} group by 1`,
      );
      return new Map(rows.map((row) => [row.page, row]));
    };
    const before = await hashes(primary);
    await catchUp();
    const copy = await inTransaction(replica, () => hashes(replica)).catch((error: unknown) => {
      if (!DAMAGED.includes(errorCode(error))) throw error;
    });
    if (copy === undefined) return () => 'different';
    const isSame = (page: number): boolean => before.get(page)?.hash === copy.get(page)?.hash;
    const after = [...before.keys(), ...copy.keys()].every(isSame) ? before : await hashes(primary);
    const isAtRest = (page: number): boolean => before.get(page)?.hash === after.get(page)?.hash && after.get(page)?.isChanging !== true;
    return (page: number) => (isSame(page) ? 'same' : isAtRest(page) ? 'different' : 'busy');
  });

const inTransaction = async <T>(session: Session, work: () => Promise<T>): Promise<T> => {
  await session.query(BEGIN);
  try {
    return await work();
  } finally {
    await session.query('rollback');
  }
};
