import type { BackupJob, EngineBackups, EngineCredentials, EngineNode, RestoreJob, ServerBackup } from '@holdfast/domain';
import {
  backupFor, BackupRefused, clearWorkspace, expecting, inResumedWorkspace, marked, requireResources, restoreOnce, runFor, runJobFor, startSandbox, timeOn,
  unpack, withinRoom, WORKSPACE, WORKSPACE_DATA,
} from '../kit/backup-workspace.js';
import { sizeOnDisk } from '../kit/kept-data.js';
import { fieldOf, ReplicaNotReady, WrongNodeState } from '../kit/node-errors.js';
import { once, removeReadBack } from '../kit/resumable.js';
import { waitFor } from '@holdfast/infra/waiting';
import { SOCKET_UNREACHABLE_CODES } from '@holdfast/infra/networks';
import { rangesOf, slotsIn, viewOf, whyNotAllSlots, withMembers } from './cluster-view.js';
import { dialectOf } from './dialect.js';
import { hasReached, parseInfo, positionOf, readState, stateIn } from './info.js';
import { type Flavour, LAYOUT, pathOn, roleOf, SERVICE, SINGLE_LOG } from './layout.js';
import { matchRelease, releaseOfSnapshot } from './releases.js';
import type { Server } from './server.js';
import { messageOf, type Session, withSession } from './session.js';
import { hasRunningMove } from './slot-moves.js';
import { admitPeople, furtherUsers } from './users.js';

const SNAPSHOT = 'dump.rdb';
const LOG_BASE = 'appendonlydir/appendonly.aof.1.base.rdb';
const SAVED = `${LAYOUT.data}/${SNAPSHOT}`;
/** Exists while a snapshot in the server's data directory is a backup's. A replica receives its full copy under the same name. */
const SAVING = `${WORKSPACE}/saving`;
const SAVE_TIMEOUT_MS = 6 * 60 * 60_000;
const ANSWER_TIMEOUT_MS = 60_000;
const POLL_MS = 50;
/** Allows for the allocator's overhead. */
const SANDBOX_MEMORY_RATIO = 1.25;
const DAMAGE = /Wrong RDB checksum|RDB CRC error|Internal error in RDB reading|Wrong signature trying to load/;

/** A server with an append-only file ignores dump.rdb, so the snapshot becomes the base of that file. */
/** In a file of users. One who has neither cannot log in. */
const PASSWORDS = / (?:#[\da-f]{64}|nopass)(?= |$)/gm;
const AS_APPEND_ONLY = `cd ${WORKSPACE_DATA} && rm ${LAYOUT.users} && mkdir appendonlydir && mv ${SNAPSHOT} ${LOG_BASE} &&
echo 'file appendonly.aof.1.base.rdb seq 1 type b' > appendonlydir/appendonly.aof.manifest`;
const AS_SINGLE_LOG = `cd ${WORKSPACE_DATA} && rm ${LAYOUT.users} && mv ${SNAPSHOT} ${SINGLE_LOG}`;

/** Snapshots by BGSAVE, also of shards. A client that fetched one over the network would count as a replica. */
export class RedisBackups implements EngineBackups {
  constructor(
    private readonly server: Server,
    private readonly flavour: Flavour,
    private readonly isSharded: boolean,
  ) {}

  private get engine(): string {
    return `${this.isSharded ? 'sharded ' : ''}${this.flavour.software}`;
  }

  take(job: BackupJob & { readonly prefix: string }): Promise<ServerBackup> {
    const { node, credentials } = job;
    const snapshot = async (session: Session): Promise<{ consistentAt: string; memoryBytes: string; slots?: string }> => {
      const slots = await once('slots', () => this.settledSlots(job, session));
      const saved = await once('save', () => this.save(job, session));
      if (slots !== (await this.settledSlots(job, session))) throw slotsMove(node);
      await node.machine.writeFile(`${WORKSPACE}/${LAYOUT.users}`, furtherUsers(await node.machine.readFile(LAYOUT.users), credentials), { mode: 0o600 });
      return { ...saved, ...(slots === undefined ? {} : { slots }) };
    };
    const work = async ({ repository, prefix }: typeof job): Promise<ServerBackup> => {
      const { consistentAt, ...details } = await once('snapshot', () => withSession(node, credentials.superuser, snapshot, { commandTimeoutMs: ANSWER_TIMEOUT_MS }));
      const dataBytes = await sizeOnDisk(node.machine, `${WORKSPACE}/${SNAPSHOT}`);
      // In records of 128 KiB: each write wakes the whole pipeline.
      const pack = marked(node, ['tar', '-b', '256', '-cf', '-', '-C', WORKSPACE, SNAPSHOT, LAYOUT.users]);
      const object = await repository.put(`${prefix}snapshot.tar`, pack, expecting(job, dataBytes));
      return { objects: [object], isIncremental: false, consistentAt, dataBytes, details: { engine: `${this.engine} ${node.engineVersion}`, ...details } };
    };
    return inResumedWorkspace(job, work, this.cleanUp);
  }

  async restore(job: RestoreJob): Promise<void> {
    const { machine } = job.node;
    const { slots } = this.backupOf(job).details;
    await restoreOnce(job, { service: SERVICE, data: LAYOUT.data }, async (resumed) => {
      const users = furtherUsers(await unpackSnapshot(resumed), job.credentials);
      await machine.writeFile(LAYOUT.users, job.locksUsers ? users.replaceAll(PASSWORDS, '') : users, { mode: 0o600 });
      const writer = dialectOf(job.node).hasLogFolder ? await releaseOfSnapshot(job.node, `${WORKSPACE_DATA}/${LOG_BASE}`) : undefined;
      if (writer !== undefined) await matchRelease(this.server, job.node, writer);
      if (slots !== undefined) await machine.writeFile(LAYOUT.restoredSlots, slots);
    });
  }

  async verify(job: RestoreJob): Promise<string> {
    const { node } = job;
    const { dataBytes, details } = this.backupOf(job);
    const room = { diskBytes: dataBytes, memoryBytes: Number(details['memoryBytes']) * SANDBOX_MEMORY_RATIO };
    const work = async (watched: RestoreJob): Promise<string> => {
      await unpackSnapshot(watched);
      const options = ['--port', '0', '--dir', pathOn(node, WORKSPACE_DATA), '--unixsocket', 'sandbox.sock', '--unixsocketperm', '700', '--appendonly', 'yes', '--save', '', '--sanitize-dump-payload', 'yes'];
      let info = '';
      await startSandbox(
        watched,
        [await this.server.program(node), ...options, ...dialectOf(node).sandboxOptions],
        DAMAGE,
        async () => parseInfo((info = await sandboxInfo(node))).get('loading') === '0',
      );
      const keys = [...info.matchAll(/^db\d+:keys=(\d+)/gm)].reduce((sum, [, count]) => sum + Number(count), 0);
      return `${this.flavour.title} loaded the snapshot and checked its checksum. Keys: ${keys}.`;
    };
    return inResumedWorkspace(job, (resumed) => withinRoom(resumed, room, work), this.cleanUp);
  }

  readonly cleanUp = async (node: EngineNode): Promise<void> => {
    if (await node.machine.fileExists(SAVING)) await node.machine.removePath(SAVED);
    await clearWorkspace(node);
    await removeReadBack(node);
  };

  async admitClients(node: EngineNode, credentials: EngineCredentials, areAdmitted: boolean): Promise<void> {
    await node.machine.assertFencingToken();
    if (!areAdmitted || (await node.machine.serviceStatus(SERVICE)).state === 'running') await admitPeople(node, credentials, areAdmitted);
  }

  whyIncomplete(shards: readonly ServerBackup[]): string | undefined {
    return this.isSharded ? whyNotAllSlots(shards.map(({ details }) => slotsIn(details['slots'] ?? ''))) : undefined;
  }

  private backupOf(job: RestoreJob): ServerBackup {
    if (job.at !== undefined) throw new BackupRefused(job.node.name, `${this.flavour.title} has no point-in-time recovery. Restore a backup without a time.`);
    return backupFor(job, this.engine);
  }

  /** Leaves a new snapshot in the workspace. */
  private async save(job: BackupJob, session: Session): Promise<{ consistentAt: string; memoryBytes: string }> {
    const { node, signal } = job;
    const limits = { timeoutMs: SAVE_TIMEOUT_MS, intervalMs: POLL_MS, signal, onTimeout: () => new WrongNodeState(node.name, 'its snapshot was not written in time.') };
    const isFenced = (await roleOf(node))?.role === 'fenced';
    const look = async (): Promise<ReadonlyMap<string, string>> => {
      const info = parseInfo(await session.text('INFO', 'default'));
      const { loading, role, linkUp } = stateIn(info);
      if (loading || (role === 'replica' && !linkUp && !isFenced)) throw new ReplicaNotReady(node.name, 'its data is not up to date. Back up another node.');
      return info;
    };
    const begun = await once('begin', async () => {
      const memoryBytes = (await look()).get('used_memory') ?? '0';
      await requireResources(node, Number(memoryBytes));
      await node.machine.writeFile(SAVING, '');
      // A save that is cancelled reports no error, and must not leave an older snapshot to be taken.
      await node.machine.removePath(SAVED);
      await waitFor(() => beginSave(session), limits);
      return { memoryBytes, consistentAt: new Date(await timeOn(node)).toISOString() };
    });
    const ended = await waitFor(() => look().then((info) => (info.get('rdb_bgsave_in_progress') === '0' ? info : undefined)), limits);
    if (ended.get('rdb_last_bgsave_status') !== 'ok') throw new WrongNodeState(node.name, 'it could not write its snapshot.', await this.server.logTail(node));
    await runFor(job, ['sh', '-c', `{ [ -e ${WORKSPACE}/${SNAPSHOT} ] || mv ${SAVED} ${WORKSPACE}; } && rm -f ${SAVING}`]);
    return begun;
  }

  /** The shard's slots as ranges, once the node has all their keys. Only the shard's primary knows whether slots are moving. */
  private async settledSlots({ node, credentials, signal }: BackupJob, session: Session): Promise<string | undefined> {
    if (!this.isSharded) return undefined;
    let slots = '';
    await withMembers([node], credentials, async (primaries) => {
      for (const primary of primaries) {
        const { me, migrating, importing } = await viewOf(primary.session);
        const movesByItself = Number(node.engineVersion) >= (this.flavour.movesSlotsFrom ?? Infinity);
        if (migrating.length + importing.length > 0 || (movesByItself && (await hasRunningMove(primary)))) throw slotsMove(node);
        const position = positionOf(await readState(primary.session));
        const onTimeout = (): Error => new ReplicaNotReady(node.name, 'it is not keeping up with its primary. Back up another node.');
        await waitFor(async () => hasReached(await readState(session), position) || undefined, { timeoutMs: ANSWER_TIMEOUT_MS, intervalMs: POLL_MS, signal, onTimeout });
        slots = rangesOf(me.slots).map((range) => range.join('-')).join(' ');
      }
    });
    return slots;
  }
}

const slotsMove =
  ({ name }: EngineNode): Error => new BackupRefused(name, 'slots are moving to or from its shard. Back up the cluster when the move has finished.');

/** Returns undefined while the server's one background process is busy. */
const beginSave = async (session: Session): Promise<true | undefined> => {
  try {
    await session.ask('BGSAVE');
    return true;
  } catch (error) {
    if (/already in progress|Another child process/i.test(messageOf(error))) return undefined;
    throw error;
  }
};

/** Makes a data directory in the workspace, and returns the backup's users. */
const unpackSnapshot = async (job: RestoreJob): Promise<string> => {
  await unpack(job, ['tar', '-xf', '-', '-C', WORKSPACE_DATA]);
  const users = await once('users', () => job.node.machine.readFile(`${WORKSPACE_DATA}/${LAYOUT.users}`));
  await runJobFor(job, 'rename', ['sh', '-c', dialectOf(job.node).hasLogFolder ? AS_APPEND_ONLY : AS_SINGLE_LOG]);
  return users;
};

/** Empty while the sandbox does not answer. */
const sandboxInfo = async (node: EngineNode): Promise<string> => {
  try {
    return await node.machine.exchange(pathOn(node, `${WORKSPACE_DATA}/sandbox.sock`), 'INFO\r\nQUIT\r\n', ANSWER_TIMEOUT_MS);
  } catch (error) {
    if (SOCKET_UNREACHABLE_CODES.includes(fieldOf(error, 'code'))) return '';
    throw error;
  }
};
