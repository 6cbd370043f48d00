import type { ClusterEvent, ClusterShape, OperationEvent, OperationJournal, OperationPlan, OperatorVerb } from '@holdfast/domain';
import type { StepContext } from './activity-context.js';
import type { Continuation } from './continuation.js';

/** Input of every operation's workflow. It holds no secret: passwords are looked up inside activities. */
export interface OperationWorkflowInput {
  readonly operationId: string;
  readonly clusterId: string;
  /** For summaries people read. */
  readonly clusterName: string;
  /** Name of the operation; the workflow's type. */
  readonly kind: string;
  readonly actor: string;
  readonly reason?: string;
  readonly input: object;
  readonly plan: OperationPlan;
  /** The cluster that the plan was made for. Absent when the operation was accepted before version 0.2. */
  readonly cluster?: ClusterShape;
  /** Version of the fact that accepted the operation, in the cluster's stream: the beginning of its fencing tokens. */
  readonly acceptedVersion?: number;
  /** The end of the maintenance window in which it must begin. */
  readonly windowEndsAt?: string;
  /** Activity results must name this run. Part of the signed input, so it cannot be removed. Absent in older operations. */
  readonly answersNameRun?: true;
  /** Present when an earlier run of this operation was lost or terminated: what its journal says. */
  readonly resume?: ResumeOrder;
  /** Present when the run before this one continued as new. It is newer than `resume`. */
  readonly continuation?: Continuation;
  /** Present when the operation has ended without Temporal: the workflow only shows how. */
  readonly ended?: OperationEnd;
}

export type OperationEnd = Extract<ClusterEvent, { type: 'OperationSucceeded' | 'OperationFailed' | 'OperationCancelled' | 'OperationUndone' }>;

/**
 * `forward`: steps that were completed are not run again (their results come from the journal), the rest is run.
 * `undo`: nothing new is started; what was started is undone. Past the point of no return the reconciler always orders `forward`.
 */
export interface ResumeOrder {
  readonly direction: 'forward' | 'undo';
  readonly journal: OperationJournal;
  /** Why there was an interruption, as a sentence. */
  readonly cause: string;
}

/** Key of the journal's entry by which a run that continues the operation begins. */
export const resumedKey = (runId: string): string => `resumed/${runId}`;

/** Name of the update by which a person's answer reaches a running operation. */
export const ANSWER_UPDATE = 'answer';

/** The answer itself. `step` is the step it is meant for; an answer for another step comes too late and is refused. */
export interface OperatorAnswer {
  readonly operationId: string;
  readonly step: string;
  readonly verb: OperatorVerb;
  readonly actor: string;
  readonly reason?: string;
  /** RFC 3339 UTC; the answer is refused afterwards. */
  readonly expiresAt: string;
  /** Random, to prevent replays. */
  readonly nonce: string;
}

/** Key of the journal entry that records an answer. */
export const answerKey = (nonce: string): string => `answer/${nonce}`;

export interface SignedAnswer {
  readonly answer: OperatorAnswer;
  /** The API's Ed25519 signature of the canonical JSON of `answer`, base64url. Empty for Holdfast's own answers, which must be journalled first. */
  readonly signature: string;
}

/** Task queue of workflows and activities. */
export const TASK_QUEUE = 'holdfast';
/** Task queue of activities for machines that only workers on one computer reach. See `Provider.workerHost`. */
export const taskQueueOf = (workerHost: string): string => `${TASK_QUEUE}@${workerHost}`;

/**
 * Turns the URL-safe operation id `promote-node.shop.3f9a…` into the workflow id `promote-node/shop/3f9a…`. Ids from before version
 * 0.2 have no dots and are unchanged.
 */
export const workflowIdOf = (operationId: string): string => operationId.replaceAll('.', '/');

/** Search attributes that Temporal must know; all but the last are Keyword. */
export const SEARCH_ATTRIBUTES = {
  /** The cluster's name. */
  cluster: 'HoldfastCluster',
  operation: 'HoldfastOperation',
  step: 'HoldfastStep',
  /** Bool: it waits for a person. */
  stuck: 'HoldfastStuck',
} as const;

/** Short and idempotent: run as local activities, so that a step costs few milliseconds (8 ms against 33 ms). */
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
   * the cluster's lock and `runId` is its newest run, not counting those that continued as new, so that a stale run stays fenced.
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
