// The initial copy of each database, and the start of its replication.
import { z } from 'zod';
import { type MigrationJob, MigrationRefused, type OnTables, type TableProgress } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { type JobId, type JobOutput, lookAtJob, startJob, waitForJob } from '@holdfast/infra/node-jobs';
import { adoptCopyJob, copyJobOf, removeCopyJob } from '../../kit/migration-copy.js';
import { renderPassfile } from '../configuration.js';
import type { Server } from '../server.js';
import { prepareForUsers } from '../settings.js';
import { quoteIdentifier, quoteLiteral } from '../sql.js';
import { positionOfCopy, serveBaseCopy } from './base-copy.js';
import { HAS_ADMINISTRATOR_SCHEMA, IS_USER_SCHEMA, type Table, tablesOf } from './catalog.js';
import { admitReaders, fence, refuseIfInUse, withServer } from './fence.js';
import { type DefinitionState, readDefinitionState } from './later-changes.js';
import {
  databaseOn, FILES, type Link, LONG_STATEMENT_MS, migrationLogin, nameOf, onSide, onSource, onTarget, plpgsql, SideFailed, slotOf, withLink, withLinks,
  writePrivateFile,
} from './links.js';
import { applyErrors, CATCH_UP_MS, dropSlots, enable, isSubscribed, LOCK_NOT_AVAILABLE, type Pair, publish, refuseIfDefinitionsDiffer, subscribe, unsubscribe, waitUntilApplied, withPair } from './replication.js';
import { finishRestart, reviveScheduler } from './scheduler.js';
import { addSettings, differingServerSettings } from './source-settings.js';
import { cleanUpTarget, copyRoles, createDatabase, erase, ownersRoleOf, prepareDatabase, refuseUnlessEmpty, setLoadSettings, setSubscriberSettings } from './target.js';
import { failureOfTransfer, type Plan, planTransfer, TRANSIENT } from './transfer.js';

const START_MS = 60_000;
const REPORT_EVERY_MS = 1_000;
const SNAPSHOT = z.string().regex(/^[0-9A-F-]{1,40}$/);

/** The progress of all tables, by name. */
type Progress = Map<string, TableProgress>;

export interface Copy {
  readonly server: Server;
  readonly job: MigrationJob;
  readonly database: string;
  readonly progress: Progress;
  readonly report: () => void;
}

/** Databases that an interrupted call has copied are kept, and the job that it has left is waited for. If that has failed, its database is copied again. */
export const copy = async (server: Server, job: MigrationJob, onTables: OnTables): Promise<void> => {
  const { databases, user = '', password } = job.source;
  const isFast = job.method === 'fast';
  let copied: readonly TableProgress[] = [];
  if (isFast) await serveBaseCopy(server, job, (now) => onTables((copied = now)), () => prepareBaseCopy(job));
  else await finishRestart(server, job);
  await withServer(job, 'target', (target) => refuseUnlessEmpty(job, target));
  if (job.method === 'offline' && (await copiedOffline(job)) === undefined) {
    await cleanUpTarget(job);
    await erase(server, job);
    await writePrivateFile(job, FILES.copiedOffline, '[]');
  }
  await fence(job, 'target');
  await writePrivateFile(job, FILES.sourcePassword, renderPassfile({ user, password }));
  await writePrivateFile(job, FILES.targetPassword, renderPassfile(migrationLogin(job)));
  await withLinks([onSource(job, databases[0] ?? 'postgres'), onTarget(job)], async ([source, target]) => {
    await refuseUnlessEmpty(job, target);
    await copyRoles(job, source, target);
    if (job.method !== 'offline') await setSubscriberSettings(target, true);
    if (!isFast) await setLoadSettings(job, target, true);
  });
  const progress: Progress = new Map(copied.map((part) => [part.name, part]));
  const report = (): void => onTables([...progress.values()]);
  const copies = databases.map((database): Copy => ({ server, job, database, progress, report }));
  for (const each of isFast ? [] : copies) note(each, await withLink(onSource(job, each.database), (source) => tablesOf(job, source)));
  for (const each of copies) {
    if (!(await isCopied(each))) await (isFast ? subscribeBaseCopy : copyDatabase)(each);
    noteCopied(each);
  }
  if (!isFast) await withServer(job, 'target', (target) => setLoadSettings(job, target, false));
  await prepareForUsers(server, job.target, job.credentials);
  if (!isFast) await reviveScheduler(server, job);
  for (const each of copies) await withPair(job, each.database, 'source', (pair) => finish(each, pair));
  if (job.method === 'offline') await job.target.machine.removePath(FILES.copiedOffline);
};

/** The complete databases of an offline copy that has begun and not ended. The source has been fenced since. */
const copiedOffline = async ({ target }: MigrationJob): Promise<string[] | undefined> => {
  const text = await readIfThere(target.machine, FILES.copiedOffline);
  return text === undefined ? undefined : (JSON.parse(text) as string[]);
};

const nameIn = ({ database }: Copy, { schema, name }: Pick<Table, 'schema' | 'name'>): string => `${database}.${schema}.${name}`;

export const noteCopied = ({ database, progress, report }: Copy): void => {
  for (const [name, table] of progress) {
    const rows = table.state === 'waiting' ? table.totalRows : table.rows;
    if (name.startsWith(`${database}.`)) progress.set(name, { ...table, state: 'done', bytes: table.totalBytes, rows });
  }
  report();
};

export const note = (each: Copy, tables: readonly Table[]): void => {
  for (const table of tables.filter(({ isExcluded }) => !isExcluded)) {
    const name = nameIn(each, table);
    each.progress.set(name, { name, state: 'waiting', rows: 0, bytes: 0, totalRows: table.rows, totalBytes: table.bytes });
  }
};

export const isCopied = async ({ job, database }: Copy): Promise<boolean> => {
  if (job.method === 'offline') return (await copiedOffline(job))?.includes(database) === true;
  const found = await withServer(job, 'target', (target) => target.texts(`select subname from pg_subscription where subname = '${slotOf(job, database)}'`));
  if (found.length === 0) return false;
  return withLink(onSide(job, 'target', database), async (target) => {
    if (await isSubscribed(job, database, target)) return true;
    await unsubscribe(job, database, target);
    return false;
  });
};

/** What a later attempt needs to complete the copy of a database. */
interface Begun {
  /** The names of each stream's tables. */
  readonly streams: readonly (readonly string[])[];
  /** The source's definitions in the snapshot. */
  readonly state: DefinitionState | undefined;
}

/** How the empty database is made. `prepare` reads the source in the copy's snapshot. */
export interface DatabaseSetup {
  readonly create: (source: Link, cluster: Link) => Promise<void>;
  readonly prepare: (source: Link, target: Link) => Promise<Pick<Plan, 'preparedSchemas' | 'upgrade'>>;
}

/** Runs the job that copies one database, or waits for the one that an earlier call has left. The caller removes it. */
export const transferDatabase = async (each: Copy, setup: DatabaseSetup): Promise<Begun['state']> => {
  const { job, database } = each;
  const [{ machine }, id] = [job.target, copyJobOf(job, 'database', database)];
  if (!(await adoptCopyJob(machine, id))) await beginTransfer(each, id, setup);
  const { streams, state } = JSON.parse(await machine.readFile(FILES.transfer)) as Begun;
  await withLink(onSide(job, 'target', database), async (target) => {
    let last = '';
    const onLook = async ({ stdout }: JobOutput): Promise<void> => {
      noteStreams(each, streams, stdout);
      const now = await readProgress(each, target);
      if (now !== last) each.report();
      last = now;
    };
    const result = await waitForJob(machine, id, { signal: job.signal, onLook });
    const failure = failureOfTransfer(job, database, result);
    if (failure !== undefined) return removeCopyJob(machine).then(() => Promise.reject(failure));
    await onLook(result);
  });
  return state;
};

const copyDatabase = async (each: Copy): Promise<void> => {
  const { server, job, database } = each;
  const { machine } = job.target;
  const state = await transferDatabase(each, {
    create: (source, cluster) => createDatabase(job, database, source, cluster),
    prepare: async (source, target) => ({ preparedSchemas: await prepareDatabase(server, job, source, target) }),
  });
  await withLink(onSide(job, 'target', database), async (target) => {
    const revoke = `execute format('revoke all on schema %I from ${ownersRoleOf(job)}', name)`;
    await target.run(plpgsql(`declare name name; begin for name in select nspname from pg_namespace n where ${IS_USER_SCHEMA} loop ${revoke}; end loop; end`));
    await withLink(onSide(job, 'target', database, { isUnprivileged: true }), (owner) => owner.run(shareWithApplication(job)));
  });
  if (job.method === 'live') {
    await withPair(job, database, 'source', async (pair) => {
      await refuseIfDefinitionsDiffer(pair, false).catch(async (error: unknown) => {
        if (error instanceof MigrationRefused) await removeCopyJob(machine);
        throw error;
      });
      await subscribe(pair, state);
      await enable(pair);
    });
  } else {
    await writePrivateFile(job, FILES.copiedOffline, JSON.stringify([...((await copiedOffline(job)) ?? []), database]));
  }
  await removeCopyJob(machine);
};

/** Returns when the job has taken over the snapshot, which would otherwise end with this worker's connection. */
const beginTransfer = async (each: Copy, id: JobId, setup: DatabaseSetup): Promise<void> => {
  const { server, job, database } = each;
  const [{ machine }, isLive] = [job.target, job.method === 'live'];
  const exporting = onSource(job, database, { isReplication: isLive, timeoutMs: 2 * SLOT_WAIT_MS });
  await withLinks([exporting, onSource(job, database), onTarget(job, 'postgres', { timeoutMs: LONG_STATEMENT_MS })], async ([exporter, source, cluster]) => {
    await setup.create(source, cluster);
    const snapshot = SNAPSHOT.parse(isLive ? await createSlot(each, exporter, source) : (await exporter.run('begin isolation level repeatable read; select pg_export_snapshot()'))[0]?.['result']);
    await source.run(`begin isolation level repeatable read; set transaction snapshot '${snapshot}'`);
    const tables = await tablesOf(job, source);
    const { command, streams } = await planTransfer(server, job, {
      ...{ database, snapshot, tables },
      ...(await withLink(onSide(job, 'target', database), (target) => setup.prepare(source, target))),
      isHoldfast: (await source.texts(`select 1 where ${HAS_ADMINISTRATOR_SCHEMA}`)).length > 0,
      encoding: await transferEncoding(source, tables),
    });
    const state = isLive ? await readDefinitionState(source) : undefined;
    await source.run('commit');
    const begun: Begun = { streams: streams.map((stream) => stream.map((table) => nameIn(each, table))), state };
    await machine.writeFile(FILES.transfer, JSON.stringify(begun), { mode: 0o600 });
    await startJob(machine, { ...id, begin: () => command });
    // Whatever else ends the wait, the wait for the job's end deals with it.
    for (const deadline = performance.now() + START_MS; performance.now() < deadline && !job.signal.aborted; ) {
      const seen = await lookAtJob(machine, id, 1);
      if (seen.state === 'running' ? seen.stdout !== '' : seen.state !== 'ordered') break;
    }
  });
  // The job is removed only while it is waited for.
  if (job.signal.aborted) await waitForJob(machine, id, { signal: job.signal });
};

/** @param output of the job, whose last line has a letter for each stream */
const noteStreams = ({ progress }: Copy, streams: Begun['streams'], output: string): void => {
  const letters = output.split('\n').at(-2) ?? '';
  const ofTables = new Map<string, string>();
  for (const [at, names] of streams.entries()) for (const name of names) ofTables.set(name, (ofTables.get(name) ?? '') + (letters[at] ?? 'w'));
  for (const [name, own] of ofTables) {
    const was = progress.get(name);
    if (was && /[rd]/.test(own)) progress.set(name, /^d+$/.test(own) ? { ...was, state: 'done', bytes: was.totalBytes } : { ...was, state: 'running' });
  }
};

/** The database's own encoding needs no conversion, which can fail for stored text. But names reach the programs as UTF-8. */
const transferEncoding = async (source: Link, tables: readonly Table[]): Promise<string> => {
  const { own } = await source.row(`select current_setting('server_encoding') as own`, { own: z.string().regex(/^\w+$/) });
  return own === 'SQL_ASCII' || tables.every(({ schema, name, columns }) => /^[ -~]*$/.test([schema, name, ...columns].join())) ? own : 'UTF8';
};

/** The slots begin before the base copy, so they have every transaction that it lacks. */
const prepareBaseCopy = async (job: MigrationJob): Promise<void> => {
  const { databases, user = '', password } = job.source;
  await withServer(job, 'target', (target) => refuseUnlessEmpty(job, target));
  await fence(job, 'target');
  await writePrivateFile(job, FILES.sourcePassword, renderPassfile({ user, password }));
  for (const database of databases) {
    await withLinks([onSource(job, database, { isReplication: true, timeoutMs: 2 * SLOT_WAIT_MS }), onSource(job, database)], ([exporter, source]) => createSlot({ job, database }, exporter, source));
  }
};

/** The source sends only transactions that commit after the position of the subscription's origin. */
const subscribeBaseCopy = async ({ server, job, database }: Copy): Promise<void> => {
  const position = z.string().parse(await positionOfCopy(job));
  await withPair(job, database, 'source', async (pair) => {
    const { reader, writer } = pair;
    const slot = `pg_replication_slots where slot_name = '${slotOf(job, database)}'`;
    if ((await writer.texts(`select slot_name from ${slot} and confirmed_flush_lsn <= '${position}'`)).length === 0) {
      const problem = `The source's replication slot for ${database} is gone or begins after the base copy, so changes would be missing.`;
      throw new MigrationRefused(`${problem} Start the migration again.`);
    }
    await reader.run(`grant all on database ${quoteIdentifier(databaseOn(job, 'target', database))} to ${nameOf(job)}`);
    await addSettings(reader, (await differingServerSettings(job, database, reader)).carried, databaseOn(job, 'target', database));
    for (const extension of server.flavour.extensions) await reader.run(`create extension if not exists ${extension} schema public`);
    await withLink(onSide(job, 'target', database, { isUnprivileged: true }), (owner) => owner.run(shareWithApplication(job)));
    await refuseIfDefinitionsDiffer(pair, false);
    await subscribe(pair);
    await reader.run(`select pg_replication_origin_advance('pg_' || oid, '${position}') from pg_subscription where subname = '${slotOf(job, database)}'`);
    await enable(pair);
  });
};

const SLOT_WAIT_MS = 30_000;

/** Returns the snapshot at which the slot begins. It is valid while the connection is open and runs nothing else. */
const createSlot = async ({ job, database }: Pick<Copy, 'job' | 'database'>, exporter: Link, source: Link): Promise<unknown> => {
  const slot = slotOf(job, database);
  await dropSlots(job, source, slot);
  await publish(job, source);
  await exporter.run(`set lock_timeout = ${SLOT_WAIT_MS}`);
  try {
    return (await exporter.run(`CREATE_REPLICATION_SLOT ${slot} LOGICAL pgoutput EXPORT_SNAPSHOT`, ['slot', 'position', 'snapshot', 'plugin']))[0]?.['snapshot'];
  } catch (error) {
    if (!(error instanceof SideFailed) || error.sqlState !== LOCK_NOT_AVAILABLE) throw error;
    throw new Error(`A transaction on the source has been open for more than ${SLOT_WAIT_MS / 1000} s. Replication starts once it ends; find it in pg_stat_activity.`, { cause: error });
  }
};

/** Returns a text that changes while the target works. Building an index or checking a constraint counts as work. */
const readProgress = async (each: Copy, target: Link): Promise<string> => {
  const tables = await target.rows(
    `select schemaname as schema, relname as name, n_tup_ins + coalesce(rows, 0) as rows from pg_stat_user_tables left join (
       select relid, sum(tuples_processed) as rows from pg_stat_progress_copy where datname = current_database() group by 1) as running using (relid)`,
    { schema: z.string(), name: z.string(), rows: z.number() },
  );
  for (const table of tables) {
    const was = each.progress.get(nameIn(each, table));
    if (!was || table.rows <= was.rows) continue;
    const bytes = Math.round(was.totalBytes * Math.min(1, table.rows / Math.max(was.totalRows, table.rows, 1)));
    each.progress.set(was.name, { ...was, rows: table.rows, bytes: was.totalRows > 0 ? Math.max(bytes, was.bytes) : was.bytes });
  }
  const busy = await target.texts(`select now() from pg_stat_activity where usename = '${nameOf(each.job)}' and datname = current_database() and coalesce(wait_event_type, '') not in ('Client', 'Lock', 'Activity')`);
  return JSON.stringify([busy, [...each.progress.values()]]);
};

/** The application uses the data as a member of its owners. It cannot be one of the administrator, so what that role owns is granted. */
const shareWithApplication = ({ credentials: { application, administrator } }: MigrationJob): string =>
  plpgsql(`
declare
  object record; application name := ${quoteLiteral(application.user)};
begin
  for object in select c.oid::regclass as name, nspname from pg_class c join pg_namespace n on n.oid = relnamespace
    where pg_get_userbyid(relowner) = ${quoteLiteral(administrator?.username ?? '')} and relkind in ('r', 'p', 'v', 'm', 'S') and ${IS_USER_SCHEMA} and relacl is null
      and not exists (select from pg_class where pg_get_userbyid(relowner) = application)
  loop
    execute format('grant all on %s to %I; grant usage on schema %I to %2$I', object.name, application, object.nspname);
  end loop;
end`);

const finish = async (each: Copy, pair: Pair): Promise<void> => {
  if (each.job.method === 'offline') return refuseIfInUse(each.job, pair.writer);
  await refuseIfDefinitionsDiffer(pair);
  await catchUp(each, pair);
  await admitReaders(each.job, pair.reader);
};

/** A subscriber that stands still for a lost connection goes on by itself. One that stands still for a change that it cannot apply does not. */
export const catchUp = async ({ job, report }: Copy, pair: Pair): Promise<void> => {
  let last: string | undefined;
  const hasProgressed = async (): Promise<boolean> => {
    const [error] = (await applyErrors(job)).filter(({ at }) => Date.parse(at) > Date.now() - CATCH_UP_MS / 2).slice(-1);
    if (error) {
      job.log(error);
      // The other lines quote rows, which must not get into a fact.
      const [reason = ''] = error.text.split('\n');
      throw TRANSIENT.test(reason) ? new Error(reason) : new MigrationRefused(`The target cannot apply the changes of ${pair.database}: ${reason}\nThe migration's log has the details.`);
    }
    const before = last;
    [last] = await pair.reader.texts(`select coalesce(received_lsn, '0/0') from pg_stat_subscription where subname = '${slotOf(job, pair.database)}'`);
    if (last !== before) report();
    return true;
  };
  // The first round takes as long as the changes during the copy need, and the second one those during the first.
  for (let round = 0; round < 2; round += 1) await waitUntilApplied(pair, 2 * REPORT_EVERY_MS, hasProgressed);
};
