import { MigrationRefused, type EngineNode, type LiveUpgrader, type UpgradeJob, type UpgradeSide } from '@holdfast/domain';
import { CLOSED } from '../../world/data.js';
import type { Server } from '../../world/server.js';
import type { World } from '../../world/world.js';
import { commit, dataOf } from '../catalogue.js';
import { answering } from '../servers.js';
import { DATABASE, USER } from '../sql.js';
import { SUBSCRIPTION, type Links } from './links.js';

/** Set on a side whose last write the other one has. */
const DRAINED = 'drained';
const OTHER = { old: 'new', new: 'old' } as const;

/** Follows PostgreSQL's upgrade by logical replication, whose statements run on the machines. */
export const liveUpgrader = (world: World, links: Links): LiveUpgrader => {
  const reach = (node: EngineNode): Server => {
    world.command(node.machine);
    return world.connect(node);
  };
  const sides = (job: UpgradeJob, from: UpgradeSide): [writer: Server, reader: Server] => [reach(job[from].primary), reach(job[OTHER[from]].primary)];
  const isDrained = (server: Server): boolean => dataOf(server).get(DRAINED) === true;
  const expectClosed = (reader: Server): void => {
    if (!links.isClosed(reader)) throw new MigrationRefused(`${reader.name} has been opened to clients, and may have writes of its own.`);
  };
  return {
    check: async (_, { primary }) => ({ checks: [], sizeBytes: dataOf(reach(primary)).log.length }),
    observe: async (job, writer) => links.observe(answering(world, job[writer].primary), answering(world, job[OTHER[writer]].primary)),
    compare: async (job, writer) => links.compare(...sides(job, writer), job.signal),
    open: async (_, __, { primary }) => commit(world, reach(primary), { [SUBSCRIPTION]: undefined, [DRAINED]: undefined, [CLOSED]: undefined }),
    isFenced: async (_, __, { primary }) => links.isClosed(reach(primary)),

    async checkNewNodes(job) {
      const { length } = dataOf(reach(job.new.primary)).rows();
      return [{ id: 'empty', level: length === 0 ? 'green' : 'red', found: `The new nodes have ${length} rows.` }];
    },

    async copy(job, onTables) {
      await links.close(reach(job.new.primary));
      await world.spend(1_500, job.signal);
      const [writer, reader] = sides(job, 'old');
      if (links.isLinked(writer, reader)) return;
      for (const key of [DATABASE, USER].flatMap((prefix) => dataOf(writer).keys(prefix))) world.put(dataOf(reader), key, dataOf(writer).get(key));
      links.copyRows(writer, reader, onTables);
      links.turn(writer, reader, true);
    },

    async prepare(job, from, { reverse }) {
      const [writer, reader] = sides(job, from);
      if (isDrained(writer)) return;
      expectClosed(reader);
      await links.prepare(writer, reader, reverse, job.signal);
    },

    async handOver(job, from, { reverse, timeoutMs }) {
      const [writer, reader] = sides(job, from);
      if (isDrained(writer) && !links.isClosed(reader)) return;
      expectClosed(reader);
      if (!isDrained(writer)) {
        await links.close(writer);
        await links.drain(writer, reader, timeoutMs, job.signal);
        await commit(world, reach(job[from].primary), { [DRAINED]: true });
      }
      links.turn(...sides(job, OTHER[from]), reverse);
    },

    async takeBack(job, from) {
      const [writer, reader] = sides(job, from);
      expectClosed(reader);
      links.turn(writer, reader, isDrained(writer));
      world.put(dataOf(writer), DRAINED, undefined);
    },

    async cleanUp(_, __, { primary, replicas }) {
      links.cleanUp(reach(primary));
      for (const replica of replicas) links.slots.delete(world.manage(replica));
    },
  };
};
