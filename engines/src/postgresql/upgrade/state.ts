// What a side remembers of the upgrade, and its fence. Both are in the WAL, so they survive a restart and a failover.
import { z } from 'zod';
import { CHECK_ACCOUNT, MigrationRefused, POOL_USERS } from '@holdfast/domain';
import { type Job, type Link, nameOf, plpgsql, SideFailed, textArray } from '../migration/links.js';
import { PRIMARY } from './job.js';

const UNDEFINED_TABLE = '42P01';

/** A table with one row in the database `postgres`. */
export const stateTable = ({ id }: Pick<Job, 'id'>): string => `public.holdfast_upgrade_${id}`;

/** The limit -2 marks a database whose dropping was interrupted. */
export const USER_DATABASES = `pg_database where datname not in ('postgres', 'template0', 'template1') and datconnlimit <> -2`;

const STATE = {
  /** Their order gives the slots their names. */
  databases: z.array(z.string()),
  isFenced: z.boolean(),
  /** The other side has all writes of this one, which has been fenced since. */
  isDrained: z.boolean(),
};
export type State = z.infer<z.ZodObject<typeof STATE>>;

export const createState = (job: Job): string =>
  `create table ${stateTable(job)} as select ${textArray(job.source.databases)} as databases, null::jsonb as fence, false as drained`;

export const findState = (job: Job, server: Link): Promise<State | undefined> =>
  server.row(`select databases, fence is not null as "isFenced", drained as "isDrained" from ${stateTable(job)}`, STATE).catch((error: unknown) => {
    if (error instanceof SideFailed && error.sqlState === UNDEFINED_TABLE) return undefined;
    throw error;
  });

/** Also by an upgrade that a recovered control plane does not know. */
export const isFencedByAny = async (job: Job, server: Link): Promise<boolean> => {
  const ours = "schemaname = 'public' and tablename ~ '^holdfast_upgrade_[0-9a-z]+$' and tableowner = current_user";
  const tables = await server.rows(`select split_part(tablename, '_', 3) as id from pg_tables where ${ours}`, { id: z.string() });
  for (const { id } of tables) if ((await findState({ ...job, id }, server))?.isFenced === true) return true;
  return false;
};

export const readState = async (job: Job, server: Link): Promise<State> => {
  const state = await findState(job, server);
  if (!state) throw new MigrationRefused(`The ${PRIMARY[server.side]} takes no part in this upgrade: the copy has not begun, or the upgrade has ended.`);
  return state;
};

/** Health checks, the pool's look-ups, pg_rewind and the apply workers go on behind the fence. */
const admitted = (job: Job): string => textArray([nameOf(job), CHECK_ACCOUNT, ...POOL_USERS, job.credentials.replication.user]);

/** Sets the databases' privileges aside, so that no client can connect. It writes the catalogue, because REVOKE would forget who granted what. */
export const fence = (job: Job): string => `
  update ${stateTable(job)} set fence = (select jsonb_object_agg(oid, datacl::text) from pg_database where datname <> 'template0') || coalesce(fence, '{}');
  update pg_database set datacl = array(select makeaclitem(r.oid, datdba, 'CONNECT', false) from pg_roles r where rolname = any(${admitted(job)}))
    where datname <> 'template0'`;

export const unfence = (job: Pick<Job, 'id'>): string => `
  update pg_database set datacl = (fence ->> oid::text)::aclitem[] from ${stateTable(job)} where fence ? oid::text;
  update ${stateTable(job)} set fence = null`;

/**
 * After the fence has been committed: ends the clients' sessions and scheduled jobs. A session that is starting may have passed the check of CONNECT.
 * It holds a lock on its database until it shows in pg_stat_activity.
 */
export const endClients = (job: Job): string =>
  plpgsql(`
declare
  starting int[];
begin
  loop
    starting := array(select pid from pg_locks
      where classid = 'pg_database'::regclass and mode = 'RowExclusiveLock' and (starting is null or pid = any(starting)));
    perform pg_stat_clear_snapshot();
    perform pg_terminate_backend(pid) from pg_stat_get_activity(null) join pg_authid r on r.oid = usesysid
      where datid is not null and not rolsuper and rolname <> all(${admitted(job)});
    exit when not found and starting = '{}';
    perform pg_sleep(0.001);
  end loop;
end`);
