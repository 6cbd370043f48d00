import type { EventStore } from '@holdfast/domain';
import type { Client } from '@temporalio/client';
import type { DispatchTable } from './dispatch-table.js';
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
