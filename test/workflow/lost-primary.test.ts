import { describe, expect, it } from '@jest/globals';
import { Context } from '@temporalio/activity';
import { idOf, onNodes } from '../../domain/src/cluster/endpoint.test-support.js';
import { OperationStarter } from '../../services/worker/src/main/operations/workflow-run.js';
import { eventually } from '../support/api-client.js';
import { failing, faltering, hanging, nthOf } from './fakes/behaviours.js';
import { begun, callsOf, endData, journalOf, undone, type Behaviour } from './fakes/fake-world.js';
import { Harness, reached, runWithoutTemporal, type Started } from './harness.js';
import { requestFor } from './scenes.js';

const TIMEOUT_MS = 120_000;
const harness = new Harness();
const lost = (when: Parameters<typeof failing>[0]) => failing(when, 'primary-lost', 'The primary pg-000001 does not answer any more.');

describe('an operation whose primary is lost frees its cluster for a failover, without asking anybody:', () => {
  it('before its point of no return it is undone, and what only the primary could give back counts as given back', async () => {
    const world = await harness.run(requestFor('add-node'), { behaviour: lost(({ step }) => step === 'clone-data') });
    expect(world.of('OperationStuck')).toEqual([]);
    expect(undone(world)).toEqual(['clone-data', 'provision-machines', 'reserve-nodes']);
    expect(endData(world)).toMatchObject({ step: 'clone-data', problem: { code: 'primary-lost' } });
  }, TIMEOUT_MS);

  it('an undo that is left out says so, with and without Temporal', async () => {
    const [request, behaviour] = [requestFor('promote-node'), lost(({ step }) => step === 'fence-primary')];
    for (const world of [await harness.run(request, { behaviour }), await runWithoutTemporal(request, [], behaviour)]) {
      const result = { notice: expect.stringMatching(/undo was not completed.*pg-000001 does not answer/) };
      expect(world.of('StepUndone')).toContainEqual(expect.objectContaining({ step: 'fence-primary', result }));
    }
  }, TIMEOUT_MS);

  it('after it, it ends without the steps that need the new primary, and says so', async () => {
    const world = await harness.run(requestFor('promote-node'), { behaviour: lost(({ step }) => ['repoint-replicas', 'rejoin-old-primary', 'verify'].includes(step)) });
    expect(world.of('OperationStuck')).toEqual([]);
    expect(world.end?.type).toBe('OperationSucceeded');
    const notices = world.of('StepCompleted').flatMap(({ step, result }) => (result !== undefined && result !== null && typeof result === 'object' && 'notice' in result ? [[step, result.notice]] : []));
    expect(notices).toEqual(['repoint-replicas', 'rejoin-old-primary', 'verify'].map((step) => [step, 'The primary pg-000001 does not answer any more.']));
  }, TIMEOUT_MS);

  it('after it, a step that records who is the primary is never left out', async () => {
    const started = await harness.start(requestFor('promote-node'), { behaviour: lost(nthOf('switch-endpoint', 1)) });
    await started.stuck();
    await started.answer('retry', 'switch-endpoint');
    await started.result();
    expect(started.world.end?.type).toBe('OperationSucceeded');
  }, TIMEOUT_MS);
});

it('Temporal shows the progress of a step by its heartbeats', async () => {
  const progressOf = ({ handle }: Started) => new OperationStarter(harness.client).progressOf(handle.workflowId);
  const busy = await harness.start(requestFor('add-node'), { behaviour: hanging(nthOf('clone-data', 1)) });
  await reached(busy, 'clone-data', 1);
  const seen = new Set<string>();
  await eventually('heartbeats', TIMEOUT_MS, async () => seen.add(await progressOf(busy)).size > 5 || undefined);
  await busy.answer('cancel', 'clone-data');
  await busy.result();
  expect(await progressOf(busy)).toBe(await progressOf(busy));
}, TIMEOUT_MS);

it('an undo passes on that the endpoint was not reached, with and without Temporal', async () => {
  const [request, result] = [requestFor('promote-node'), { notice: 'The endpoint does not answer.' }];
  const behaviour: Behaviour = (call) => (call.undoes ? Promise.resolve(result) : failing(nthOf('promote', 1))(call));
  for (const world of [await harness.run(request, { behaviour }), await runWithoutTemporal(request, [], behaviour)]) {
    expect(world.of('StepUndone')).toContainEqual(expect.objectContaining({ step: 'fence-primary', result }));
  }
}, TIMEOUT_MS);

it('a failover whose successor is destroyed in its promotion is undone, with and without Temporal', async () => {
  const [request, behaviour] = [requestFor('fail-over-cluster', { nodes: 3 }), failing(nthOf('promote', 1), 'successor-gone')];
  for (const world of [await harness.run(request, { behaviour }), await runWithoutTemporal(request, [], behaviour)]) {
    expect(endData(world)).toMatchObject({ step: 'promote', problem: { code: 'successor-gone' }, undone: ['stop-primary'] });
    expect(journalOf(world.log).pointOfNoReturnPassed).toBe(false);
  }
}, TIMEOUT_MS);

describe('on a cloud', () => {
  const shape = { nodes: 3, provider: 'hetzner', replication: 'sync' } as const;
  const withSteps = (request: ReturnType<typeof requestFor>, steps: typeof request.input.plan.steps) =>
    ({ ...request, input: { ...request.input, plan: { ...request.input.plan, steps } } });

  it.each([true, false])('a failover powers off, and its undo on, only if the check asks for that: %s', async (needsPowerOff) => {
    const request = requestFor('fail-over-cluster', shape, {}, 2, onNodes());
    const behaviour: Behaviour = (call) => (call.step === 'preflight' ? Promise.resolve({ needsPowerOff }) : failing(nthOf('find-successors', 1))(call));
    for (const world of [await harness.run(request, { behaviour }), await runWithoutTemporal(request, [], behaviour)]) {
      expect(world.calls.filter(({ text }) => text.includes('haltPrimary')).map(({ text }) => text.includes('power'))).toEqual([needsPowerOff, needsPowerOff]);
      expect(JSON.stringify(world.of('StepCompleted')).includes('deleted 72 hours later')).toBe(needsPowerOff);
    }
    expect(request.input.plan.warnings.join()).toContain('deleted 72 hours later');
  }, TIMEOUT_MS);

  it.each([{ withoutSilent: true }, {}])('a repair of shards passes over lost nodes only if asked: %j', async (input) => {
    const shards = { provider: 'aws', engine: 'valkey', mode: 'sharded', shards: 3, replicasPerShard: 1, nodes: 6 } as const;
    const world = await harness.run(requestFor('repair-cluster', shards, input));
    expect(callsOf(world, 'start-nodes')).toContain('withoutSilent' in input ? 'startNode(n1, unless-lost)' : 'startNode(n1)');
  }, TIMEOUT_MS);

  it('a replacement that was planned without leave-sync-policy makes the calls of its release', async () => {
    const request = requestFor('add-node', shape, { replace: idOf(3) }, 2, onNodes());
    const world = await harness.run(withSteps(request, request.input.plan.steps.filter(({ name }) => name !== 'leave-sync-policy')));
    expect(callsOf(world, 'release-replica')).toEqual(['applySyncPolicy(n1 n2 n4)', 'handOverCommits(n3, n1)', 'releaseReplicas(n1, n3)']);
  }, TIMEOUT_MS);

  it.each([{ how: 'Release it.' }, { none: 'It is kept.' }])('an undone move of the endpoint treats the address as was planned: %j', async (undo) => {
    const request = requestFor('move-endpoint', shape, {}, 2, [{ type: 'EndpointChosen', data: { clusterId: '', onNodes: { isFromCloud: true } } }]);
    const steps = request.input.plan.steps.map((step) => (step.name === 'reserve-address' ? { ...step, undo } : step));
    const world = await harness.run(withSteps(request, steps), { behaviour: failing(nthOf('prepare-nodes', 1)) });
    expect([begun(world), undone(world)].map((names) => names.includes('reserve-address'))).toEqual([true, 'how' in undo]);
  }, TIMEOUT_MS);

  it('a lost replica is powered off before its successor catches up, and stays if the cloud refuses one', async () => {
    const request = requestFor('add-node', shape, { replace: idOf(3) }, 2, onNodes());
    const world = await harness.run(request);
    expect(begun(world).join(' ')).toMatch(/^preflight .* clone-data power-off catch-up .* verify leave-sync-policy publish leave-endpoint release-replica give-up-node$/);
    expect(callsOf(world, 'leave-sync-policy')).toEqual(['applySyncPolicy(n1 n2 n4)', 'handOverCommits(n3, n1)']);
    expect(request.input.plan.steps.filter(({ dispensable }) => dispensable).map(({ name }) => name)).toEqual(['leave-endpoint', 'release-replica']);
    const interrupted = await harness.run(request, { behaviour: lost(nthOf('leave-sync-policy', 2)) });
    expect(undone(interrupted).slice(0, 3)).toEqual(['leave-sync-policy', 'set-sync-policy', 'clone-data']);
    const refused = await harness.run(request, { behaviour: failing(nthOf('provision-machines', 1), 'cloud-no-capacity') });
    expect(endData(refused)).toMatchObject({ problem: { code: 'cloud-no-capacity' }, undone: ['provision-machines', 'reserve-nodes'] });
  }, TIMEOUT_MS);
});

describe.each([
  ['accept-restore', 'destroy-machines'],
  ['restore-in-place', 'end-archiving'],
  ['restore-in-place', 'stop-replaced'],
])('the cleanup of %s in %s is skipped for a failover although it is not stuck', (kind, step) => {
  const request = requestFor(kind);
  const inStep = (call: { step: string }): boolean => call.step === step;

  it.each([['hangs', hanging(inStep)], ['is retried', faltering(inStep, 'machine-unreachable')]])('while a call %s', async (_, behaviour) => {
    const started = await harness.start(request, { behaviour });
    await reached(started, step, 1);
    expect(await started.refusalOf('retry', step)).toBe('answer-not-allowed');
    await started.answer('skip', step, { actor: 'system:watcher' });
    expect(await started.result()).toBe('succeeded');
    expect([started.world.of('OperationStuck'), started.world.of('StepSkipped')]).toMatchObject([[], [{ step }]]);
  }, TIMEOUT_MS);

  it('without Temporal', async () => {
    const world = await runWithoutTemporal(request, [], (call, own) => {
      if (!inStep(call)) return undefined;
      own.append([{ key: 'skip', event: { type: 'OperatorAnswered', data: { operationId: '', clusterId: '', step, verb: 'skip', actor: 'system:watcher' } } }]);
      return Context.current().sleep(TIMEOUT_MS);
    });
    expect([world.end?.type, world.of('StepSkipped')]).toMatchObject(['OperationSucceeded', [{ step, actor: 'system:watcher' }]]);
  });
});
