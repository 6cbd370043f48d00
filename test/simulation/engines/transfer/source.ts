import { Data } from '../../world/data.js';
import { Host } from '../../world/host.js';
import { Server } from '../../world/server.js';

export const SOURCE_LOGIN = { host: '192.0.2.10', port: 5432, user: 'migrator', password: 'source-secret', tls: 'disable' } as const;

/** A running server that no provider knows. */
export const foreignServer = (): Server => {
  const request = { machineId: 'source', clusterId: 'foreign', name: 'source', ports: [], cpuCount: 1, memoryBytes: 0, diskBytes: 0 };
  const server = new Server(new Host(request, SOURCE_LOGIN.host), { name: 'source', engineVersion: '17', memoryBytes: 0 });
  server.role = 'primary';
  server.data = new Data();
  server.start();
  return server;
};
