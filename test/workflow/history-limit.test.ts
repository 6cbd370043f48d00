// Operations that retry for longer than one history lasts. The server's limit is low and the pauses are short, so that weeks pass in seconds.
import { describe, expect, it } from '@jest/globals';
import { EMPTY_JOURNAL, type EventStore } from '@holdfast/domain';
import { SEARCH_ATTRIBUTES, taskQueueOf, type OperationWorkflowInput } from '@holdfast/workflows/contracts';
import { ApplicationFailure } from '@temporalio/common';
import { tsToMs } from '@temporalio/common/time';
import { pino } from 'pino';
import type { DispatchTable } from '../../services/worker/src/shared/dispatch-table.js';
import { Reconciler } from '../../services/worker/src/main/operations/reconciler.js';
import type { OperationStarter } from '../../services/worker/src/main/operations/workflow-run.js';
import { eventually } from '../support/api-client.js';
import { failing, faltering, hanging, nthOf } from './fakes/behaviours.js';
import { callsOf, endData, undone, type Call } from './fakes/fake-world.js';
import { Harness, reached, type Request, type Started } from './harness.js';
import { requestFor } from './scenes.js';

const TIMEOUT_MS = 120_000;
const EVENTS_MAX = 300;
/** A retry adds at least ten events. */
const BEYOND_THE_LIMIT = EVENTS_MAX / 10 + 5;

const hurry = (code: string): string =>
  code
    .replaceAll(/\b(PAUSE_MS_MIN|PAUSE_MS_MAX|REFUSED_PAUSE_MS) = [^;]+/g, '$1 = 10')
    .replace(/REFUSED_PAUSE_SHARE = [^;]+/, 'REFUSED_PAUSE_SHARE = 0.5')
    .replaceAll(/attempts: \d+,\s+firstPauseMs: [\d_]+/g, 'attempts: 1, firstPauseMs: 10')
    .replaceAll(/(initialInterval|maximumInterval): '(?:100ms|2s|15s)'/g, "$1: '10ms'")
    .replace("TAKEN_UP_WITHIN = '1m'", "TAKEN_UP_WITHIN = '50ms'")
    .replace("localRetryThreshold: '5s'", "localRetryThreshold: '5ms'");

const harness = new Harness(undefined, hurry, [
  ...[`limit.historyCount.error=${EVENTS_MAX}`, `limit.historyCount.warn=${EVENTS_MAX}`, 'limit.historyCount.suggestContinueAsNew=150'],
  'history.timerProcessorMaxTimeShift="5ms"',
]);
const request = requestFor('add-node');

/** Fails as soon as Temporal has ended the workflow. */
const survives = async ({ handle }: Started, what: string, holds: () => boolean): Promise<void> => {
  const status = await eventually(what, TIMEOUT_MS, async () => {
    const { name } = (await handle.describe()).status;
    return name !== 'RUNNING' || holds() ? name : undefined;
  });
  expect(status).toBe('RUNNING');
};

const outlasts = (started: Started, when: (call: Call) => boolean): Promise<void> =>
  survives(started, 'more retries than a history holds', () => started.world.calls.filter(when).length > BEYOND_THE_LIMIT);

describe('an operation outlasts Temporal’s history limit', () => {
  it(
    'while a call is retried: its deadline holds, nothing is repeated or undone, and fencing tokens rise',
    async () => {
      let isBroken = true;
      const when = ({ step }: Call): boolean => isBroken && step === 'catch-up';
      const steps = request.input.plan.steps.map((step) => (step.name === 'catch-up' ? { ...step, deadlineMs: 6_000 } : step));
      const started = await harness.start(request, { plan: { ...request.input.plan, steps }, behaviour: faltering(when) });
      const { world } = started;
      await survives(started, 'it is late', () => world.of('OperationStuck').length > 0);
      const calledUntilLate = world.calls.length;
      await outlasts(started, (call) => world.calls.indexOf(call) >= calledUntilLate);
      isBroken = false;
      expect(await started.result()).toBe('succeeded');
      expect(world.of('OperationStuck')).toMatchObject([
        { step: 'catch-up', problem: { code: 'deadline-exceeded', message: expect.stringContaining('port-taken') } },
      ]);
      expect([callsOf(world, 'provision-machines').length, world.of('OperationResumed'), undone(world)]).toEqual([1, [], []]);
      expect(world.of('StepFailed').length).toBeLessThanOrEqual(4);
      expect(endData(world)['durationMs']).toBeGreaterThan(6_000);
      const tokens = world.calls.map(({ fencingToken = 0 }) => fencingToken);
      expect(tokens).toEqual(tokens.toSorted((one, other) => one - other));
    },
    TIMEOUT_MS,
  );

  it(
    'while it is stuck past its point of no return: it asks once, and takes each answer once',
    async () => {
      let isBroken = true;
      const when = ({ step }: Call): boolean => isBroken && step === 'publish';
      const started = await harness.start(request, { behaviour: failing(when) });
      const once = { nonce: 'once', expiresAt: new Date(Date.now() + TIMEOUT_MS).toISOString() };
      await started.stuck();
      await started.answer('retry', 'publish', once);
      await outlasts(started, when);
      expect(started.world.of('OperationStuck')).toHaveLength(2);
      expect((await started.handle.describe()).searchAttributes).toMatchObject({ [SEARCH_ATTRIBUTES.stuck]: [true], [SEARCH_ATTRIBUTES.step]: ['publish'] });
      expect([await started.refusalOf('cancel', 'publish'), await started.refusalOf('retry', 'publish', once)]).toEqual([
        'answer-not-allowed',
        'answer-not-allowed',
      ]);
      await started.answer('retry', 'publish');
      isBroken = false;
      expect(await started.result()).toBe('succeeded');
    },
    TIMEOUT_MS,
  );

  it(
    'while undos are stuck: it keeps its outcome, and repeats none that is done or skipped',
    async () => {
      let broken = ['provision-machines', 'reserve-nodes'];
      const when = ({ step, undoes }: Call): boolean => undoes && broken.includes(step);
      const started = await harness.start(request, { behaviour: (call) => hanging(nthOf('catch-up', 1))(call) ?? failing(when)(call) });
      const { world } = started;
      await reached(started, 'catch-up', 1);
      await started.answer('cancel', 'catch-up');
      await outlasts(started, when);
      await started.answer('skip', 'provision-machines');
      await started.stuck(2);
      const untilSkipped = callsOf(world, 'provision-machines').length;
      await outlasts(started, (call) => when(call) && call.step === 'reserve-nodes');
      broken = [];
      expect(await started.result()).toBe('cancelled');
      expect(endData(world)).toMatchObject({ step: 'catch-up', undone: ['clone-data', 'reserve-nodes'] });
      expect([world.of('OperationStuck').length, callsOf(world, 'provision-machines').length]).toEqual([2, untilSkipped]);
      expect(world.calls.filter(({ step, undoes }) => undoes && step === 'clone-data')).toHaveLength(1);
    },
    TIMEOUT_MS,
  );

  it(
    'without abandoning a call that runs beside the failing one, and can still be cancelled',
    async () => {
      let release: (value: unknown) => void = () => undefined;
      const isLong = ({ text }: Call): boolean => text === 'provisionEndpoint()';
      const isFailing = ({ text }: Call): boolean => text === 'provisionNode(n2)';
      const long = hanging(isLong, new Promise((resolve) => (release = resolve)));
      const deploy = requestFor('deploy-cluster', { provider: 'docker' });
      const started = await harness.start(deploy, { behaviour: (call) => long(call) ?? faltering(isFailing)(call) });
      await eventually('the history is long', TIMEOUT_MS, async () => (await started.handle.describe()).historyLength >= 150 || undefined);
      const since = Date.now();
      await survives(started, 'the long call goes on', () => Date.now() - since > 3_000);
      expect(started.world.calls.filter(isLong)).toHaveLength(1);
      release(undefined);
      await outlasts(started, isFailing);
      await started.answer('cancel', 'provision-machines');
      expect(await started.result()).toBe('cancelled');
      expect(undone(started.world)).toEqual(['provision-machines', 'reserve-nodes']);
    },
    TIMEOUT_MS,
  );

  it(
    'while its host is away: it offers an abort until the host is back',
    async () => {
      const { input, history } = requestFor('delete-cluster', {}, { noBackup: true });
      const onHost = { history, input: { ...input, cluster: { ...input.cluster, workerHost: 'away' } } } as Request;
      const steps = ['close-endpoint', 'stop-nodes'].map((name) => ({ name, status: 'completed', attempt: 1 }) as const);
      let release: (value: unknown) => void = () => undefined;
      const behaviour = hanging(({ step }) => step === 'destroy-machines', new Promise((resolve) => (release = resolve)));
      const started = await harness.start(onHost, {
        behaviour,
        resume: { direction: 'forward', journal: { ...EMPTY_JOURNAL, steps }, cause: 'Its workflow was lost.' },
      });
      const runs = new Set<string>();
      await eventually('the third run begins', TIMEOUT_MS / 2, async () => runs.add((await started.handle.describe()).runId).size >= 3 || undefined);
      const { world } = started;
      expect(world.of('OperationStuck')).toMatchObject([{ step: 'destroy-machines', answers: ['retry', 'skip', 'abort'] }]);
      expect(world.of('OperationResumed')).toHaveLength(1);
      await harness.startWorker(taskQueueOf('away'));
      await started.until('the question is withdrawn', () => world.of('StepStarted').length > 1);
      release(undefined);
      expect(await started.result()).toBe('succeeded');
    },
    TIMEOUT_MS,
  );

  it(
    'while the event store is unreachable',
    async () => {
      let failures = 0;
      const beforeWrite = (): void => {
        if (failures > EVENTS_MAX / 4) return;
        failures += 1;
        throw ApplicationFailure.retryable('The event store is away.', 'event-store-unavailable');
      };
      expect(await (await harness.start(request, { beforeWrite })).result()).toBe('succeeded');
    },
    TIMEOUT_MS,
  );

  it(
    'while the event store rejects a write, by ever longer pauses',
    async () => {
      let [refusals, isBroken] = [0, true];
      const beforeWrite = (): void => {
        if (!isBroken) return;
        refusals += 1;
        throw ApplicationFailure.nonRetryable('The disk of the event store is full.', 'disk-full');
      };
      const started = await harness.start(request, { beforeWrite });
      await survives(started, 'it has waited', () => refusals >= 14);
      const { events } = await started.handle.fetchHistory();
      isBroken = false;
      const pauses = (events ?? []).flatMap(({ timerStartedEventAttributes: timer }) => (timer == null ? [] : [tsToMs(timer.startToFireTimeout)]));
      expect(pauses.at(-1)).toBeGreaterThan(500);
      expect(await started.result()).toBe('succeeded');
    },
    TIMEOUT_MS,
  );
});

it(
  'a run that Temporal terminates at its limit is resumed, not undone',
  async () => {
    const started = await harness.start(request, { behaviour: hanging(nthOf('catch-up', 1)) });
    await reached(started, 'catch-up', 1);
    // The workflow ignores signals, and so has no occasion to continue as new.
    while ((await started.handle.describe()).status.name === 'RUNNING')
      await Promise.allSettled(Array.from({ length: 20 }, () => started.handle.signal('unknown')));
    const { operationId } = started.world;
    const { clusterId, kind, input, plan } = request.input;
    const store = {
      readOperationBounds: async () => [{ data: { kind, input, plan }, meta: { actor: 'token:admin' } }],
      readState: async () => ({ state: { status: 'running', name: 'orders' } }),
      readStream: async () => started.world.journal,
      append: async () => undefined,
    } as unknown as EventStore;
    const restarts: OperationWorkflowInput[] = [];
    const starter = { again: async (order: OperationWorkflowInput) => restarts.push(order) > 0 } as OperationStarter;
    const table = { started: async () => [{ operationId, clusterId }] } as DispatchTable;
    await new Reconciler(store, table, harness.client, starter, { watchedMsAgo: async () => 0 }, pino({ level: 'silent' })).reconcile();
    expect(restarts).toMatchObject([{ resume: { direction: 'forward', cause: expect.stringContaining('exceeds limit') } }]);
  },
  TIMEOUT_MS,
);
