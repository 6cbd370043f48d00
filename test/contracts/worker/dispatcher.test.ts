import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { operationStream } from '@holdfast/domain';
import { OperationStarter, Reconciler, type DispatchTable } from '@holdfast/worker';
import { TASK_QUEUE, type OperationWorkflowInput } from '@holdfast/workflows/contracts';
import { Connection } from '@temporalio/client';
import { NativeConnection, Worker } from '@temporalio/worker';
import { pino } from 'pino';
import { deployInput } from '../../../domain/src/cluster/cluster.test-support.js';
import { eventually } from '../../support/api-client.js';
import { workflowBundle } from '../../support/workflow-bundle.js';
import { DispatcherScene, type Accepted, type Running } from './dispatcher.harness.js';

const TEST_MS = 300_000;
const leads = (dispatcher: Running): boolean => dispatcher.log.some((line) => line.includes('now the dispatcher'));

describe('dispatcher and reconciler', () => {
  let scene: DispatcherScene;
  let dispatcher: Running;
  let worker: Running;

  beforeAll(async () => {
    scene = await DispatcherScene.make();
    worker = scene.startWorker();
    dispatcher = await scene.startDispatcher();
  }, TEST_MS);
  afterAll(() => scene.remove(), TEST_MS);

  const runsOf = async ({ operationId }: Accepted): Promise<string[]> => {
    // Visibility follows within a second.
    const runs: { runId: string; at: number }[] = [];
    for await (const run of scene.client.workflow.list({ query: `WorkflowId = "${operationId}"` })) runs.push({ runId: run.runId, at: run.startTime.getTime() });
    return runs.sort((a, b) => a.at - b.at).map((run) => run.runId);
  };

  it('starts what was accepted before Temporal was there, in order, when it is', async () => {
    const accepted = [await scene.acceptDeployment(), await scene.acceptDeployment(), await scene.acceptDeployment()];
    await delay(1_500);
    expect(await Promise.all(accepted.map((operation) => scene.journal(operation)))).toEqual([[], [], []]);
    await scene.temporal.start();
    for (const operation of accepted) await scene.ended(operation, 'OperationSucceeded');
    const starts = await Promise.all(accepted.map(async ({ operationId }) => (await scene.client.workflow.getHandle(operationId).describe()).startTime.getTime()));
    expect(starts).toEqual([...starts].sort((a, b) => a - b));
  }, TEST_MS);

  it('follows the facts from their beginning when its checkpoint is ahead of them, and starts nothing twice', async () => {
    const earlier = await scene.deployed();
    await dispatcher.stop();
    await scene.store.pool.query(`update dispatcher.checkpoint set position = '0000ffffffffffff-0000000000000001'`);
    const accepted = await scene.acceptDeployment();
    dispatcher = await scene.startDispatcher();
    await scene.ended(accepted, 'OperationSucceeded');
    expect(await runsOf(earlier)).toHaveLength(1);
  }, TEST_MS);

  it('starts again what is accepted after Temporal was away for a while', async () => {
    await scene.temporal.kill();
    const accepted = await scene.acceptDeployment();
    await delay(1_500);
    expect(await scene.journal(accepted)).toEqual([]);
    await scene.temporal.start();
    await scene.ended(accepted, 'OperationSucceeded');
  }, TEST_MS);

  it('goes on where it stood after a restart, and starts nothing twice', async () => {
    const before = await scene.acceptDeployment();
    await scene.ended(before, 'OperationSucceeded');
    await dispatcher.stop();
    const place = await checkpoint();
    const meanwhile = await scene.acceptDeployment();
    dispatcher = await scene.startDispatcher();
    await scene.ended(meanwhile, 'OperationSucceeded');
    expect(dispatcher.log.filter((line) => line.includes('Operation started.')).length).toBe(1);
    await eventually('the checkpoint moves', 30_000, async () => ((await checkpoint()) > place ? true : undefined));
    await eventually('one run each', 30_000, async () => ((await runsOf(before)).length === 1 && (await runsOf(meanwhile)).length === 1 ? true : undefined));
  }, TEST_MS);

  it('keeps no operation that has ended', async () => {
    const open = async (): Promise<true | undefined> => ((await scene.store.pool.query('select from dispatcher.dispatched_operations')).rowCount === 0 ? true : undefined);
    await eventually('the table is empty', 30_000, open);
  }, TEST_MS);

  it('undoes what a person terminates before the point of no return, and says so', async () => {
    const held = scene.hold('install');
    const accepted = await scene.acceptDeployment();
    await held.reached;
    await scene.client.workflow.getHandle(accepted.operationId).terminate('I know better.');
    await eventually('interrupted', 30_000, async () => ((await scene.interruptions(accepted)).length > 0 ? true : undefined));
    held.release();
    await scene.ended(accepted, 'OperationUndone');
    const [interruption, ...more] = await scene.interruptions(accepted);
    expect(more).toEqual([]);
    expect(interruption).toMatchObject({ data: { by: 'temporal' }, meta: { actor: 'system:reconciler', correlationId: accepted.operationId } });
    expect((interruption?.data as { detail: string }).detail).toMatch(/terminated.* by .+: I know better/);
    expect((await scene.clusterFacts(accepted)).map((fact) => fact.type)).toContain('ClusterDiscarded');
    expect([...scene.world.machines.keys()].filter((id) => id.startsWith(accepted.clusterId))).toEqual([]);
  }, TEST_MS);

  it('does not interrupt an operation that cancels an activity between two attempts, as every deadline does', async () => {
    let failing: string | undefined;
    const calledBefore = new Set<string>();
    scene.world.gate = async (call) => {
      if (!call.startsWith('install orders-')) return;
      // The first attempt is a chain's. The workflow then repeats the step with an activity for each node.
      if (calledBefore.size < calledBefore.add(call).size) throw new Error('Not yet.');
      failing ??= call;
      if (call === failing) throw new Error('Not yet.');
      await eventually('the other node waits for its next attempt', 60_000, async () => {
        const { pendingActivities } = (await scene.client.workflow.getHandle((await accepting).operationId).describe()).raw;
        return pendingActivities?.some(({ attempt, nextAttemptScheduleTime: next }) => (attempt ?? 0) > 1 && Number(next?.seconds ?? 0) * 1000 > Date.now() + 500) === true ? true : undefined;
      });
      throw Object.assign(new Error('No space left on device.'), { code: 'ENOSPC' });
    };
    const accepting = scene.acceptDeployment();
    const accepted = await accepting;
    await scene.ended(accepted, 'OperationFailed').finally(() => (scene.world.gate = undefined));
    expect(await scene.interruptions(accepted)).toEqual([]);
  }, TEST_MS);

  it('goes forward with what is terminated after it', async () => {
    const { clusterId, replica } = await scene.deployed();
    const held = scene.hold('destroy');
    const accepted = await scene.accept({ kind: 'remove-node', input: replica }, clusterId);
    await held.reached;
    await scene.client.workflow.getHandle(accepted.operationId).terminate();
    await eventually('interrupted', 30_000, async () => ((await scene.interruptions(accepted)).length > 0 ? true : undefined));
    held.release();
    await scene.ended(accepted, 'OperationSucceeded');
    expect((await scene.clusterFacts(accepted)).filter((fact) => fact.type === 'NodeRemoved')).toHaveLength(1);
  }, TEST_MS);

  it('replaces a workflow that was superseded, where no other run has the operation', async () => {
    const { clusterId, replica } = await scene.deployed();
    const held = scene.hold('destroy');
    const accepted = await scene.accept({ kind: 'remove-node', input: replica }, clusterId);
    await held.reached;
    const { operationId } = accepted;
    const fact = (type: string, data: object) => ({ id: crypto.randomUUID(), type, schemaVersion: 1, data: { operationId, clusterId, cause: 'A test.', ...data }, meta: { actor: 'test', correlationId: operationId } });
    await scene.store.append(operationStream(operationId), 'any', [fact('RunnerChanged', { runner: 'temporal' }), fact('OperationResumed', { direction: 'forward' })]);
    held.release();
    await scene.ended(accepted, 'OperationSucceeded');
    expect(await scene.interruptions(accepted)).toHaveLength(1);
  }, TEST_MS);

  it('does an operation after the clock was set back by an hour, although its machines have seen higher fencing tokens', async () => {
    const { clusterId, replica } = await scene.deployed();
    const inAnHour = (Date.now() + 3_600_000 - Date.UTC(2026, 0, 1)) * 10_000;
    const machines = [...scene.world.machines.keys()].filter((id) => id.startsWith(clusterId)).sort();
    for (const [index, id] of machines.entries()) scene.world.tokensSeen.set(id, inAnHour + index * 1_000);
    const accepted = await scene.accept({ kind: 'promote-node', input: replica }, clusterId);
    await scene.ended(accepted, 'OperationSucceeded');
    expect((await scene.journal(accepted)).filter(({ type }) => type === 'FencingTokenRaised').length).toBeGreaterThan(0);
  }, TEST_MS);

  it('goes forward with what was lost with the database of Temporal, and begins no step twice that was done', async () => {
    const held = scene.hold('install');
    const accepted = await scene.acceptDeployment();
    await held.reached;
    await scene.temporal.kill();
    scene.temporal.loseDatabase();
    await scene.temporal.start();
    await eventually('another run has it', 60_000, async () => (await scene.journal(accepted)).find(({ type }) => type === 'RunnerChanged'));
    held.release();
    await scene.ended(accepted, 'OperationSucceeded');
    expect(await scene.interruptions(accepted)).toEqual([]);
    const begun = (await scene.journal(accepted)).filter((fact) => fact.type === 'StepStarted').map((fact) => (fact.data as { step: string }).step);
    expect(begun.filter((step) => step === 'provision-machines')).toHaveLength(1);
    expect(begun.filter((step) => step === 'install-engine')).toHaveLength(2);
  }, TEST_MS);

  it('makes one primary if the database of Temporal is lost in the middle of a failover', async () => {
    const { world, store, client } = scene;
    const deployment = await scene.accept({ kind: 'deploy-cluster', input: deployInput({ nodes: 3 }) });
    await scene.ended(deployment, 'OperationSucceeded');
    const reserved = (await scene.clusterFacts(deployment)).filter(({ type }) => type === 'NodeReserved');
    const [old, ...replicas] = reserved.map(({ data }) => (data as { name: string }).name) as [string, string, string];
    world.server(old).state = 'stopped';
    const stopping = scene.hold(`stop ${old}`);
    const failover = await scene.accept({ kind: 'fail-over-cluster', input: { confirm: deployInput().name } }, deployment.clusterId);
    await stopping.reached;
    await scene.temporal.kill();
    scene.temporal.loseDatabase();

    // The reconciler acts while the chain of steps is running, and the new run is slow to begin.
    const restarts: OperationWorkflowInput[] = [];
    const start = async (input: OperationWorkflowInput): Promise<boolean> => restarts.push(input) > 0;
    const notFound = Object.assign(new Error('5 NOT_FOUND'), { code: 5, details: '', metadata: {} });
    const empty = { options: {}, withDeadline: () => Promise.reject(notFound) } as unknown as typeof client;
    const [table, starter] = [{ started: async () => [failover] } as DispatchTable, { again: start, instead: start } as OperationStarter];
    await new Reconciler(store, table, empty, starter, { watchedMsAgo: async () => undefined }, pino({ level: 'silent' })).reconcile();
    stopping.release();
    const promoting = scene.hold('promote');
    await Promise.race([promoting.reached, delay(2_000)]);
    world.gate = undefined;
    await dispatcher.stop();

    world.server(replicas[1]).isAhead = true;
    await scene.temporal.start();
    await eventually('it is restarted', 60_000, () => new OperationStarter(client).instead(restarts[0]!).catch(() => undefined));
    await scene.ended(failover, 'OperationSucceeded').finally(() => promoting.release());
    dispatcher = await scene.startDispatcher();
    await delay(200);
    expect(replicas.map((name) => world.server(name).role)).toEqual(['replica', 'primary']);
  }, TEST_MS);

  it('tells people of a workflow that no worker can go on with, and why; terminated, it is undone', async () => {
    await worker.stop();
    // As a worker of another version, which does not know this sort of operation.
    const connection = await NativeConnection.connect({ address: scene.temporal.address });
    const other = await Worker.create({ connection, taskQueue: TASK_QUEUE, workflowBundle: { codePath: workflowBundle('test/contracts/worker/dispatcher.workflows.ts') }, dataConverter: scene.dataConverter() });
    const accepted = await other.runUntil(async () => {
      const failing = await scene.acceptDeployment();
      await eventually('it is told', 60_000, async () => {
        await scene.reconcile(0);
        return (await scene.journal(failing)).find(({ type }) => type === 'OperationStuck');
      });
      return failing;
    });
    await connection.close();
    const stuck = (await scene.journal(accepted)).map(({ type, data }) => [type, (data as { problem?: { code: string; message: string } }).problem]);
    expect(stuck).toEqual([['OperationStuck', { code: 'workflow-task-failed', message: expect.stringContaining("'deploy-cluster'") }]]);
    await scene.client.workflow.getHandle(accepted.operationId).terminate();
    worker = scene.startWorker();
    await scene.ended(accepted, 'OperationUndone');
  }, TEST_MS);

  it('finishes what completed without a fact, and never undoes it: the event store may be a restored one', async () => {
    await dispatcher.stop();
    const accepted = await scene.acceptDeployment();
    await completeSilently(accepted);
    dispatcher = await scene.startDispatcher();
    await scene.ended(accepted, 'OperationSucceeded');
    expect((await scene.interruptions(accepted)).map((fact) => (fact.data as { detail: string }).detail)).toEqual([
      expect.stringContaining('completed without ending'),
    ]);
  }, TEST_MS);

  it('acts in one process at a time; another takes over when its database session ends', async () => {
    const second = await scene.startDispatcher();
    const both = [dispatcher, second];
    const first = await scene.acceptDeployment();
    await scene.ended(first, 'OperationSucceeded');
    expect(both.filter(leads)).toEqual([dispatcher]);
    await dispatcher.stop();
    const next = await scene.acceptDeployment();
    await scene.ended(next, 'OperationSucceeded');
    expect(leads(second)).toBe(true);
    await eventually('one run each', 30_000, async () => ((await runsOf(first)).length === 1 && (await runsOf(next)).length === 1 ? true : undefined));
    dispatcher = second;
  }, TEST_MS);

  it('is taken over when its host is lost, although nobody has closed its connections', async () => {
    await dispatcher.stop();
    const network = await scene.startNetwork();
    const lost = await scene.startDispatcher(network);
    await eventually('it leads', 60_000, async () => (leads(lost) ? true : undefined));
    dispatcher = await scene.startDispatcher();
    network.fallSilent();
    await eventually('the other leads', 60_000, async () => (leads(dispatcher) ? true : undefined));
    expect(lost.log.some((line) => line.includes('stops dispatching'))).toBe(true);
    const accepted = await scene.acceptDeployment();
    await scene.ended(accepted, 'OperationSucceeded');
    await network.close();
    await lost.stop();
  }, TEST_MS);

  it('leads again after the event store ended all its sessions', async () => {
    await scene.store.pool.query(`select pg_terminate_backend(pid) from pg_stat_activity where datname = current_database() and pid <> pg_backend_pid()`);
    const accepted = await scene.acceptDeployment();
    await scene.ended(accepted, 'OperationSucceeded');
    expect(dispatcher.log.filter((line) => line.includes('now the dispatcher')).length).toBeGreaterThan(1);
  }, TEST_MS);

  it('shows Temporal neither input, summary nor failure in clear', async () => {
    scene.world.engineError = Object.assign(new Error('canary-failure'), { name: 'NotASyncPolicy', code: 'ENOSPC' });
    const accepted = await scene.acceptDeployment();
    await scene.ended(accepted, 'OperationFailed');
    scene.world.engineError = undefined;
    const history = await rawHistory(accepted.operationId);
    const texts = [...history.matchAll(/[A-Za-z0-9+/]{16,}={0,2}/g)].map(([text]) => Buffer.from(text, 'base64').toString('latin1'));
    const shown = [history, ...texts].join('\n');
    expect(shown).toContain('binary/encrypted');
    for (const hidden of ['canary-failure', 'A test.', 'orders', 'requested by', 'NotASyncPolicy']) expect(shown).not.toContain(hidden);
    expect(JSON.stringify(await scene.journal(accepted))).toContain('canary-failure');
  }, TEST_MS);

  const checkpoint = async (): Promise<string> => (await scene.store.pool.query<{ position: string }>('select position from dispatcher.checkpoint')).rows[0]?.position ?? '';

  /** A workflow of the operation's id that says nothing in the facts. */
  const completeSilently = async ({ operationId }: Accepted): Promise<void> => {
    const connection = await NativeConnection.connect({ address: scene.temporal.address });
    const worker = await Worker.create({ connection, taskQueue: 'silent', workflowBundle: { codePath: workflowBundle('test/contracts/worker/dispatcher.workflows.ts') }, dataConverter: scene.dataConverter() });
    await worker.runUntil(scene.client.workflow.execute('endsSilently', { workflowId: operationId, taskQueue: 'silent' }));
    await connection.close();
  };

  /** As somebody sees it who looks into Temporal's database. */
  const rawHistory = async (workflowId: string): Promise<string> => {
    const connection = await Connection.connect({ address: scene.temporal.address });
    try {
      const { history } = await connection.workflowService.getWorkflowExecutionHistory({ namespace: 'default', execution: { workflowId } });
      return JSON.stringify(history, (_, value: unknown) => (value instanceof Uint8Array ? Buffer.from(value).toString('latin1') : value));
    } finally {
      await connection.close();
    }
  };
});
