// A workflow, a workflow with chains and a direct run meet the same faults. runbook-suite.ts compares success and one undo for every operation.
import { expect, it } from '@jest/globals';
import { failing, faltering, hanging, nthOf } from './fakes/behaviours.js';
import { endData, type FakeOperation } from './fakes/fake-world.js';
import { Harness, reached, runWithoutTemporal } from './harness.js';
import { requestFor, withDeadline } from './scenes.js';

const harness = new Harness();
const [failover, switchover] = ['fail-over-cluster', 'promote-node'].map((kind) => requestFor(kind, { nodes: 3, replication: 'sync' }));
const removal = requestFor('remove-node', { nodes: 3 });
const changed = (request, input) => ({ ...request, input: { ...request.input, ...input } });
const both = (one, other) => (call) => one(call) ?? other(call);
const first = (step) => nthOf(step, 1);
const undoOf = (step) => (call) => call.undoes && call.step === step;

/** `answer` is given once its step has made a call, or with `whenStuck` once the operation is stuck. */
const SCENES = [
  { name: 'a failure that passes', request: failover, behaviour: faltering(first('find-successors')), shows: 'OperationSucceeded' },
  { name: 'a failure for good', request: switchover, behaviour: failing(first('promote')), shows: 'StepUndone fence-primary' },
  {
    name: 'a failure past the point of no return',
    ...{ request: failover, behaviour: failing(first('promote')), answer: ['retry', 'promote'], whenStuck: true, shows: 'OperationSucceeded' },
  },
  { name: 'a successor that is gone', request: failover, behaviour: failing(first('promote'), 'successor-gone'), shows: 'StepUndone stop-primary' },
  { name: 'a lost primary', request: switchover, behaviour: failing(first('repoint-replicas'), 'primary-lost'), shows: 'OperationSucceeded' },
  {
    name: 'a reboot that makes way for a failover',
    request: requestFor('reboot-node', { nodes: 3 }),
    behaviour: failing(first('restart-machine'), 'primary-lost'),
    shows: 'OperationFailed',
  },
  {
    name: 'an undo on a lost primary',
    request: switchover,
    behaviour: both(failing(first('promote')), failing(undoOf('fence-primary'), 'primary-lost')),
    shows: 'StepUndone fence-primary',
  },
  { name: 'a cancellation', request: switchover, behaviour: hanging(first('promote')), answer: ['cancel', 'promote'], shows: 'OperationCancelled' },
  {
    name: 'a deadline',
    request: changed(switchover, { plan: withDeadline(switchover.input.plan, 'promote', 300) }),
    behaviour: hanging((call) => call.step === 'promote' && !call.undoes),
    shows: 'StepUndone promote',
  },
  { name: 'a closed window', request: changed(removal, { windowEndsAt: '2026-01-01T00:00:00.000Z' }), behaviour: () => undefined, shows: 'OperationFailed' },
  {
    name: 'a step that gives up',
    request: requestFor('reboot-cluster', { nodes: 2 }),
    behaviour: failing(first('stop-node-1')),
    shows: 'StepCompleted stop-node-1',
  },
  {
    name: 'a skip',
    ...{ request: switchover, behaviour: failing(({ step }) => step === 'verify'), answer: ['skip', 'verify'], whenStuck: true, shows: 'StepSkipped verify' },
  },
  {
    name: 'a stuck undo that is skipped',
    request: requestFor('add-node', { nodes: 2 }),
    behaviour: both(failing(first('install-engine')), failing(undoOf('provision-machines'))),
    ...{ answer: ['skip', 'provision-machines'], whenStuck: true, inUndo: true, shows: 'StepUndone reserve-nodes' },
  },
];

const inTemporal = async (request, { behaviour, answer, whenStuck }) => {
  const started = await harness.start(request, { behaviour });
  if (answer !== undefined) {
    await (whenStuck ? started.stuck() : reached(started, answer[1], 1));
    await started.answer(...answer);
  }
  await started.result();
  return started.world;
};

const directly = ({ request, behaviour, answer: [verb, step] = [], inUndo }) =>
  runWithoutTemporal(request, [], (call, world) => {
    const isDue = call.step === step && (!inUndo || world.of('OperationStuck').length > 0);
    if (isDue) world.append([{ key: 'answer', event: { type: 'OperatorAnswered', data: { step, verb, actor: 'token:admin' } } }]);
    return behaviour(call);
  });

/** Each runner attempts a step at its own pace, and only a chain has to be closed. */
const OF_ATTEMPTS = ['StepStarted', 'StepFailed', 'OperationStuck', 'FencingTokenRaised'];

const gistOf = (world: FakeOperation) => {
  const { step, problem, undone } = endData(world);
  const decided = world.log.map(({ event }) => event).filter(({ type, data }) => data.undoing || !OF_ATTEMPTS.includes(type));
  return {
    events: decided.map(({ type, data }) => (type.startsWith('Operation') ? type : `${type} ${data.step}`)),
    details: decided.map(({ data }) => data.result ?? data.answers),
    end: { step, code: problem?.code, undone },
  };
};

it.each(SCENES)(
  'all runners record the same after $name',
  async (scene) => {
    // Steps are chained only in an operation that has fencing tokens.
    const unchained = changed(scene.request, { acceptedVersion: undefined });
    const [plain, chained, direct] = (await Promise.all([inTemporal(unchained, scene), inTemporal(scene.request, scene), directly(scene)])).map(gistOf);
    expect(plain.events).toContain(scene.shows);
    expect(chained).toEqual(plain);
    expect(direct).toEqual(plain);
  },
  60_000,
);
