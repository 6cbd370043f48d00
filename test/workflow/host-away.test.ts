import { beforeAll, describe, expect, it } from '@jest/globals';
import { EMPTY_JOURNAL, evolveJournal, type OperationEvent, type OperationJournal } from '@holdfast/domain';
import { taskQueueOf } from '@holdfast/workflows/contracts';
import { planOperation } from '@holdfast/workflows/operations';
import { existing, servingCluster } from '../../domain/src/cluster/cluster.test-support.js';
import { hanging, nthOf } from './fakes/behaviours.js';
import { endData, undone } from './fakes/fake-world.js';
import { Harness, type Request, type Started } from './harness.js';
import { requestFor } from './scenes.js';

const TIMEOUT_MS = 180_000;

/** The machines are on a computer where no worker runs. */
const request = requestFor('delete-cluster', {}, { noBackup: true });

const onHost = (workerHost: string, { input, history }: Request): Request => ({ history, input: { ...input, cluster: { ...input.cluster, workerHost } } }) as Request;

const forget = ((): Request => {
  const cluster = { ...existing(...servingCluster()), workerHost: 'cut-off' };
  const { kind, input } = { kind: 'delete-cluster', input: { confirm: cluster.name, hostIsGone: true } };
  const planned = planOperation(cluster, { kind, input }, { clusterId: cluster.id, generation: 1, offer: { engineVersions: [] } });
  if (!planned.planned) throw new Error(planned.refusal.detail);
  return onHost('cut-off', { ...request, input: { ...request.input, input, plan: planned.plan } });
})();

const after = (...steps: readonly string[]): OperationJournal =>
  steps
    .flatMap((step): OperationEvent[] => [
      { type: 'StepStarted', data: { operationId: '', clusterId: '', step, attempt: 1 } },
      { type: 'StepCompleted', data: { operationId: '', clusterId: '', step, durationMs: 1 } },
    ])
    .reduce(evolveJournal, EMPTY_JOURNAL);

describe('an operation on a computer that is gone can be ended', () => {
  const harness = new Harness();
  let undoing: Started;
  let committed: Started;
  let slow: Started;
  let switching: Started;
  let release: (value: unknown) => void;

  // Both wait for a minute before they say that nobody is there.
  beforeAll(async () => {
    const cause = 'Its workflow was lost.';
    undoing = await harness.start(onHost('gone', request), { resume: { direction: 'undo', journal: after('close-endpoint'), cause } });
    committed = await harness.start(onHost('gone', request), { resume: { direction: 'forward', journal: after('close-endpoint', 'stop-nodes'), cause } });
    const behaviour = hanging(nthOf('destroy-machines', 1), new Promise((resolve) => (release = resolve)));
    slow = await harness.start(onHost('slow', request), { behaviour, resume: { direction: 'forward', journal: after('close-endpoint', 'stop-nodes'), cause } });
    const handedOver = after('preflight', 'hold-writes', 'hand-over');
    switching = await harness.start(onHost('gone', requestFor('cut-over-migration')), { resume: { direction: 'forward', journal: handedOver, cause } });
    await Promise.all([undoing.stuck(), committed.stuck(), slow.stuck(), switching.stuck()]);
  }, TIMEOUT_MS);

  it("in a cut-over's switch, which has recorded its event before it can be skipped", async () => {
    expect(switching.world.of('OperationStuck')).toEqual([expect.objectContaining({ step: 'switch', answers: ['retry', 'skip', 'abort'] })]);
    expect(switching.world.clusterEvents.filter(({ type }) => type === 'MigrationCutOver')).toHaveLength(1);
    await switching.answer('skip', 'switch');
    await switching.until('the report begins', ({ journal }) => journal.reduce(evolveJournal, EMPTY_JOURNAL).steps.at(-1)?.name === 'report');
    await switching.answer('skip', 'report');
    expect(await switching.result()).toBe('succeeded');
  }, TIMEOUT_MS);

  it('before its point of no return: what cannot be undone there is skipped', async () => {
    const problem = expect.objectContaining({ code: 'host-away' });
    expect(undoing.world.of('OperationStuck')).toEqual([expect.objectContaining({ step: 'close-endpoint', undoing: true, answers: ['retry', 'skip'], problem })]);
    await undoing.answer('skip', 'close-endpoint');
    expect(await undoing.result()).toBe('undone');
    expect(undone(undoing.world)).toEqual([]);
  }, TIMEOUT_MS);

  it('but not half done while its worker watches the cluster, nor once it takes up calls again', async () => {
    slow.world.watched = { msAgo: 2_000 };
    expect(await slow.refusalOf('abort', 'destroy-machines')).toBe('answer-not-allowed');
    slow.world.watched = {};
    await harness.startWorker(taskQueueOf('slow'));
    await slow.until('the question is withdrawn', ({ journal }) => journal.reduce(evolveJournal, EMPTY_JOURNAL).stuck === undefined);
    expect(await slow.refusalOf('abort', 'destroy-machines')).toBe('answer-not-allowed');
    release(undefined);
    expect(await slow.result()).toBe('succeeded');
  }, TIMEOUT_MS);

  it('after it, too, half done', async () => {
    expect(committed.world.of('OperationStuck')).toEqual([expect.objectContaining({ step: 'destroy-machines', undoing: false, answers: ['retry', 'skip', 'abort'] })]);
    await committed.answer('abort', 'destroy-machines');
    expect(await committed.result()).toBe('undone');
    expect(endData(committed.world)).toMatchObject({ step: 'destroy-machines', undone: [] });
  }, TIMEOUT_MS);

  it('forgets no cluster whose computer is there, although no worker takes up calls', async () => {
    const forgetting = await harness.start(forget);
    forgetting.world.watched = { msAgo: 60_000 };
    const interrupted = await harness.start(forget, { resume: { direction: 'forward', journal: after('check-host'), cause: 'Its workflow was lost.' } });
    interrupted.world.watched = { msAgo: 0 };
    expect(await forgetting.result()).toBe('failed');
    expect(endData(forgetting.world)).toMatchObject({ step: 'check-host', problem: { code: 'host-answers' } });
    await interrupted.stuck();
    expect(interrupted.world.of('OperationStuck')).toEqual([expect.objectContaining({ step: 'destroy-secrets', answers: ['retry', 'abort'] })]);
    await interrupted.answer('abort', 'destroy-secrets');
    expect(await interrupted.result()).toBe('undone');
    expect([...forgetting.world.calls, ...interrupted.world.calls]).toEqual([]);
  }, TIMEOUT_MS);
});
