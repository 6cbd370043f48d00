import { expect, it } from '@jest/globals';
import { clusterFor } from '../../../domain/src/cluster/cluster.test-support.js';
import { capturing } from './activities.capture-fakes.js';
import { Scene, SECOND } from './activities.harness.js';
import { run, serving } from './activities.stages.js';
import { keys, store } from './activities.store.js';

const sceneOf = async (stage: (scene: Scene) => Promise<void>) => {
  const scene = new Scene(store, keys);
  await stage(scene);
  return scene;
};

/** Runs an operation, and returns all that its steps and undos have said. */
const toldBy = async (scene: Scene, kind: string, input: object, before = (_step: string): unknown => undefined) => {
  const told: unknown[] = [];
  await run(scene, kind, input, async (step) => {
    before(step.planned.name);
    for (const part of [step, step.undo ?? []].flat()) {
      const work = part.do;
      const observed: typeof work = async (tools) => {
        const result = work(tools);
        told.push(await result.catch(String));
        return result;
      };
      Object.assign(part, { do: observed });
    }
  });
  return JSON.stringify(told);
};

it.each([
  ['reboot-cluster', {}],
  ['add-extensions', { extensions: ['pg_cron'] }],
])(
  '%s changes nothing if its switchover would lose a slot',
  async (kind, input) => {
    const [scene, steps] = [await sceneOf(capturing), [] as string[]];
    Object.assign(scene.driver(), { slots: { lostBySwitchover: async () => ['idle: It exists only on the primary.'] } });
    const told = await toldBy(scene, kind, input, (step) => steps.push(step));
    expect([steps.filter((step) => !step.startsWith('check-')), told]).toEqual([[], expect.stringContaining('would lose replication slots')]);
  },
  120_000,
);

it('a rolling change that fails late says which nodes it has changed', async () => {
  const scene = await sceneOf(serving);
  const told = await toldBy(scene, 'reboot-cluster', {}, (step) => step === 'preflight' && (scene.world.localTables = [{ name: 'cache', bytes: 1 }]));
  expect(told).not.toContain('Nothing was changed');
  expect(told).toContain(`${SECOND.name} was restarted`);
}, 120_000);

it('the removal of a former primary tells of log that it has not archived', async () => {
  const scene = await sceneOf(serving);
  Object.assign(scene.driver(), { backups: { log: { awaitRest: async () => false } } });
  expect(await toldBy(scene, 'remove-node', { nodeId: scene.id(2) })).toContain('gap');
}, 120_000);

it('capture keeps its login if disabling it is interrupted', async () => {
  const scene = await sceneOf(capturing);
  const { capture } = scene;
  const [passwords, disable] = [capture.passwords, capture.disable.bind(capture)];
  capture.disable = (...given) => disable(...given).then(() => Promise.reject(new Error('It broke.')));
  await scene.nextOperation('disable-cdc');
  expect([await run(scene, 'disable-cdc', {}), capture.passwords]).toEqual(['undone', passwords]);
}, 120_000);

it('an upgrade shows what failed while its switch was prepared', async () => {
  const scene = await sceneOf((each) => each.serving('async', { version: '17' }));
  await scene.write(clusterFor('finish-upgrade').slice(clusterFor('upgrade-cluster').length));
  await scene.write([{ type: 'NodeProvisioned', data: { clusterId: scene.clusterId, nodeId: scene.id(4), address: '127.1.0.14', port: 5432 } }]);
  scene.world.machines.set(scene.id(4), { address: '127.1.0.14', state: 'present' });
  Object.assign(scene.driver(), { upgrader: { prepare: async ({ log }: { log: (...texts: string[]) => void }) => log('warning', 'Not refreshed.') } });
  expect(await scene.run((all, context) => all.prepareUpgradeSwitch(context, true))).toMatchObject({ notice: 'Not refreshed.' });
  const checkNewNodes = async ({ log }: { log: (...texts: string[]) => void }) => {
    log('warning', 'Not tried.');
    return [];
  };
  Object.assign(scene.driver(), { upgrader: { checkNewNodes } });
  expect(await scene.run((all, context) => all.checkUpgradeNodes(context, []))).toEqual({ notice: 'Not tried.' });
}, 120_000);
