import { RepositoryFailed, type BackupInspector, type BackupJob, type EngineBackups, type RestoreJob } from '@holdfast/domain';
import { WrongNodeState } from '../../../../engines/src/kit/node-errors.js';
import { Data, type Change } from '../../world/data.js';
import type { Host } from '../../world/host.js';
import type { Server } from '../../world/server.js';
import type { World } from '../../world/world.js';
import { SLOT } from '../capture.js';
import { USER } from '../sql.js';
import { Peer, type Ring } from '../peers/ring.js';
import { ShardNode, SLOT_COUNT } from '../shards/shard-node.js';
import { Archive } from './archive.js';
import { Repositories } from './repositories.js';

const WORK_FOLDER = 'backup-work';
const WORK_MS = 1_500;

/** An incremental one has only the changes since its parent. */
interface Snapshot {
  readonly changes: readonly Change[];
  readonly version: string;
  readonly slots: readonly number[];
}

/** The backups of all topologies. */
export class Backups {
  readonly repositories: Repositories;
  readonly archive: Archive;
  /** The read-only copies. Their machines remove them when their time is up, and after a boot. */
  readonly shown = new Map<Host, { readonly data: Data; readonly until: number; readonly boots: number }>();

  constructor(private readonly world: World) {
    this.repositories = new Repositories(world);
    this.archive = new Archive(world, this.repositories);
  }

  /** @param real the engine's own driver, which tells what it offers */
  driver(real: EngineBackups | undefined): EngineBackups {
    const { world } = this;
    return {
      take: async (job) => this.inWorkFolder(job, () => this.take(job, real?.log !== undefined)),
      verify: async (job) => this.inWorkFolder(job, () => `${this.load(job).data.rows().length} rows were read.`),
      restore: async (job) => this.inWorkFolder(job, () => this.restore(job)),
      async cleanUp({ machine }) {
        await machine.removePath(WORK_FOLDER);
        world.command(machine).temporary.delete(WORK_FOLDER);
      },
      ...(real?.log && { log: this.archive.driver, inspection: this.inspector }),
      async admitClients(node, _, areAdmitted) {
        world.connect<ShardNode>(node).admitsClients = areAdmitted;
      },
      whyIncomplete(shards) {
        const slots = shards.reduce((sum, { details }) => sum + Number(details['slots']), 0);
        return slots === 0 || slots === SLOT_COUNT ? undefined : `The shards had ${slots} slots.`;
      },
    };
  }

  private readonly inspector: BackupInspector = {
    show: async (job) => {
      await this.world.spend(WORK_MS, job.signal);
      await job.node.machine.removePath('inspection');
      const host = this.world.command(job.node.machine);
      this.shown.set(host, { data: this.load(job).data, until: Date.now() + job.forMs, boots: host.boots });
      return { source: 'repository', moments: [], searched: 'The log has only inserts.' };
    },
    keep: async ({ machine }, forMs) => {
      const host = this.world.command(machine);
      const copy = this.shown.get(host);
      if (copy === undefined || copy.until <= Date.now()) throw new Error('The copy is gone.');
      this.shown.set(host, { ...copy, until: Date.now() + forMs });
    },
    end: async ({ machine }) => {
      await machine.removePath('inspection');
      this.shown.delete(this.world.command(machine));
    },
  };

  /** The folder stays if the work is interrupted. Commands go through the machine's handle, which refuses an attempt that was overtaken. */
  private async inWorkFolder<T>({ node: { machine, name }, signal }: BackupJob, work: () => T): Promise<T> {
    await machine.writeFile(WORK_FOLDER, '');
    this.world.command(machine).temporary.add(WORK_FOLDER);
    await this.world.spend(WORK_MS, signal);
    await machine.removePath(WORK_FOLDER);
    if (!this.world.command(machine).temporary.delete(WORK_FOLDER)) throw new WrongNodeState(name, 'its job was ended.');
    return work();
  }

  private take({ node, repository, prefix, parent }: Parameters<EngineBackups['take']>[0], hasIncrements: boolean) {
    const server = this.world.connect(node);
    const log = logOf(server);
    const parentLength = Number(parent?.details['length']);
    const isIncremental = hasIncrements && String(log[parentLength - 1]?.id) === parent?.details['lastId'];
    const slots = server instanceof ShardNode ? [...(server.upstream ?? server).slots] : [];
    const [name, changes] = [`${prefix}data`, log.slice(isIncremental ? parentLength : 0)];
    this.repositories.placeOf(repository).folder.objects.set(name, { changes, slots, version: server.version } satisfies Snapshot);
    return {
      objects: [{ name, bytes: changes.length, storedBytes: changes.length, checksum: String(changes.length) }],
      isIncremental,
      consistentAt: new Date().toISOString(),
      dataBytes: log.length,
      details: { length: String(log.length), lastId: String(log.at(-1)?.id), slots: String(slots.length) },
    };
  }

  private load({ node, chain, repository, at }: RestoreJob): { data: Data; slots: readonly number[] } {
    const { folder } = this.repositories.placeOf(repository);
    const snapshots = chain.flatMap(({ objects }) => objects.map(({ name }) => folder.read<Snapshot>(name)));
    const { version, slots } = snapshots[0]!;
    if (Number(version) > Number(node.engineVersion)) throw new RepositoryFailed('object-damaged', `Version ${node.engineVersion} cannot read ${version}.`);
    const base = snapshots.flatMap(({ changes }) => changes);
    const needsLog = at !== undefined && Date.parse(at) > Date.parse(chain.at(-1)!.consistentAt);
    return { data: new Data(needsLog ? this.archive.rollForward(base, repository, at) : base), slots };
  }

  private restore(job: RestoreJob): void {
    const [server, { data, slots }] = [this.world.manage(job.node), this.load(job)];
    if (server instanceof Peer) {
      const [ring, rows] = [servingRing(server), data.rows()];
      for (const partition of ring.partitions) partition.rows = rows.filter((row) => ring.partitionOf(row) === partition);
      return;
    }
    if (server.isEnabled) throw new WrongNodeState(server.name, 'it has already run.');
    for (const key of [...data.keys('logins/'), ...data.keys(SLOT)]) this.world.put(data, key, undefined);
    for (const key of job.locksUsers ? data.keys(USER) : []) this.world.put(data, key, NO_PASSWORD);
    server.data = data;
    if (server instanceof ShardNode) server.slots = new Set(slots);
  }
}

export const NO_PASSWORD = 'none';

const servingRing = ({ name, ring, takesWrites }: Peer): Ring => {
  if (!takesWrites || ring === undefined || ring.condition === 'unavailable') throw new WrongNodeState(name, 'some data of its cluster is unavailable.');
  return ring;
};

const logOf = (server: Server): readonly Change[] => {
  if (server instanceof Peer) return servingRing(server).partitions.flatMap(({ rows }) => rows.map((id) => ({ id })));
  const isCutOffReplica = server instanceof ShardNode && server.upstream !== undefined && !server.isStreaming;
  if (server.data === undefined || isCutOffReplica) throw new WrongNodeState(server.name, 'it has no current data.');
  return server.data.log;
};
