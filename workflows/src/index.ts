import { ApplicationFailure, workflowInfo } from '@temporalio/workflow';
import type { OperationWorkflowInput } from './contracts/index.js';
import { runOperation } from './lib/run-operation.js';
import { operationNamed } from './operations/index.js';

// Temporal calls the default export for every workflow type that has no function of its own: the type is the operation's name.
// eslint-disable-next-line no-restricted-exports -- Temporal looks for this name
export default async (input: OperationWorkflowInput | undefined): Promise<string> => {
  const { workflowType, runId, originalExecutionRunId, continuedFromExecutionRunId } = workflowInfo();
  // The input is signed but the workflow type is not, and a start without a payload bypasses the signature check.
  if (input?.kind !== workflowType) throw ApplicationFailure.nonRetryable(`No ${workflowType} was accepted under this id. Only Holdfast can start operations.`, 'foreign-start');
  if (input.continuation !== undefined && input.continuation.fromRunId !== continuedFromExecutionRunId) {
    throw ApplicationFailure.nonRetryable('This run has the input of another. Only Holdfast can start operations.', 'foreign-start');
  }
  // A reset copies results from another run. This error fails only the workflow task: the reconciler ends the run and resumes the operation from its journal.
  if (runId !== originalExecutionRunId) throw new Error('This workflow was reset in Temporal.');
  return runOperation(operationNamed(workflowType), input);
};

/** Does nothing. A worker's first workflow compiles this code, which a failover should not wait for. */
export const warmUp = (): Promise<void> => Promise.resolve();
