import type { MigrationJob, Migrator, Precheck, Side } from '@holdfast/domain';
import { NodeNotAnswering } from '../../../../engines/src/kit/node-errors.js';
import { CLOSED, TRUNCATED } from '../../world/data.js';
import type { Server } from '../../world/server.js';
import type { World } from '../../world/world.js';
import { commit, dataOf } from '../catalogue.js';
import { answering } from '../servers.js';
import { SUBSCRIPTION, type Links } from './links.js';
import { SOURCE_LOGIN } from './source.js';

type Job = Omit<MigrationJob, 'method'>;

const OTHER = { source: 'target', target: 'source' } as const;

const check = (id: string, holds: boolean, fix: string): Precheck =>
  holds ? { id, level: 'green', found: 'Fit.' } : { id, level: 'red', found: 'Unfit.', fix };

/** Follows PostgreSQL's migrator. Both sides are reached from the target's machine. The method `fast` copies like `live`. */
export const migrator = (world: World, links: Links, source: Server): Migrator => {
  const admits = ({ source: { port, password } }: Job): boolean => source.answers && port === SOURCE_LOGIN.port && password === SOURCE_LOGIN.password;
  const reach = (job: Job, side: Side): Server => {
    world.command(job.target.machine);
    if (side === 'target') return world.connect(job.target);
    if (!admits(job)) throw new NodeNotAnswering(source.name, job.source.host, 'the connection was refused', 'ECONNREFUSED');
    return source;
  };
  const sides = (job: Job, from: Side): [writer: Server, reader: Server] => [reach(job, from), reach(job, OTHER[from])];
  return {
    compare: async (job, writer) => links.compare(...sides(job, writer), job.signal),
    prepare: async (job, from, { reverse }) => links.prepare(...sides(job, from), reverse, job.signal),
    settle: async (job, writer) => void links.slots.delete(reach(job, OTHER[writer])),
    fence: async (job, side) => links.close(reach(job, side)),
    turn: async (job, writer, { replicate }) => links.turn(...sides(job, writer), replicate),
    open: async (job, side) => commit(world, reach(job, side), { [SUBSCRIPTION]: undefined, [CLOSED]: undefined }),
    cleanUp: async (job, side) => links.cleanUp(reach(job, side)),
    filledTables: async (job, side) => (dataOf(reach(job, side)).rows().length > 0 ? ['app.rows'] : []),
    erase: async (job) => commit(world, reach(job, 'target'), { [TRUNCATED]: world.nextId(), [CLOSED]: undefined }),

    async validate(job, method = 'live') {
      const target = reach(job, 'target');
      const checks = [
        check('connection', admits(job), 'Correct the address or the login.'),
        check('target-empty', links.isClosed(target) || dataOf(target).rows().length === 0, 'Use an empty cluster.'),
      ];
      return { method, checks, databases: ['app'], sizeBytes: 1 + dataOf(source).log.length };
    },

    async copy(job, onTables) {
      await links.close(reach(job, 'target'));
      await world.spend(1_500, job.signal);
      const [writer, reader] = sides(job, 'source');
      if (links.isLinked(writer, reader)) return;
      links.copyRows(writer, reader, onTables);
      links.turn(writer, reader, job.method !== 'offline');
      await commit(world, reader, { sequence: world.nextId() });
    },

    async observe(job, writer) {
      const servers = { source, target: answering(world, job.target) };
      return links.observe(servers[writer], servers[OTHER[writer]]);
    },

    async drain(job, from, timeoutMs) {
      const [writer, reader] = sides(job, from);
      await links.drain(writer, reader, timeoutMs, job.signal);
      return String(dataOf(writer).log.length);
    },
  };
};
