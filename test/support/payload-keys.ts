import { randomUUID } from 'node:crypto';
import { expect } from '@jest/globals';
import { connectTemporal, createDataConverter, type CodecKeys } from '@holdfast/infra/temporal';
import { TASK_QUEUE } from '@holdfast/workflows/contracts';
import { lookAtRun } from '../../services/worker/src/main/operations/workflow-run.js';
import { eventually } from './api-client.js';
import type { TestStack } from './test-stack.js';

const PATIENCE_MS = 120_000;

/** Starts a workflow with an argument under these keys, and waits until a worker has completed or refused it. */
export const expectRun = async ({ configuration }: TestStack, keys: CodecKeys, expected: 'closed' | 'refused'): Promise<void> => {
  const client = connectTemporal({ ...configuration.temporal, dataConverter: createDataConverter(keys) });
  try {
    const handle = await client.workflow.start('warmUp', { workflowId: randomUUID(), taskQueue: TASK_QUEUE, args: ['any'] });
    const state = await eventually('a worker has taken the workflow', PATIENCE_MS, async () => {
      const run = await lookAtRun(client, handle.workflowId);
      return ['closed', 'refused'].includes(run.state) ? run.state : undefined;
    });
    if (state === 'refused') await handle.terminate();
    expect(state).toBe(expected);
  } finally {
    await client.connection.close();
  }
};
