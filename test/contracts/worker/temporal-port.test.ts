import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { clusterStream, endpointMachineId } from '@holdfast/domain';
import { connectTemporal, type TemporalClient } from '@holdfast/infra/temporal';
import { TASK_QUEUE, workflowIdOf } from '@holdfast/workflows/contracts';
import type proto from '@temporalio/proto';
import { NativeConnection, Worker } from '@temporalio/worker';
import { eventually } from '../../support/api-client.js';
import { workflowBundle } from '../../support/workflow-bundle.js';
import { DispatcherScene, type Accepted, type Running } from './dispatcher.harness.js';

type HistoryEvent = proto.temporal.api.history.v1.IHistoryEvent;
type Payloads = proto.temporal.api.common.v1.IPayloads;

const TEST_MS = 300_000;

/** Payloads are in clear, as on one machine. */
describe('whoever reaches the port of Temporal, and has no key of this installation,', () => {
  let scene: DispatcherScene;
  let stranger: TemporalClient;
  let worker: Running;
  let deployed: Accepted & { replica: { nodeId: string; confirm: string } };

  beforeAll(async () => {
    scene = await DispatcherScene.make(false);
    await scene.temporal.start();
    stranger = connectTemporal({ address: scene.temporal.address, namespace: 'default', dataConverter: {} });
    worker = scene.startWorker();
    await scene.startDispatcher();
    deployed = await scene.deployed();
  }, TEST_MS);
  afterAll(async () => {
    await stranger.connection.close();
    await scene.remove();
  }, TEST_MS);

  /** Runs a workflow of the stranger's own, which calls an activity of Holdfast. */
  const call = async (name: string, args: readonly unknown[]): Promise<string> => {
    const connection = await NativeConnection.connect({ address: scene.temporal.address });
    try {
      const own = await Worker.create({ connection, taskQueue: 'stranger', workflowBundle: { codePath: workflowBundle('test/contracts/worker/dispatcher.workflows.ts') } });
      return await own.runUntil(stranger.workflow.execute<(...given: unknown[]) => Promise<string>>('callsActivity', { workflowId: `stranger-${name}-${args.length}`, taskQueue: 'stranger', args: [name, args] }));
    } finally {
      await connection.close();
    }
  };

  it('reads payloads', async () => {
    const { events } = await stranger.workflow.getHandle(workflowIdOf(deployed.operationId)).fetchHistory();
    const [input] = events?.[0]?.workflowExecutionStartedEventAttributes?.input?.payloads ?? [];
    expect(JSON.parse(Buffer.from(input?.data ?? []).toString())).toMatchObject({ operationId: deployed.operationId, kind: 'deploy-cluster' });
  });

  it('runs no activity, neither with arguments nor without any', async () => {
    const context = { operationId: deployed.operationId, clusterId: deployed.clusterId, step: 'destroy-machines', actor: 'token:admin', activity: 'destroySecrets' };
    expect(await call('destroySecrets', [context])).toMatch(/activity destroySecrets: .*stranger-destroySecrets-1 is not signed/);
    expect(await call('destroySecrets', [])).toMatch(/^destroySecrets was not called by.*Temporal's port/);
  }, TEST_MS);

  it('runs no operation, neither with an input, nor without one, nor with that of another', async () => {
    const { events } = await stranger.workflow.getHandle(workflowIdOf(deployed.operationId)).fetchHistory();
    const payloads = events?.[0]?.workflowExecutionStartedEventAttributes?.input?.payloads ?? [];
    const start = async (workflowId: string, input: typeof payloads): Promise<string> => {
      await stranger.workflowService.startWorkflowExecution({
        ...{ namespace: 'default', workflowId, workflowType: { name: 'delete-cluster' }, taskQueue: { name: TASK_QUEUE }, requestId: workflowId, identity: 'stranger' },
        ...(input.length === 0 ? {} : { input: { payloads: input } }),
      });
      const handle = stranger.workflow.getHandle(workflowId);
      const refusal = await eventually('it is refused', 30_000, async () => {
        const history = (await handle.fetchHistory()).events ?? [];
        const failure = history.map((event) => event.workflowTaskFailedEventAttributes?.failure ?? event.workflowExecutionFailedEventAttributes?.failure).find((found) => found != null);
        return failure?.applicationFailureInfo?.type ?? undefined;
      });
      if ((await handle.describe()).status.name === 'RUNNING') await handle.terminate();
      return refusal;
    };
    const unsigned = payloads.map(({ data, metadata }) => ({ data: data ?? null, metadata: { encoding: metadata?.['encoding'] ?? new Uint8Array() } }));
    expect(await start('invented', unsigned)).toBe('PayloadRefused');
    expect(await start('copied', payloads)).toBe('PayloadRefused');
    expect(await start('empty', [])).toBe('foreign-start');
    // Signed, and of this very workflow: only the type is another.
    expect(await start(workflowIdOf(deployed.operationId), payloads)).toBe('foreign-start');
    expect((await scene.store.readStream(clusterStream(deployed.clusterId))).at(-1)?.type).toBe('OperationSucceeded');
  }, TEST_MS);

  it('cannot answer in the place of a worker: an operation that gets an unsigned payload is started again and ends well', async () => {
    const held = scene.hold('install');
    const accepted = await scene.acceptDeployment();
    await held.reached;
    await stranger.workflow.getHandle(workflowIdOf(accepted.operationId)).signal('hello', { any: 'thing' });
    await eventually('interrupted', 60_000, async () => ((await scene.interruptions(accepted)).length > 0 ? true : undefined));
    held.release();
    await scene.ended(accepted, 'OperationSucceeded');
    expect((await scene.interruptions(accepted)).map(({ data }) => (data as { detail: string }).detail)).toEqual([expect.stringContaining('has a payload in Temporal that is not signed')]);
  }, TEST_MS);

  const historyOf = async ({ operationId }: Accepted) => (await stranger.workflow.getHandle(workflowIdOf(operationId)).fetchHistory()).events ?? [];
  const callOf = (history: readonly HistoryEvent[], activity: string) => {
    const event = history.find(({ activityTaskScheduledEventAttributes: call }) => call?.activityType?.name === activity);
    const end = history.find(({ activityTaskCompletedEventAttributes: completed }) => completed?.scheduledEventId?.toString() === event?.eventId?.toString());
    const { activityId, input } = event?.activityTaskScheduledEventAttributes ?? {};
    return { activityId, input, answer: end?.activityTaskCompletedEventAttributes?.result };
  };

  /** Answers a call that runs now in the place of its worker. Waits until the operation has refused the answer, or has taken it. */
  const answer = async (accepted: Accepted, activityId: string, result: Payloads | undefined, isTaken: () => Promise<boolean>): Promise<'taken' | 'refused'> => {
    await stranger.workflowService.respondActivityTaskCompletedById({
      ...{ namespace: 'default', workflowId: workflowIdOf(accepted.operationId), activityId, identity: 'stranger' },
      ...(result === undefined ? {} : { result }),
    });
    return eventually('the answer is taken or refused', 60_000, async () => {
      const isRefused = (await scene.journal(accepted)).some(({ type, data }) => type === 'StepFailed' && (data as { problem: { code: string } }).problem.code === 'foreign-answer');
      return isRefused ? 'refused' : (await isTaken()) ? 'taken' : undefined;
    });
  };

  it('cannot repeat what another activity answered in an earlier run: no replica serves before it has caught up', async () => {
    const { clusterId } = await scene.deployed();
    const countOf = (begin: string): number => scene.world.calls.filter((call) => call.startsWith(begin)).length;
    const copying = scene.hold('clone');
    const accepted = await scene.accept({ kind: 'add-node', input: {} }, clusterId);
    const repeatInAnotherRun = async (begin: string): Promise<void> => {
      const before = countOf(begin);
      await stranger.workflow.getHandle(workflowIdOf(accepted.operationId)).signal('hello', { any: 'thing' });
      await eventually(`another run calls ${begin}`, 60_000, async () => (countOf(begin) > before ? true : undefined));
    };
    await copying.reached;
    // A repeated step is not chained, so its activities are in the history.
    await repeatInAnotherRun('clone');
    const earlier = callOf(await historyOf(accepted), 'reserveReplicas');
    copying.release();
    const held = scene.hold('catch up');
    await held.reached;
    await repeatInAnotherRun('catch up');
    const { activityId } = callOf(await historyOf(accepted), 'startReplica');
    expect([activityId, earlier.answer]).toEqual([earlier.activityId, expect.anything()]);
    const isVerified = async (): Promise<boolean> => (await scene.journal(accepted)).some(({ meta }) => meta.step === 'verify');
    expect(await answer(accepted, activityId ?? '', earlier.answer ?? {}, isVerified)).toBe('refused');
    held.release();
    await scene.ended(accepted, 'OperationSucceeded');
  }, TEST_MS);

  it('cannot say that chained steps are done: no replica is promoted while the old primary serves', async () => {
    const { clusterId, operationId } = await scene.deployed();
    const primary = (await scene.clusterFacts({ clusterId, operationId })).find(({ type, data }) => type === 'NodeReserved' && (data as { role: string }).role === 'primary');
    const { name } = primary?.data as { name: string };
    const isPromoted = async () => scene.world.calls.some((call) => call.startsWith('promote'));
    scene.world.server(name).state = 'stopped';
    const held = scene.hold(`stop ${name}`);
    const accepted = await scene.accept({ kind: 'fail-over-cluster', input: { confirm: 'orders' } }, clusterId);
    await held.reached;
    const { activityId } = callOf(await historyOf(accepted), 'runSteps');
    expect(await answer(accepted, activityId ?? '', undefined, isPromoted)).toBe('refused');
    held.release();
    await scene.ended(accepted, 'OperationSucceeded');
    expect(scene.world.server(name).state).toBe('stopped');
  }, TEST_MS);

  it('cannot answer an activity with its own arguments: nothing is left of a cluster that was deleted', async () => {
    const { clusterId } = await scene.deployed();
    const held = scene.hold(`destroy ${endpointMachineId(clusterId)}`);
    const accepted = await scene.accept({ kind: 'delete-cluster', input: { confirm: 'orders', noBackup: true } }, clusterId);
    await held.reached;
    const { activityId, input } = callOf(await historyOf(accepted), 'destroyEndpoint');
    const isDeleted = async () => (await scene.clusterFacts(accepted)).at(-1)?.type === 'OperationSucceeded';
    expect(await answer(accepted, activityId ?? '', input ?? {}, isDeleted)).toBe('refused');
    held.release();
    await scene.ended(accepted, 'OperationSucceeded');
    expect([...scene.world.machines.keys()].filter((id) => id.startsWith(clusterId))).toEqual([]);
  }, TEST_MS);

  it('nor have it undone: it goes on also when it cannot be started at once after its run was ended', async () => {
    const held = scene.hold('install');
    const accepted = await scene.acceptDeployment();
    await held.reached;
    const starts = jest.spyOn(scene.client.workflow, 'start').mockRejectedValueOnce(new Error('Temporal is away.'));
    await stranger.workflow.getHandle(workflowIdOf(accepted.operationId)).signal('hello', { any: 'thing' });
    await eventually('the start was tried', 60_000, async () => (starts.mock.calls.length > 0 ? true : undefined));
    starts.mockRestore();
    held.release();
    await scene.ended(accepted, 'OperationSucceeded');
  }, TEST_MS);

  it('an operation that began in a version without signatures goes on after the upgrade, and begins no step twice that was done', async () => {
    await scene.stopAll();
    const [oldWorker, oldDispatcher] = [scene.startWorker(undefined, stranger), await scene.startDispatcher(undefined, stranger)];
    const held = scene.hold('install');
    const accepted = await scene.acceptDeployment();
    await held.reached;
    const stopped = Promise.all([oldWorker.stop(), oldDispatcher.stop()]);
    held.release();
    await stopped;
    worker = scene.startWorker();
    await scene.startDispatcher();
    await scene.ended(accepted, 'OperationSucceeded');
    const begun = (await scene.journal(accepted)).filter(({ type }) => type === 'StepStarted').map(({ data }) => (data as { step: string }).step);
    expect(begun.filter((step) => step === 'provision-machines')).toHaveLength(1);
    expect(worker.log.join('')).toContain('Temporal for tasks');
  }, TEST_MS);

  it('cannot make an operation forget what it demands of an answer, by taking its first task', async () => {
    await scene.stopAll();
    const dispatcher = await scene.startDispatcher();
    const accepted = await scene.acceptDeployment();
    const poll = () => stranger.workflowService.pollWorkflowTaskQueue({ namespace: 'default', taskQueue: { name: TASK_QUEUE }, identity: 'stranger' });
    const { taskToken } = await stranger.connection.withDeadline(Date.now() + 60_000, poll);
    await stranger.workflowService.respondWorkflowTaskCompleted({ namespace: 'default', taskToken, identity: 'stranger', commands: [] });
    const held = scene.hold('install');
    worker = scene.startWorker();
    await stranger.workflow.getHandle(workflowIdOf(accepted.operationId)).signal('hello');
    await held.reached;
    const { activityId } = callOf(await historyOf(accepted), 'runSteps');
    const isInstalled = async () => (await scene.journal(accepted)).some(({ type, data }) => type === 'StepCompleted' && (data as { step: string }).step === 'install-engine');
    expect(await answer(accepted, activityId ?? '', undefined, isInstalled)).toBe('refused');
    held.release();
    await scene.ended(accepted, 'OperationSucceeded');
    expect(dispatcher.log.join('')).toContain('Operation started.');
  }, TEST_MS);

  it('cannot make an operation rely on answers of another run by a reset: it is started again and ends well', async () => {
    const held = scene.hold('install');
    const accepted = await scene.acceptDeployment();
    await held.reached;
    const { eventId } = (await historyOf(accepted)).findLast((event) => event.workflowTaskCompletedEventAttributes != null) ?? {};
    await stranger.workflowService.resetWorkflowExecution({ namespace: 'default', workflowExecution: { workflowId: workflowIdOf(accepted.operationId) }, workflowTaskFinishEventId: eventId ?? null, requestId: 'reset', reason: 'a test' });
    held.release();
    await scene.ended(accepted, 'OperationSucceeded');
  }, TEST_MS);
});
