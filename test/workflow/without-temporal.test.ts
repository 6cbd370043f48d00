// What only a direct run does. That it does what a workflow does is shown in runbook-suite.ts.
import { describe, expect, it } from '@jest/globals';
import { RAISES_MAX } from '@holdfast/workflows/operations';
import { ApplicationFailure, Context } from '@temporalio/activity';
import { eventually } from '../support/api-client.js';
import { claimingToken, failing, faltering, nthOf } from './fakes/behaviours.js';
import { endData, undone, type FakeOperation } from './fakes/fake-world.js';
import { runWithoutTemporal } from './harness.js';
import { requestFor, withDeadline } from './scenes.js';

const failover = requestFor('fail-over-cluster', { nodes: 3 });
const untilCancelled = (): Promise<void> => Context.current().sleep(600_000);
const cancel = (world: FakeOperation, step: string): void => world.append([{ key: 'cancel', event: { type: 'OperatorAnswered', data: { operationId: '', clusterId: '', step, verb: 'cancel', actor: 'system:watcher' } } }]);

describe('an operation that runs without Temporal', () => {
  it.each([
    ['may pass', faltering(nthOf('stop-primary', 1)), 'stop-primary'],
    ['is final, past the point of no return', failing(nthOf('promote', 1)), 'promote'],
  ])('tells of a failure that %s, and tries again with a higher token', async (_, behaviour, step) => {
    const world = await runWithoutTemporal(failover, [], behaviour);
    expect(world.end).toMatchObject({ type: 'OperationSucceeded', data: { withoutTemporal: true } });
    expect(world.of('StepFailed')).toMatchObject([{ step }]);
    const [first, second] = world.calls.filter((call) => call.step === step).map(({ fencingToken }) => Number(fencingToken));
    expect(second).toBeGreaterThan(Number(first));
  });

  it('is cancelled in the middle of a step by an answer in its journal', async () => {
    const world = await runWithoutTemporal(failover, [], (call, own) => (nthOf('find-successors', 1)(call) ? (cancel(own, call.step), untilCancelled()) : undefined));
    expect([world.end?.type, undone(world)]).toEqual(['OperationCancelled', ['stop-primary']]);
    expect(world.calls.flatMap(({ beside }) => beside)).toEqual([]);
  });

  it('is undone when a step is late, where its plan says so', async () => {
    const { input, history } = requestFor('promote-node', { nodes: 3 });
    const request = { history, input: { ...input, plan: withDeadline(input.plan, 'fence-primary', 1) } };
    const world = await runWithoutTemporal(request, [], (call) => (nthOf('fence-primary', 1)(call) ? untilCancelled() : undefined));
    expect(endData(world)).toMatchObject({ step: 'fence-primary', problem: { code: 'deadline-exceeded' } });
    expect(undone(world)).toContain('fence-primary');
  });

  it('is stuck when a step is late and goes on, so that a failover may cancel it', async () => {
    const request = { ...failover, input: { ...failover.input, plan: withDeadline(failover.input.plan, 'preflight', 1) } };
    const world = await runWithoutTemporal(request, [], (call, own) => (nthOf('preflight', 1)(call) ? eventually('it is stuck', 30_000, async () => own.of('OperationStuck')[0]) : undefined));
    expect(world.of('OperationStuck')).toMatchObject([{ step: 'preflight', problem: { code: 'deadline-exceeded' } }]);
    expect(world.end?.type).toBe('OperationSucceeded');
  });

  it('is undone when a stuck step fails for good', async () => {
    const request = { ...failover, input: { ...failover.input, plan: withDeadline(failover.input.plan, 'find-successors', 0) } };
    const world = await runWithoutTemporal(request, [], failing(nthOf('find-successors', 1)));
    expect([world.of('OperationStuck').length, world.end?.type, undone(world)]).toEqual([1, 'OperationFailed', ['stop-primary']]);
  });

  it('goes on above the tokens of a clock that is an hour ahead', async () => {
    let highestToken: number | undefined;
    const world = await runWithoutTemporal(failover, [], async ({ fencingToken = 0 }) => {
      highestToken ??= fencingToken + 3_600_000 * 10_000;
      if (fencingToken < highestToken) throw ApplicationFailure.nonRetryable('Stale.', 'stale-fencing-token', { highestToken });
    });
    expect([world.end?.type, world.of('FencingTokenRaised').length]).toEqual(['OperationSucceeded', 1]);
  });

  it.each([
    ['implausible-fencing-token', 0, (): number => Number.MAX_SAFE_INTEGER - 100],
    ['fencing-token-refused', RAISES_MAX, (own: number): number => own],
  ])('fails with %s after %i raises if a machine reports false fencing tokens', async (code, raises, claimed) => {
    const world = await runWithoutTemporal(failover, [], claimingToken('find-successors', claimed));
    expect(world.end).toMatchObject({ type: 'OperationFailed', data: { problem: { code } } });
    expect(world.of('FencingTokenRaised')).toHaveLength(raises);
  });

  it('neither goes on nor undoes once another run has taken over', async () => {
    await expect(runWithoutTemporal(failover, [], failing(nthOf('find-successors', 1), 'lock-not-held', 'Taken over.'))).rejects.toThrow('Taken over.');
  });

  it('ends when it is stopped, although a call hangs', async () => {
    const stopping = new AbortController();
    await expect(runWithoutTemporal(failover, [], () => new Promise(() => stopping.abort(new Error('Stopped.'))), stopping.signal)).rejects.toThrow('Stopped.');
  });
});
