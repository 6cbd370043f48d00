// Changing the side that takes writes. As in a migration, the opposite direction is staged beforehand: a subscription without a slot, and a spare slot.
import { z } from 'zod';
import { MigrationRefused, type Side } from '@holdfast/domain';
import { allEnded, waitFor } from '@holdfast/infra/waiting';
import { majorOf } from '../layout.js';
import { inWords } from '../migration/catalog.js';
import { type Link, LONG_STATEMENT_MS, nameOf, onSide, otherThan, slotOf, sourceConninfo, textArray, withLinks } from '../migration/links.js';
import {
  applyErrors,
  CATCH_UP_MS,
  copySequences,
  dropSlots,
  isSubscribed,
  type Pair,
  publish,
  SENDER_TIMEOUT,
  startReplication,
  unsubscribe,
  waitUntilApplied,
  withPair,
} from '../migration/replication.js';
import { quoteLiteral } from '../sql.js';
import { carrySearchPaths, refreshViews, refuseIfDifferent, refuseLargeObjects, withoutValues } from './contents.js';
import { carryExtensionData } from './extension-data.js';
import { carryGlobals } from './globals.js';
import { PRIMARY, type Servers, towards, type Upgrade, withDatabases, withServers } from './job.js';
import { endClients, fence, readState, stateTable, USER_DATABASES } from './state.js';

/**
 * Creates a disabled subscription without a slot. Applying a row can run users' functions, so its owner is no superuser. Versions before 16 demand one
 * only at the moment when the owner is set.
 */
export const subscribe = async (job: Upgrade, { database, reader }: Pair): Promise<void> => {
  const [name, owner, inward] = [slotOf(job, database), nameOf(job), towards(job, reader.side)];
  const options = ['enabled = false', 'create_slot = false', 'slot_name = none', 'copy_data = false', 'streaming = off'];
  if (majorOf(inward.target.engineVersion) >= 16) {
    const isForced = (await reader.texts('select oid from pg_class where relforcerowsecurity limit 1')).length > 0;
    options.push(`run_as_owner = ${isForced}`, 'password_required = false');
  }
  const connection = sourceConninfo(inward, database, {}, [SENDER_TIMEOUT, 'datestyle=ISO', 'intervalstyle=postgres', 'extra_float_digits=3']);
  await unsubscribe(job, database, reader);
  await reader.run(`create subscription ${name} connection ${quoteLiteral(connection)} publication ${owner} with (${options.join(',')});
    alter role ${owner} superuser; alter subscription ${name} owner to ${owner}; alter role ${owner} nosuperuser`);
};

const stage = async (job: Upgrade, pair: Pair): Promise<void> => {
  const { database, writer } = pair;
  await dropSlots(job, writer, `${slotOf(job, database)}(_next)?`);
  if ((await writer.texts(`select oid from pg_publication where pubname = '${nameOf(job)}'`)).length === 0) await publish(job, writer);
  await subscribe(job, pair);
  await writer.run(`select slot_name from pg_create_logical_replication_slot('${slotOf(job, database)}_next', 'pgoutput')`);
};

const reversed = (pair: Pair): Pair => ({ ...pair, writer: pair.reader, reader: pair.writer });

const withPairs = <T>(job: Upgrade, from: Side, timeoutMs: number, work: (pairs: Pair[]) => Promise<T>): Promise<T> => {
  const { databases } = job.source;
  const openers = databases.flatMap((database) => [from, otherThan(from)].map((side) => onSide(job, side, database, { timeoutMs })));
  if (openers.length === 0) return work([]);
  return withLinks(openers, (links) =>
    work(databases.map((database, at) => ({ job, database, writer: links[2 * at] as Link, reader: links[2 * at + 1] as Link }))),
  );
};

interface Sides {
  readonly job: Upgrade;
  readonly isDrained: boolean;
  readonly isReaderOpen: boolean;
}

const readSides = async (job: Upgrade, { writer, reader }: Servers): Promise<Sides> => {
  const [own, other] = await Promise.all([readState(job, writer), readState(job, reader)]);
  return { job: withDatabases(job, own.databases), isDrained: own.isDrained, isReaderOpen: !other.isFenced };
};

const wasOpened = ({ reader }: Servers): Error =>
  new MigrationRefused(`The ${PRIMARY[reader.side]} has been opened to clients, and may have writes of its own. Finish the upgrade on the side that serves.`);

const refuseIfIncomplete = async (job: Upgrade, { writer, reader }: Servers): Promise<void> => {
  const [names, followed] = await Promise.all([
    writer.rows(`select datname as name, array(select slot_name from pg_replication_slots where database = datname) as slots from ${USER_DATABASES}`, {
      name: z.string(),
      slots: z.array(z.string()),
    }),
    reader.texts('select subname from pg_subscription where subenabled'),
  ]);
  const { databases } = job.source;
  const changed = [
    ...names.map(({ name }) => name).filter((name) => !databases.includes(name)),
    ...databases.filter((name) => !names.some((each) => each.name === name)),
  ];
  if (changed.length > 0) {
    throw new MigrationRefused(`These databases were created, renamed or dropped during the upgrade: ${inWords(changed)}. Undo that, and try again.`);
  }
  const cut = names.flatMap(({ name, slots }) => ([slots, followed].every((list) => list.includes(slotOf(job, name))) ? [] : name));
  if (cut.length > 0) throw new MigrationRefused(`The ${PRIMARY[reader.side]} no longer replicates ${inWords(cut)}, so a switch would lose writes.`);
};

/** Synchronous commits would wait for a replica that lags, and its readers would see old rows. */
export const awaitReplicas = async (job: Upgrade, server: Link, onProgress?: () => void): Promise<void> => {
  const [position] = await server.texts('select pg_current_wal_flush_lsn()');
  let [late, seen] = [[] as string[], ''];
  const look = async (): Promise<true | undefined> => {
    late = await server.texts(`select unnest(${textArray(job.replicas.map(({ name }) => name))})
      except select application_name from pg_stat_replication where replay_lsn >= '${position}'`);
    return late.length === 0 || undefined;
  };
  const hasProgressed = async (): Promise<boolean> => {
    const before = seen;
    seen = (await server.texts(`select coalesce(replay_lsn, '0/0') from pg_stat_replication where application_name = any(${textArray(late)})`)).join();
    onProgress?.();
    return seen !== before;
  };
  const onTimeout = (): Error => new MigrationRefused(`${inWords(late)} did not catch up with the ${PRIMARY[server.side]}. Check the node's log.`);
  await waitFor(look, { timeoutMs: CATCH_UP_MS, intervalMs: 50, signal: job.signal, onTimeout, hasProgressed });
};

/** Says why the reader is behind, if its log does. */
const awaitReader = (job: Upgrade, pair: Pair): Promise<string> =>
  waitUntilApplied(pair, CATCH_UP_MS).catch(async (error: unknown) => {
    const inward = towards(job, pair.reader.side);
    const last = error instanceof MigrationRefused && (await applyErrors(inward)).findLast(({ at }) => Date.parse(at) > Date.now() - CATCH_UP_MS);
    if (!last) throw error;
    throw new MigrationRefused(`${error.message} Its last error: ${withoutValues(last.text)}. See ./holdfast nodes logs ${inward.target.name}`);
  });

export const prepare = (given: Upgrade, from: Side, reverse: boolean): Promise<void> =>
  withServers(given, from, async (servers) => {
    const { job, isDrained, isReaderOpen } = await readSides(given, servers);
    if (isDrained) return;
    if (isReaderOpen) throw wasOpened(servers);
    await refuseIfIncomplete(job, servers);
    await carryGlobals(job, servers);
    await withPairs(job, from, LONG_STATEMENT_MS, async (pairs) => {
      for (const pair of pairs) {
        await refuseLargeObjects(pair);
        await carrySearchPaths(pair);
        await awaitReader(job, pair);
        await refreshViews(pair);
        await refuseIfDifferent(pair);
      }
      // A roll-back must not depend on the old replicas.
      if (from === 'source') await awaitReplicas(job, servers.reader);
      // Late, because the hand-over reads all WAL since.
      for (const pair of reverse ? pairs : []) await stage(job, reversed(pair));
      await allEnded(pairs.map((pair) => waitUntilApplied(pair, CATCH_UP_MS)));
    });
  });

const drain = async (job: Upgrade, servers: Servers, pairs: readonly Pair[], timeoutMs: number): Promise<void> => {
  const { writer } = servers;
  await writer.run(fence(job));
  await writer.run(endClients(job));
  const drainServer = async (): Promise<void> => {
    const prepared = await writer.texts('select gid from pg_prepared_xacts');
    if (prepared.length > 0) throw new MigrationRefused(`A switch would lose the prepared transactions ${inWords(prepared)}. End them, and try again.`);
    await refuseIfIncomplete(job, servers);
    await carryGlobals(job, servers);
  };
  const drainDatabase = async (pair: Pair): Promise<void> => {
    await refuseLargeObjects(pair);
    await carrySearchPaths(pair);
    await waitUntilApplied(pair, timeoutMs);
    await copySequences(pair.writer, pair.reader);
  };
  await allEnded([drainServer(), ...pairs.map(drainDatabase)]);
  // After the roles, which pg_cron's jobs name.
  await allEnded(pairs.map((pair) => carryExtensionData(pair, timeoutMs)));
  await writer.run(`update ${stateTable(job)} set drained = true`);
};

/** Ends replication into the pair's writer. With `start`, both sides must be fenced and alike, unless replication from the writer runs already. */
const turn = async (job: Upgrade, pair: Pair, start: boolean): Promise<void> => {
  const { database, writer, reader } = pair;
  const [isRunning] = await Promise.all([isSubscribed(job, database, reader), unsubscribe(job, database, writer)]);
  await allEnded([
    start && !isRunning ? startReplication(pair, (each) => stage(job, each)) : dropSlots(job, writer, `${slotOf(job, database)}_next`),
    dropSlots(job, reader, `${slotOf(job, database)}(_next)?`),
  ]);
};

export const handOver = (given: Upgrade, from: Side, reverse: boolean, timeoutMs: number): Promise<void> => {
  const work = async (servers: Servers): Promise<void> => {
    const { job, isDrained, isReaderOpen } = await readSides(given, servers);
    if (isReaderOpen && isDrained) return;
    if (isReaderOpen) throw wasOpened(servers);
    await withPairs(job, from, timeoutMs, async (pairs) => {
      if (!isDrained) await drain(job, servers, pairs, timeoutMs);
      await allEnded(pairs.map((pair) => turn(job, reversed(pair), reverse)));
    });
  };
  return withServers(given, from, work, { timeoutMs });
};

export const takeBack = (given: Upgrade, from: Side): Promise<void> =>
  withServers(given, from, async (servers) => {
    const { job, isDrained, isReaderOpen } = await readSides(given, servers);
    if (isReaderOpen) throw wasOpened(servers);
    const existing = await servers.writer.texts(`select datname from ${USER_DATABASES}`);
    for (const database of job.source.databases.filter((name) => existing.includes(name))) {
      await withPair(job, database, from, async (pair) => {
        // A missing synchronous replica may be why the switch is undone.
        for (const link of [pair.writer, pair.reader]) await link.run('set synchronous_commit = local');
        await turn(job, pair, isDrained);
      });
    }
    await servers.writer.run(`set synchronous_commit = local; update ${stateTable(job)} set drained = false`);
  });
