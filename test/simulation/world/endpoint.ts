import { CommandFailed, logsIn, type EndpointDriver, type PoolDriver } from '@holdfast/domain';
import type { World } from './world.js';

export const simulatedEndpoint = (world: World): EndpointDriver => ({
  install: async (machine) => void world.command(machine),
  open: async (machine, _, routing) => {
    const host = world.command(machine);
    host.files.set('proxy', '');
    host.routing = routing;
  },
  route: async (machine, routing, options) => {
    const host = world.command(machine);
    if (!host.files.has('proxy')) throw new CommandFailed(machine.id, ['proxy'], 1, 'It was not opened.');
    if (options?.disconnect) for (const server of world.serversOf(host.request.clusterId)) world.withClients.delete(server);
    // Also starts a proxy that was closed.
    host.routing = routing;
  },
  setCheckPasswords: async (machine, { password, otherPassword }) => {
    const host = world.command(machine);
    if (logsIn(host.routing?.check)) host.routing = { ...host.routing, check: { ...host.routing.check, password, otherPassword } };
  },
  connectionsTo: async (machine) => {
    world.command(machine);
    return world.random.between(0, 1);
  },
  admit: async (machine, clients) => void (world.command(machine).clients = clients),
  close: async (machine) => void (world.command(machine).routing = undefined),
  inspect: async (machine) => {
    const { routing } = world.command(machine);
    return { running: routing !== undefined, routing: routing ?? { readOnly: [] } };
  },
});

export const simulatedPool = (world: World): PoolDriver => ({
  install: async (machine) => void world.command(machine),
  open: async (machine, settings) => void (world.command(machine).pool = settings),
  setPassword: async (machine) => void world.command(machine),
  verify: async (machine) => {
    if (world.command(machine).pool === undefined) throw new CommandFailed(machine.id, ['pool'], 1, 'It does not run.');
  },
  admit: async (machine, clients) => {
    const host = world.command(machine);
    host.pool &&= { ...host.pool, clients };
  },
  whilePaused: async (machine, work) => {
    const { pool } = world.command(machine);
    await work();
    return pool === undefined ? 'not-running' : 'idle';
  },
  stop: async (machine) => void (world.command(machine).pool = undefined),
  disconnect: async (machine) => void world.command(machine),
  close: async (machine) => void (world.command(machine).pool = undefined),
});
