import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, it } from '@jest/globals';
import type { UpgradeJob } from '@holdfast/domain';
import { clusterFor } from '../../../domain/src/cluster/cluster.test-support.js';
import { Scene, THIRD } from './activities.harness.js';
import { clusterOf, run } from './activities.stages.js';
import { keys, store } from './activities.store.js';

const ALL_MS = 300_000;
const nothing = async (): Promise<void> => undefined;

describe('an offline upgrade', () => {
  /** Cuts the second node off before the step, and returns what steps have thrown. */
  const losingReplica = async (at: RegExp): Promise<{ scene: Scene; end: string; errors: unknown[] }> => {
    const [scene, errors] = [new Scene(store, keys), [] as unknown[]];
    await scene.serving('async', { version: '17' });
    Object.assign(scene.driver(), { inPlace: { prepare: nothing, commit: nothing, check: nothing } });
    const end = await run(scene, 'upgrade-cluster', { version: '18', offline: true }, async (step) => {
      if (at.test(step.planned.name)) scene.world.lost.set(scene.id(2), 'machine');
      const work = step.do;
      const observed: typeof work = (tools) =>
        work({ ...tools, backups: { flushLog: nothing } as never }).catch((error: unknown) => {
          errors.push(error);
          throw error;
        });
      Object.assign(step, { do: observed });
    });
    return { scene, end, errors };
  };

  it(
    'serves the old version again if a machine is lost while the servers stop',
    async () => {
      const { scene, end, errors } = await losingReplica(/^stop-nodes/);
      expect([end, errors]).toMatchObject(['undone', [{ type: 'node-lost', nonRetryable: true }]]);
      expect(scene.world.endpoint.routing?.readWrite).toBeDefined();
    },
    ALL_MS,
  );

  it(
    'passes over a lost replica, so that the next one follows',
    async () => {
      const { scene, end } = await losingReplica(/^upgrade-/);
      expect([end, ...(await clusterOf(scene)).nodes.map(({ status }) => status)]).toEqual(['succeeded', 'active', 'fenced', 'active']);
      expect(scene.world.endpoint.routing?.readOnly.map(({ name }) => name)).toEqual([THIRD.name]);
    },
    ALL_MS,
  );
});

it('a live upgrade is not finished on a fenced primary, unless the facts explain the fence', async () => {
  const scene = new Scene(store, keys);
  const { clusterId } = scene;
  await scene.serving('async', { version: '17' });
  await scene.write([{ type: 'UpgradeStarted', data: { clusterId, id: '0123456789ab', from: '17', to: '18' } }]);
  const preflight = (isFenced: boolean): Promise<void> => {
    Object.assign(scene.driver(), { upgrader: { isFenced: async () => isFenced } });
    return scene.run((all, context) => all.expectUpgradeServing(context));
  };
  await preflight(false);
  await expect(preflight(true)).rejects.toMatchObject({ type: 'nodes-aside-serve', nonRetryable: true });
  await scene.write([{ type: 'UpgradeBroken', data: { clusterId, cause: 'Lost.' } }]);
  await preflight(true);
});

it('a hand-over is aborted when the standby primary vanishes, and has ended before the undo can begin', async () => {
  const scene = new Scene(store, keys);
  const { clusterId, world } = scene;
  await scene.serving('async', { version: '17' });
  await scene.write(clusterFor('finish-upgrade').slice(clusterFor('upgrade-cluster').length));
  await scene.write([{ type: 'NodeProvisioned', data: { clusterId, nodeId: scene.id(4), address: '127.1.0.14', port: 5432 } }]);
  world.machines.set(scene.id(4), { address: '127.1.0.14', state: 'present' });
  let hasEnded = false;
  const handOver = async ({ signal }: UpgradeJob): Promise<void> => {
    world.machines.delete(scene.id(1));
    await once(signal, 'abort');
    await delay(200);
    hasEnded = true;
  };
  Object.assign(scene.driver(), { upgrader: { handOver } });
  const failure = await scene.failureOf((all, context) => all.handOverUpgrade(context, { reverse: true, replicaIds: [] }));
  expect([failure.message, failure.nonRetryable, hasEnded]).toEqual([expect.stringContaining('became unreachable'), true, true]);
}, 30_000);

it('an amber check stops an upgrade in place unless it is accepted, and is only shown by a check', async () => {
  const scene = new Scene(store, keys);
  await scene.serving('async', { version: '17' });
  const risks = [{ id: 'reserved-words', level: 'amber', found: 'Names: 1.', objects: ['app.manual'] }];
  Object.assign(scene.driver(), { inPlace: { prepare: nothing, check: async () => ({ work: 'a dump', durationMs: 5, risks }) } });
  const check = (accepted?: string[]): Promise<unknown> =>
    scene.run((all, context) => all.checkInPlace(context, scene.id(1), { from: '17', to: '18' }, accepted));
  const advice = expect.stringMatching(/app\.manual.*--accept reserved-words/);
  await expect(check([])).rejects.toMatchObject({ type: 'upgrade-checks-failed', nonRetryable: true, message: advice });
  expect(await check()).toEqual({ notice: advice });
  expect(await check(['reserved-words'])).toEqual({ notice: expect.stringMatching(/passed.*a dump.* 0\.0 s\.$/) });
});
