import { describe, expect, it } from '@jest/globals';
import { confirmsCommits, servingPrimaryOf } from '@holdfast/domain';
import { FIRST, Scene, SECOND, THIRD } from './activities.harness.js';
import { clusterOf, run } from './activities.stages.js';
import { keys, store } from './activities.store.js';

const ALL_MS = 300_000;

const sceneOf = async (replication: 'sync' | 'async'): Promise<Scene> => {
  const scene = new Scene(store, keys);
  await scene.serving(replication);
  await scene.run((all, context, id) => all.applySyncPolicy(context, [id(1), id(2), id(3)]));
  return scene;
};

describe('a rolling change', () => {
  it(
    'stops at a server that does not start, and takes it out of service',
    async () => {
      const scene = await sceneOf('async');
      const end = await run(
        scene,
        'reboot-cluster',
        {},
        async ({ planned }) => void (planned.name === 'start-node-2' && scene.world.lost.set(scene.id(2), 'server')),
      );
      expect([end, ...(await clusterOf(scene)).nodes.map(({ status }) => status)]).toEqual(['undone', 'active', 'fenced', 'active']);
      expect(scene.world.calls.filter((call) => call.startsWith('stop '))).toEqual([`stop ${SECOND.name}`]);
      expect(scene.world.endpoint.routing?.readOnly.map(({ name }) => name)).toEqual([THIRD.name]);
    },
    ALL_MS,
  );

  it.each([
    ...['check-node-2', 'stop-node-2', 'reboot-node-2', 'start-node-2', 'start-node-3'],
    ...['rejoin-old-primary', 'stop-node-1', 'reboot-node-1', 'start-node-1'],
  ])(
    'leaves a synchronous cluster fit for a failover without loss if the primary is destroyed before %s',
    async (step) => {
      const scene = await sceneOf('sync');
      const primaryId = async (): Promise<string> => servingPrimaryOf(await clusterOf(scene)).id;
      const end = await run(scene, 'reboot-cluster', {}, async ({ planned }) => void (planned.name === step && scene.world.machines.delete(await primaryId())));
      expect(end).not.toBe('succeeded');
      await scene.nextOperation('fail-over-cluster');
      expect(await run(scene, 'fail-over-cluster', {})).toBe('succeeded');
      expect(scene.world.machines.has(await primaryId())).toBe(true);
    },
    ALL_MS,
  );
});

describe('set-replication', () => {
  const waits = ({ world }: Scene, name: string): boolean => world.server(name).sync.startsWith('1 of');

  it(
    'changes no server while the facts promise a replica, and catches up before they do',
    async () => {
      const scene = await sceneOf('async');
      const promised: boolean[] = [];
      scene.world.gate = async () => void promised.push(confirmsCommits(await clusterOf(scene)));
      for (const to of ['sync', 'async']) {
        await scene.nextOperation(`to-${to}`);
        expect(await run(scene, 'set-replication', { to })).toBe('succeeded');
        expect([confirmsCommits(await clusterOf(scene)), ...[FIRST, SECOND, THIRD].map(({ name }) => waits(scene, name))]).toEqual(
          Array(4).fill(to === 'sync'),
        );
        if (to === 'sync') expect(scene.world.calls.slice(-3)).toEqual([`sync ${FIRST.name}`, `catch up ${SECOND.name}`, `catch up ${THIRD.name}`]);
      }
      expect([...new Set(promised)]).toEqual([false]);
    },
    ALL_MS,
  );

  it(
    'frees the writes although a replica is down, which gets the setting when it is promoted',
    async () => {
      const scene = await sceneOf('sync');
      scene.world.lost.set(scene.id(2), 'machine');
      expect(await run(scene, 'set-replication', { to: 'async' })).toBe('succeeded');
      expect([waits(scene, FIRST.name), waits(scene, SECOND.name)]).toEqual([false, true]);
      scene.world.lost.clear();
      expect(await run(scene, 'promote-node', { nodeId: scene.id(2) })).toBe('succeeded');
      expect(waits(scene, SECOND.name)).toBe(false);
    },
    ALL_MS,
  );
});
