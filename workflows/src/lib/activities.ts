import type { StepProblem } from '@holdfast/domain';
import type { Duration } from '@temporalio/common';
import {
  ActivityCancellationType, ActivityFailure, ApplicationFailure, CancellationScope, CancelledFailure, isCancellation, patched, proxyActivities, sleep,
  TimeoutFailure,
} from '@temporalio/workflow';
import { FINAL_FAILURES } from '../contracts/activity-context.js';
import type { AnswerInRun, JournalActivities, StepContext } from '../contracts/index.js';
import type { StepTools } from './operation.js';
import { detailOf } from './step-entries.js';
import { HOST_AWAY } from './step-rules.js';
import { activityTools, CLUSTER_TIMEOUTS } from './timeouts.js';
import { pacedTimeout } from './cloud-pace.js';

/** What an activity call needs from its step. */
export interface StepWatch {
  /** A sentence for Temporal's web UI. */
  readonly summary: string;
  /** Called after each failed round of attempts. Throwing prevents further rounds. */
  readonly roundFailed: (problem: StepProblem) => Promise<void>;
  /** See HistoryLimit. */
  readonly history: { callsRunning: number; readonly isNear: boolean; leave(): Promise<void> };
  /** Absent: any worker will do. */
  readonly taskQueue?: string;
}

/** The activities as a step's `do` and `undo` call them. */
export const toolsFor = (context: StepContext, watch: StepWatch): StepTools => {
  // Cluster activities need no machine, so they can run on any worker, even if the machines' worker is lost.
  const { taskQueue: _, ...anywhere } = watch;
  return {
    ...activityTools(context.clusterId, (name, timeout, args, side) =>
      callInRounds(name, pacedTimeout(name, args, timeout), { ...context, ...side }, args,
        name in CLUSTER_TIMEOUTS || ['retainBackups', 'leaveSource'].includes(name) ? anywhere : watch)),
    expectHostGone: () => expectNobodyAt(watch, context),
    each: inParallel,
    patched,
  };
};

/**
 * Temporal retries within a round and does not tell the workflow; after a round the workflow sees the last failure and can report it. The first
 * rounds are short, so that a problem is known within seconds; later ones are long, so that a step that is tried for 12 hours adds some hundred
 * events to the history instead of tens of thousands. Pauses grow from half a second to 15 s.
 */
const ROUNDS = [
  { attempts: 3, firstPauseMs: 500 },
  { attempts: 3, firstPauseMs: 2_000 },
  { attempts: 20, firstPauseMs: 15_000 },
] as const;
const PAUSE_MS_MAX = 15_000;

/** The worker sends a heartbeat for every activity each two seconds; without one for this long it is dead, and another takes over. */
const HEARTBEAT_TIMEOUT_MS = 10_000;

/**
 * Temporal would retry these with the same fencing token, while a worker that is only cut off from Temporal may still be acting. Machines stop
 * only commands with lower tokens, so the step starts a new attempt instead.
 */
const UNHEARD_FAILURES = ['TemporalTimeout:Heartbeat', 'TemporalTimeout:StartToClose'];

/** Each takes minutes to occur, so it ends its round and is reported at once. */
const SLOW_FAILURES = ['server-did-not-start'];

/** Reports whether the call timed out, so that its outcome is unknown. */
export const isUnheard = (error: unknown): boolean => {
  const cause = causeOf(error);
  return cause instanceof TimeoutFailure && (cause.timeoutType === 'HEARTBEAT' || cause.timeoutType === 'START_TO_CLOSE');
};

/** If no worker on the machines' computer picks up a call within this time, an operator is notified and the call is retried. */
const TAKEN_UP_WITHIN = '1m';

const unbound = proxyActivities<Record<string, (...args: unknown[]) => Promise<unknown>>>({ startToCloseTimeout: '1m' });

/** Retries the activity until it succeeds. Throws on a non-retryable failure, an unknown outcome or cancellation. */
const callInRounds = async (name: string, startToCloseTimeout: string, context: StepContext, rest: unknown[], watch: StepWatch): Promise<unknown> => {
  for (let round = 0; ; round += 1) {
    const { attempts, firstPauseMs } = ROUNDS[Math.min(round, ROUNDS.length - 1)] ?? ROUNDS[0];
    if (round > 0) await sleep(firstPauseMs, { summary: `Pause before ${name} is retried` });
    if (round > 0 && watch.history.isNear) await watch.history.leave();
    watch.history.callsRunning += 1;
    try {
      const answer = await unbound[name]?.executeWithOptions(
        {
          startToCloseTimeout: startToCloseTimeout as Duration,
          heartbeatTimeout: HEARTBEAT_TIMEOUT_MS,
          // Not the SDK's default: an undo must not begin while the activity that it undoes may still act.
          cancellationType: ActivityCancellationType.WAIT_CANCELLATION_COMPLETED,
          summary: watch.summary,
          ...(watch.taskQueue === undefined ? {} : { taskQueue: watch.taskQueue, scheduleToStartTimeout: TAKEN_UP_WITHIN }),
          retry: {
            initialInterval: firstPauseMs,
            backoffCoefficient: 2,
            maximumInterval: PAUSE_MS_MAX,
            maximumAttempts: attempts,
            nonRetryableErrorTypes: [...FINAL_FAILURES, ...UNHEARD_FAILURES, ...SLOW_FAILURES],
          },
        },
        [contextFor(name, context), ...rest],
      );
      return expectAnswer(name, context, answer);
    } catch (error) {
      if (isCancellation(error) || isFinal(error)) throw error;
      // The step was cancelled while the call was failing, so do not retry.
      if (CancellationScope.current().consideredCancelled) throw new CancelledFailure('The step was told to stop.');
      await watch.roundFailed(problemOf(error));
      if (isUnheard(error) && patched('unheard-calls-end-attempts')) throw error;
    } finally {
      watch.history.callsRunning -= 1;
    }
  }
};

/** Probes the task queue with a read-only activity, and throws if a worker picks it up. */
const expectNobodyAt = async ({ taskQueue, summary }: StepWatch, context: StepContext): Promise<void> => {
  if (taskQueue === undefined) return;
  const name = 'placeCluster' satisfies keyof JournalActivities;
  try {
    await unbound[name]?.executeWithOptions({ taskQueue, summary, startToCloseTimeout: '10s', scheduleToStartTimeout: '20s', retry: { maximumAttempts: 1 } }, [contextFor(name, context)]);
  } catch (error) {
    const cause = causeOf(error);
    if (cause instanceof TimeoutFailure && cause.timeoutType === 'SCHEDULE_TO_START') return;
    if (isCancellation(error)) throw error;
  }
  throw ApplicationFailure.nonRetryable('A Holdfast worker is running on the cluster’s host. Delete the cluster without --host-is-gone, so that nothing is left behind.', 'host-answers');
};

/** When one fails, the others are cancelled and waited for before the failure is thrown: an undo must never run beside what it undoes. */
const inParallel = async <T, R>(items: readonly T[], work: (item: T) => Promise<R>): Promise<R[]> => {
  const scope = new CancellationScope();
  const failures: unknown[] = [];
  const running = items.map((item) =>
    scope
      .run(() => work(item))
      .catch((error: unknown) => {
        failures.push(error);
        scope.cancel();
        throw error;
      }),
  );
  const ends = await Promise.allSettled(running);
  if (failures.length > 0) throw failures[0];
  return ends.flatMap((end) => (end.status === 'fulfilled' ? [end.value] : []));
};

/** Matches problem codes. Any other type, such as `TypeError`, is an unexpected error. */
const CODE_PATTERN = /^[a-z]+(?:-[a-z]+)*$/;

/** Converts an error to a problem for the journal. */
export const problemOf = (error: unknown): StepProblem => {
  const cause = causeOf(error);
  if (cause instanceof ApplicationFailure) {
    const code = cause.type != null && CODE_PATTERN.test(cause.type) ? cause.type : 'unexpected-error';
    return { code, message: cause.message, ...detailOf(cause.details?.[0]) };
  }
  if (cause instanceof TimeoutFailure) return timeoutProblem(error, cause);
  return { code: 'internal-error', message: cause instanceof Error ? cause.message : String(cause) };
};

/** Whether trying again cannot help. */
export const isFinal = (error: unknown): boolean => {
  const cause = causeOf(error);
  if (cause instanceof ApplicationFailure) return cause.nonRetryable === true || FINAL_FAILURES.includes(cause.type ?? '');
  return !(cause instanceof TimeoutFailure);
};

const causeOf = (error: unknown): unknown => (error instanceof ActivityFailure ? (error.cause ?? error) : error);

const timeoutProblem = (error: unknown, timeout: TimeoutFailure): StepProblem => {
  const activity = error instanceof ActivityFailure ? error.activityType : 'The activity';
  if (timeout.timeoutType === 'SCHEDULE_TO_START') return { code: HOST_AWAY, message: `No worker has picked up ${activity} for a minute: Holdfast is not running on the cluster's host. Start it there.` };
  return timeout.timeoutType === 'HEARTBEAT'
    ? { code: 'worker-lost', message: `${activity} sent no heartbeat: its worker died or was cut off.` }
    : { code: 'no-answer', message: `${activity} timed out.` };
};

/*
 * Payloads are signed for a workflow and an activity id, so access to Temporal's port is not enough to forge one. But activity ids restart in each run,
 * and arguments are signed like results. To prevent replays, calls name their activity and run, and results name the run.
 */

/** Binds the context to one activity. */
export const contextFor = (activity: string, context: StepContext): StepContext => ({ ...context, activity });

/** Unwraps an activity's result. Throws a retryable failure unless a worker produced it for this run. */
export const expectAnswer = (activity: string, { run }: StepContext, answer: unknown): unknown => {
  if (run === undefined) return answerWithoutRun(activity, answer);
  const { answeredIn, result } = (answer ?? {}) as Partial<AnswerInRun>;
  if (answeredIn !== run) throw foreignAnswer(activity);
  return result ?? undefined;
};

/** For older operations, whose results do not name the run. `patched` is called only for a missing result, so it normally adds no event. */
const answerWithoutRun = (activity: string, answer: unknown): unknown => {
  if (answer === undefined && patched('answers-are-signed')) throw foreignAnswer(activity);
  return answer ?? undefined;
};

const foreignAnswer = (activity: string): ApplicationFailure =>
  ApplicationFailure.retryable(`${activity} was answered by something other than a Holdfast worker. Check who can reach Temporal's port.`, 'foreign-answer');
