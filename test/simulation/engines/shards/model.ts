import type { ExistingCluster } from '@holdfast/domain';
import type { TopologyModel } from '../../world/engine-model.js';
import type { World } from '../../world/world.js';
import { activeServers, serversOfKind } from '../servers.js';
import { shardsDriver } from './driver.js';
import { ShardNode, SLOT_COUNT, slotOf } from './shard-node.js';

export const shardsModel = (world: World): TopologyModel<'slots'> => {
  world.onTick.push(() => {
    for (const node of serversOfKind(world, ShardNode)) node.tick();
  });
  const serversOf = ({ id }: ExistingCluster): ShardNode[] => world.serversOf(id) as ShardNode[];
  return {
    driver: (engine) => shardsDriver(world, engine),
    write(cluster, row) {
      const owner = serversOf(cluster).find(({ slots }) => slots.has(slotOf(row)));
      return owner?.write(row) === undefined ? owner : undefined;
    },
    read: (cluster) => serversOf(cluster).flatMap(({ slots, data }) => data?.rows().filter((row) => slots.has(slotOf(row))) ?? []),
    rivalWriters(cluster) {
      const writers = serversOf(cluster).filter(({ takesWrites }) => takesWrites);
      return writers.reduce((sum, { slots }) => sum + slots.size, 0) > SLOT_COUNT ? writers : [];
    },
    disagreements(cluster) {
      if (cluster.status !== 'running') return [];
      const servers = activeServers<ShardNode>(world, cluster);
      const strangers = [...(servers[0]?.known ?? [])].filter(({ name }) => cluster.nodes.every((node) => node.name !== name));
      return [...servers.flatMap((server) => disagreementOf(cluster, server) ?? []), ...strangers.map(({ name }) => `the servers still know ${name}`)];
    },
  };
};

const disagreementOf = ({ nodes, replication }: ExistingCluster, server: ShardNode): string | undefined => {
  const { name, slots, upstream, sync } = server;
  const node = nodes.find((each) => each.name === name)!;
  if (sync.required > 0 !== (replication === 'sync')) return `${name} needs ${sync.required} replicas, and replication is ${replication}`;
  if (node.role === 'shard-primary') {
    if (!server.takesWrites) return `${name} is recorded as a primary, and takes no writes`;
    return node.slots === slots.size ? undefined : `${name} has ${slots.size} slots, not ${node.slots}`;
  }
  const primary = nodes.find(({ role, shard }) => role === 'shard-primary' && shard === node.shard);
  return server.isStreaming && upstream?.name === primary?.name ? undefined : `${name} does not stream from ${primary?.name}`;
};
