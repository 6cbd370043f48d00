// Steps that go on without a part of their work say so, and a wait does not begin again with a new attempt.
import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, it, jest } from '@jest/globals';
import { slotsNamed } from './activities.capture-fakes.js';
import { Scene, THIRD } from './activities.harness.js';
import { keys, store } from './activities.store.js';

const serving = async (): Promise<Scene> => {
  const scene = new Scene(store, keys);
  await scene.serving();
  return scene;
};

describe('an undo says what stays', () => {
  it('of change data capture, when the primary is lost', async () => {
    const scene = await serving();
    scene.world.lost.set(scene.id(1), 'machine');
    const told = await scene.run((a, c) => a.withdrawCapture(c, slotsNamed('orders')));
    expect(told).toEqual({ notice: expect.stringMatching(/primary is lost.*slot orders/) });
  });

  it('of a password, when a server does not take it back', async () => {
    const scene = await serving();
    scene.world.lost.set(scene.id(3), 'machine');
    expect(await scene.run((a, c) => a.withdrawPassword(c, 'application'))).toEqual({ notice: expect.stringContaining(THIRD.name) });
  });
});

it('passes on what a new primary could not take over', async () => {
  const scene = await serving();
  const told = { notice: 'An event does not run.' };
  Object.assign(scene.driver().server, { promote: async () => told, startAsPrimary: async () => told });
  expect(await scene.run((a, c, id) => a.promote(c, id(2)))).toEqual(told);
  expect(await scene.run((a, c, id) => a.promoteSuccessor(c, id(2), [id(3)]))).toEqual({ nodeId: scene.id(2), ...told });
  expect(await scene.run((a, c, id) => a.startPrimary(c, id(1)))).toEqual(told);
});

it('does not wait again for the lost host of an endpoint when an earlier attempt has waited', async () => {
  const scene = await serving();
  const { operationId, clusterId, step } = scene.context();
  await scene.run((a, c) => a.appendJournal(c, [{ key: 'first', event: { type: 'StepStarted', data: { operationId, clusterId, step, attempt: 1 } } }]));
  const provider = scene.ports.drivers.providers['local']!;
  Object.assign(provider, { supply: {} });
  scene.world.lost.set(`${clusterId}-endpoint`, 'machine');
  const destroy = jest.spyOn(provider, 'destroy').mockRejectedValue(new Error('It is given up.'));
  const clock = jest.spyOn(store, 'now').mockResolvedValue(new Date(Date.now() + 6 * 60_000));
  await scene.failureOf((a, c) => a.replaceEndpoint(c)).finally(() => clock.mockRestore());
  expect(destroy).toHaveBeenCalledWith(`${clusterId}-endpoint`, { isLost: true });
}, 60_000);

it('waits for a server’s flush only if no write waits for the stop', async () => {
  const scene = await serving();
  const stop = jest.spyOn(scene.driver().server, 'stop');
  await scene.run((a, c) => a.stopNode(c, scene.id(3)));
  await scene.run((a, c) => a.stopNode(c, scene.id(1), 'writes-wait'));
  expect(stop.mock.calls.map(([, , , patience]) => patience)).toEqual(['while-flushing', undefined]);
  expect(stop.mock.calls[0]?.[4]).toBeInstanceOf(AbortSignal);
});

it('does not wait for a replica that still flushes once the primary is lost', async () => {
  const scene = await serving();
  await scene.run((a, c, id) => a.stopNode(c, id(3)));
  const start = jest.fn((_node: unknown, _credentials: unknown, signal: AbortSignal) => delay(100_000, undefined, { signal, ref: false }));
  Object.assign(scene.driver().server, { start });
  Object.assign(scene.driver(), { tuning: { apply: () => Promise.reject(new Error('It refuses connections.')) } });
  scene.world.machines.delete(scene.id(1));
  await scene.run((a, c, id) => a.startNode(c, id(3)));
  await scene.run((a, c, id) => a.settleReplicas(c, [id(3)]));
  expect(start.mock.calls.map(([, , signal]) => signal.aborted)).toEqual([true, true]);
  expect(await scene.failureOf((a, c, id) => a.applyTuning(c, id(3)))).toMatchObject({ type: 'primary-lost', nonRetryable: true });
}, 30_000);
