// Logical replication between the sides, and its reversal. Each database has a publication and a slot on the side that writes, and a subscription on the other.
// A subscription that has a slot is the one that counts. `prepare` creates the opposite one without a slot, and `turn` gives it one.
import { z } from 'zod';
import { type EngineMessage, MigrationRefused, type ReplicationReading, type Side } from '@holdfast/domain';
import { RETAINED_WAL, retentionInWords } from '../retained-wal.js';
import { allEnded, waitFor, whileChanging } from '@holdfast/infra/waiting';
import { SERVICE } from '../layout.js';
import { quoteIdentifier, quoteLiteral, SQLSTATE } from '../sql.js';
import { scramVerifier } from '../users.js';
import { differingDefinitions, inWords, LACKS_IDENTITY, NAME, PLAIN_NAME, QUOTED_NAME, quotedName, RELATIONS, replicatedTables } from './catalog.js';
import { admitReaders, clientSessions, dismissReaders, IS_CLOSED, MAY_END, refuseIfInUse, withServer } from './fence.js';
import { changedOnSourceAlone, type DefinitionState, readDefinitionState, saveBaseline } from './later-changes.js';
import {
  conninfo, databaseOn, ensureOwnRole, type Job, type Link, type LinkOptions, nameOf, onSide, otherThan, plpgsql, reverseRoleOf, SideFailed,
  slotOf, sourceConninfo, withLinks, withoutPasswords,
} from './links.js';

/** A subscriber that restarts waits wal_retrieve_retry_interval first, by default 5 s. */
export const CATCH_UP_MS = 15_000;
export const RELEASE_MS = 15_000;
export const LOCK_NOT_AVAILABLE = '55P03';
const LSN = z.string().regex(/^[0-9A-F]{1,8}\/[0-9A-F]{1,8}$/);

/** One database on both sides. */
export interface Pair {
  readonly job: Job;
  readonly database: string;
  readonly writer: Link;
  readonly reader: Link;
}

export const withPair = <T>(job: Job, database: string, writer: Side, work: (pair: Pair) => Promise<T>, options?: LinkOptions): Promise<T> =>
  withLinks([onSide(job, writer, database, options), onSide(job, otherThan(writer), database, options)], ([one, other]) => work({ job, database, writer: one, reader: other }));

const inEachPair = <T>(job: Job, writer: Side, work: (pair: Pair) => Promise<T>, options?: LinkOptions): Promise<T[]> =>
  allEnded(job.source.databases.map((database) => withPair(job, database, writer, work, options)));

const targetOf = ({ writer, reader }: Pair): Link => (writer.side === 'target' ? writer : reader);
const subscriptionOf = (job: Job, database: string): string =>
  `pg_subscription where subname = '${slotOf(job, database)}' and subdbid = (select oid from pg_database where datname = current_database())`;
export const isSubscribed = async (job: Job, database: string, link: Link): Promise<boolean> => (await link.texts(`select subname from ${subscriptionOf(job, database)} and subslotname is not null`)).length > 0;

/** Locks that conflict with publishing a table. A vacuum against wraparound does not yield. */
const LOCK_HOLDERS = `
  select distinct format('%s by %s', relation::regclass, coalesce('process ' || pid || coalesce(' (' || backend_type || ')', ''), 'a prepared transaction'))
  from pg_locks left join pg_stat_activity using (pid)
  where locktype = 'relation' and granted and mode !~ '^(AccessShare|Row)' and database = (select oid from pg_database where datname = current_database())`;

/** Lists its tables: with FOR ALL TABLES, a table that is created without a key could not be updated. */
export const publish = async (job: Job, link: Link, how?: 'only-try'): Promise<void> => {
  const lacking = await link.texts(`select ${PLAIN_NAME} from ${replicatedTables(job)} and ${LACKS_IDENTITY}`);
  if (lacking.length > 0) throw new MigrationRefused(`On the ${link.side}, ${inWords(lacking)} cannot be replicated without a replica identity. Validate the migration again to see the fix.`);
  await link.run(
    plpgsql(`
begin
  drop publication if exists ${nameOf(job)};
  execute concat('create publication ${nameOf(job)}', (select ' for table ' || string_agg('only ' || ${QUOTED_NAME}, ',') from ${replicatedTables(job)} and not ${LACKS_IDENTITY}));
  ${how === 'only-try' ? `drop publication ${nameOf(job)};` : ''}
end`),
  ).catch(async (error: unknown) => {
    if (!(error instanceof SideFailed) || error.sqlState !== LOCK_NOT_AVAILABLE) throw error;
    const held = inWords(await link.texts(LOCK_HOLDERS));
    throw new SideFailed(link.side, `${error.reason}. Locked tables cannot be published: ${held}. Wait for that work, or end it.`, error.sqlState);
  });
};

/**
 * Creates a subscription that has no slot and is disabled. On the target it runs as the migration's role, which cannot change it, and it finds the
 * password in a file, so that no replica or backup has it.
 *
 * @param copied the source's definitions when they were copied; by default those that it has now
 */
export const subscribe = async ({ job, database, writer, reader }: Pair, copied?: DefinitionState): Promise<void> => {
  const name = slotOf(job, database);
  const { version, isForced } = await reader.row(
    `select current_setting('server_version_num')::int as version, exists (select from pg_class where relforcerowsecurity) as "isForced"`,
    { version: z.int(), isForced: z.boolean() },
  );
  const isTarget = reader.side === 'target';
  // With streaming, the position that a subscriber reports does not prove that it has applied all before it.
  const options = ['enabled = false', 'create_slot = false', 'slot_name = none', 'copy_data = false', ...(version >= 140_000 ? ['streaming = off'] : [])];
  // Changes are otherwise applied as each table's owner, whom forced row security does not let in.
  if (version >= 160_000) options.push(`run_as_owner = ${isForced}`, `password_required = ${!isTarget}`);
  const connection = isTarget ? sourceConninfo(job, database, {}, [SENDER_TIMEOUT]) : reverseConninfo(job, database);
  await reader.run(`drop subscription if exists ${name}; create subscription ${name} connection ${quoteLiteral(connection)} publication ${nameOf(job)} with (${options.join(',')});
    ${isTarget ? `alter subscription ${name} owner to ${nameOf(job)}` : ''}`);
  if (isTarget) await saveBaseline(job, database, copied ?? (await readDefinitionState(writer)), reader);
};

/** A sender that decodes a large transaction speaks only after half of this, which must be within the subscriber's wal_receiver_timeout. One whose subscriber has vanished holds the slot this long. */
export const SENDER_TIMEOUT = 'wal_sender_timeout=30s';

/** The source does not have the cluster's CA certificate. SCRAM's channel binding proves the server instead. */
const reverseConninfo = (job: Job, database: string): string => {
  const { machine, port, authority } = job.target;
  const login = { user: reverseRoleOf(job), password: job.reversePassword, dbname: databaseOn(job, 'target', database) };
  // A subscriber before version 15 does not ask for these itself.
  const settings = [SENDER_TIMEOUT, 'datestyle=ISO', 'intervalstyle=postgres', 'extra_float_digits=3'];
  return conninfo({ host: machine.address, port, ...login, ...(authority === undefined ? {} : { sslmode: 'require', channel_binding: 'require' }) }, settings);
};

export const enable = async ({ job, database, reader }: Pair): Promise<void> => {
  const name = slotOf(job, database);
  await reader.run(`alter subscription ${name} set (slot_name = '${name}'); alter subscription ${name} enable`);
};

/** Returns when the apply worker has ended. Without a slot, the subscription is dropped without a connection to the publisher. */
export const unsubscribe = async (job: Job, database: string, link: Link): Promise<void> => {
  const name = slotOf(job, database);
  if ((await link.texts(`select subname from ${subscriptionOf(job, database)}`)).length === 0) return;
  // The comment would outlive the subscription.
  await link.run(`comment on subscription ${name} is null; alter subscription ${name} disable;
    alter subscription ${name} set (slot_name = none); drop subscription ${name}`);
};

/** @param pattern of the names, a regular expression */
export const dropSlots = async (job: Job, link: Link, pattern: string): Promise<void> => {
  const slots = `pg_replication_slots where slot_name ~ '^${pattern}$'`;
  const look = async (): Promise<true | undefined> => {
    try {
      const left = await link.texts(`select case when active then pg_terminate_backend(active_pid)::text else pg_drop_replication_slot(slot_name)::text end from ${slots}`);
      return left.every((answer) => answer === '') || undefined;
    } catch (error) {
      if (error instanceof SideFailed && [SQLSTATE.objectInUse, SQLSTATE.undefinedObject].some((code) => code === error.sqlState)) return undefined;
      throw error;
    }
  };
  await waitFor(look, { timeoutMs: RELEASE_MS, signal: job.signal, onTimeout: () => new Error(`A replication slot of the migration is still in use on the ${link.side}. See pg_replication_slots there.`) });
};

/** Commits a record of its own, which flushes all WAL before it, and returns its position. Subscribers ignore the record. */
const flush = async (link: Link): Promise<string> =>
  (await link.row(`select set_config('synchronous_commit', 'local', true), pg_logical_emit_message(true, 'holdfast', '') as position`, { position: LSN })).position;

/**
 * Waits until the reader has applied and flushed all that the writer has committed before the call, and returns that position. A subscriber reports only
 * what it has flushed, and only when it hears from the publisher; left alone, that takes 200 ms or more.
 */
export const waitUntilApplied = async ({ job, database, writer, reader }: Pair, timeoutMs: number, hasProgressed?: () => Promise<boolean>): Promise<string> => {
  const position = await flush(writer);
  const began = performance.now();
  let nudgedAt = -Infinity;
  const look = async (): Promise<string | undefined> => {
    const [slot] = await writer.rows(`select confirmed_flush_lsn >= '${position}' as "isThere" from pg_replication_slots where slot_name = '${slotOf(job, database)}' and wal_status <> 'lost'`, { isThere: z.boolean() });
    if (!slot) throw new MigrationRefused(`The ${writer.side} no longer retains changes to ${database} for the ${reader.side}: its replication slot is lost. Replication cannot continue.`);
    if (slot.isThere) return position;
    if (performance.now() - nudgedAt < (nudgedAt - began) / 4) return undefined;
    for (const link of [reader, writer]) await flush(link);
    nudgedAt = performance.now();
    return undefined;
  };
  const onTimeout = (): Error => new MigrationRefused(`The ${reader.side} did not apply all changes to ${database} within ${timeoutMs / 1000} s. Check the migration's status and log.`);
  return waitFor(look, { timeoutMs, signal: job.signal, onTimeout, ...(hasProgressed ? { hasProgressed } : {}) });
};

/** As `waitUntilApplied`, but gives up only if the reader stalls: a burst of writes must not end a comparison that has run for hours. */
export const waitWhileApplying = (pair: Pair, stallMs: number): Promise<string> => {
  const confirmed = `select confirmed_flush_lsn from pg_replication_slots where slot_name = '${slotOf(pair.job, pair.database)}'`;
  const { hasProgressed } = whileChanging(async () => (await pair.writer.texts(confirmed)).join());
  return waitUntilApplied(pair, stallMs, async () => hasProgressed());
};

/** Tables that were created, or created again, after replication began. */
export const unreplicatedTables = async ({ job, database, writer, reader }: Pair): Promise<string[]> => {
  const lists = await Promise.all([
    writer.texts(`select ${PLAIN_NAME} from ${replicatedTables(job)} and c.oid not in (select prrelid from pg_publication_rel join pg_publication p on p.oid = prpubid where pubname = '${nameOf(job)}')`),
    reader.texts(`select ${PLAIN_NAME} from ${replicatedTables(job)} and c.oid not in (select srrelid from pg_subscription_rel where srsubid in (select oid from ${subscriptionOf(job, database)}))`),
  ]);
  return [...new Set(lists.flat())];
};

export const refuseIfDefinitionsDiffer = async (pair: Pair, isLive = true): Promise<void> => {
  const differing = (await differingDefinitions([pair.writer, pair.reader])).map(({ table, problem }) => `${table} (${problem})`);
  const remedy = `Undo the change on the ${pair.writer.side}, or make it on both sides; a new table needs a new migration.`;
  if (differing.length > 0) throw new MigrationRefused(`DDL is not replicated, and definitions in ${pair.database} differ: ${inWords(differing)}. ${remedy}`);
  const missing = isLive ? await unreplicatedTables(pair) : [];
  if (missing.length > 0) throw new MigrationRefused(`${inWords(missing)} of ${pair.database} did not exist when replication began, and would lose rows. ${remedy}`);
};

/** Roles are only reported: some services change theirs all the time, and would never let a cut-over pass. */
const refuseIfSourceChanged = async ({ job, database, writer, reader }: Pair): Promise<void> => {
  const { objects, roles } = await changedOnSourceAlone(job, database, writer, reader);
  const changed = (names: readonly string[]): string =>
    `Since ${database} was copied, these have changed on the source and not in the cluster: ${inWords(names)}.`;
  if (roles.length > 0) job.log({ side: 'source', level: 'warning', text: `${changed(roles)} Repeat the changes as the administrator.` });
  if (objects.length > 0) throw new MigrationRefused(`${changed(objects)} Undo each change, or make it on both sides.`);
};

export const prepare = async (job: Job, from: Side, reverse: boolean): Promise<void> => {
  await withServer(job, from, async (link) => {
    const sessions = await link.texts(`select format('%s of %s', pid, usename) from ${clientSessions(job, from)} and not ${MAY_END}`);
    if (sessions.length > 0) throw new MigrationRefused(`Superusers are connected to the ${from}, and the migration's user cannot end their sessions: ${inWords(sessions)}. Close them, and try again.`);
  });
  await inEachPair(job, from, async (pair) => {
    await refuseIfDefinitionsDiffer(pair);
    if (from === 'source') await refuseIfSourceChanged(pair);
    if (!(await isSubscribed(job, pair.database, pair.reader))) throw new MigrationRefused(`The ${pair.reader.side} is not replicating ${pair.database} from the ${from}, so it may lack writes.`);
    await waitUntilApplied(pair, CATCH_UP_MS);
  });
  if (from === 'source') await (reverse ? admitSource(job) : withServer(job, 'target', (target) => dismissSource(job, target)));
  try {
    if (reverse) await inEachPair(job, otherThan(from), stage);
    await inEachPair(job, from, async (pair) => {
      await dismissReaders(job, targetOf(pair));
      await waitUntilApplied(pair, CATCH_UP_MS);
    });
  } catch (error) {
    // A staged slot would retain WAL. If it cannot be dropped now, `settle` does it.
    await withServer(job, otherThan(from), (link) => dropSlots(job, link, `${nameOf(job)}_.*_next`)).catch((failure: unknown) =>
      job.log({ side: otherThan(from), level: 'warning', text: `A spare replication slot could not be dropped: ${String(failure)}` }),
    );
    throw error;
  }
};

const HAS_DEPENDENT_OBJECTS = '2BP01';

/**
 * Never promotes a role: a user who has created it may have kept a session, or a function that runs with its rights. One that `dismissSource` has left
 * looks the same, so both are replaced. No user can give a role REPLICATION.
 */
const ensureReplicationRole = async (target: Link, role: string, databases: string): Promise<void> => {
  await ensureOwnRole(target, role);
  if ((await target.texts(`select oid from pg_roles where rolname = '${role}' and rolreplication`)).length > 0) return;
  await target.run(`revoke connect on database ${databases} from ${role}; drop role ${role}; create role ${role} replication`).catch((error: unknown) => {
    if (!(error instanceof SideFailed) || error.sqlState !== HAS_DEPENDENT_OBJECTS) throw error;
    throw new MigrationRefused(`The cluster's role ${role} was not created by Holdfast, or was given privileges. Revoke them, or cancel the migration.`);
  });
};

const admitSource = (job: Job): Promise<void> =>
  withServer(job, 'target', async (link) => {
    const role = reverseRoleOf(job);
    const databases = job.source.databases.map((database) => quoteIdentifier(databaseOn(job, 'target', database)));
    await ensureReplicationRole(link, role, databases.join(','));
    await link.run(`alter role ${role} login replication password ${quoteLiteral(scramVerifier(job.reversePassword))}; grant connect on database ${databases.join(',')} to ${role}`);
  });

/** Undoes `admitSource`. The role stays, without rights, until the migration ends. */
export const dismissSource = async (job: Job, target: Link): Promise<void> => {
  const role = reverseRoleOf(job);
  await target.run(plpgsql(`begin if exists (select from pg_roles where rolname = '${role}' and rolreplication) then alter role ${role} nologin noreplication password null; end if; end`));
  await target.run(`select pg_terminate_backend(pid, 5000) from pg_stat_activity where usename = '${role}'`);
};

/** Creates all that replication from the pair's writer needs. Creating a slot waits for every running transaction of the server, so it is done before writes are paused. */
const stage = async (pair: Pair): Promise<void> => {
  const { job, database, writer, reader } = pair;
  const staged = `${slotOf(job, database)}_next`;
  try {
    await dropSlots(job, writer, staged);
    await publish(job, writer);
    await subscribe(pair);
    await writer.run(`select slot_name from pg_create_logical_replication_slot('${staged}', 'pgoutput')`);
  } catch (error) {
    if (!(error instanceof SideFailed) || error.sqlState === LOCK_NOT_AVAILABLE) throw error;
    const needs = `The source must be able to connect to ${job.target.machine.address}:${job.target.port}, ` +
      'and its user must be able to create a subscription. Or skip reverse replication with --one-way.';
    throw new MigrationRefused(`The ${reader.side} could not replicate ${database} from the ${writer.side} afterwards. ${error.message}\n${reader.side === 'source' ? needs : ''}`.trim());
  }
};

export const drain = async (job: Job, from: Side, timeoutMs: number): Promise<string> => {
  const drainOne = async (pair: Pair): Promise<string> => {
    const { writer, reader } = pair;
    await refuseIfInUse(job, writer);
    // The sender and the apply worker go on meanwhile.
    await refuseIfDefinitionsDiffer(pair);
    const position = await waitUntilApplied(pair, timeoutMs);
    await copySequences(writer, reader);
    await refuseIfInUse(job, writer);
    return position;
  };
  const positions = await inEachPair(job, from, drainOne, { isUnprivileged: true });
  return positions.map((position, at) => (positions.length > 1 ? `${job.source.databases[at]} ${position}` : position)).join(', ');
};

/** Its commit also waits for the reader's synchronous replicas, which then have all that was applied. */
export const copySequences = async (writer: Link, reader: Link): Promise<void> => {
  const sequences = await writer.rows(
    `select n.nspname as schema, c.relname as name, pg_sequence_last_value(c.oid)::text as value from ${RELATIONS} and relkind = 'S'`,
    { schema: NAME, name: NAME, value: z.string().nullable() },
  );
  const values = sequences.flatMap((each) => (each.value === null ? [] : { name: quotedName(each), value: each.value, isCalled: true }));
  // For one that was not used since it was created or restarted, the function does not say where it begins.
  const unused = sequences.flatMap((each) => (each.value === null ? `select ${quoteLiteral(quotedName(each))} as name, last_value::text as value, is_called as "isCalled" from ${quotedName(each)}` : []));
  for (let at = 0; at < unused.length; at += 100) values.push(...(await writer.rows(unused.slice(at, at + 100).join(' union all '), { name: z.string(), value: z.string(), isCalled: z.boolean() })));
  await reader.run(
    plpgsql(`
begin
  perform setval(name::regclass, value, "isCalled") from json_to_recordset(${quoteLiteral(JSON.stringify(values))}) as each(name text, value bigint, "isCalled" bool);
  perform set_config('synchronous_commit', 'on', true), pg_logical_emit_message(true, 'holdfast', '');
end`),
  );
};

export const turn = async (job: Job, writer: Side, replicate: boolean): Promise<void> => {
  await inEachPair(job, writer, async (pair) => {
    const slot = slotOf(job, pair.database);
    const [isRunning] = await Promise.all([isSubscribed(job, pair.database, pair.reader), unsubscribe(job, pair.database, pair.writer)]);
    if (replicate && !isRunning) await startReplication(pair);
    await dropSlots(job, pair.reader, `${slot}(_next)?`);
    if (!replicate || isRunning) await dropSlots(job, pair.writer, `${slot}_next`);
    if (writer === 'source') await admitReaders(job, pair.reader);
  });
};

/** An advanced slot is written to disk only at the next checkpoint, and after a crash it would send the other side its own changes. A copy is written at once. */
export const startReplication = async (pair: Pair, stageAgain = stage): Promise<void> => {
  const { job, database, writer, reader } = pair;
  const slot = slotOf(job, database);
  const [slots, subscriptions] = await Promise.all([
    writer.texts(`select slot_name from pg_replication_slots where slot_name in ('${slot}', '${slot}_next') and wal_status <> 'lost' and confirmed_flush_lsn is not null`),
    reader.texts(`select subname from ${subscriptionOf(job, database)}`),
  ]);
  if (!slots.includes(`${slot}_next`) || subscriptions.length === 0) await stageAgain(pair);
  await dropSlots(job, writer, slot);
  await writer.run(`select end_lsn from pg_replication_slot_advance('${slot}_next', '${await flush(writer)}')`);
  await writer.run(`select slot_name from pg_copy_logical_replication_slot('${slot}_next', '${slot}')`);
  await allEnded([enable(pair), dropSlots(job, writer, `${slot}_next`)]);
};

const ANSWER_TIMEOUT_MS = 5_000;
const LOG_LINES = 300;
const MESSAGES_MAX = 10;
/** An apply worker that keeps failing is started every 2 s, and is connected for a moment each time. */
const RECENT_MS = 4_000;

/** How replication fares. It changes nothing. */
export const observe = async (job: Job, writer: Side): Promise<ReplicationReading> => {
  const [readings, messages] = await Promise.all([
    inEachPair(job, writer, read, { timeoutMs: ANSWER_TIMEOUT_MS }).catch((error: unknown): Reading[] => {
      if (!(error instanceof SideFailed)) throw error;
      return [{ problem: `The ${error.side} cannot be queried: ${error.reason}\nReplication resumes automatically once both servers are up and connected.` }];
    }),
    applyErrors(job).catch((error: unknown): EngineMessage[] => [{ at: new Date().toISOString(), side: 'target', level: 'warning', text: `The server's log cannot be read: ${String(error)}` }]),
  ]);
  const recent = messages.findLast(({ at, level }) => level === 'error' && Date.parse(at) > Date.now() - RECENT_MS);
  const failing = writer === 'source' && recent && readings.some(({ lagBytes }) => lagBytes !== 0) ? `The target's apply worker failed and is retrying: ${recent.text}` : undefined;
  const problem = [readings.find((each) => each.problem !== undefined)?.problem, failing].filter(Boolean).join('\n');
  const [slowest] = readings.toSorted((one, other) => (other.lagBytes ?? Number.MAX_VALUE) - (one.lagBytes ?? Number.MAX_VALUE));
  return { ...slowest, ...(problem === '' ? {} : { problem }), messages };
};

type Reading = Omit<ReplicationReading, 'messages'>;

const SLOT = { isActive: z.boolean(), isLost: z.boolean(), lagBytes: z.number(), lagMs: z.number().nullable(), kept: z.number(), limit: z.number() };

const read = async (pair: Pair): Promise<Reading> => {
  const { job, database, writer, reader } = pair;
  const [[slot], subscriber] = await Promise.all([
    writer.rows(
      `select active as "isActive", wal_status is not distinct from 'lost' as "isLost", greatest(pg_current_wal_lsn() - confirmed_flush_lsn, 0) as "lagBytes",
         round(extract(epoch from replay_lag) * 1000) as "lagMs", ${RETAINED_WAL}
       from pg_replication_slots left join pg_stat_replication on pid = active_pid where slot_name = '${slotOf(job, database)}'`,
      SLOT,
    ),
    reader.row(`select ${IS_CLOSED} as "isClosed", exists (select from ${subscriptionOf(job, database)} and subenabled) as "isEnabled",
      exists (select from pg_replication_slots where slot_name ~ '^${slotOf(job, database)}(_next)?$') as "hasSlot"`, { isClosed: z.boolean(), isEnabled: z.boolean(), hasSlot: z.boolean() }),
  ]);
  const remedy = writer.side === 'source' ? 'Cancel the migration, and start it again.' : 'A roll-back is no longer possible: finish the migration.';
  if (!slot || slot.isLost) {
    return { problem: `The ${writer.side} no longer retains changes to ${database}: its replication slot is ${slot ? 'past max_slot_wal_keep_size' : 'gone'}. ${remedy}` };
  }
  const unreplicated = subscriber.isEnabled ? await unreplicatedTables(pair) : [];
  const problem = [
    !subscriber.isEnabled && `The ${reader.side} has no enabled subscription ${slotOf(job, database)} in ${database}. If it was disabled by hand, enable it. Otherwise a hand-over was left half done. ${remedy}`,
    !subscriber.isClosed && `The database ${database} was opened to clients on the ${reader.side}, so both sides may take writes. Compare them first.`,
    !slot.isActive && `The ${reader.side} is not receiving changes to ${database}: it cannot connect, or cannot apply one. Check its server log.`,
    unreplicated.length > 0 && `${inWords(unreplicated)} of ${database} did not exist when replication began, and will not be replicated.`,
    subscriber.hasSlot && `A hand-over has left a replication slot on the ${reader.side}, which retains WAL there. Compare the rows, which removes it.`,
  ].find((each) => each !== false);
  const lagMs = slot.lagBytes === 0 ? 0 : slot.lagMs;
  return {
    ...(problem === undefined ? {} : { problem }),
    lagBytes: slot.lagBytes,
    ...(lagMs === null ? {} : { lagMs }),
    retention: retentionInWords(writer.side, reader.side, slot),
  };
};

/** A line as log_line_prefix begins it. Only clients have a user and a database there. */
const LOG_LINE = /(\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d\.\d+) UTC \[(\d+)\] (?:\S+@\S* )?([A-Z]+): +(.*)/;

/** The latest errors of the migration's processes in the target's log, each with its detail. The source's log cannot be read. */
export const applyErrors = async (job: Job): Promise<EngineMessage[]> => {
  const lines = await job.target.machine.serviceLog(SERVICE, LOG_LINES);
  const entries: { at: string; pid: string; level: string; text: string }[] = [];
  for (const line of lines) {
    const [, day, time, pid, level = '', text = ''] = LOG_LINE.exec(line) ?? [];
    const last = entries.at(-1);
    if (pid !== undefined && !['DETAIL', 'HINT', 'CONTEXT'].includes(level)) entries.push({ at: `${day}T${time}Z`, pid, level, text });
    else if (last) last.text += `\n${pid === undefined ? line.trim() : `${level}: ${text}`}`;
  }
  const workers = new Set(entries.flatMap(({ pid, text }) => (text.includes(`worker for subscription "${nameOf(job)}_`) ? pid : [])));
  return entries
    .filter(({ pid, level }) => workers.has(pid) && level === 'ERROR')
    .slice(-MESSAGES_MAX)
    .map(({ at, text }) => ({ at, side: 'target', level: 'error', text: withoutPasswords(job, text).slice(0, 4_000) }));
};
