/** Why a step failed: what was tried where, and the last lines that were printed. Never holds a secret. */
export interface StepProblem {
  /** Stable code such as `command-failed`, `port-taken`, `disk-full`, `deadline-exceeded`. */
  readonly code: string;
  readonly message: string;
  readonly node?: string;
  readonly command?: string;
  readonly outputTail?: string;
}

export type OperatorVerb = 'cancel' | 'retry' | 'skip' | 'abort';

export type Runner = 'watcher' | 'temporal';

/** The journal of one operation, in stream `operation-{id}`. Its beginning and end stand in the cluster's stream: there they are the lock. */
export type OperationEvent =
  | { type: 'StepStarted'; data: StepData & { attempt: number } }
  | { type: 'StepCompleted'; data: StepData & { durationMs: number; result?: unknown } }
  | { type: 'StepFailed'; data: StepData & { attempt: number; problem: StepProblem } }
  | { type: 'StepSkipped'; data: StepData & { actor: string } }
  /** Written before anything is undone: from here an interrupted operation never goes forward again. */
  | { type: 'UndoStarted'; data: StepData }
  | { type: 'StepUndone'; data: StepData }
  | { type: 'PointOfNoReturnPassed'; data: StepData }
  | { type: 'OperationStuck'; data: StepData & { undoing: boolean; problem: StepProblem; answers: readonly OperatorVerb[] } }
  | { type: 'OperatorAnswered'; data: StepData & { verb: OperatorVerb; actor: string; reason?: string } }
  /** `direction`: decided before its workflow was ended, and kept to whatever happens until it is started again. Absent where somebody else ended it. */
  | { type: 'OperationInterrupted'; data: { operationId: string; clusterId: string; by: string; detail: string; direction?: 'forward' } }
  /** Machines had seen tokens that are higher than the clock gives; the operation holds the lock, and goes on above `above`. */
  | { type: 'FencingTokenRaised'; data: StepData & { above: number } }
  /** A watcher runs the operation from here, since Temporal is unreachable, or Temporal gets it back. Whoever ran it before is refused. */
  | { type: 'RunnerChanged'; data: { operationId: string; clusterId: string; runner: Runner; cause: string } }
  /** The first fact of a run that continues an interrupted operation. */
  | { type: 'OperationResumed'; data: { operationId: string; clusterId: string; direction: 'forward' | 'undo'; cause: string } };

interface StepData {
  operationId: string;
  clusterId: string;
  step: string;
}

export const operationStream = (operationId: string): string => `operation-${operationId}`;
