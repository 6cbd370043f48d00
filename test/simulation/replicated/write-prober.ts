import type { WriteProber } from '@holdfast/domain';
import type { Server } from '../world/server.js';
import type { World } from '../world/world.js';
import { followersOf } from './replication.js';

/** Logs nothing. A write succeeds while a client's would be acknowledged. */
export const writeProber = (world: World): WriteProber => ({
  connect: async ({ machine, name }, _, work) => {
    const serverNow = (): Server | undefined => {
      const direct = world.hostAt(machine.address)?.server;
      if (direct?.name === name) return direct;
      const host = [...world.hosts.values()].find(({ movingAddress }) => movingAddress?.address === machine.address) ?? world.hostAt(machine.address);
      // No allowlist here has the worker's address.
      if (host?.isReachable !== true || !host.passesReplies || host.clients.length > 0) return undefined;
      return host.routing?.readWrite && world.hostAt(host.routing.readWrite.host)?.server;
    };
    const server = serverNow();
    await work(async () => {
      await world.spend(2);
      if (server?.takesWrites !== true || !server.answers || server !== serverNow()) throw new Error('No server takes writes there.');
      const { required, among } = server.sync;
      if (followersOf(world, server).filter(({ name }) => among.includes(name)).length < required) throw new Error('Commits wait for a replica.');
    });
  },
});
