import { PATIENCE_MS, type EngineHarness } from '../../../contracts/engines/engine.harness.js';
import type { MigrationHarness } from '../../../contracts/migration/migration.contract.js';
import type { Login, ShopClient } from '../../../support/foreign-server.js';
import { commonParts } from '../../replicated/common.js';
import { replicatedModel } from '../../replicated/model.js';
import { confirm } from '../../replicated/replication.js';
import type { Server } from '../../world/server.js';
import { dataOf } from '../catalogue.js';
import { Links } from '../transfer/links.js';
import { migrator } from '../transfer/migrator.js';
import { foreignServer, SOURCE_LOGIN } from '../transfer/source.js';
import { ascending, Bench } from './bench.js';

const commitOn = async ({ world }: Bench, server: Server, row: number): Promise<boolean> => {
  if (!server.takesWrites) return false;
  server.commit({ id: row });
  return world.until(() => confirm(world, server), PATIENCE_MS);
};

export const replicatedHarness = async (bench = new Bench('postgresql')): Promise<EngineHarness> => {
  const { world, harness } = bench;
  const engine = { ...replicatedModel(world).driver(bench.engine), passwords: commonParts(world, true).passwords! };
  return {
    ...harness,
    engine,
    parameter: bench.parameter('work_mem', '12MB'),
    wayAfterDivergence: 'rewind',
    wayAfterAbsence: 'as-is',
    midCopyMs: 1,
    connect: async (node) => bench.client(node, (server, row) => commitOn(bench, server, row)),
    reservationsOn: async (node) => [...bench.server(node).reservations],
    makeRewindImpossible: (node) => engine.condemnData(node, node, harness.credentials),
    // A simulated copy appears whole or not at all.
    leaveHalfCopy: async () => undefined,
  };
};

export const migrationHarness = async (): Promise<MigrationHarness> => {
  const bench = new Bench('postgresql');
  const { world } = bench;
  const [links, source] = [new Links(world), foreignServer()];
  const connect = async ({ host }: Login): Promise<ShopClient> => {
    const server = world.hostAt(host)?.server ?? source;
    return {
      async order(number) {
        if (!(await commitOn(bench, server, number))) throw new Error(`${server.name} refused the order.`);
      },
      orders: async () => ascending(dataOf(server).rows()),
      close: async () => undefined,
    };
  };
  source.commit({ id: 0 });
  return {
    nodes: await replicatedHarness(bench),
    migrator: migrator(world, links, source),
    shopOn: ({ machine }) => ({ ...SOURCE_LOGIN, host: machine.address }),
    foreign: {
      source: { ...SOURCE_LOGIN, databases: [], excludedTables: [] },
      shop: SOURCE_LOGIN,
      connect,
      fill: () => Promise.reject(new Error('Simulated rows have no size.')),
      leftovers: async () => [...links.tracesOn(source), ...(links.isClosed(source) ? ['a fence'] : [])],
      crash: async () => void (source.hasCrashed = true),
      restart: async () => source.start(),
      destroy: async () => source.stop(),
    },
  };
};
