import { expect } from '@jest/globals';
import { addressPlaceOf, holderOf, replicasOf } from '@holdfast/domain';
import { holdsSoon } from '../../support/holds-soon.js';
import { slotsOfShards } from '../../support/servers/shards-truth.js';
import { allows, hasOnePrimary, hasReplicas, hasShards, isOfPeers, isOnServers, type Chapter } from '../chapter.js';
import type { Life } from '../life.js';
import { NAME } from '../operator.js';

export const NODES: readonly Chapter[] = [
  {
    name: 'grow',
    operations: ['add-node', 'remove-node'],
    isIn: (journey) => allows(journey, 'add'),
    run: async (life) => {
      const { nodes } = await life.cluster();
      const leaving = hasReplicas(life.journey) ? await life.replica() : nodes[0];
      const added = await life.operator.run('add-node', hasShards(life.journey) ? { shard: leaving.shard } : {});
      await life.compareCopy(NAME, added, [/^cluster\/(nodes|replicasPerShard)$/, /Reserve/]);
      expect((await life.cluster()).nodes).toHaveLength(nodes.length + 1);
      const expectLogKept = await collectedLog(life, leaving.name);
      await life.operator.run('remove-node', {}, { node: leaving.name });
      expect((await life.cluster()).nodes.map(({ id }) => id)).not.toContain(leaving.id);
      await expectLogKept();
    },
  },
  {
    name: 'reshard',
    operations: ['add-node', 'remove-node'],
    isIn: hasShards,
    run: async (life) => {
      const between = await life.compareCopy(NAME, await life.operator.run('add-node', { newShard: true }), [/^cluster\/(nodes|shards)$/, /slots/]);
      const slots = async () => (await slotsOfShards(life.stack, await life.cluster())).sort();
      expect([between['cluster/shards'], await slots()]).toEqual(['4', [4096, 4096, 4096, 4096]]);
      await life.expectWhole();
      await life.operator.run('remove-node', { wholeShard: true }, { node: (await life.primary()).name });
      expect(await slots()).toEqual([5461, 5461, 5462]);
    },
  },
  {
    name: 'switchover',
    operations: ['promote-node'],
    isIn: hasReplicas,
    run: async (life) => {
      const [{ role }, { name }] = [await life.primary(), await life.replica()];
      await life.operator.run('promote-node', {}, { node: name });
      expect((await life.cluster()).nodes).toContainEqual(expect.objectContaining({ name, role }));
    },
  },
  {
    name: 'priorities',
    operations: ['set-priority'],
    isIn: hasOnePrimary,
    run: async (life) => {
      const { operator } = life;
      const [primary, [first, second]] = [await life.primary(), replicasOf(await life.cluster())];
      await operator.run('set-priority', { to: 'never' }, { node: first.name });
      await expect(operator.run('promote-node', {}, { node: first.name })).rejects.toThrow('never-promoted');
      await operator.run('drain-node', {}, { node: primary.name });
      expect((await life.primary()).name).toBe(second.name);
      await operator.run('undrain-node', {}, { node: primary.name });
      await operator.run('set-priority', { to: 'normal' }, { node: first.name });
    },
  },
  {
    name: 'drain',
    operations: ['drain-node', 'undrain-node'],
    isIn: (journey) => allows(journey, 'drain'),
    run: async (life) => {
      const { operator, journey } = life;
      const node = (await life.primary()).name;
      // Three copies of the data need three other nodes.
      if (isOfPeers(journey)) await operator.run('add-node');
      await operator.run('drain-node', isOfPeers(journey) ? {} : { graceMs: 0 }, { node });
      expect((await life.cluster()).nodes).toContainEqual(expect.objectContaining({ name: node, drained: true }));
      await life.application.nextWrite();
      await operator.run('undrain-node', {}, { node });
      if (isOfPeers(journey)) await operator.run('remove-node', {}, { node });
    },
  },
  {
    name: 'resync',
    operations: ['resync-cluster'],
    isIn: (journey) => !isOfPeers(journey),
    run: async (life) => {
      await life.operator.run('resync-cluster', { rows: true, checkOnly: true });
      const node = (await life.replica()).name;
      await life.operator.run('resync-cluster', { node, copy: true, ...(hasShards(life.journey) && { allowNoReplica: true }) });
    },
  },
  {
    name: 'move-endpoint',
    operations: ['move-endpoint'],
    isIn: isOnServers,
    run: async (life) => {
      const addressOn = addressPlaceOf(await life.cluster());
      await life.operator.run('move-endpoint', { addressOn: 'primary' });
      const cluster = await life.cluster();
      expect([holderOf(cluster)?.role, cluster.endpointOnNodes?.addressOn]).toEqual(['primary', 'primary']);
      const { name } = replicasOf(cluster).find(({ id }) => id !== holderOf(cluster)?.id)!;
      await life.operator.run('move-endpoint', { to: name });
      expect(holderOf(await life.cluster())?.name).toBe(name);
      await life.operator.run('move-endpoint', { addressOn });
    },
  },
];

/** Waits until the last line of the node's own log is collected. Returns a check that it is still found. */
const collectedLog = async ({ operator }: Life, node: string): Promise<() => Promise<void>> => {
  const { items } = await operator.get(`/nodes/${node}/logs?limit=1`);
  const check = async (): Promise<void> => {
    for (const { text } of items) {
      const contains = encodeURIComponent(text.slice(0, 100));
      expect((await operator.get(`/logs?node=${node}&limit=1&contains=${contains}`)).items).toMatchObject([{ node }]);
    }
  };
  await holdsSoon(check);
  return check;
};
