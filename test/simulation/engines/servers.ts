// What the drivers of groups, shards and peers share.
import type { EngineNode, ExistingCluster, KeptData, RowComparison, ServerAddress } from '@holdfast/domain';
import { WrongNodeState } from '../../../engines/src/kit/node-errors.js';
import type { Server } from '../world/server.js';
import type { World } from '../world/world.js';

const KEPT_MS = 7 * 24 * 3_600_000;

/** Every server of a class, in all clusters. */
export const serversOfKind = <S extends Server>(world: World, kind: new (...args: never[]) => S): S[] => {
  const servers: S[] = [];
  for (const { server } of world.hosts.values()) if (server instanceof kind) servers.push(server);
  return servers;
};

/** Returns the server if it answers. */
export const answering = <S extends Server>(world: World, { machine }: ServerAddress): S | undefined => {
  const server = world.hostAt(machine.address)?.server;
  return server?.answers === true ? (server as S) : undefined;
};

/** The methods with which a resync examines a node. */
export const comparing = (world: World) => ({
  async compareRows(node: EngineNode, other: EngineNode): Promise<RowComparison> {
    await world.spend(500);
    const [own, others] = [node, other].map((each) => world.connect(each).data?.rows().join());
    return { different: own === others ? [] : ['rows'], skipped: [] };
  },
  /** Simulated disks have no limit. */
  async requireRoomForCopy(node: EngineNode): Promise<void> {
    world.command(node.machine);
  },
});

/** Moves the data of a stopped server aside. */
export const keepData = (server: Server): KeptData | undefined => {
  if (server.isRunning) throw new WrongNodeState(server.name, 'its server is running.');
  if (server.data === undefined) return undefined;
  const path = `kept/${Date.now()}`;
  server.host.files.set(path, server.data.rows().join());
  server.data = undefined;
  return { path, contents: 'data', keptUntil: new Date(Date.now() + KEPT_MS).toISOString() };
};

/** The servers of the nodes that the events call active, without those whose machines are gone. */
export const activeServers = <S extends Server>(world: World, { nodes }: ExistingCluster): S[] =>
  nodes.filter(({ status }) => status === 'active').flatMap(({ id }) => (world.hosts.get(id)?.server as S | undefined) ?? []);

/** A driver starts the programs of the recorded version, which open the files of an older one. */
export const startAs = (server: Server, { engineVersion }: EngineNode): void => {
  if (!server.isRunning) server.version = engineVersion;
  server.start();
};
