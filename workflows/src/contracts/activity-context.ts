import type { StepProblem } from '@holdfast/domain';

/** What every activity is told besides its own arguments: for whom and for which step it acts. */
export interface StepContext {
  readonly operationId: string;
  readonly clusterId: string;
  readonly step: string;
  readonly actor: string;
  readonly reason?: string;
  /**
   * Grows with every attempt of a step or an undo, over all operations of the cluster. A machine refuses commands with a lower token than the
   * highest it has seen, so a worker that was paused cannot act late. Absent in operations accepted before version 0.2.
   */
  readonly fencingToken?: number;
  /** How often the operation's runner had changed when this run began; 0 when absent. Calls of an earlier epoch are refused. */
  readonly epoch?: number;
  /** The call sees the cluster's nodes aside in place of those that serve, and its facts are about them. */
  readonly aside?: true;
  /** The activity that is called. Workers refuse a call of another one with this context. */
  readonly activity?: string;
  /** The run of the workflow that calls. Workers refuse calls of another run, and name it in their answer. Absent where answers do not name it. */
  readonly run?: string;
}

/** What a worker answers to a call that names its run. Nothing else that is signed has these fields: no arguments, no failure, no summary. */
export interface AnswerInRun {
  readonly answeredIn: string;
  /** Null where the activity has nothing to say. */
  readonly result: unknown;
}

/** Where the endpoint leads follows from the cluster's facts; a step may ask for what they do not say yet. */
export interface RoutingChange {
  /** The node that gets writes instead of the primary. `nobody`: new connections wait. */
  readonly writesTo?: string;
  /** Nodes that get no clients although they serve. */
  readonly without?: readonly string[];
  /** For an undo: do nothing if the endpoint's machine is lost. Its replacement is routed by the facts. */
  readonly unlessLost?: true;
}

/** For `writesTo`. */
export const NOBODY = 'nobody';

/**
 * How an activity says what went wrong: an ApplicationFailure whose `type` is the problem's code, whose message is its sentence,
 * and whose first detail is this. `nonRetryable` means that trying again cannot help; everything else is tried until the step's
 * deadline.
 */
export type FailureDetail = Pick<StepProblem, 'node' | 'command' | 'outputTail'> & {
  /** With `stale-fencing-token`: the one that the machine has seen. */
  readonly highestToken?: number;
};

/** Codes that are never tried again, whatever their failure says: the cluster's own stream has refused, and it does not forget. */
export const FINAL_FAILURES: readonly string[] = ['lock-not-held', 'second-primary', 'unknown-cluster', 'unknown-node'];

/**
 * Code of the problem that a step needs a primary that does not answer any more, while a replica could take over. No operation waits for it: the cluster
 * would stay locked, and nobody could fail over.
 */
export const PRIMARY_LOST = 'primary-lost';
