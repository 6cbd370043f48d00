import { confirmsCommits, primaryOf, replayOf, type ClusterNode, type ExistingCluster } from '@holdfast/domain';
import type { TopologyModel } from '../world/engine-model.js';
import type { Server } from '../world/server.js';
import type { World } from '../world/world.js';
import { INSPECTION, replicatedDriver } from './driver.js';
import { confirm, isStreaming, receive } from './replication.js';

/** The share of ticks in which a replica catches up, so that replicas differ from each other. */
const RECEIVING_SHARE = 0.7;

/** One primary, with or without replicas. */
export const replicatedModel = (world: World): TopologyModel<'primary-replica'> => {
  const { withClients } = world;
  world.onTick.push(() => {
    for (const { server } of world.hosts.values()) if (server?.upstream !== undefined && world.random.chance(RECEIVING_SHARE)) receive(server);
    for (const server of withClients) if (server.role !== 'primary') withClients.delete(server);
  });
  return {
    driver: (engine) => replicatedDriver(world, engine),
    write: (_, row, [server]) => {
      if (server?.takesWrites !== true || !server.host.hasClients || !server.host.passesReplies) return undefined;
      withClients.add(server);
      server.data!.log.push({ id: row, at: Date.now() });
      return confirm(world, server) ? server : undefined;
    },
    read: (cluster) => world.hosts.get(primaryOf(cluster)?.id ?? '')?.server?.data?.rows() ?? [],
    rivalWriters: ({ id }) => {
      const writers = [...withClients].filter(({ host, takesWrites }) => takesWrites && host.passesReplies && host.request.clusterId === id);
      return writers.length > 1 ? writers : [];
    },
    disagreements: (cluster) =>
      cluster.nodes.flatMap((node) => {
        const server = world.hosts.get(node.id)?.server;
        return server === undefined ? [] : [...differences(cluster, node, server)].map((text) => `${node.name} ${text}`);
      }),
  };
};

function* differences(cluster: ExistingCluster, node: ClusterNode, server: Server): Generator<string> {
  const role = cluster.standby === undefined ? node.role : 'replica';
  if (server.role !== role) yield `is a ${server.role}, and recorded as a ${role}`;
  if (cluster.status !== 'running') return;
  if (server.host.files.has(INSPECTION) && node.inspectionPort === undefined) yield 'runs an inspection that is not recorded';
  if (JSON.stringify(replayOf(server.replay)) !== JSON.stringify(replayOf({ ...cluster.standby }))) yield 'has another delay or stop';
  if (role === 'replica') {
    // `Sites` checks whom a standby follows.
    if (cluster.standby === undefined && (server.upstream?.host.id !== primaryOf(cluster)?.id || !isStreaming(server)))
      yield 'does not stream from the primary';
    if (server.reservations.size > 0) yield `retains log for ${[...server.reservations].join()}, as a replica`;
    return;
  }
  if (server.sync.required > 0 !== (confirmsCommits(cluster) && cluster.nodes.length > 1)) yield `waits for ${server.sync.required} replicas`;
  for (const { name, quorum } of server.sync.required > 0 ? cluster.nodes : []) {
    if (server.sync.among.includes(name) === (quorum === 'excluded')) yield `${quorum === 'excluded' ? 'counts' : 'ignores'} the acknowledgements of ${name}`;
  }
  const names = [...cluster.nodes.map(({ name }) => name), ...(cluster.standbys ?? []).flatMap(({ nodeNames }) => nodeNames)];
  for (const name of server.reservations) if (!names.includes(name)) yield `retains log for ${name}, which is no node`;
}
