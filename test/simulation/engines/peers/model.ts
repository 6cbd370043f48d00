import type { ExistingCluster } from '@holdfast/domain';
import type { TopologyModel } from '../../world/engine-model.js';
import type { World } from '../../world/world.js';
import { activeServers } from '../servers.js';
import { peersDriver } from './driver.js';
import type { Peer, Ring } from './ring.js';
import { noteRefusals, trustProblems, withTrust } from './trust.js';

export const peersModel = (world: World): TopologyModel<'peers'> => {
  const rings = new Map<string, Ring>();
  world.onTick.push(() => {
    for (const ring of rings.values()) {
      ring.tick();
      noteRefusals(ring);
    }
  });
  const ringOf = (cluster: ExistingCluster): Ring | undefined => activeServers<Peer>(world, cluster)[0]?.ring;
  return {
    driver: (engine) => withTrust(world, engine, peersDriver(world, engine, rings)),
    write: (cluster, row) => ringOf(cluster)?.commit(row),
    read: (cluster) =>
      ringOf(cluster)?.partitions.flatMap(({ rows, holders }) => ([...holders].some(({ host }) => world.hosts.has(host.id)) ? rows : [])) ?? [],
    rivalWriters({ id }) {
      const founded = (world.serversOf(id) as Peer[]).filter(({ ring }) => ring);
      return founded.some(({ ring }) => ring !== founded[0]?.ring) ? founded.filter(({ takesWrites }) => takesWrites) : [];
    },
    disagreements(cluster) {
      const ring = ringOf(cluster);
      if (cluster.status !== 'running' || ring === undefined) return [];
      const problems = ring.restarting ? [`the restart of ${ring.restarting.name} is still prepared`] : [];
      for (const { name } of ring.members) if (cluster.nodes.every((node) => node.name !== name)) problems.push(`${name} is a member, and is not recorded`);
      for (const { name, takesWrites } of activeServers(world, cluster)) {
        const isDrained = cluster.nodes.some((node) => node.name === name && node.drained);
        if (!takesWrites) problems.push(`${name} is recorded as active, and does not serve`);
        if (ring.excluded.has(name) !== isDrained) problems.push(`${name} is drained only in the ${isDrained ? 'events' : 'cluster'}`);
      }
      return [...problems, ...trustProblems(cluster, ring)];
    },
  };
};
