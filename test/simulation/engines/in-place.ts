import type { InPlaceUpgrader, StatementPlanner } from '@holdfast/domain';
import { WrongNodeState } from '../../../engines/src/kit/node-errors.js';
import type { World } from '../world/world.js';
import type { Archive } from './backups/archive.js';
import { dataAt } from './catalogue.js';

const CONVERTED = 'converted-data';

/** Changes a server's version, and refuses every step that comes out of order. */
export const inPlaceUpgrader = (world: World, archive: Archive, convertsFiles: boolean): InPlaceUpgrader => ({
  async prepare({ node, signal }) {
    await world.spend(500, signal);
    world.command(node.machine).temporary.delete(CONVERTED);
  },

  check: async ({ node }) => ({ durationMs: dataAt(world, node).log.length, work: 'a scan of the log' }),

  async convert({ node, signal }) {
    if (world.manage(node).isEnabled) throw new WrongNodeState(node.name, 'it was not shut down cleanly.');
    if (convertsFiles) world.command(node.machine).temporary.add(CONVERTED);
    await world.spend(1_000, signal);
    world.command(node.machine);
  },

  abandon: async ({ node }) => void world.command(node.machine).temporary.delete(CONVERTED),

  async commit({ node, to }) {
    const server = world.manage(node);
    if (server.version === to) return;
    if (server.isRunning) throw new WrongNodeState(node.name, 'it still runs the old version.');
    server.version = to;
    server.host.temporary.delete(CONVERTED);
    archive.archivers.delete(server);
  },

  async finish({ node, to }) {
    if (world.connect(node).version !== to) throw new WrongNodeState(node.name, 'it still runs the old version.');
    return [];
  },
});

/** Knows the client's only statement. Its plan differs between versions. */
export const statementPlanner = (world: World): StatementPlanner => ({
  async expensive(node) {
    const calls = dataAt(world, node).rows().length;
    return [{ database: 'app', calls, totalMs: calls, text: 'insert into rows values ($1)' }];
  },
  explain: async (node) => ({ lines: [`Insert, in version ${world.connect(node).version}`] }),
});
