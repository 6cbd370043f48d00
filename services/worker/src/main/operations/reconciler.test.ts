import { VersionConflict, type EventStore } from '@holdfast/domain';
import { PayloadRefused } from '@holdfast/infra/temporal';
import type { OperationWorkflowInput } from '@holdfast/workflows/contracts';
import type { Client } from '@temporalio/client';
import type { DispatchTable } from '../../shared/dispatch-table.js';
import type { OperationStarter } from './workflow-run.js';
import { Reconciler } from './reconciler.js';

const operations = ['first', 'second', 'third'].map((operationId) => ({ operationId, clusterId: 'c' }));

/** Looks at three operations; answers which were looked at to the end, and what the log was told. */
const lookWhile = async (describe: (workflowId: string) => void) => {
  const [read, told]: string[][] = [[], []];
  const describeWorkflowExecution = async ({ execution: { workflowId } }: { execution: { workflowId: string } }) => {
    describe(workflowId);
    return { workflowExecutionInfo: { status: 2, execution: { runId: 'r' } } };
  };
  const client = { options: {}, withDeadline: (_: number, calls: () => unknown) => calls(), workflowService: { describeWorkflowExecution, getWorkflowExecutionHistory: async () => ({}) } } as unknown as Client;
  const store = { readOperationBounds: async (id: string) => (read?.push(id), []), readState: async () => undefined, readStream: async () => [] } as unknown as EventStore;
  const warn = ({ operationId }: { operationId: string }): void => void told?.push(operationId);
  const reconciler = new Reconciler(store, { started: async () => operations } as DispatchTable, client, {} as OperationStarter, { watchedMsAgo: async () => 0 }, { info: () => undefined, warn } as never);
  return { error: await reconciler.reconcile().catch((error: unknown) => error), read, told };
};

describe('one operation that cannot be reconciled', () => {
  it('does not hold up the others, and is named', async () => {
    const failsAtFirst = (id: string): void => {
      if (id === 'first') throw new Error('Nobody foresaw this.');
    };
    expect(await lookWhile(failsAtFirst)).toEqual({ error: undefined, read: ['second', 'third'], told: ['first'] });
  });
  it('is not named where Temporal is away: that is told once for all', async () => {
    const away = Object.assign(new Error('14 UNAVAILABLE'), { code: 14, details: '', metadata: {} });
    const isAway = (): void => {
      throw away;
    };
    expect(await lookWhile(isAway)).toEqual({ error: away, read: [], told: [] });
  });
});

describe('a chain of steps that passes the point of no return while its run is replaced', () => {
  const refusal = { workflowTaskFailedEventAttributes: { failure: { applicationFailureInfo: { type: PayloadRefused.name } } } };
  const runs = {
    terminated: async () => ({ workflowExecutionInfo: { status: 5 } }),
    refused: async () => ({ workflowExecutionInfo: { status: 1 }, pendingWorkflowTask: { attempt: 2 } }),
    lost: () => Promise.reject(Object.assign(new Error('5 NOT_FOUND'), { code: 5, details: '', metadata: {} })),
  };

  it.each(Object.entries(runs))('is known to the run that follows a %s one', async (_, describeWorkflowExecution) => {
    const facts: object[] = [{ type: 'StepStarted', data: { step: 'promote', attempt: 1 }, version: 0 }];
    const store = {
      readOperationBounds: async () => [{ data: {}, meta: {} }],
      readState: async () => ({ state: { status: 'running' } }),
      readStream: async () => [...facts],
      append: async (stream: string, expected: unknown, [fact]: object[]) => {
        // The last moment at which the chain can write.
        if (facts.length === 1) facts.push({ type: 'PointOfNoReturnPassed', data: {}, version: 1 });
        if (expected === 0) throw new VersionConflict(stream, 0);
        facts.push({ ...fact, version: facts.length });
      },
    } as unknown as EventStore;
    const history = async (): Promise<object> => ({ history: { events: [refusal] } });
    const client = {
      ...{ options: {}, withDeadline: (_ms: number, calls: () => unknown) => calls(), workflow: { getHandle: () => ({ terminate: async () => undefined }) } },
      workflowService: { describeWorkflowExecution, getWorkflowExecutionHistory: history, getWorkflowExecutionHistoryReverse: history },
    } as unknown as Client;
    const started: OperationWorkflowInput[] = [];
    const start = async (input: OperationWorkflowInput): Promise<boolean> => started.push(input) > 0;
    const [table, starter] = [{ started: async () => operations.slice(0, 1) } as DispatchTable, { again: start, instead: start } as OperationStarter];
    const reconciler = new Reconciler(store, table, client, starter, { watchedMsAgo: async () => 0 }, { info: () => undefined, warn: () => undefined });
    for (let look = 0; look < 2 && started.length === 0; look += 1) await reconciler.reconcile();
    expect(started).toMatchObject([{ resume: { direction: 'forward', journal: { pointOfNoReturnPassed: true } } }]);
  });
});
