import { type CommandResult, type Machine, type MigrationJob, MigrationRefused, type OnTables, type TableProgress } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { startJob, waitForJob } from '@holdfast/infra/node-jobs';
import { readScript } from '@holdfast/infra/scripts';
import { adoptCopyJob, copyJobOf, hexLine, removeCopyJob } from '../../kit/migration-copy.js';
import { NodeNotAnswering } from '../../kit/node-errors.js';
import { STALL_MS, waitFor, whileChanging } from '@holdfast/infra/waiting';
import type { Session } from '../dialect.js';
import { LAYOUT } from '../layout.js';
import { killConnection, listConnections, readState } from '../state.js';
import { carryAccounts, NO_SUCH_GRANT } from './account-updates.js';
import { anywhere, closingOwner, clusterGrants, creatingApplier, isReserved, openingOwner, ownerOf, stateDatabaseOf } from './accounts.js';
import { setWriter, startApplier } from './applier.js';
import { describeSource, exactColumnsOf, isUserDatabase, listTables, type SourceServer, type Table } from './catalog.js';
import { correctingQueries } from './corrections.js';
import { PRINTED_MEMBER } from './exact-columns.js';
import { setTargetClosed } from './fence.js';
import { catchUp, checkedPosition, creatingState, readApplied } from './replication.js';
import { cell, quoted, type Servers } from './servers.js';

const PROGRESS_MS = 1_000;
/** Failures of a connection or a lock, and a table that was altered under the dump. */
const PASSING = /\b(20(?!20)\d\d|1040|1053|1205|1213|1317|1412|1927)\b|Lost connection/;

const LOAD = readScript(import.meta.url, 'scripts/load-dump.pl');

/** What LOAD has printed. A job keeps only the end of its output, and a later attempt needs all of it. */
const LOAD_LOG = 'migration-load.log';
const LOG_READ_BYTES = 512 * 1024;
const COMMAND_MS = 60_000;

const LOADS = readScript(import.meta.url, 'scripts/load-dumps.pl');

/** What the target has besides that of a new cluster. */
export const contentsOfTarget = async (servers: Servers): Promise<string[]> => {
  const [objects = [], users = []] = await servers.ask('target', [
    `SELECT TABLE_SCHEMA AS db, TABLE_NAME AS name FROM information_schema.TABLES UNION ALL SELECT ROUTINE_SCHEMA, ROUTINE_NAME FROM information_schema.ROUTINES
      UNION ALL SELECT EVENT_SCHEMA, EVENT_NAME FROM information_schema.EVENTS`,
    'SELECT User AS user FROM mysql.user',
  ]);
  return [
    ...objects.filter((row) => isUserDatabase(cell(row, 'db'))).map((row) => `${cell(row, 'db')}.${cell(row, 'name')}`),
    ...users.map((row) => cell(row, 'user')).filter((user) => !isReserved(user, servers.job)).map((user) => `account ${user}`),
  ];
};

/** Reports whether this migration has begun to copy, and so whether the target's contents are its own. */
export const hasBegun = async (servers: Servers): Promise<boolean> => (await servers.rows('target', `SELECT 1 FROM mysql.user WHERE User = '${ownerOf(servers.job)}'`)).length > 0;

/** A live copy whose load was complete only catches up. A load that an earlier call has left running is waited for; one that has failed starts again. */
export const copy = async (servers: Servers, job: MigrationJob, onTables: OnTables): Promise<void> => {
  const isLive = job.method === 'live';
  const foreign = job.source.databases.find((database) => !isUserDatabase(database));
  if (foreign !== undefined) throw new MigrationRefused(`The database ${foreign} belongs to the server or to Holdfast, and cannot be migrated.`);
  const contents = (await hasBegun(servers)) ? [] : await contentsOfTarget(servers);
  if (contents.length > 0) throw new MigrationRefused(`The cluster is no longer empty: it has ${contents.slice(0, 5).join(', ')}. Remove them, or migrate into a new cluster.`);
  const isLoading = await adoptCopyJob(servers.machine, copyJobOf(job));
  // Closing ends all sessions, also that of the load.
  if (!isLoading) await setTargetClosed(servers, true);
  const [source, tables] = await Promise.all([describeSource(servers), listTables(servers, 'source')]);
  const progress = new Progress(tables, onTables);
  if (!isLive || (await readApplied(servers, 'target')) === undefined) {
    if (!isLoading) await startLoad(servers, source, isLive, progress.tables);
    const position = await completeLoad(servers, isLive, progress);
    if (isLive) await servers.ask('target', creatingState(job, checkedPosition(`${source.variables['server_id'] ?? ''}:${position}`)));
  } else {
    // An earlier version has created fewer tables.
    await servers.ask('target', creatingState(job));
  }
  await removeLoad(servers.machine);
  progress.finish();
  if (!isLive) return;
  await servers.ask('target', creatingApplier(servers));
  await startApplier(servers, source.variables['lower_case_table_names'] === '1');
  await setWriter(servers, 'source');
  // The second round applies what was written during the first.
  for (let round = 0; round < 2; round += 1) await progress.during(catchUp(servers, 'source', { timeoutMs: STALL_MS, whileMoving: true }));
};

const startLoad = async (servers: Servers, source: SourceServer, isLive: boolean, tables: readonly Table[]): Promise<void> => {
  const { job, machine, isMariadb } = servers;
  const { databases, excludedTables } = job.source;
  await servers.ask('target', openingOwner(servers));
  await removeCopied(servers);
  await trustFunctions(servers, true);
  const options = [
    ...['--single-transaction', '--hex-blob', '--no-tablespaces', '--skip-add-locks', '--skip-disable-keys', '--default-character-set=utf8mb4', '--max-allowed-packet=1G'],
    ...(isMariadb ? [] : ['--set-gtid-purged=OFF', '--column-statistics=0']),
  ];
  const dump = [...(await servers.towardsSource('dump')), ...options];
  const corrections = await correctingQueries(servers, source, tables);
  const exact = (await exactColumnsOf(servers, 'source')).map((it) => hexLine([it.database, it.table, it.column, it.type, it.default])).join('');
  const reader = [...(await servers.towardsSource('client')), '--skip-column-names'];
  const writer = [...(await servers.targetClient(ownerOf(job))), '--comments'];
  const load = (from: readonly string[], input = ''): string =>
    hexLine([input, PRINTED_MEMBER, ...[from, writer, reader].flatMap((words) => [String(words.length), ...words])]);
  // Triggers must not fire for the corrections, so they come last.
  if (corrections.length > 0) dump.push('--skip-triggers');
  const everything = [...dump, '--routines', '--events', ...excludedTables.map((table) => `--ignore-table=${table}`), ...(isLive && isMariadb ? ['--master-data=2'] : []), '--databases', '--', ...databases];
  const locked = tables.map(({ database, table }) => `${quoted(database, table)} READ`);
  const lock = isLive && !isMariadb ? `SET lock_wait_timeout = 1, wait_timeout = 10${locked.length === 0 ? '' : `; LOCK TABLES ${locked.join(', ')}`}` : '';
  const stdin = [
    ...(excludedTables.length > 0 ? [load([...dump, '--no-data', '--databases', '--', ...databases], `${exact}\n`)] : []),
    load(everything, `${exact}\n${lock}`),
    ...corrections.map((query) => load([...reader, '--raw', '--quick', `--execute=${query}`])),
    ...(corrections.length > 0 ? [load([...dump, '--triggers', '--no-data', '--no-create-info', '--no-create-db', '--databases', '--', ...databases])] : []),
  ].join('');
  await machine.writeFile(LOAD_LOG, '', { mode: 0o600 });
  const env = { MYSQL_PWD: job.source.password, TARGET_PWD: job.reversePassword };
  await startJob(machine, { ...copyJobOf(job), begin: () => ({ argv: ['perl', '-e', LOADS, '--', LOAD, LOAD_LOG], env, stdin }) });
};

/** Ends the load, and removes its files. */
export const removeLoad = async (machine: Machine): Promise<void> => {
  await removeCopyJob(machine);
  await machine.removePath(LOAD_LOG);
};

/** Returns the file and the offset in the source's log that the dump corresponds to. */
const completeLoad = async (servers: Servers, isLive: boolean, progress: Progress): Promise<string> => {
  const { job, machine } = servers;
  let [position, offset, dumpsLeft] = ['', 0, job.source.excludedTables.length > 0 ? 2 : 1];
  const onLook = async (): Promise<void> => {
    const argv = ['sh', '-c', `tail -c +$1 ${LOAD_LOG} | head -c ${LOG_READ_BYTES}`, 'sh', String(offset + 1)] as const;
    const { stdout } = await machine.run({ argv, timeoutMs: COMMAND_MS, signal: job.signal });
    const lines = stdout.split('\n').slice(0, -1);
    for (const line of lines) {
      const [kind, first = '', rows, bytes] = line.split(' ');
      offset += Buffer.byteLength(line) + 1;
      if (kind === 'position') position = first;
      else if (kind === 'loaded') dumpsLeft -= 1;
      else progress.note(Buffer.from(first, 'hex').toString(), Number(rows), Number(bytes));
    }
    if (lines.length > 0 && stdout.length > LOG_READ_BYTES / 2) return onLook();
    // The corrections print nothing.
    if (lines.length > 0 || dumpsLeft <= 0) progress.show();
  };
  const failure = failureOfLoad(servers, await waitForJob(machine, copyJobOf(job), { signal: job.signal, onLook }));
  if (failure !== undefined) return removeLoad(machine).then(() => Promise.reject(failure));
  await onLook();
  await endLoad(servers);
  // In MariaDB, the privilege to write on a read-only server would have let the dump open it.
  await setTargetClosed(servers, true);
  // An interrupted call may have created some of the accounts. A live migration notes which.
  if (!isLive) await servers.ask('target', await droppingAccounts(servers));
  await carryAccounts(servers, isLive);
  const grants = clusterGrants(servers).map(({ on, to, isGrantable }) => `GRANT ALL PRIVILEGES ON ${on} TO ${to}${isGrantable ? ' WITH GRANT OPTION' : ''}`);
  await servers.ask('target', grants, { tolerated: NO_SUCH_GRANT });
  return position;
};

/** Logs the load's messages. Returns its failure, if it has one. */
const failureOfLoad = ({ job }: Servers, { exitCode, stderr }: CommandResult): Error | undefined => {
  // The client also prints the statement that has failed, which may hold rows.
  const messages = stderr.split('\n').filter((line) => /^(ERROR|WARNING|Warning|\S*(mariadb-dump|mysqldump):)/.test(line)).slice(0, 20).map((line) => line.slice(0, 1_000));
  for (const text of messages) job.log({ side: text.startsWith('ERROR') ? 'target' : 'source', level: exitCode === 0 ? 'warning' : 'error', text });
  if (exitCode === 0) return undefined;
  const reason = `The copy to ${job.target.name} failed: ${messages.join(' ') || `its programs exited with code ${exitCode}.`}`;
  const mayPass = messages.length === 0 || PASSING.test(reason.replaceAll(/at (line|row):? \d+/g, ''));
  return mayPass ? new Error(reason) : new MigrationRefused(`${reason} Fix the cause, cancel the migration and start it again.`);
};

/** Takes from the loading account what it needed only for the load. */
export const endLoad = async (servers: Servers): Promise<void> => {
  await servers.ask('target', closingOwner(servers), { tolerated: NO_SUCH_GRANT });
  await servers.onTarget((session) => endSessionsOf(session, ownerOf(servers.job)));
  if (!(await isConfiguredToTrust(servers))) await trustFunctions(servers, false);
};

/** The last value in the server's files counts. */
const isConfiguredToTrust = async ({ machine }: Servers): Promise<boolean> => {
  const files = await Promise.all([LAYOUT.config, LAYOUT.parameters].map((path) => readIfThere(machine, path)));
  return /^(1|ON|TRUE)$/i.test([...files.join('\n').matchAll(/log_bin_trust_function_creators="?(\w+)/g)].at(-1)?.[1] ?? '');
};

export const endSessionsOf = async (session: Session, account: string): Promise<void> => {
  for (const { id, user } of await listConnections(session)) if (user === account) await killConnection(session, id);
};

/** Servers with a binary log otherwise reject triggers and most functions of a dump. Replicas do so too, so they keep the setting until they have applied the dump. */
const trustFunctions = async (servers: Servers, isTrusted: boolean): Promise<void> => {
  const { job, dialect } = servers;
  const { position } = await servers.onTarget(readState);
  const set = async (session: Session): Promise<void> => {
    const isApplied = async (): Promise<true | undefined> => {
      const { applied, upstream } = await readState(session);
      return isTrusted || dialect.hasReached(applied, position) || upstream?.applying !== true || !upstream.receiving || undefined;
    };
    const onTimeout = (): Error => new Error(`${session.nodeName} is not applying the copied data. Check its replication.`);
    await waitFor(isApplied, { ...whileChanging(async () => (await readState(session)).position), intervalMs: 50, signal: job.signal, onTimeout });
    await session.query(`SET GLOBAL log_bin_trust_function_creators = ${Number(isTrusted)}`);
  };
  await servers.onTarget(set);
  await Promise.all(job.replicas.map((replica) => servers.onTarget(set, replica).catch((error: unknown) => {
    if (!(error instanceof NodeNotAnswering)) throw error;
    job.log({ side: 'target', level: 'warning', text: `${error.message} It may have to be resynchronized after the migration.` });
  })));
};

/** The target was empty when the copy began, so every account that is not Holdfast's came from the source. */
const droppingAccounts = async (servers: Servers): Promise<string[]> =>
  (await servers.rows('target', "SELECT User AS user FROM mysql.user WHERE Host = '%'"))
    .flatMap((row) => (isReserved(cell(row, 'user'), servers.job) ? [] : `DROP USER ${anywhere(cell(row, 'user'))}`));

const removeCopied = async (servers: Servers): Promise<void> => {
  const { job } = servers;
  await servers.onTarget((session) => endSessionsOf(session, ownerOf(job)));
  await servers.ask('target', [
    'SET foreign_key_checks = 0, lock_wait_timeout = 600',
    ...(await droppingAccounts(servers)),
    ...[stateDatabaseOf(job), ...job.source.databases.filter(isUserDatabase)].map((database) => `DROP DATABASE IF EXISTS ${quoted(database)}`),
  ], { timeoutMs: STALL_MS });
};

/** Removes nothing from a target into which this migration has not copied. */
export const erase = async (servers: Servers): Promise<void> => {
  const { job } = servers;
  if (await hasBegun(servers)) {
    await removeCopied(servers);
    await servers.ask('target', [
      ...clusterGrants(servers).flatMap(({ on, to }) => [`REVOKE GRANT OPTION ON ${on} FROM ${to}`, `REVOKE ALL PRIVILEGES ON ${on} FROM ${to}`]),
      `CREATE DATABASE IF NOT EXISTS ${quoted(job.credentials.application.database)} CHARACTER SET utf8mb4`,
      `DROP USER ${anywhere(ownerOf(job))}`,
    ], { tolerated: NO_SUCH_GRANT });
  }
  await setTargetClosed(servers, false);
};

/** The progress of work that takes one table after the other. */
export class Progress {
  private readonly states: Map<string, TableProgress>;
  private current: string | undefined;
  private shownAt = -Infinity;

  constructor(readonly tables: readonly Table[], private readonly onTables: OnTables) {
    this.states = new Map(tables.map(({ name, rows, dataBytes }) => [name, { name, state: 'waiting', rows: 0, bytes: 0, totalRows: rows, totalBytes: dataBytes }]));
  }

  note(name: string, rows: number, bytes: number): void {
    const table = this.states.get(name);
    if (table === undefined) return;
    if (this.current !== name) this.complete(this.current);
    this.current = name;
    this.states.set(name, { ...table, state: 'running', rows, bytes, totalRows: Math.max(rows, table.totalRows), totalBytes: Math.max(bytes, table.totalBytes) });
    if (performance.now() - this.shownAt >= PROGRESS_MS) this.show();
  }

  finish(): void {
    for (const name of this.states.keys()) this.complete(name);
    this.show();
  }

  /** Keeps reporting during work that has a limit of its own. */
  async during(work: Promise<unknown>): Promise<void> {
    const timer = setInterval(() => this.show(), PROGRESS_MS);
    await work.finally(() => clearInterval(timer));
  }

  private complete(name = ''): void {
    const table = this.states.get(name);
    if (table !== undefined) this.states.set(name, { ...table, state: 'done', totalRows: table.rows, totalBytes: table.bytes });
  }

  show(): void {
    this.shownAt = performance.now();
    this.onTables([...this.states.values()]);
  }
}
