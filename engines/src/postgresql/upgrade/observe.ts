import { z } from 'zod';
import { type EngineMessage, MachineUnreachable, messageOf, MigrationRefused, type ReplicationReading, type Side } from '@holdfast/domain';
import { RETAINED_WAL, retentionInWords } from '../retained-wal.js';
import { otherThan, SideFailed, slotOf } from '../migration/links.js';
import { applyErrors, withPair } from '../migration/replication.js';
import { carrySearchPaths } from './contents.js';
import { PRIMARY, reworded, type Servers, towards, type Upgrade, withDatabases, withServers } from './job.js';
import { readState, USER_DATABASES } from './state.js';

const ANSWER_TIMEOUT_MS = 5_000;
const SLOT = { name: z.string(), isActive: z.boolean(), lagBytes: z.number(), lagMs: z.number().nullable(), kept: z.number(), limit: z.number() };

const read = async (job: Upgrade, { writer, reader }: Servers): Promise<Omit<ReplicationReading, 'messages'>> => {
  const [from, to] = [PRIMARY[writer.side], PRIMARY[reader.side]];
  const { databases, isFenced } = await readState(job, reader);
  const slots = await writer.rows(
    `select slot_name as name, active as "isActive", greatest(pg_current_wal_lsn() - confirmed_flush_lsn, 0) as "lagBytes",
       round(extract(epoch from replay_lag) * 1000) as "lagMs", ${RETAINED_WAL}
     from pg_replication_slots left join pg_stat_replication on pid = active_pid
     where slot_name ~ '${job.id}_[0-9]+$' and wal_status <> 'lost' order by 3 desc`,
    SLOT,
  );
  const problems = (await writer.texts(`select datname from ${USER_DATABASES}`)).flatMap((database) => {
    if (!databases.includes(database)) return `The database ${database} was created during the upgrade, and is not replicated. Drop it before a switch.`;
    const slot = slots.find(({ name }) => name === slotOf(withDatabases(job, databases), database));
    if (!slot) return `The ${from} no longer retains changes to ${database}: its slot is gone, or past max_slot_wal_keep_size. A switch would lose writes.`;
    return slot.isActive ? [] : `The ${to} is not receiving changes to ${database}: it cannot connect, or cannot apply one.`;
  });
  // Users cannot connect to the standby side, so their cure is carried there.
  const stalled = databases.filter((database) => slots.some(({ name, isActive }) => !isActive && name === slotOf(withDatabases(job, databases), database)));
  for (const database of isFenced ? stalled : []) await withPair(job, database, writer.side, carrySearchPaths, { timeoutMs: ANSWER_TIMEOUT_MS });
  const [problem] = isFenced ? problems : [`The ${to} is open to clients, and no longer follows the ${from}.`];
  const [slowest] = slots;
  const lagMs = slowest?.lagBytes === 0 ? 0 : slowest?.lagMs;
  return {
    ...(problem !== undefined && { problem }),
    ...(slowest && { lagBytes: slowest.lagBytes, retention: retentionInWords(from, to, slowest) }),
    ...(lagMs != null && { lagMs }),
  };
};

/** How replication from `writer` fares. */
export const observe = async (job: Upgrade, writer: Side): Promise<ReplicationReading> => {
  const side = otherThan(writer);
  const [reading, messages] = await Promise.all([
    withServers(job, writer, (servers) => read(job, servers), { timeoutMs: ANSWER_TIMEOUT_MS }).catch((error: unknown) => {
      if (![SideFailed, MigrationRefused, MachineUnreachable].some((known) => error instanceof known)) throw error;
      return { problem: reworded(messageOf(error)) };
    }),
    applyErrors(towards(job, side)).catch((error: unknown): EngineMessage[] => [
      { at: new Date().toISOString(), side, level: 'warning', text: `The server's log cannot be read: ${messageOf(error)}` },
    ]),
  ]);
  return { ...reading, messages: messages.map((message) => ({ ...message, side })) };
};
