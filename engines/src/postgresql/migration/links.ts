// Connections to both sides. The source is reached through dblink in the target's server, so it never sees the worker, and no psql runs what it answers.
import { createHmac } from 'node:crypto';
import { z } from 'zod';
import {
  CommandFailed, type EngineNode, MachineUnreachable, messageOf, type MigrationJob, MigrationRefused, type Side, StaleFencingToken,
} from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { unlessAborted } from '@holdfast/infra/waiting';
import pLimit from 'p-limit';
import { quoteConninfo } from '../configuration.js';
import { LAYOUT, pathOn } from '../layout.js';
import { TOOL_TIMEOUT_MS } from '../server.js';
import { errorCode, type Login, oneRow, quoteLiteral, type Session, withSession } from '../sql.js';

/** With `psql`, the path of that program on the target's machine, the source is reached without the target's server. */
export type Job = Omit<MigrationJob, 'method'> & {
  readonly psql?: string;
  /** In an upgrade, the source is a node with the target's credentials, and `onSide` connects to it directly. */
  readonly sourceNode?: EngineNode;
};

const CONNECT_TIMEOUT_MS = 8_000;
const STATEMENT_TIMEOUT_MS = 30_000;
/** For statements whose time grows with the data. */
export const LONG_STATEMENT_MS = 6 * 60 * 60_000;
/** The servers' own limits come first, and give the better message. */
const GRACE_MS = 2_000;
const SYSTEM_AUTHORITIES = '/etc/ssl/certs/ca-certificates.crt';

/** Relative to the machine's data directory. */
export const FILES = {
  authority: `${LAYOUT.migration}/authority.pem`,
  sourcePassword: `${LAYOUT.migration}/source.passfile`,
  targetPassword: `${LAYOUT.migration}/target.passfile`,
  loadSettings: `${LAYOUT.migration}/load-settings`,
  transfer: `${LAYOUT.migration}/transfer.json`,
  copiedOffline: `${LAYOUT.migration}/copied-offline.json`,
} as const;

/** The name of the migration's publications, of the role that restores and applies, and of its sessions on the source. */
export const nameOf = ({ id }: Job): string => `holdfast_migration_${id}`;
/** The role as which the source replicates from the target. */
export const reverseRoleOf = ({ id }: Job): string => `holdfast_reverse_${id}`;
/** Slots belong to the whole server, so each database has its own. The subscription has the same name. */
export const slotOf = (job: Job, database: string): string => `${nameOf(job)}_${job.source.databases.indexOf(database)}`;
export const otherThan = (side: Side): Side => (side === 'source' ? 'target' : 'source');

/** The target's database `postgres` is Holdfast's own, so the source's becomes the application's. */
export const databaseOn = (job: Job, side: Side, database: string): string => (side === 'target' && database === 'postgres' ? job.credentials.application.database : database);

/** All that comes from the source is restored, applied and read as this role, which is no superuser. Every worker derives the same password. */
export const migrationLogin = (job: Job): Login => ({
  user: nameOf(job),
  password: createHmac('sha256', job.credentials.superuser.password).update(nameOf(job)).digest('hex'),
  isUnprivileged: true,
});

export const textArray = (texts: readonly string[]): string => `array[${texts.map(quoteLiteral).join(',')}]::text[]`;
export const plpgsql = (body: string): string => `do ${quoteLiteral(body)}`;

/** A statement or a connection has failed on one side. */
export class SideFailed extends Error {
  override readonly name = 'SideFailed';
  constructor(
    readonly side: Side,
    /** The server's message, with its detail and hint. */
    readonly reason: string,
    readonly sqlState: string,
  ) {
    super(`On the ${side}: ${reason}`);
  }
}

export const withoutPasswords = ({ source, reversePassword }: Job, text: string): string =>
  [source.password, reversePassword].reduce((rest, password) => (password === '' ? rest : rest.replaceAll(password, '***')), text);

const failureOf = (job: Job, side: Side, error: unknown): unknown => {
  if ([SideFailed, StaleFencingToken, MachineUnreachable].some((known) => error instanceof known) || job.signal.aborted) return error;
  const { detail, hint } = error as { readonly detail?: string; readonly hint?: string };
  const text = [messageOf(error), detail, hint].filter(Boolean).join('\n').slice(0, 2_000);
  return new SideFailed(side, withoutPasswords(job, text), errorCode(error));
};

/** A connection to one database of one side. */
export interface Link {
  readonly side: Side;
  /** Runs statements. Those that return rows must have one column. */
  run(sql: string, columns?: readonly string[]): Promise<Record<string, unknown>[]>;
  /** The rows of a query. The source may answer anything, so their shape is checked. */
  rows<S extends z.ZodRawShape>(sql: string, shape: S): Promise<z.infer<z.ZodObject<S>>[]>;
  row<S extends z.ZodRawShape>(sql: string, shape: S): Promise<z.infer<z.ZodObject<S>>>;
  /** The first column of a query, as text. */
  texts(sql: string): Promise<string[]>;
}

/** Creates a role that is to get special rights. One that has members is refused: the administrator is a member of every role that it creates, and could act as it. */
export const ensureOwnRole = async (target: Link, role: string): Promise<void> => {
  const [found] = await target.rows(`select exists (select from pg_auth_members where roleid = r.oid) as "hasMembers" from pg_roles r where rolname = '${role}'`, { hasMembers: z.boolean() });
  if (!found) await target.run(`create role ${role}`);
  else if (found.hasMembers) throw new MigrationRefused(`The cluster's role ${role} was not created by Holdfast, or has been granted to another role. Drop it, and try again.`);
};

const linkOf = (job: Job, side: Side, send: Link['run']): Link => {
  const inTurn = pLimit(1);
  const run: Link['run'] = (sql, columns) => {
    const sent = inTurn(() => send(sql, columns));
    return unlessAborted(sent, job.signal).catch((error: unknown) => {
      throw failureOf(job, side, error);
    });
  };
  const ask = async <T>(sql: string, type: z.ZodType<T>): Promise<T> => {
    const answer = type.safeParse(JSON.parse(String((await run(sql))[0]?.['result'])));
    if (!answer.success) throw new SideFailed(side, `it sent an unexpected response: ${z.prettifyError(answer.error).slice(0, 200)}`, '');
    return answer.data;
  };
  return {
    side,
    run,
    rows: (sql, shape) => ask(`select coalesce(json_agg(found), '[]')::text as result from (${sql}) as found`, z.array(z.object(shape))),
    row: (sql, shape) => ask(`select to_json(found)::text as result from (${sql}) as found`, z.object(shape)),
    texts: (sql) => ask(`select coalesce(json_agg(value::text), '[]')::text as result from (${sql}) as found(value)`, z.array(z.string())),
  };
};

/** Lets `use` have a connection, and closes it afterwards. */
export type Opener = (use: (link: Link) => Promise<void>) => Promise<void>;

/** Opens all connections at the same time. */
export const withLinks = async <const O extends readonly Opener[], T>(openers: O, work: (links: { readonly [K in keyof O]: Link }) => Promise<T>): Promise<T> => {
  const links: Link[] = [];
  let missing = openers.length;
  let [resolve, reject] = [(_: T): void => undefined, (_: unknown): void => undefined];
  const result = new Promise<T>((...settlers) => void ([resolve, reject] = settlers));
  const held = openers.map((open, at) =>
    open(async (link) => {
      links[at] = link;
      if (--missing === 0) work(links as { [K in keyof O]: Link }).then(resolve, reject);
      await Promise.allSettled([result]);
    }).catch(reject),
  );
  return result.finally(() => Promise.all(held));
};

export const withLink = <T>(opener: Opener, work: (link: Link) => Promise<T>): Promise<T> => withLinks([opener], ([link]) => work(link));

export interface LinkOptions {
  readonly timeoutMs?: number;
  /** On the target: as the migration's role, not as the superuser. Required for all that reads users' relations. */
  readonly isUnprivileged?: boolean;
  /** On the source: a connection that takes replication commands too. */
  readonly isReplication?: boolean;
  /** On the source: the session overrides its settings only by SET, so `reset_val` in pg_settings is what clients get. */
  readonly keepsDefaults?: boolean;
}

/** @param database its name on the source */
export const onSide = (job: Job, side: Side, database: string, options: LinkOptions = {}): Opener => {
  if (job.sourceNode) return onTarget(side === 'source' ? { ...job, target: job.sourceNode } : job, database, options, side);
  return side === 'source' ? onSource(job, database, options) : onTarget(job, databaseOn(job, side, database), options);
};

/** Both servers must print values alike. No statement waits long for a lock, because clients would queue behind it. */
const sessionSettings = (timeoutMs: number): string => `
  set statement_timeout = ${timeoutMs}; set lock_timeout = '3s'; set timezone = 'UTC'; set datestyle = 'ISO'; set intervalstyle = 'postgres'; set extra_float_digits = 3;
  set bytea_output = 'hex'; set lc_monetary = 'C'; set jit = off; set row_security = off; set standard_conforming_strings = on; set max_parallel_workers_per_gather = 0;
  set quote_all_identifiers = off; set exit_on_error = off; set array_nulls = on;
  do 'begin perform set_config(name, ''0'', false) from pg_settings where name in (''idle_session_timeout'', ''transaction_timeout''); end'`;

/** Keeps passwords and verifiers out of the log, and out of the views that the administrator can read. */
const UNSEEN = `set track_activities = off; set log_min_error_statement = panic; set log_min_duration_statement = -1; set log_min_duration_sample = -1;
  set log_statement = none; set log_parameter_max_length = 0; set log_parameter_max_length_on_error = 0`;

const withTargetSession = (job: Job, login: Login, timeoutMs: number, work: (session: Session) => Promise<void>, side: Side = 'target'): Promise<void> =>
  // The source's errors are passed around withSession, which would take "timeout expired" or "does not support SSL" for the target's.
  withSession(job.target, login, (session) => work(session).catch(keptIfOfSource), { connectTimeoutMs: CONNECT_TIMEOUT_MS, queryTimeoutMs: timeoutMs + GRACE_MS }).then(
    (failure) => (failure === undefined ? undefined : Promise.reject(failure)),
    (error: unknown) => {
      throw failureOf(job, side, error);
    },
  );

const keptIfOfSource = (error: unknown): SideFailed => {
  if (error instanceof SideFailed && error.side === 'source') return error;
  throw error;
};

/**
 * Fences late workers as machines do (decision 0040). A session first shows its token, and then asks the machine. A newer token is on the machine before
 * older sessions are looked for. So an older session is either refused or ended, and its connection to the source with it.
 */
const claim = async (job: Job, session: Session, isUnprivileged = false): Promise<void> => {
  const { fencingToken, target } = job;
  if (fencingToken === undefined) return;
  await session.query(`set application_name = '${nameOf(job)} ${fencingToken}'`);
  await target.machine.assertFencingToken();
  if (isUnprivileged) return;
  await session.query(`select pg_terminate_backend(pid, 5000) from pg_stat_activity where substring(application_name from '^${nameOf(job)} ([0-9]{1,18})$')::int8 < ${fencingToken}`);
};

/** @param database its name on the target */
export const onTarget =
  (job: Job, database = 'postgres', { timeoutMs = STATEMENT_TIMEOUT_MS, isUnprivileged = false }: LinkOptions = {}, side: Side = 'target'): Opener =>
  (use) =>
    withTargetSession(job, { ...(isUnprivileged ? migrationLogin(job) : job.credentials.superuser), database }, timeoutMs, async (session) => {
      await session.query(`${isUnprivileged ? '' : UNSEEN}; set client_connection_check_interval = '1s'; ${sessionSettings(timeoutMs)}`);
      await claim(job, session, isUnprivileged);
      await use(linkOf(job, side, (sql) => session.query(sql)));
    }, side);

/** Temporary functions need no extension, and end with the session. */
const DBLINK = `
  set synchronous_commit = local; set client_connection_check_interval = '1s'; set temp_file_limit = '256MB';
  create function pg_temp.connect(text) returns text language c strict as '$libdir/dblink', 'dblink_connect';
  create function pg_temp.ask(text) returns setof record language c strict as '$libdir/dblink', 'dblink_record'`;

export const onSource = (job: Job, database: string, options: LinkOptions = {}): Opener => (job.psql === undefined ? byDblink(job, database, options) : byPsql(job, job.psql, database, options));

const byDblink =
  (job: Job, database: string, { timeoutMs = STATEMENT_TIMEOUT_MS, isReplication = false, keepsDefaults = false }: LinkOptions): Opener =>
  (use) =>
    withTargetSession(job, job.credentials.superuser, Math.max(timeoutMs, CONNECT_TIMEOUT_MS), async (session) => {
      await session.query(`${UNSEEN}; ${DBLINK}; set statement_timeout = ${CONNECT_TIMEOUT_MS}`);
      await ensureAuthority(job, session);
      const kind = { ...(isReplication && { replication: 'database' }), ...(keepsDefaults && { options: '' }) };
      const conninfo = sourceConninfo(job, database, { password: job.source.password, ...kind });
      const link = linkOf(job, 'source', (sql, columns = ['result']) => session.query(`select * from pg_temp.ask($1) as answer(${columns.map((column) => `${column} text`).join(',')})`, [sql]));
      await unlessAborted(session.query('select pg_temp.connect($1)', [conninfo]), job.signal).catch((error: unknown) => {
        throw failureOf(job, 'source', errorCode(error) === QUERY_CANCELED ? new Error(`it did not respond within ${CONNECT_TIMEOUT_MS / 1000} s.`) : error);
      });
      // Only now, so that a newer attempt that has to do without the target's server finds this connection on the source.
      await claim(job, session);
      await link.run(`${keepsDefaults ? 'set search_path = pg_catalog, pg_temp;' : ''} ${sessionSettings(timeoutMs)}`);
      await session.query(`set statement_timeout = ${timeoutMs + GRACE_MS / 2}`);
      await use(link);
    });

/** Each statement is a session of its own. psql takes no commands from the text of `-c` unless that begins with a backslash, and only prints what the source answers. */
const byPsql =
  (job: Job, psql: string, database: string, { timeoutMs = STATEMENT_TIMEOUT_MS }: LinkOptions): Opener =>
  async (use) => {
    const { source, target, signal } = job;
    if (source.tls === 'verify-full' && source.authority !== undefined) await writePrivateFile(job, FILES.authority, source.authority);
    const argv = [psql, '-XqAtw', '-v', 'ON_ERROR_STOP=1', '-v', 'VERBOSITY=verbose', '-d', sourceConninfo(job, database), '-c', sessionSettings(timeoutMs), '-c'] as const;
    const env = { PGPASSWORD: source.password, PGCLIENTENCODING: 'UTF8', LC_ALL: 'C' };
    const send: Link['run'] = async (sql) => {
      const { exitCode, stdout, stderr } = await target.machine.exec({ argv: [...argv, sql], env, timeoutMs: CONNECT_TIMEOUT_MS + timeoutMs + GRACE_MS, signal }).catch((error: unknown) => {
        throw error instanceof CommandFailed ? new Error('it did not respond in time.') : error;
      });
      if (exitCode !== 0) throw Object.assign(new Error(stderr.trim()), { code: /^ERROR: +(\w{5}):/m.exec(stderr)?.[1] ?? '' });
      return [{ result: stdout }];
    };
    await use(linkOf(job, 'source', send));
  };

export const QUERY_CANCELED = '57014';

/** The server looks for the file, which saves a command on the machine while writes are paused. */
const ensureAuthority = async (job: Job, session: Session): Promise<void> => {
  const { tls, authority } = job.source;
  if (tls !== 'verify-full' || authority === undefined) return;
  const { found } = await oneRow<{ found: string | null }>(session, 'select pg_read_file($1, 0, 10000000, true) as found', [pathOn(job.target, FILES.authority)]);
  if (found !== authority) await writePrivateFile(job, FILES.authority, authority);
};

export const writePrivateFile = async ({ target: { machine } }: Job, path: string, text: string): Promise<void> => {
  if ((await readIfThere(machine, path)) === text) return;
  await machine.run({ argv: ['mkdir', '-p', '-m', '700', LAYOUT.migration], timeoutMs: TOOL_TIMEOUT_MS });
  await machine.writeFile(path, text, { mode: 0o600 });
};

/** Overrides what is set for the database or the user, including the fence. A pooler refuses or drops these, which gives it away. */
const SESSION_OPTIONS = ['search_path=pg_catalog,pg_temp', 'default_transaction_read_only=off', 'statement_timeout=0', 'idle_in_transaction_session_timeout=0', 'default_transaction_isolation=read\\ committed'];

/** A libpq connection string that notices a dead peer within a minute. */
export const conninfo = (values: Readonly<Record<string, string | number>>, settings: readonly string[] = []): string =>
  Object.entries({
    ...values,
    options: values['options'] ?? [...SESSION_OPTIONS, ...settings].map((setting) => `-c ${setting}`).join(' '),
    ...{ connect_timeout: CONNECT_TIMEOUT_MS / 1000, keepalives_idle: 10, keepalives_interval: 5, keepalives_count: 4 },
  })
    .map(([key, value]) => `${key}=${quoteConninfo(String(value))}`)
    .join(' ');

/** Names the migration's own passfile, so that libpq never offers the source another password. */
export const sourceConninfo = (job: Job, database: string, further: Readonly<Record<string, string>> = {}, settings: readonly string[] = []): string => {
  const { host, address, port, user = '', tls, authority } = job.source;
  // To libpq, a path is a socket on the node, and a comma begins another host.
  if (!/^[\w.:-]+$/.test(host)) throw new SideFailed('source', 'its host is neither a DNS name nor an IP address.', '');
  const verified: Record<string, string> = tls === 'verify-full' ? { sslrootcert: authority === undefined ? SYSTEM_AUTHORITIES : pathOn(job.target, FILES.authority) } : {};
  const passfile = pathOn(job.target, FILES.sourcePassword);
  return conninfo({ host, ...(address !== undefined && { hostaddr: address }), port, user, dbname: database, passfile, sslmode: tls, ...verified, gssencmode: 'disable', application_name: nameOf(job), ...further }, ['holdfast.direct=on', ...settings]);
};
