import type { ClusterEvent, OperationEvent } from '@holdfast/domain';
import type { StepContext } from './activity-context.js';
import type { SignedAnswer } from './operation-workflow.js';

/** Short and idempotent: run as local activities, so that a step costs few milliseconds (stack.md: 8 ms against 33 ms). */
export interface JournalActivities {
  /**
   * Appends to the operation's stream. Each entry carries a key that is unique within the operation; the fact's id is made
   * from operation and key, so a repeated call writes nothing.
   */
  appendJournal(context: StepContext, entries: readonly { key: string; event: OperationEvent }[]): Promise<void>;
  /**
   * Returns the computer whose workers can reach the cluster's machines (see `Provider.workerHost`): the recorded one, else this worker's,
   * so that all machines of a new cluster are created there. Without `workerHost`, any worker can be used.
   */
  placeCluster(context: StepContext): Promise<{ readonly workerHost?: string }>;
  /**
   * Records that this run continues with fencing tokens higher than `above`. Throws `lock-not-held` unless the operation holds
   * the cluster's lock and `runId` is its newest run, so that a stale run stays fenced.
   */
  raiseFencingToken(context: StepContext, above: number, runId: string): Promise<void>;
  /** Returns the milliseconds since a worker last watched the cluster; no `msAgo` if none ever has. Only workers that can reach the machines watch them. */
  lastWatched(context: StepContext): Promise<{ readonly msAgo?: number }>;
  /** Appends the operation's end to the cluster's stream, which frees the lock. */
  endOperation(context: StepContext, event: Extract<ClusterEvent, { type: 'OperationSucceeded' | 'OperationFailed' | 'OperationCancelled' | 'OperationUndone' }>): Promise<void>;
  /** Throws `answer-not-signed` unless the signature is the API's, the answer is for this operation, and it has not expired. */
  verifyAnswer(context: StepContext, answer: SignedAnswer): Promise<void>;
}

export interface ClusterActivities {
  /** Records facts in the cluster's stream, each after `decideRecord`; what is recorded already is skipped. */
  recordFacts(context: StepContext, events: readonly ClusterEvent[]): Promise<void>;
  /** Removes all passwords of the cluster. */
  destroySecrets(context: StepContext): Promise<void>;
}
