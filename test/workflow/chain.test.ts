import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, it } from '@jest/globals';
import { ApplicationFailure } from '@temporalio/common';
import { peersShape } from '../../domain/src/cluster/peers.test-support.js';
import { faltering, hanging, nthOf } from './fakes/behaviours.js';
import { begun, callsOf, undone, type Call } from './fakes/fake-world.js';
import { Harness, reached, type Started } from './harness.js';
import { requestFor } from './scenes.js';

const TIMEOUT_MS = 60_000;
const harness = new Harness();
const switchover = requestFor('promote-node', { nodes: 3 });

const scheduled = async ({ handle }: Started): Promise<string[]> =>
  ((await handle.fetchHistory()).events ?? []).flatMap((event) => event.activityTaskScheduledEventAttributes?.activityType?.name ?? []);
const tokensOf = (calls: readonly Call[], step: string): number[] => calls.filter((call) => call.step === step).map((call) => Number(call.fencingToken));

describe('chained steps', () => {
  it.each([
    ['promote-node', ['preflightPromotion', 'reserveReplicas', 'prepareSwitchover', 'runSteps'], ['fencePrimary', 'promote', 'recordFacts']],
    ['fail-over-cluster', ['runSteps'], ['haltPrimary', 'findSuccessors', 'promoteSuccessor', 'recordFacts']],
    ['add-node', ['recordFacts', 'runSteps'], ['provisionNode', 'cloneReplica', 'startReplica', 'routeEndpoint']],
    ['deploy-cluster', ['runSteps'], ['recordFacts', 'provisionNode', 'startPrimary', 'cloneReplica', 'openEndpoint']],
  ])(
    'are one activity in %s',
    async (kind, first, inside) => {
      const started = await harness.start(requestFor(kind, { nodes: 3 }));
      expect(await started.result()).toBe('succeeded');
      const names = await scheduled(started);
      expect(names.slice(0, first.length)).toEqual(first);
      expect(names.filter((name) => inside.includes(name))).toEqual([]);
      expect(started.world.of('FencingTokenRaised')).toEqual([]);
    },
    TIMEOUT_MS,
  );

  it(
    'that are all in the journal cost the workflow no timer of their own',
    async () => {
      const request = requestFor('deploy-cluster', { nodes: 3 });
      const started = await harness.start(request);
      expect(await started.result()).toBe('succeeded');
      const events = (await started.handle.fetchHistory()).events ?? [];
      expect(events.filter((event) => event.timerStartedEventAttributes)).toHaveLength(1);
      expect(started.world.of('StepCompleted').map(({ step }) => step)).toEqual(request.input.plan.steps.map(({ name }) => name));
    },
    TIMEOUT_MS,
  );

  it.each([
    ['clickhouse', 'sharded', ['formPeers()'], ['settlePeers()']],
    ['kafka', 'multi-primary', ['formPeers()', 'settlePeers()'], ['verifyPeers()']],
  ] as const)(
    'of a deployment of %s wait for the members to settle, and check nothing twice',
    async (engine, mode, forming, verifying) => {
      const world = await harness.run(requestFor('deploy-cluster', peersShape(engine, 3, mode)));
      expect(['form-cluster', 'verify'].map((step) => callsOf(world, step))).toEqual([forming, verifying]);
    },
    TIMEOUT_MS,
  );

  it(
    'record the whole duration of a step that outlasts its chain',
    async () => {
      const slowMs = 6_000;
      const world = await harness.run(requestFor('add-node'), { behaviour: (call) => (nthOf('catch-up', 1)(call) ? delay(slowMs) : undefined) });
      expect(world.end?.type).toBe('OperationSucceeded');
      expect(world.of('StepCompleted').find(({ step }) => step === 'catch-up')?.['durationMs']).toBeGreaterThan(slowMs - 100);
    },
    TIMEOUT_MS,
  );

  it(
    'are retried by the workflow, with a higher token',
    async () => {
      const world = await harness.run(switchover, { behaviour: faltering(nthOf('promote', 1)) });
      expect(world.end?.type).toBe('OperationSucceeded');
      const [first, second] = tokensOf(world.calls, 'promote') as [number, number];
      expect(second).toBeGreaterThan(first);
      expect(callsOf(world, 'fence-primary')).toHaveLength(2);
    },
    TIMEOUT_MS,
  );

  it(
    'do not pass the point of no return after a cancel, although the running step succeeds',
    async () => {
      const { promise: released, resolve } = Promise.withResolvers<undefined>();
      // It sends no heartbeat, so it never hears of the cancellation.
      const started = await harness.start(switchover, { behaviour: (call) => (nthOf('promote', 1)(call) ? released : undefined) });
      await reached(started, 'promote', 1);
      await started.answer('cancel', 'promote');
      resolve(undefined);
      expect(await started.result()).toBe('cancelled');
      expect(started.world.of('PointOfNoReturnPassed')).toEqual([]);
      expect(undone(started.world)).toEqual(['promote', 'fence-primary', 'reserve-replicas']);
    },
    TIMEOUT_MS,
  );

  it(
    'go forward after a failure of the journal whose write had passed the point of no return',
    async () => {
      const started = await harness.start(switchover, { behaviour: hanging(nthOf('preflight', 1), new Promise((resolve) => setTimeout(resolve, 1_000))) });
      const { world } = started;
      const append = world.appendAfter.bind(world);
      world.appendAfter = (key, entries) => {
        const isStored = append(key, entries);
        if (key === 'promote/1/started') throw ApplicationFailure.retryable('The connection broke.', 'event-store-unavailable');
        return isStored;
      };
      expect(await started.result()).toBe('succeeded');
      expect(world.of('StepFailed')).toMatchObject([{ step: 'switch-endpoint', problem: { code: 'event-store-unavailable' } }]);
      expect(['fence-primary', 'promote', 'switch-endpoint'].map((step) => callsOf(world, step).length)).toEqual([2, 1, 2]);
    },
    TIMEOUT_MS,
  );

  it.each([
    ['calls nothing more in its step', 'fence-primary', 3],
    ['begins no further step', 'promote', 2],
  ])(
    'are repeated if their worker falls silent, and the one that wakes up %s',
    async (_, step, calls) => {
      const { promise: woken, resolve } = Promise.withResolvers<undefined>();
      const started = await harness.start(switchover, { behaviour: (call) => (nthOf(step, 1)(call) ? woken : undefined) });
      expect(await started.result()).toBe('succeeded');
      const { world } = started;
      const before = [world.calls.length, world.log.length];
      resolve(undefined);
      await new Promise((wake) => setTimeout(wake, 300));
      expect([world.calls.length, world.log.length]).toEqual(before);
      expect(world.of('StepFailed')).toMatchObject([{ step, attempt: 1, problem: { code: 'worker-lost' } }]);
      expect(begun(world)).toEqual(switchover.input.plan.steps.map(({ name }) => name));
      const [first, ...later] = tokensOf(world.calls, step) as [number, ...number[]];
      expect([later.length + 1, later.every((token) => token > first)]).toEqual([calls, true]);
    },
    TIMEOUT_MS,
  );
});
