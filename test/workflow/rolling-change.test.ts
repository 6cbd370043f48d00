import { expect, it } from '@jest/globals';
import { failing, hanging, nthOf } from './fakes/behaviours.js';
import { begun, callsOf, endData, journalOf } from './fakes/fake-world.js';
import { Harness, reached, runWithoutTemporal } from './harness.js';
import { requestFor } from './scenes.js';

const TIMEOUT_MS = 120_000;
const harness = new Harness();

it(
  'a former primary that does not come back fails the operation without asking anybody: in Temporal, without it, and when resumed',
  async () => {
    const [request, behaviour] = [requestFor('resize-cluster', { nodes: 2 }, { plan: 'LARGE-4C-8G' }), failing(nthOf('start-node-1', 1), 'node-not-back')];
    const first = await harness.run(request, { behaviour });
    const resumed = await harness.run(request, { written: first.log, resume: { direction: 'forward', journal: journalOf(first.log), cause: 'A test.' } });
    for (const world of [first, resumed, await runWithoutTemporal(request, [], behaviour)]) {
      expect([world.end?.type, world.of('OperationStuck'), begun(world).at(-1)]).toEqual(['OperationFailed', [], 'finish-rolling']);
      expect(endData(world)).toMatchObject({ problem: { code: 'node-not-back' }, undone: [] });
    }
    expect(callsOf(first, 'revert-node-1')).toContain('resizeNode(n1, {"plan":"MEDIUM-2C-4G"})');
    expect(callsOf(first, 'recover-node-1')).toContain('recoverNode(n1)');
  },
  TIMEOUT_MS,
);

it(
  'a stop that the watcher skips is not followed by the reboot',
  async () => {
    const started = await harness.start(requestFor('reboot-cluster', { nodes: 2 }), { behaviour: hanging(nthOf('stop-node-1', 2)) });
    await reached(started, 'stop-node-1', 2);
    await started.answer('skip', 'stop-node-1', { actor: 'system:watcher' });
    await started.result();
    expect(callsOf(started.world, 'reboot-node-1')).toEqual([]);
    expect(endData(started.world)).toMatchObject({ problem: { code: 'step-skipped' } });
  },
  TIMEOUT_MS,
);

it(
  'configure-cluster does not restart the primary after a replica has not come back',
  async () => {
    const behaviour = failing(({ text }) => text.startsWith('bringBackNode'), 'node-not-back');
    const world = await harness.run(requestFor('configure-cluster', {}, { restart: true }), { behaviour });
    expect([world.end?.type, begun(world).at(-1)]).toEqual(['OperationFailed', 'finish-rolling']);
    expect(world.calls.map(({ text }) => text).filter((text) => text.startsWith('takeOutNode'))).toEqual(['takeOutNode(n2)']);
  },
  TIMEOUT_MS,
);
