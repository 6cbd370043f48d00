import { describe, expect, it } from '@jest/globals';
import type { OperationPlan, PlannedStep } from '@holdfast/domain';
import { RAISES_MAX } from '@holdfast/workflows/operations';
import { ApplicationFailure } from '@temporalio/common';
import { execFile } from 'node:child_process';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { REPOSITORY_ROOT } from '../support/repository-root.js';
import { claimingToken, failing, faltering, hanging } from './fakes/behaviours.js';
import { Harness } from './harness.js';
import { requestFor, withDeadline } from './scenes.js';
import type { Behaviour, Call } from './fakes/fake-world.js';
import { begun, callsOf, endData, undone } from './fakes/fake-world.js';

const TIMEOUT_MS = 120_000;
const request = requestFor('add-node');
const { plan } = request.input;
const withSteps = (change: (steps: PlannedStep[]) => PlannedStep[]): OperationPlan => ({ ...plan, steps: change([...plan.steps]) });

const harness = new Harness();

describe('the plan is the law:', () => {
  it(
    'a step that the runbook does not have ends the operation, undone',
    async () => {
      const world = await harness.run(request, { plan: withSteps((steps) => steps.map((step) => (step.name === 'catch-up' ? { ...step, name: 'hurry-up' } : step))) });
      expect(world.end).toMatchObject({ type: 'OperationFailed', data: { step: 'hurry-up', problem: { code: 'plan-mismatch' }, undone: ['clone-data', 'provision-machines', 'reserve-nodes'] } });
    },
    TIMEOUT_MS,
  );
  it(
    'a step that nobody agreed to is not done',
    async () => {
      const world = await harness.run(request, { plan: withSteps((steps) => steps.filter((step) => step.name !== 'install-engine')) });
      expect(callsOf(world, 'install-engine')).toEqual([]);
      expect(world.end?.type).toBe('OperationSucceeded');
    },
    TIMEOUT_MS,
  );

  it(
    'a difference past the point of no return waits for a person before the lock is freed',
    async () => {
      const last = plan.steps.at(-1)!;
      const started = await harness.start(request, { plan: withSteps((steps) => [...steps, { ...last, name: 'celebrate' }]) });
      await started.stuck();
      expect(started.world.of('OperationStuck')).toEqual([
        expect.objectContaining({ answers: ['skip'], problem: expect.objectContaining({ code: 'plan-mismatch' }) }),
      ]);
      expect(started.world.end).toBeUndefined();
      await started.answer('skip', 'publish');
      await started.result();
      expect(started.world.end).toMatchObject({ type: 'OperationFailed', data: { problem: { code: 'plan-mismatch' }, undone: [] } });
    },
    TIMEOUT_MS,
  );
});

describe('where a machine has seen a higher fencing token', () => {
  /** An hour ahead, in the steps of this clock. */
  const highest = (Date.now() + 3_600_000 - Date.UTC(2026, 0, 1)) * 10_000;
  const stale: Behaviour = ({ step, fencingToken = 0 }) => {
    if (step !== 'provision-machines' || fencingToken > highest) return undefined;
    throw ApplicationFailure.create({ nonRetryable: true, type: 'stale-fencing-token', message: 'A higher one was seen.', details: [{ highestToken: highest }] });
  };
  it(
    'the operation that holds the lock goes on above it, and says so',
    async () => {
      const world = await harness.run(request, { behaviour: stale });
      expect(world.end?.type).toBe('OperationSucceeded');
      expect(world.of('FencingTokenRaised')).toEqual([expect.objectContaining({ step: 'provision-machines', above: highest })]);
      expect(world.of('StepFailed')).toEqual([]);
    },
    TIMEOUT_MS,
  );
  it.each([
    ['implausible-fencing-token', 0, (): number => Number.MAX_SAFE_INTEGER - 100],
    ['fencing-token-refused', RAISES_MAX, (own: number): number => own],
  ])(
    'a false report fails the step with %s after %i raises',
    async (code, raises, claimed) => {
      const world = await harness.run(request, { behaviour: claimingToken('provision-machines', claimed) });
      expect(world.end).toMatchObject({ type: 'OperationFailed', data: { problem: { code } } });
      expect(world.of('FencingTokenRaised')).toHaveLength(raises);
    },
    TIMEOUT_MS,
  );
  it(
    'one that does not hold it stays refused',
    async () => {
      const started = await harness.start(request, { behaviour: stale });
      started.world.holdsLock = false;
      await expect(started.result()).rejects.toThrow();
      expect(started.world.calls.filter(({ fencingToken = 0 }) => fencingToken > highest)).toEqual([]);
    },
    TIMEOUT_MS,
  );
});

describe('a worker that is cut off from Temporal, and still acts', () => {
  it(
    'loses its step to another attempt, which has a higher fencing token',
    async () => {
      // Without heartbeats.
      const silent = ({ step, nth }: Call): boolean => step === 'clone-data' && nth === 1;
      let release = (_: unknown): void => undefined;
      const released = new Promise((resolve) => (release = resolve));
      const behaviour: Behaviour = (call) => (silent(call) ? released : undefined);
      const world = await harness.run(request, { behaviour });
      release(undefined);
      const [first, second, third] = world.calls.filter(({ step }) => step === 'clone-data');
      expect([first?.text, second?.text]).toEqual(['reserveReplicas(n1, n4)', 'reserveReplicas(n1, n4)']);
      expect(second?.fencingToken).toBeGreaterThan(Number(first?.fencingToken));
      expect(third?.fencingToken).toBe(second?.fencingToken);
      expect(world.of('StepFailed')).toEqual([expect.objectContaining({ step: 'clone-data', attempt: 1, problem: expect.objectContaining({ code: 'worker-lost' }) })]);
      expect(world.end?.type).toBe('OperationSucceeded');
    },
    TIMEOUT_MS,
  );
});

describe('a failover of a shard', () => {
  it(
    'ends well and records nothing when the old primary serves again past the point of no return',
    async () => {
      const lost = requestFor('fail-over-cluster', { mode: 'sharded', shards: 3, replicasPerShard: 1, nodes: 6 }, { shard: 1 });
      const [old] = lost.input.cluster?.nodes ?? [];
      const world = await harness.run(lost, { behaviour: ({ step }) => (step === 'take-over' ? Promise.resolve({ nodeId: old?.id }) : undefined) });
      expect(world.end?.type).toBe('OperationSucceeded');
      expect(world.calls.map(({ step }) => step)).toEqual(['preflight', 'take-over']);
    },
    TIMEOUT_MS,
  );
});

describe('what may pass', () => {
  it(
    'is tried again unnoticed within the first seconds',
    async () => {
      const world = await harness.run(request, { behaviour: faltering((call) => call.step === 'install-engine' && call.nth <= 2) });
      expect(callsOf(world, 'install-engine')).toHaveLength(3);
      expect(world.of('StepFailed')).toEqual([]);
      expect(world.end?.type).toBe('OperationSucceeded');
    },
    TIMEOUT_MS,
  );

  it(
    'is told in the journal as a failed try when it lasts, and the step goes on',
    async () => {
      const world = await harness.run(request, { behaviour: faltering((call) => call.step === 'install-engine' && call.nth <= 4) });
      expect(world.of('StepFailed')).toEqual([
        expect.objectContaining({ step: 'install-engine', attempt: 1, problem: { code: 'port-taken', message: 'Port 5432 is taken by another.' } }),
      ]);
      expect(
        world
          .of('StepStarted')
          .filter((data) => data.step === 'install-engine')
          .map((data) => data.attempt),
      ).toEqual([1, 2]);
      expect(world.end?.type).toBe('OperationSucceeded');
    },
    TIMEOUT_MS,
  );

  it(
    'is named as the blocker when the deadline comes',
    async () => {
      const started = await harness.start(request, {
        plan: withDeadline(plan, 'install-engine', 3_000),
        behaviour: faltering((call) => call.step === 'install-engine'),
      });
      await started.stuck();
      const problem = {
        code: 'deadline-exceeded',
        message: expect.stringMatching(/deadline of 3 s.*still running.*port-taken.*Port 5432/),
      };
      expect(started.world.of('OperationStuck')).toEqual([expect.objectContaining({ problem })]);
      await started.answer('abort', 'install-engine', { reason: 'Not today.' });
      await started.result();
      expect(endData(started.world)).toMatchObject({ cause: expect.stringMatching(/token:admin aborted.*Not today/) });
    },
    TIMEOUT_MS,
  );
});

describe('the journal', () => {
  const away = (): never => {
    throw ApplicationFailure.retryable('The event store is away.', 'event-store-unavailable');
  };

  it(
    'has a step before the step begins: while the event store is away, nothing is done',
    async () => {
      let isAway = false;
      const started = await harness.start(request, {
        beforeWrite: () => (isAway ? away() : undefined),
        behaviour: (call) => ((isAway ||= call.step === 'provision-machines' && call.nth === 1), undefined),
      });
      await started.until('away', () => isAway);
      await new Promise((resolve) => setTimeout(resolve, 1_000));
      expect(callsOf(started.world, 'install-engine')).toEqual([]);
      isAway = false;
      await started.result();
      expect(started.world.end?.type).toBe('OperationSucceeded');
    },
    TIMEOUT_MS,
  );

  it(
    'gets its end, whatever it takes: also when it was refused for good at first',
    async () => {
      let refusals = 0;
      const world = await harness.run(request, {
        beforeWrite: (types) => {
          if (types[0] !== 'OperationSucceeded' || refusals >= 1) return;
          refusals += 1;
          throw ApplicationFailure.nonRetryable('The disk of the event store is full.', 'disk-full');
        },
      });
      expect(refusals).toBe(1);
      expect(world.end?.type).toBe('OperationSucceeded');
    },
    TIMEOUT_MS,
  );
});

describe('calls made at once', () => {
  it(
    'are all over before the undo begins, when one of them fails',
    async () => {
      const deploy = requestFor('deploy-cluster');
      // The endpoint's machine hangs, the second node fails.
      const world = await harness.run(deploy, {
        behaviour: (call) => hanging((other) => other.text === 'provisionEndpoint()')(call) ?? failing((other) => other.text === 'provisionNode(n2)')(call),
      });
      expect(endData(world)).toMatchObject({ step: 'provision-machines', problem: { code: 'disk-full' } });
      const destroying = world.calls.filter((call) => call.text.startsWith('destroy'));
      expect(destroying).toHaveLength(4);
      expect(destroying.flatMap((call) => call.beside).filter((call) => call.text.startsWith('provision'))).toEqual([]);
    },
    TIMEOUT_MS,
  );
});

describe('a deployment', () => {
  // On `local` that step is chained, so the next one may have begun when the cancellation arrives.
  it.each([
    ['docker', ['reserve-nodes']],
    ['local', ['reserve-nodes', 'provision-machines']],
  ])(
    'on %s that is cancelled while its first step cannot be written is discarded, and its name is free',
    async (provider, mayBegin) => {
      const deploy = requestFor('deploy-cluster', { provider });
      let isAway = true;
      const started = await harness.start(deploy, {
        behaviour: hanging((call) => call.text.startsWith('provision')),
        beforeWrite: (types) => {
          if (isAway && types.includes('StepStarted')) throw ApplicationFailure.retryable('The event store is away.', 'event-store-unavailable');
        },
      });
      const cancelled = started.answer('cancel', 'reserve-nodes');
      await new Promise((resolve) => setTimeout(resolve, 2_000));
      isAway = false;
      await cancelled;
      await started.result();
      expect(started.world.clusterEvents.slice(-2).map((event) => event.type)).toEqual(['ClusterDiscarded', 'OperationCancelled']);
      expect([['reserve-nodes'], mayBegin]).toContainEqual(begun(started.world));
      expect(undone(started.world)).toEqual(begun(started.world).toReversed());
    },
    TIMEOUT_MS,
  );
});

describe('the bundle', () => {
  it(
    'refuses what would make a replay differ',
    async () => {
      const bundling = promisify(execFile)(
        process.execPath,
        ['scripts/bundle-workflows.mjs', '--entry', 'test/workflow/toys/forbidden.ts', '--out', join(tmpdir(), 'holdfast-forbidden.js')],
        {
          cwd: REPOSITORY_ROOT,
          timeout: TIMEOUT_MS,
        },
      );
      await expect(bundling).rejects.toMatchObject({ code: 1, stderr: expect.stringContaining('node:crypto') });
    },
    TIMEOUT_MS,
  );
});
