import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { operationStream, primaryOf, replicasOf, type ClusterNode } from '@holdfast/domain';
import { workflowIdOf } from '@holdfast/workflows/contracts';
import { Connection } from '@temporalio/client';
import { eventually } from '../support/api-client.js';
import { leftovers } from '../support/leftovers.js';
import { loseMachine } from '../support/lose-machine.js';
import { signalAll } from '../support/signal-all.js';
import { TestStack } from '../support/test-stack.js';
import { onNode, readCluster, serversSayWhatFactsSay, stepStarted, writeThroughEndpoint } from '../support/truth.js';

const NAME = 'no-temporal';
const PATIENCE_MS = 120_000;
/** Of Temporal's workflows. */
const STATUS = { completed: 2, failed: 3 };

describe('while Temporal is away', () => {
  let stack: TestStack;
  beforeAll(async () => {
    stack = await TestStack.start();
    await stack.deploy(NAME, { replication: 'sync' });
  }, 300_000);
  afterEach(() => stack.startPart('temporal'));
  afterAll(() => stack.stop(), 120_000);

  const runnersOf = async (operation: string): Promise<unknown[]> => (await stack.store.readStream(operationStream(operation))).flatMap(({ data }) => ('runner' in data ? [data.runner] : []));
  const shownInTemporal = async (operation: string, status: number): Promise<void> => {
    const { address, namespace } = stack.configuration.temporal;
    const connection = await Connection.connect({ address });
    await eventually(`Temporal shows the end of ${operation}`, PATIENCE_MS, async () => {
      const { executions } = await connection.workflowService.listWorkflowExecutions({ namespace, query: `WorkflowId = '${workflowIdOf(operation)}'` });
      return Number(executions[0]?.status) === status || undefined;
    }).finally(() => connection.close());
  };

  it('a switchover that has paused writes is brought to its end', async () => {
    const [{ name }] = replicasOf(await readCluster(stack, NAME)) as [ClusterNode];
    const writer = await writeThroughEndpoint(stack, NAME);
    const operation = await stack.api.accepted('POST', `/clusters/${NAME}/nodes/${name}/promote`, { confirm: name });
    await stepStarted(stack, operation, 'fence-primary', PATIENCE_MS);
    await stack.kill('temporal');
    await stack.succeeded(operation);
    await writer.nextAcknowledged(PATIENCE_MS);
    expect((await writer.stop()).missingIds).toEqual([]);
    expect(await runnersOf(operation)).toEqual(['watcher']);
    await stack.startPart('temporal');
    await shownInTemporal(operation, STATUS.completed);
    await serversSayWhatFactsSay(stack, NAME);
  }, 400_000);

  it('a repair outlives its watcher, and is given back when Temporal returns', async () => {
    const [replica] = replicasOf(await readCluster(stack, NAME)) as [ClusterNode];
    const { processes } = await leftovers(stack, replica.id);
    const hasRunners = (operation: string, count: number): Promise<true> => eventually(`runner ${count} takes it`, PATIENCE_MS, async () => (await runnersOf(operation)).length >= count || undefined);
    await stack.kill('temporal');
    // The repair does not end while this replica stands still.
    signalAll(processes, 'SIGSTOP');
    const operation = await stack.api.accepted('POST', `/clusters/${NAME}/repair`, {});
    try {
      await stepStarted(stack, operation, 'mend-replicas', PATIENCE_MS);
      await stack.kill('worker');
      await stack.startPart('worker');
      await hasRunners(operation, 2);
      await stack.startPart('temporal');
      await hasRunners(operation, 3);
    } finally {
      signalAll(processes, 'SIGCONT');
    }
    await stack.succeeded(operation);
    expect((await runnersOf(operation)).slice(0, 3)).toEqual(['watcher', 'watcher', 'temporal']);
    await serversSayWhatFactsSay(stack, NAME);
  }, 400_000);

  it('a lost primary is replaced although another operation holds the cluster, and Temporal shows both afterwards', async () => {
    const old = primaryOf(await readCluster(stack, NAME)) as ClusterNode;
    const writer = await writeThroughEndpoint(stack, NAME);
    // The copy waits for a checkpoint: its chain would otherwise finish the operation without Temporal.
    const checkpointer = "select pid from pg_stat_activity where backend_type = 'checkpointer'";
    const { rows } = await onNode(stack, await readCluster(stack, NAME), old, (server) => server.query<{ pid: number }>(checkpointer));
    process.kill(rows[0]?.pid ?? NaN, 'SIGSTOP');
    const adding = await stack.api.accepted('POST', `/clusters/${NAME}/nodes`, {});
    await stepStarted(stack, adding, 'clone-data', PATIENCE_MS);
    await stack.kill('temporal');
    await loseMachine(stack, old, 'local');
    const failover = await eventually('a failover begins', PATIENCE_MS, async () => Object.values((await readCluster(stack, NAME)).operations).find(({ kind }) => kind === 'fail-over-cluster')?.id);
    await stack.succeeded(failover);
    await writer.nextAcknowledged(PATIENCE_MS);
    const report = await writer.stop();
    expect(report.missingIds).toEqual([]);
    console.log(`Temporal and the primary lost during add-node: longest gap ${report.longestGapMs} ms.`);
    expect(await stack.ended(adding, PATIENCE_MS)).toBe('cancelled');
    await stack.startPart('temporal');
    await shownInTemporal(failover, STATUS.completed);
    await shownInTemporal(adding, STATUS.failed);
    expect((await readCluster(stack, NAME)).nodes).toHaveLength(3);
  }, 400_000);
});
