import { describe, expect, it, jest } from '@jest/globals';
import { node } from '../../domain/src/cluster/cluster.test-support.js';
import { failing, hanging, nthOf } from './fakes/behaviours.js';
import { begun, endData, type FakeOperation } from './fakes/fake-world.js';
import { Harness, reached } from './harness.js';
import { peersRequest } from './peers-scenes.js';
import type { Scene } from './scenes.js';

jest.setTimeout(120_000);
const harness = new Harness();

const called = ({ calls }: FakeOperation, pattern: RegExp): string[] => calls.map(({ text }) => text).filter((text) => pattern.test(text));

const answeredIn = async (request: Scene['request'], step: string, verb: 'cancel' | 'skip'): Promise<FakeOperation> => {
  const started = await harness.start(request, { behaviour: hanging(nthOf(step, 1)) });
  await reached(started, step, 1);
  await started.answer(verb, step);
  await started.result();
  return started.world;
};

// The fake chooses the last of the nodes that are left.
describe('peers', () => {
  it('recover only the node that is down when a rolling restart is cancelled', async () => {
    const world = await answeredIn(peersRequest('reboot-cluster'), 'reboot-turn-2', 'cancel');
    expect(called(world, /^(takeOut|bringBack|recover)Node/)).toEqual(['takeOutNode(n3)', 'bringBackNode(n3)', 'takeOutNode(n2)', 'recoverNode(n2)']);
  });

  it('record the previous parameters before a server that did not start is started again', async () => {
    const behaviour = failing(nthOf('start-turn-1', 1), 'server-did-not-start');
    const { calls } = await harness.run(peersRequest('configure-cluster', { restart: true }), { behaviour });
    const undoing = calls.filter(({ undoes, step }) => undoes && step === 'stop-turn-1').map(({ text }) => text);
    expect(undoing).toEqual(['stopForRevert(n3)', expect.stringContaining('ParametersChanged'), 'recoverNode(n3)']);
  });

  it.each([
    ['decommission', peersRequest('remove-node', {}, 4)],
    ['forget-member', peersRequest('add-node', { replace: node(1).nodeId })],
  ])('keep the node when %s fails or is skipped', async (step, request) => {
    for (const world of [await harness.run(request, { behaviour: failing(nthOf(step, 1)) }), await answeredIn(request, step, 'skip')]) {
      expect([world.end?.type, begun(world).at(-1), called(world, /destroyNode|NodeRemoved/)]).toEqual(['OperationFailed', 'check-left', []]);
      expect(endData(world)).toMatchObject({ problem: { message: expect.stringContaining('nodes remove') } });
    }
  });

  it('keep the node when the wait for its copies is skipped', async () => {
    const world = await answeredIn(peersRequest('remove-node', {}, 4), 'settle', 'skip');
    expect([world.end?.type, called(world, /destroyNode|NodeRemoved/)]).toEqual(['OperationFailed', []]);
    expect(endData(world)).toMatchObject({ problem: { code: 'step-skipped', message: expect.stringContaining('nodes remove') } });
  });

  it('admit a new node to the allowlist before it starts', async () => {
    const world = await harness.run(peersRequest('add-node', {}, 3, { allowlist: ['203.0.113.0/24'] }));
    expect(called(world, /^(enforceAllowlist|joinPeer)/)).toEqual(['enforceAllowlist()', 'joinPeer(n4)']);
  });
});
