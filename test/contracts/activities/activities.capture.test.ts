import { describe, expect, it } from '@jest/globals';
import { NO_CAPTURE_OBJECTS } from '@holdfast/domain';
import { capturing, slotsNamed } from './activities.capture-fakes.js';
import { Scene } from './activities.harness.js';
import { clusterOf, run, serving } from './activities.stages.js';
import { keys, store } from './activities.store.js';

const sceneOf = async (stage: (scene: Scene) => Promise<void>): Promise<Scene> => {
  const scene = new Scene(store, keys);
  await stage(scene);
  return scene;
};

/** The step fails after it has done all its work. */
const failAfterEnabling = ({ capture }: Scene): void => {
  const enable = capture.enable.bind(capture);
  capture.enable = (...args) => enable(...args).then(() => Promise.reject(new Error('It broke.')));
};

describe('enabling change data capture', () => {
  it('is refused for good with the reason of the server', async () => {
    const scene = await sceneOf(serving);
    const wanted = { publications: [], slots: [{ name: 'one', database: 'missing', plugin: 'pgoutput' }] };
    const failure = await scene.failureOf((a, c) => a.preflightCapture(c, wanted));
    expect(failure).toMatchObject({ type: 'capture-refused', nonRetryable: true, message: 'There is no database missing.' });
  });

  it('leaves neither login nor password when it is undone', async () => {
    const scene = await sceneOf(serving);
    failAfterEnabling(scene);
    expect(await run(scene, 'enable-cdc', { slots: ['one'] })).toBe('undone');
    expect(scene.capture).toMatchObject({ passwords: [], objects: NO_CAPTURE_OBJECTS });
    expect([...scene.world.passwords.keys()].filter((reference) => reference.includes('rotation'))).toEqual([]);
  });

  it('spares the slots that the events do not know when it is undone, as after a recovery of the control plane', async () => {
    const scene = await sceneOf(serving);
    scene.capture.objects = slotsNamed('busy');
    failAfterEnabling(scene);
    expect(await run(scene, 'enable-cdc', { slots: ['busy', 'new'] })).toBe('undone');
    expect(scene.capture.objects).toEqual(slotsNamed('busy'));
  });

  it('a second time takes back only what it has added', async () => {
    const scene = await sceneOf(capturing);
    const { passwords } = scene.capture;
    failAfterEnabling(scene);
    expect(await run(scene, 'enable-cdc', { slots: ['idle', 'new'] })).toBe('undone');
    expect(scene.capture.passwords).toEqual(passwords);
    expect(scene.capture.objects.slots.map(({ name }) => name).sort()).toEqual(['busy', 'idle']);
  });
});

describe('dropping a slot', () => {
  it('is refused if it is unknown or has a consumer', async () => {
    const scene = await sceneOf(capturing);
    const unknown = await scene.failureOf((a, c) => a.preflightSlotDrop(c, 'other', true));
    expect(unknown).toMatchObject({ type: 'unknown-slot', message: expect.stringContaining('idle, busy') });
    expect(await scene.failureOf((a, c) => a.preflightSlotDrop(c, 'busy', false))).toMatchObject({ type: 'slot-active', nonRetryable: true });
  });

  it('by force removes it from the server and the state, and no other', async () => {
    const scene = await sceneOf(capturing);
    expect(await run(scene, 'drop-cdc-slot', { slot: 'busy', force: true })).toBe('succeeded');
    expect([scene.capture.objects, (await clusterOf(scene)).changeCapture]).toEqual([slotsNamed('idle'), slotsNamed('idle')]);
  });
});

it('servers that are about to be swapped in lose the capture login', async () => {
  const scene = await sceneOf(capturing);
  await scene.run((a, c) => a.adoptSettings(c));
  expect(scene.capture.passwords).toEqual([]);
});
