import { setTimeout as delay } from 'node:timers/promises';
import type { EngineCredentials, EngineNode, PasswordLogin, ServerAddress, SlotKeeper, SlotReading, SlotServers, SlotTending } from '@holdfast/domain';
import { DAY_MS } from '@holdfast/domain/grammar';
import { slotNameOf } from '../layout.js';
import { isInRecovery } from '../server.js';
import { errorCode, quoteIdentifier, quoteLiteral, SQLSTATE, withReplicationSession, withSession, type Session } from '../sql.js';
import { awaitedSlots, awaitSlots, physicalSlots } from './awaited-replicas.js';
import { CAPTURE_ROLES, endSessions } from './consumers.js';
import { lockOutImpostors } from './impostors.js';
import { type ConsumerPositions, hasRecord, recordConsumersAhead, updateRecord } from './slot-record.js';
import { BRIEFLY, judgeSlots, slotsOnPrimary, slotsOnReplica, slotsOnReplicas, whyLostOn, type PrimarySlot, type ReplicaSlots } from './slot-status.js';

/** Consumers wait this long for a replica that does not stream. By then a failover needs consent to choose it, since it has stopped following. */
const ABSENCE_MS = 30_000;
const HURRY_INTERVAL_MS = 4_000;
/** Within the deadline of a switchover's preflight. */
const READY_TIMEOUT_MS = 20_000;
const READY_INTERVAL_MS = 1_000;
/** The last two: feature_not_supported, object_not_in_prerequisite_state. */
const NOT_ALTERABLE = [SQLSTATE.undefinedObject, SQLSTATE.objectInUse, '0A000', '55000'];

/** Tends the slots of one cluster. A new one waits longer for absent replicas, and does not know how far consumers had read on a former primary. */
export class Tending implements SlotTending {
  private primaryName = '';
  /** By physical slot. The server's `inactive_since` starts over whenever a broken replica tries to connect. */
  private readonly absentSince = new Map<string, number>();
  private positions: ConsumerPositions | undefined;
  private hurriedAt = -Infinity;

  constructor(private readonly absenceMs = ABSENCE_MS) {}

  tend({ primary, replicas }: SlotServers, superuser: PasswordLogin): Promise<readonly SlotReading[] | undefined> {
    if (primary.name !== this.primaryName) this.absentSince.clear();
    this.primaryName = primary.name;
    const work = async (session: Session): Promise<SlotReading[] | undefined> => {
      if ((await isInRecovery(session)) || !(await hasRecord(session))) return undefined;
      await lockOutImpostors(session, primary.name, replicas);
      await this.awaitStreaming(session, replicas);
      await updateRecord(session);
      this.positions = await recordConsumersAhead(session, this.positions);
      const slots = await slotsOnPrimary(session);
      for (const slot of slots) {
        if (slot.isFailover === false && !slot.isInvalid && (replicas.length > 0 || !slot.isActive)) await markForFailover(primary, session, slot, superuser);
      }
      const copies = await slotsOnReplicas(slots.length === 0 ? [] : replicas, superuser);
      if (performance.now() - this.hurriedAt > HURRY_INTERVAL_MS && (await hurry(session, slots, copies, superuser))) this.hurriedAt = performance.now();
      return (await judgeSlots(session, copies)).map(({ name, retainedPercent, isActive, isLost, isUnprotected, problem, usedAt }) => ({
        name,
        retainedPercent,
        readyOn: copies.flatMap(({ server, copies: own }) => (own.get(name) === 'ready' ? server.name : [])),
        ...(problem !== undefined && isLost && { whyLost: problem }),
        ...(problem !== undefined && !isLost && isUnprotected && { whyUnprotected: problem }),
        ...(usedAt !== undefined && !isActive && Date.now() - Date.parse(usedAt) > DAY_MS && { unusedSince: usedAt }),
      }));
    };
    return withSession(primary, superuser, work, BRIEFLY);
  }

  /** Awaits each replica as soon as it streams, and until it has been absent for too long. */
  private async awaitStreaming(session: Session, replicas: readonly ServerAddress[]): Promise<void> {
    if ((await session.query(`select from pg_settings where name = 'synchronized_standby_slots'`)).length === 0) return;
    const physical = await session.query<{ name: string; isStreaming: boolean | null }>(
      `select slot_name as name, state = 'streaming' and application_name !~ '^pg_basebackup' and usename not in ${CAPTURE_ROLES} as "isStreaming"
       from pg_replication_slots left join pg_stat_replication on pid = active_pid where slot_type = 'physical' and wal_status <> 'lost'`,
    );
    const before = await awaitedSlots(session);
    const now = performance.now();
    const awaited = physical.filter(({ name, isStreaming }) => {
      if (isStreaming === true || !before.includes(name)) this.absentSince.delete(name);
      else if (!this.absentSince.has(name)) this.absentSince.set(name, now);
      if (before.includes(name)) return now - (this.absentSince.get(name) ?? now) < this.absenceMs;
      return isStreaming === true && replicas.some((replica) => slotNameOf(replica.name) === name);
    });
    await awaitSlots(
      session,
      awaited.map(({ name }) => name),
    );
  }
}

/**
 * Sets the option `failover`, which many tools do not know. The command waits until the slot is free, so a streaming consumer is disconnected once.
 * A slot that an SQL function is reading is left for the next round.
 */
const markForFailover = async (primary: ServerAddress, session: Session, { name, isActive }: PrimarySlot, superuser: PasswordLogin): Promise<void> => {
  const isStreamer = `usename in ${CAPTURE_ROLES} and pid in (
    select pid from pg_replication_slots as slot join pg_stat_replication on pid = active_pid
    where slot_name = ${quoteLiteral(name)} and not slot.failover and state <> 'startup')`;
  if (isActive && (await session.query(`select from pg_stat_activity where ${isStreamer}`)).length === 0) return;
  const alter = async (other: Session): Promise<void> => {
    await Promise.all([other.query(`ALTER_REPLICATION_SLOT ${quoteIdentifier(name)} (FAILOVER true)`), endSessions(primary.name, session, isStreamer)]);
  };
  try {
    await withReplicationSession(primary, superuser, alter, BRIEFLY);
  } catch (error) {
    // The slot was dropped meanwhile, or is reported as unprotected. It must not keep the others from being tended.
    if (!NOT_ALTERABLE.includes(errorCode(error))) throw error;
  }
};

/**
 * Speeds up copies that are not ready, and reports whether there were any. A copy becomes ready when the consumer has passed a record of the running
 * transactions, which is otherwise written every 15 s. The replica's worker sleeps for up to 30 s, and a reload wakes it.
 */
const hurry = async (session: Session, slots: readonly PrimarySlot[], replicas: readonly ReplicaSlots[], superuser: PasswordLogin): Promise<boolean> => {
  const isWaiting = ({ isSynchronizing, copies }: ReplicaSlots): boolean =>
    isSynchronizing &&
    slots.some(({ name, isFailover, isInvalid, isActive }) => isFailover && !isInvalid && (!copies.has(name) || (isActive && copies.get(name) === 'pending')));
  const waiting = replicas.filter(isWaiting);
  if (waiting.length === 0) return false;
  await session.query('select pg_log_standby_snapshot()');
  await Promise.all(waiting.map(({ server }) => withSession(server, superuser, (other) => other.query('select pg_reload_conf()'), BRIEFLY)));
  return true;
};

/** With the primary as the candidate, names only the slots that every switchover loses. */
const lostBySwitchover = (primary: EngineNode, candidate: EngineNode, { superuser }: EngineCredentials): Promise<readonly string[]> =>
  withSession(primary, superuser, async (session) => {
    if (await hasRecord(session)) await updateRecord(session);
    const physical = (await physicalSlots(primary, session, 'users')).map((name) => `${name}: A physical slot exists only on its own node.`);
    for (const deadline = performance.now() + READY_TIMEOUT_MS; ; await delay(READY_INTERVAL_MS)) {
      const slots = (await slotsOnPrimary(session)).filter(({ isInvalid }) => !isInvalid);
      const replica = await slotsOnReplica(candidate, superuser);
      const atRisk = slots.filter((slot) => (candidate.name === primary.name ? slot.isFailover === null : whyLostOn(slot, replica) !== undefined));
      // The watcher is about to mark a slot that lacks the option.
      const mayChange = (await hurry(session, atRisk, [replica], superuser)) || atRisk.some(({ isFailover }) => isFailover === false);
      if (!mayChange || performance.now() > deadline) return [...atRisk.map((slot) => `${slot.name}: ${whyLostOn(slot, replica)}`), ...physical];
    }
  });

export const POSTGRESQL_SLOTS: SlotKeeper = { begin: (absenceMs) => new Tending(absenceMs), lostBySwitchover };
