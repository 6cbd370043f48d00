// The fast method: a base backup of the source becomes the cluster's data directory. See engines/src/postgresql/README.md.
// The source's slots are created first. Recovery of the copy ends at some later position, and each subscription begins exactly there.
import { setTimeout as sleep } from 'node:timers/promises';
import { z } from 'zod';
import { CLIENT_LOGINS, CommandFailed, type EngineNode, MigrationRefused, type OnTables, type TableProgress } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { COPY_TIMEOUT_MS } from '../../kit/kept-data.js';
import { readIfThere } from '@holdfast/infra/machine-files';
import { execJob, type JobCommand } from '@holdfast/infra/node-jobs';
import { allEnded } from '@holdfast/infra/waiting';
import { adoptCopyJob, copyJobOf, removeCopyJob } from '../../kit/migration-copy.js';
import { NodeNotAnswering, ServerDidNotStart, WrongNodeState } from '../../kit/node-errors.js';
import { once } from '../../kit/resumable.js';
import { logArchiving } from '../archiving.js';
import { COPY_SERVICE, LAYOUT, majorOf, pathOn } from '../layout.js';
import { setLogins } from '../passwords.js';
import { rejoinAsReplica } from '../rejoin.js';
import { inResumedFolder, inWorkFolder, removeWorkFolder, Sandbox } from '../sandbox.js';
import type { Server } from '../server.js';
import { prepareForUsers } from '../settings.js';
import { quoteIdentifier, quoteLiteral, withSession } from '../sql.js';
import { createDataDirectory, renameDirectory, waitUntilCaughtUp } from '../start.js';
import { ensureUsers, SAFE_CREATEROLE_SINCE, scramVerifier, userOf } from '../users.js';
import { belongsToExtension, inWords, NAME } from './catalog.js';
import { closedDatabases, setAccess, withServer } from './fence.js';
import { databaseOn, type Job, nameOf, plpgsql, SideFailed, sourceConninfo, textArray, withoutPasswords } from './links.js';
import { databasesInUse, HARMLESS_ROLES, MARK, roleMark } from './target.js';

const STOP_TIMEOUT_MS = 10_000;
const REPORT_EVERY_MS = 1_000;
const BASE_COPY = 'base copy';

/** In the data directory, so that replicas have it too. It holds the migration's id, and then the position of the copy or the word `erased`. */
const ORIGIN = 'holdfast_migration';
const originOf = ({ machine }: EngineNode): Promise<string | undefined> => readIfThere(machine, `${LAYOUT.data}/${ORIGIN}`);

/** The source's log position up to which the primary's data directory is its copy. Undefined if it is not this migration's copy. */
export const positionOfCopy = async (job: Job): Promise<string | undefined> => new RegExp(`^${job.id} ([0-9A-F]+/[0-9A-F]+)$`).exec((await originOf(job.target)) ?? '')?.[1];

/** Makes all nodes serve the copy, closed to clients. @param prepare is called before a new copy is taken, and creates the slots */
export const serveBaseCopy = async (server: Server, job: Job, onTables: OnTables, prepare: () => Promise<void>): Promise<void> => {
  const progress = new Map([BASE_COPY, ...job.replicas.map(({ name }) => name)].map((name): [string, TableProgress] => [name, { name, state: 'waiting', rows: 0, bytes: 0, totalRows: 0, totalBytes: 0 }]));
  const report: Report = (name, change) => {
    // Every replica gets as much as the primary.
    for (const each of progress.values()) progress.set(each.name, { ...each, totalBytes: Math.max(each.totalBytes, change.totalBytes ?? 0), ...(each.name === name && change) });
    onTables([...progress.values()].map((each) => (each.state === 'done' ? { ...each, bytes: each.totalBytes } : each)));
  };
  await endExchange(server, job);
  if ((await positionOfCopy(job)) === undefined) {
    await inResumedFolder({ node: job.target, signal: job.signal, key: job.id }, LAYOUT.baseCopy, async (_, folder) => {
      const source = await once('fetch', () => fetchCopy(server, job, prepare, report));
      report(BASE_COPY, { state: 'running', bytes: source.bytes, totalBytes: source.bytes });
      await replaceData(server, job, folder, await once('recover', () => recoverCopy(server, job, folder, source)));
    });
    await endExchange(server, job);
  } else await removeWorkFolder(job.target, LAYOUT.baseCopy);
  report(BASE_COPY, { state: 'done' });
  await serve(server, job, report);
};

/** Replaces the copy by an empty data directory, on all nodes. */
export const eraseBaseCopy = async (server: Server, job: Job): Promise<void> => {
  await endExchange(server, job);
  await removeWorkFolder(job.target, LAYOUT.baseCopy);
  if ((await positionOfCopy(job)) !== undefined) {
    await inWorkFolder(job.target, LAYOUT.baseCopy, async (folder) => {
      await createDataDirectory(server, job.target, job.credentials, `${LAYOUT.baseCopy}/data`);
      await replaceData(server, job, folder, 'erased');
    });
    await endExchange(server, job);
  }
  if ((await originOf(job.target))?.startsWith(job.id) === true) await serve(server, job, () => undefined);
};

type Report = (name: string, change: Partial<Pick<TableProgress, 'state' | 'bytes' | 'totalBytes'>>) => void;

const EXCHANGE = readScript(import.meta.url, 'exchange-data.sh');

/** Stops the primary, and gives it the folder's `data`. `endExchange` must follow. */
const replaceData = async (server: Server, job: Job, folder: string, origin: string): Promise<void> => {
  const { target } = job;
  const { machine } = target;
  await machine.writeFile(`${folder}/data/${ORIGIN}`, `${job.id} ${origin}`, { mode: 0o600 });
  // The administrator can create databases at any time.
  const used = await withServer(job, 'target', (link) => databasesInUse(job, link)).catch((error: unknown) => {
    // A lost connection must not cost the copy.
    if (!(error instanceof SideFailed) || /^(?!08|57P)[0-9][0-9A-Z]{4}$/.test(error.sqlState)) throw error;
    throw new NodeNotAnswering(target.name, `${machine.address}:${target.port}`, error.reason, error.sqlState);
  });
  if (used.length > 0) {
    const advice = 'Save that data, drop these databases, and try again.';
    throw new MigrationRefused(`The cluster already has data in ${inWords(used)}, which replacing its data directory would destroy. ${advice}`);
  }
  // A replica must not finish a copy of the data that is replaced.
  for (const replica of job.replicas) await replica.machine.removeService(COPY_SERVICE);
  await machine.run({ argv: ['mkdir', '-m', '700', LAYOUT.replaced], timeoutMs: COPY_TIMEOUT_MS });
  await server.stopInAnyCase(target, STOP_TIMEOUT_MS);
  await machine.run({ argv: ['sh', '-c', EXCHANGE, 'sh', `${folder}/data`, ORIGIN], timeoutMs: COPY_TIMEOUT_MS });
};

/** Starts the primary if it was stopped for an exchange of its data directory: on the new one if that is in place and starts, else on the former. */
export const endExchange = async (server: Server, job: Job): Promise<void> => {
  const { target, credentials } = job;
  const { machine } = target;
  const former = `${LAYOUT.replaced}/${LAYOUT.data}`;
  if (!(await machine.fileExists(LAYOUT.replaced))) return;
  await machine.run({ argv: ['sh', '-ec', `[ -e ${LAYOUT.data} ] || mv -t . ${former}`], timeoutMs: COPY_TIMEOUT_MS });
  await server.clearAutoConfig(target);
  await server.start(target, credentials).catch(async (error: unknown) => {
    if (!(error instanceof ServerDidNotStart || error instanceof WrongNodeState) || !(await machine.fileExists(former))) throw error;
    await server.stopInAnyCase(target, STOP_TIMEOUT_MS);
    await renameDirectory(target, LAYOUT.data, `${LAYOUT.replaced}/unfit`);
    await endExchange(server, job);
    throw new MigrationRefused(`${error.message}\nIt is running on its previous data again.`);
  });
  await machine.removePath(LAYOUT.replaced);
};

/** The rule for synchronous commits stays as it is, so only local commits are possible until the replicas are back. */
const serve = async (server: Server, { target, replicas, credentials, signal }: Job, report: Report): Promise<void> => {
  const major = majorOf(target.engineVersion);
  await withSession(target, credentials.superuser, async (session) => {
    await session.query('set synchronous_commit = local');
    await ensureUsers(session, credentials, major);
    // The source may have had roles of these names.
    for (const login of CLIENT_LOGINS) {
      const account = userOf(credentials, login);
      if (account) await setLogins(session, account.user, credentials.rotated?.[login] ?? [account]);
    }
    if (credentials.administrator) await session.query(`alter role ${quoteIdentifier(credentials.administrator.username)} createdb bypassrls ${major >= SAFE_CREATEROLE_SINCE ? 'createrole' : ''}`);
  });
  // The archiver remembers positions in the former log. It is started again within a minute.
  const archiving = logArchiving(server);
  await archiving.stop(target, credentials);
  const origin = await originOf(target);
  const follow = async (node: EngineNode): Promise<void> => {
    if ((await originOf(node)) !== origin) {
      await server.stopInAnyCase(node, STOP_TIMEOUT_MS);
      await node.machine.removePath(LAYOUT.data);
    }
    await rejoinAsReplica({ server, node, upstream: target, credentials, signal, onProgress: ({ doneBytes }) => report(node.name, { state: 'running', bytes: doneBytes }) });
    await archiving.stop(node, credentials);
    await waitUntilCaughtUp(server, node, target, credentials, signal);
    report(node.name, { state: 'done' });
  };
  await allEnded(replicas.map(follow));
  await prepareForUsers(server, target, credentials);
};

const COPY_SCRIPT = readScript(import.meta.url, 'base-copy.sh');

/** Failures that another attempt would have too. */
const FINAL = /No space left|checksum|pg_hba|permission denied/i;

/** Apart from the work folder, which each failure clears. */
const FETCHED = `${LAYOUT.migration}/base`;

type SourceFacts = Readonly<Record<'founder' | 'superuser' | 'prepared' | 'locks', string>> & { readonly bytes: number };

/** Runs pg_basebackup as a job, or waits for the one that an earlier call has left. */
const fetchCopy = async (server: Server, job: Job, prepare: () => Promise<void>, report: Report): Promise<SourceFacts> => {
  const { target: node, signal } = job;
  const [{ machine }, id] = [node, copyJobOf(job, BASE_COPY)];
  if (!(await adoptCopyJob(machine, id))) await prepare();
  const source = await withServer(job, 'source', (link) =>
    link.row(
      `select pg_get_userbyid(10) as founder, (select rolname from pg_roles where rolsuper and rolcanlogin order by oid limit 1) as superuser,
         (select sum(pg_database_size(oid)) from pg_database) as bytes, current_setting('max_prepared_transactions') as prepared, current_setting('max_locks_per_transaction') as locks`,
      { founder: NAME, superuser: NAME, bytes: z.number(), prepared: z.string(), locks: z.string() },
    ),
  );
  report(BASE_COPY, { state: 'running', totalBytes: source.bytes });
  const argv = ['sh', '-c', COPY_SCRIPT, 'sh', await server.program(node, 'pg_basebackup'), sourceConninfo(job, 'replication', {}, ['wal_sender_timeout=10min'])] as const;
  const copied = new AbortController();
  const watching = watch(job, copied.signal, report).catch((error: unknown) => job.log({ side: 'source', level: 'warning', text: `Could not read the base copy's progress. ${String(error)}` }));
  const begin = async (): Promise<JobCommand> => {
    await machine.run({ argv: ['sh', '-ec', 'rm -rf "$1"; mkdir -m 700 "$1"', 'sh', FETCHED], timeoutMs: COPY_TIMEOUT_MS });
    return { argv, env: { LC_ALL: 'C' }, cwd: pathOn(node, FETCHED) };
  };
  const { exitCode, stderr } = await execJob(machine, { ...id, begin }, { signal }).finally(() => (copied.abort(), watching));
  const text = withoutPasswords(job, stderr.trim()).slice(-2_000);
  if (text !== '') job.log({ side: 'source', level: exitCode === 0 ? 'warning' : 'error', text });
  if (exitCode !== 0) {
    await removeCopyJob(machine);
    await machine.removePath(FETCHED);
    const message = `The base copy to ${node.name} failed: ${text || `pg_basebackup exited with ${exitCode}.`}`;
    throw FINAL.test(text) ? new MigrationRefused(`${message}\nFix the cause and start the migration again.`) : new Error(message);
  }
  return source;
};

/** Leaves a cleanly stopped data directory, and returns the position at which its recovery has ended. It uses up the fetched copy. */
const recoverCopy = async (server: Server, job: Job, folder: string, source: SourceFacts): Promise<string> => {
  const { target: node, credentials, signal } = job;
  await removeCopyJob(node.machine);
  await node.machine.run({ argv: ['sh', '-c', '[ -e "$1/data" ] || mv -t "$1" "$2"', 'sh', folder, `${FETCHED}/data`], timeoutMs: COPY_TIMEOUT_MS });
  const sandbox = new Sandbox(server, { node, credentials, signal }, folder, { max_prepared_transactions: source.prepared, max_locks_per_transaction: source.locks, synchronous_commit: 'off' });
  if (!(await sandbox.recover({ restore_command: 'false', recovery_target_timeline: 'current' }))) throw await sandbox.failure('its recovery failed.');
  const position = await adopt(job, sandbox, source).catch((error: unknown) => {
    if (!(error instanceof CommandFailed) || typeof error.exitCode !== 'number') throw error;
    throw new MigrationRefused(`The copy on ${node.name} could not be adopted by the cluster: ${error.outputTail}\nFix the cause on the source, or use --method live.`);
  });
  await sandbox.stop();
  return position;
};

const watch = (job: Job, copied: AbortSignal, report: Report): Promise<void> =>
  withServer(job, 'source', async (link) => {
    while (await sleep(REPORT_EVERY_MS, true, { signal: copied }).catch(() => false)) {
      const [seen] = await link.rows(`select backup_streamed as bytes from pg_stat_progress_basebackup join pg_stat_activity using (pid) where application_name = '${nameOf(job)}'`, { bytes: z.number() });
      if (seen) report(BASE_COPY, seen);
    }
  });

/**
 * Leaves the roles and databases as the other methods create them. The role that initdb has created must stay a superuser, so it becomes Holdfast's, and a
 * new role gets its name and its objects. Returns the end of the last record that was replayed.
 */
const adopt = async (job: Job, sandbox: Sandbox, { founder, superuser }: { readonly founder: string; readonly superuser: string }): Promise<string> => {
  const { application, administrator } = job.credentials;
  const { user: own, password } = job.credentials.superuser;
  const position = await sandbox.psqlAsJob(
    String.raw`\set QUIET on
    select pg_last_wal_replay_lsn();
    update pg_database set datallowconn = true, datistemplate = (datname = 'template1') where datname <> 'template0';
    update pg_authid set rolname = ${quoteLiteral(own)}, rolpassword = ${quoteLiteral(scramVerifier(password))}, rolcanlogin = true, rolvaliduntil = null, rolconnlimit = -1 where oid = 10`,
    'template1',
    superuser,
  );
  const databases = await sandbox.psqlAsJob(
    String.raw`\set QUIET on
    select format('revoke %s from %s granted by %s cascade', roleid::regrole, member::regrole, grantor::regrole) from pg_auth_members where pg_get_userbyid(member) !~ '^pg_'
      and (roleid = 10 or pg_get_userbyid(roleid) ~ '^pg_' and pg_get_userbyid(roleid) <> all(${textArray(HARMLESS_ROLES)})) \gexec
    delete from pg_db_role_setting where setrole = 10;
    update pg_authid set rolsuper = false, rolreplication = false, rolbypassrls = false, rolcreaterole = false, rolcreatedb = false where oid <> 10;
    create role ${quoteIdentifier(founder)} login;
    select format('comment on role %I is %L', rolname, ${roleMark(job)}) from pg_roles
      where rolname !~ '^pg_' and rolname <> all(${textArray([own, application.user, administrator?.username ?? ''])}) \gexec
    -- Dropping a subscription would otherwise drop the slots that the source uses.
    update pg_subscription set subenabled = false, subslotname = null;
    select json_agg(datname) from pg_database where datallowconn and datconnlimit <> -2`,
    'template1',
  );
  for (const database of JSON.parse(databases) as string[]) await sandbox.psqlAsJob(adoptDatabase(founder, job.source.databases.includes(database)), database);
  const migrated = textArray(job.source.databases);
  await sandbox.psqlAsJob(
    String.raw`select pg_replication_origin_drop(roname) from pg_replication_origin;
    select format('drop database %I', datname) from pg_database where datname !~ '^template[01]$' and datname <> all(${migrated}) \gexec
    select format('alter database %I owner to %I', datname, ${quoteLiteral(founder)}) from pg_database where datname = any(${migrated}) and datdba = 10 \gexec
    select format('alter database %I set ${MARK} = %L', datname, '${job.id}') from pg_database where datname = any(${migrated}) \gexec
    ${job.source.databases.includes('postgres') ? `alter database postgres rename to ${quoteIdentifier(databaseOn(job, 'target', 'postgres'))};` : ''}
    create database postgres template template0;
    ${setAccess(closedDatabases(job, 'target'), 'closed')}`,
    'template1',
  );
  // What the source keeps in its template would be in every new database, and would count as the cluster's own data.
  await sandbox.psqlAsJob('alter database template1 is_template false; drop database template1; create database template1 template template0 is_template true');
  return position.trim();
};

/** Catalogues with an owner. Indexes, row types and the sequences of columns follow their tables. */
const OWNED = Object.entries({
  ...{ pg_namespace: 'nspowner', pg_class: 'relowner', pg_type: 'typowner', pg_proc: 'proowner', pg_collation: 'collowner', pg_conversion: 'conowner', pg_operator: 'oprowner' },
  ...{ pg_statistic_ext: 'stxowner', pg_ts_config: 'cfgowner', pg_ts_dict: 'dictowner', pg_foreign_server: 'srvowner', pg_largeobject_metadata: 'lomowner' },
})
  .map(([catalog, owner]) => `select tableoid, oid from ${catalog} where ${owner} = 10 and oid >= 16384`)
  .join(' union all ');

/** The source decides what becomes of a prepared transaction, and sends it if it commits. */
const adoptDatabase = (founder: string, isMigrated: boolean): string => String.raw`
  set session_replication_role = replica;
  select format('rollback prepared %L', gid) from pg_prepared_xacts where database = current_database() \gexec
  select format('drop event trigger %I', evtname) from pg_event_trigger e where not ${belongsToExtension('pg_event_trigger', 'e.oid')} \gexec
  delete from pg_subscription_rel;
  select format('drop subscription %I', subname) from pg_subscription join pg_database d on d.oid = subdbid where datname = current_database() \gexec
  select format('drop publication %I', pubname) from pg_publication \gexec
  ${plpgsql(`
declare
  object record;
begin
  for object in select type, identity from (${OWNED} union all select tableoid, oid from pg_namespace where nspname = 'public' and nspowner = 10) as owned(catalog, oid), pg_identify_object(catalog, oid, 0)
    where ${isMigrated} and type not in ('index', 'toast table') and coalesce(schema, name, '') !~ '^pg_'
      and not exists (select from pg_depend where classid = catalog and objid = owned.oid and objsubid = 0 and (deptype in ('e', 'i') or deptype = 'a' and type = 'sequence'))
  loop
    execute format('alter %s %s owner to %I', replace(object.type, 'statistics object', 'statistics'), object.identity, ${quoteLiteral(founder)});
    commit;
  end loop;
end`)}`;
