import {
  type MigrationJob, MigrationRefused, type Migrator, type OnTables, type ReplicationReading, type Side,
} from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { readUntil, waitFor } from '@holdfast/infra/waiting';
import { removeCopyJob } from '../../kit/migration-copy.js';
import { isClosed, positionOf } from '../info.js';
import { LAYOUT, NOBODY, replicaOf, roleOf, saveRole } from '../layout.js';
import { endClients } from '../primary.js';
import type { Server } from '../server.js';
import { messageOf, type Session } from '../session.js';
import { reopenPrimary, waitUntilOnDisk } from '../unclean-stop.js';
import { admitPeople } from '../users.js';
import { compare } from './compare.js';
import { admitAgain, copy, waitUntilLevel } from './copy.js';
import {
  admitToRelay,
  closeTarget, follows, type Link, onReplicas, prepareWayBack, readLink, relayFor, relayMessages, removeRelays, restoreSettings, startRelay, unconnected, undoWayBack, whyIncomplete,
} from './links.js';
import { mayFence, validate } from './prechecks.js';
import { ask, type Command, errorIn, INFO, isFenced, type Job, mebibytes, onTarget, otherThan, type SideState, sideStateIn, stateOf, TITLES, tryOnSource } from './sides.js';

const CATCH_UP_MS = 10_000;
/** A replica tries to connect at once, and then each second. */
const CONNECT_MS = 2_500;
const RECONNECT_POLL_MS = 200;

/**
 * Migrates by the servers' own replication, through a relay on the target's machine; see docs/reference/engines/valkey-migration.md. A side is fenced by making it a
 * replica of an address where nothing listens. It then refuses writes without a time limit, and neither expires nor evicts keys, so its offset stands still.
 */
export class RedisMigrator implements Migrator {
  readonly validate = validate;
  readonly compare = compare;
  readonly admit = admitToRelay;

  constructor(private readonly server: Server) {}

  copy(job: MigrationJob, onTables: OnTables): Promise<void> {
    return copy(this.server, job, onTables);
  }

  async observe(job: MigrationJob, writer: Side): Promise<ReplicationReading> {
    // Each promotion interrupts replication for a moment.
    const isSettled = ({ problem, states: { reader } }: Link): boolean => problem === undefined || reader.role === 'primary' || reader.linkDownSeconds > 1;
    try {
      const { states, ...reading } = await readPatiently(job, () => readLink(job, writer), isSettled, RECONNECT_POLL_MS);
      return reading;
    } catch (error) {
      job.signal.throwIfAborted();
      return { problem: messageOf(error), messages: [] };
    }
  }

  async prepare(job: MigrationJob, from: Side, { reverse }: { readonly reverse: boolean }): Promise<void> {
    const reader = await waitUntilLevel(job, from, CATCH_UP_MS);
    const [used, limit] = [reader.number('used_memory') - reader.number('mem_not_counted_for_evict'), reader.number('maxmemory')];
    // A replica ignores its limit.
    if (from === 'source' && limit > 0 && used > limit) {
      throw new MigrationRefused(`The cluster holds ${mebibytes(used)} and may hold ${mebibytes(limit)}, so it would refuse writes or evict keys. Migrate to a cluster with more memory.`);
    }
    if (limit > 0 && used > limit && reader.info.get('maxmemory_policy') === 'noeviction') {
      throw new MigrationRefused(`The source holds ${mebibytes(used)} and may hold ${mebibytes(limit)}, so it would refuse writes. Raise its maxmemory.`);
    }
    if (from === 'source') await waitUntilOnDisk(job.target, job.credentials, job.signal);
    if (reverse) await (from === 'source' ? prepareWayBack(job) : startRelay(job, 'target'));
  }

  async fence(job: MigrationJob, side: Side): Promise<void> {
    const state = await stateOf(job, side);
    if (follows(job, side, state)) return;
    if (side === 'source') return fenceSource(job, state);
    if (state.isMigrating) return;
    // With this role, the starter keeps the node from replacing its replicas' data after a power failure.
    await saveRole(job.target, { role: 'fenced', position: positionOf(state) });
    await onTarget(job, async (session) => {
      await session.ask(...replicaOf(NOBODY));
      await endClients(session);
    });
  }

  async drain(job: MigrationJob, from: Side, timeoutMs: number): Promise<string> {
    const to = otherThan(from);
    let seen = '';
    const look = async (): Promise<string | undefined> => {
      const [fenced, other] = await Promise.all([stateOf(job, from), stateOf(job, to)]);
      if (!isFenced(fenced) || fenced.info.get('slave_read_only') === '0') throw new MigrationRefused(`${TITLES[from]} still accepts writes despite the fence. Find out who changed its role or replica-read-only.`);
      seen = `It is at ${positionOf(other)}, and the fenced side at ${positionOf(fenced)}.`;
      if (other.role !== 'replica' || other.loading || positionOf(other) !== positionOf(fenced)) return undefined;
      const incomplete = await whyIncomplete(job, to, other);
      if (incomplete !== undefined) throw new MigrationRefused(incomplete);
      return positionOf(fenced);
    };
    return waitFor(look, { timeoutMs, signal: job.signal, onTimeout: () => new MigrationRefused(`${TITLES[to]} has not received all writes in ${timeoutMs} ms. ${seen} Try again when the lag is lower.`) });
  }

  /** Both sides stay replicas, so neither can leave the common history before `open`, and turning back never needs a full copy. */
  async turn(job: MigrationJob, writer: Side, { replicate }: { readonly replicate: boolean }): Promise<void> {
    const reader = otherThan(writer);
    const mustEnd = follows(job, writer, await stateOf(job, writer));
    if (!mustEnd && follows(job, reader, await stateOf(job, reader))) return;
    // Both are fenced and have the same data, so the order does not matter.
    const changes = await Promise.allSettled([mustEnd && point(job, writer, 'nobody'), replicate ? point(job, reader, 'relay') : reader === 'target' && point(job, reader, 'nobody')]);
    for (const change of changes) if (change.status === 'rejected') throw change.reason;
    // Only the way back crosses a network that has not been tried yet.
    if (!replicate || reader === 'target' || (await readPatiently(job, () => stateOf(job, reader), ({ linkUp }) => linkUp)).linkUp) return;
    const refusal = (await relayMessages(job, reader)).at(-1);
    throw new MigrationRefused(refusal?.level === 'error' ? refusal.text : unconnected(job, reader));
  }

  async open(job: MigrationJob, side: Side): Promise<{ readonly notice: string } | void> {
    if (side === 'source') return openSource(job);
    const notice = await this.openTarget(job);
    return notice === undefined ? undefined : { notice };
  }

  async cleanUp(job: MigrationJob, side: Side): Promise<void> {
    if (side === 'source') {
      const [state, undo] = await Promise.all([stateOf(job, side), undoWayBack(job)]);
      const commands = [...(follows(job, side, state) ? [replicaOf(NOBODY)] : []), ...undo];
      if (commands.length > 0) await changeSource(job, commands);
      return;
    }
    await removeCopyJob(job.target.machine);
    if ((await roleOf(job.target))?.role === 'migrating') await closeTarget(job, 'nobody');
    await onTarget(job, (session) => restoreSettings(job, session));
    await removeRelays(job, job.target);
    await onReplicas(job, 'remove the relays and their account', (replica) => removeRelays(job, replica));
  }

  async filledTables(job: MigrationJob, side: Side): Promise<readonly string[]> {
    return [...(await stateOf(job, side)).keys].flatMap(([database, count]) => (count > 0 ? `db${database}` : []));
  }

  async erase(job: MigrationJob): Promise<void> {
    const { target, credentials } = job;
    if ((await readIfThere(target.machine, LAYOUT.migrated)) !== job.id) return void (await this.openTarget(job));
    await admitPeople(target, credentials, false);
    await this.openTarget(job);
    await ask(job, 'target', [['FLUSHALL', 'ASYNC'], ['FUNCTION', 'FLUSH']]);
    await admitAgain(job);
    // The append-only file still holds the data.
    await onTarget(job, (session) => session.ask('BGREWRITEAOF')).catch((error: unknown) => {
      if (!messageOf(error).includes('already in progress')) throw error;
    });
    await onReplicas(job, 'remove the copy marker', ({ machine }) => machine.removePath(LAYOUT.migrated));
    await target.machine.removePath(LAYOUT.migrated);
  }

  /** Returns, and logs, why it refuses writes all the same. That is no error: clients must be routed to it, and a repair needs the cluster's lock. */
  private openTarget(job: Job): Promise<string | undefined> {
    return onTarget(job, (session) => this.openIn(session, job));
  }

  /** In one session, because clients are waiting. */
  private async openIn(session: Session, job: Job, mayReopen = true): Promise<string | undefined> {
    const { target, replicas, credentials, signal } = job;
    const read = async (): Promise<SideState> => sideStateIn(await session.text(...INFO));
    const [before, mayLackWrites] = await Promise.all([read(), isClosed(session)]);
    if (before.loading) throw new Error(`${target.name} is loading its data, and cannot be opened until that finishes.`);
    if (mayLackWrites && mayReopen) {
      await reopenPrimary(this.server, target, replicas, credentials, { signal, withoutSilent: false });
      // That can take longer than a session may be idle.
      return onTarget(job, (next) => this.openIn(next, job, false));
    }
    // The file comes first: if the server restarted as a replica after it had taken writes, a full copy would replace them.
    await saveRole(target, { role: 'primary' });
    await session.ask(...replicaOf(undefined));
    await session.ask('CONFIG', 'SET', 'replica-announced', 'yes');
    await restoreSettings(job, session);
    if (!before.minReplicasToWrite) return undefined;
    const setting = await session.ask('CONFIG', 'GET', 'min-replicas-to-write');
    const required = Number((setting as string[])[1]);
    const connected = (state: SideState): number => state.number('min_slaves_good_slaves');
    // The promotion has disconnected the replicas, without which a synchronous cluster refuses writes.
    const awaited = Math.max(required, before.role === 'primary' ? 0 : before.replicas.length);
    const found = connected(await readPatiently(job, read, (state) => connected(state) >= awaited));
    if (found >= required) return undefined;
    const text =
      `${target.name} refuses writes for now: the cluster is synchronous, and ${found} of the ${required} replicas that it needs are connected. ` +
      'If this persists, repair the cluster.';
    job.log({ side: 'target', level: 'warning', text });
    return text;
  }
}

/** Reads until the result is as wanted, or for as long as a replica needs to connect. Returns the last result. */
const readPatiently = <T>({ signal }: Job, read: () => Promise<T>, isWanted: (result: T) => boolean, intervalMs?: number): Promise<T> =>
  readUntil(read, isWanted, { timeoutMs: CONNECT_MS, intervalMs, signal });

const point = (job: Job, side: Side, upstream: 'relay' | 'nobody'): Promise<void> =>
  side === 'target' ? closeTarget(job, upstream) : changeSource(job, [replicaOf(upstream === 'relay' ? relayFor(job, side) : NOBODY)]);

/** Runs commands on the source, and saves its configuration, so that it keeps its role over a restart. `besides` disconnects clients, and may fail. */
const changeSource = async (job: Job, commands: readonly Command[], besides: readonly Command[] = []): Promise<void> => {
  const replies = await tryOnSource(job, [...commands, ...besides, ['CONFIG', 'REWRITE']]);
  const errors = replies.map(errorIn);
  const refused = commands.findIndex((_, at) => errors[at] !== undefined);
  if (refused >= 0) throw new Error(`The source refuses ${String(commands[refused]?.[0])}: ${errors[refused]}`);
  for (const error of new Set(errors.slice(commands.length, -1))) {
    if (error !== undefined) job.log({ side: 'source', level: 'warning', text: `The source has not disconnected its clients, so restart them: ${error}` });
  }
  const unsaved = errors.at(-1);
  if (unsaved !== undefined) job.log({ side: 'source', level: 'warning', text: `The source has not saved its role, and a restart would change it: ${unsaved}` });
};

const requireOurs = (job: Job, state: SideState): void => {
  if (state.role === 'primary' || isFenced(state) || follows(job, 'source', state)) return;
  throw new MigrationRefused('The source has become a replica of another server, perhaps by a failover. Cancel the migration, and configure it with the address of the new primary.');
};

const fenceSource = async (job: MigrationJob, state: SideState): Promise<void> => {
  requireOurs(job, state);
  if (job.method === 'offline' && !(await mayFence(job))) {
    return job.log({ side: 'source', level: 'warning', text: 'The source refuses REPLICAOF, so it is not fenced. Its clients must have been stopped.' });
  }
  // No client can write any more. They are disconnected so that they connect to the other side.
  await changeSource(job, [replicaOf(NOBODY)], ['normal', 'pubsub'].map((type) => ['CLIENT', 'KILL', 'TYPE', type, 'SKIPME', 'yes']));
};

const openSource = async (job: Job): Promise<void> => {
  const state = await stateOf(job, 'source');
  requireOurs(job, state);
  if (state.role === 'replica') await changeSource(job, [replicaOf(undefined)]);
};
