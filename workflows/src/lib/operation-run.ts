import { nodeNameFor, type OperationEvent, type OperationJournal, type StepProblem } from '@holdfast/domain';
import { ActivityFailure, ApplicationFailure, CancellationScope, isCancellation, log, patched, proxyActivities, sleep, TemporalFailure, workflowInfo } from '@temporalio/workflow';
import type { JournalActivities, OperationWorkflowInput, OperatorAnswer, StepContext } from '../contracts/index.js';
import type { FailureDetail } from '../contracts/activity-context.js';
import { answerKey, taskQueueOf } from '../contracts/operation-workflow.js';
import { CHANGES_OF_VERSION, clusterOf } from './before-version-0.2.js';
import { contextFor, isUnheard, problemOf, toolsFor, type StepWatch } from './activities.js';
import { Journal, Notices, now, spokenDuration, type JournalEntry } from './journal.js';
import type { StepTools } from './operation.js';
import { OperatorAnswers } from './operator-answers.js';
import { fencingTokenOf } from './run-rules.js';

type DataOf<T extends OperationEvent['type']> = Omit<Extract<OperationEvent, { type: T }>['data'], 'operationId' | 'clusterId'>;

/** Code of the problem that a computer which was said to be gone is there. */
export const HOST_ANSWERS = 'host-answers';

/** A computer is away when nobody there has watched the cluster for so long; leases end after seconds. */
const AWAY_MS_MIN = 30_000;
/** Before what is there is given up for good: its worker may have been paused, or cut off from Temporal. */
const GONE_MS_MIN = 5 * 60_000;

/** Taken up as soon as a worker is there, however late. */
const whenever = proxyActivities<Pick<JournalActivities, 'placeCluster'>>({ startToCloseTimeout: '10s' });

/** What doing and undoing share: the journal, what Temporal's UI shows, people's answers, and the attempt that runs now. */
export class OperationRun {
  /** False where the operation began before version 0.2: its history has to be replayed with the commands of that version. */
  readonly isNew: boolean;
  /** Cancellation of the workflow itself stops here: only signed answers act. */
  readonly shield = new CancellationScope({ cancellable: false });
  readonly notices: Notices;
  readonly journal: Journal;
  readonly answers: OperatorAnswers;
  /** Name of the step that is being done or undone; before the first, the first. */
  currentStep: string;
  /** Past the point of no return. */
  committed: boolean;
  /** Set when no further step begins: from then on nothing can be cancelled. */
  left = false;
  private queue: Promise<Pick<StepWatch, 'taskQueue'>> | undefined;
  private attempt: Attempt | undefined;
  private attempts = 0;
  /** The highest fencing token that a machine was found to have seen. */
  private highestToken = 0;

  constructor(readonly input: OperationWorkflowInput) {
    // The patch alone could be taken away, by whoever answers the workflow's first task in a worker's place. It is asked for in either case: that is an event.
    this.isNew = patched('version-0.2') || input.answersNameRun === true;
    this.committed = this.before?.pointOfNoReturnPassed ?? false;
    this.currentStep = input.plan.steps[0]?.name ?? '';
    this.notices = new Notices(input.operationId, input.plan);
    this.journal = new Journal(this.shield, (sentence) => this.notices.journalRefused(sentence));
    this.answers = new OperatorAnswers(this.shield, {
      context: () => this.contextOf(this.currentStep),
      whyNotCancel: () => this.whyNotCancel(),
      record: (answer) => this.recordAnswer(answer),
      // Before version 0.2 no other answer reached a running attempt.
      stop: ({ verb }) => (this.isNew || verb === 'cancel' || verb === 'skip' ? this.attempt?.stop() : undefined),
    });
  }

  /** What the journal said when this run began; undefined for a first run. */
  get before(): OperationJournal | undefined {
    return this.input.resume?.journal;
  }

  contextOf(step: string): StepContext {
    const { operationId, clusterId, actor, reason, answersNameRun } = this.input;
    const epoch = this.before?.runner?.epoch;
    return { operationId, clusterId, step, actor, ...(epoch === undefined ? {} : { epoch }), ...(reason === undefined ? {} : { reason }), ...(answersNameRun === undefined ? {} : { run: this.runKey }) };
  }

  /** @param key unique within the operation, over all its runs */
  entry<T extends OperationEvent['type']>(key: string, type: T, data: DataOf<T>): JournalEntry {
    const { operationId, clusterId } = this.input;
    return { key, event: { type, data: { operationId, clusterId, ...data } } as unknown as OperationEvent };
  }

  append(step: string, ...entries: readonly JournalEntry[]): Promise<void> {
    return this.journal.append(this.contextOf(step), entries);
  }

  /** Part of keys that must differ from those of an earlier run of the same operation. */
  get runKey(): string {
    return workflowInfo().runId;
  }

  /**
   * One attempt of a step or an undo. Returns how it ended, after everything that it started is over. Made again with a higher fencing token where a machine
   * has seen a higher one although the operation holds the lock: the clock was set back. Each machine refuses once at most. Also made again, within the same
   * deadline, where a call was not heard of again: its worker may be cut off from Temporal only, and machines then refuse what it still does.
   */
  async try<R>(step: string, work: (tools: StepTools) => Promise<R>, limit: AttemptLimit, watch: Omit<StepWatch, 'patched' | 'taskQueue'>): Promise<AttemptEnd<R>> {
    const begunAt = now();
    for (let unheard = 0; ; ) {
      const end = await this.attemptOnce(step, work, unheard === 0 ? limit : { ...limit, deadlineMs: Math.max(limit.deadlineMs - (now() - begunAt), 1) }, watch, pauseAfter(unheard));
      if (end.ended === 'failed' && end.isUnheard === true) {
        unheard += 1;
        continue;
      }
      if (end.ended !== 'failed' || end.highestToken === undefined || !patched('fencing-token-raised')) return end;
      try {
        await this.journal.raiseFencingToken(this.contextOf(step), end.highestToken, this.runKey);
      } catch (error) {
        const { code, message } = problemOf(error);
        throw ApplicationFailure.nonRetryable(message, code);
      }
      this.highestToken = end.highestToken;
    }
  }

  private async attemptOnce<R>(step: string, work: (tools: StepTools) => Promise<R>, limit: AttemptLimit, watch: Omit<StepWatch, 'patched' | 'taskQueue'>, pauseMs: number): Promise<AttemptEnd<R>> {
    this.attempts += 1;
    const context = { ...this.contextOf(step), ...this.fencing() };
    const roundFailed = (problem: StepProblem): Promise<void> => watch.roundFailed(this.withNames(problem));
    const toolsOn = (queue: Pick<StepWatch, 'taskQueue'>): StepTools => {
      const tools = toolsFor(context, { ...watch, ...queue, roundFailed, patched: (change) => (this.isNew && CHANGES_OF_VERSION.includes(change)) || patched(change) });
      const expectHostGone = async (): Promise<void> => {
        await tools.expectHostGone();
        const why = await this.whyHostIsThere(GONE_MS_MIN);
        if (why !== undefined) throw ApplicationFailure.nonRetryable(`${why} Start Holdfast there, or try again when it has been silent for ${spokenDuration(GONE_MS_MIN)}.`, HOST_ANSWERS);
      };
      return { ...tools, expectHostGone };
    };
    this.attempt = new Attempt(limit);
    try {
      const end = await this.attempt.run(async () => {
        if (pauseMs > 0) await sleep(pauseMs, { summary: `Pause before ${step} is tried again: its workers die` });
        return work(toolsOn(this.isNew ? await (this.queue ??= this.findTaskQueue()) : {}));
      });
      // Another run has brought the operation to its end: nothing is left to do or to undo here.
      if (this.isNew && end.ended === 'failed' && end.problem.code === 'lock-not-held') throw ApplicationFailure.nonRetryable(end.problem.message, end.problem.code);
      return end.ended === 'failed' ? { ...end, problem: this.withNames(end.problem) } : end;
    } finally {
      this.attempt = undefined;
    }
  }

  /** Machines are known by ids such as `cl-689a-n3`; people know their nodes by names. */
  private withNames({ node, message, ...rest }: StepProblem): StepProblem {
    const { engine, id } = clusterOf(this.input);
    const named = (text: string): string => text.replaceAll(new RegExp(`\\b${id}-n\\d+\\b`, 'g'), (nodeId) => nodeNameFor(engine, nodeId));
    return { ...rest, message: named(message), ...(node === undefined ? {} : { node: named(node) }) };
  }

  /** Answers when a worker on the computer that has the cluster's machines takes up a call. */
  async untilHostAnswers(): Promise<void> {
    const options = { ...(await this.queue), summary: 'Wait for the computer that has the machines' };
    // Not part of the attempt, which may be stopped meanwhile.
    await this.shield.run(() => whenever.placeCluster.executeWithOptions(options, [contextFor('placeCluster', this.contextOf(this.currentStep))]));
  }

  /** Why the computer that has the machines is not away, whatever Temporal says: its worker may be busy. Undefined when it was silent for so long. */
  async whyHostIsThere(silentMsMin = AWAY_MS_MIN): Promise<string | undefined> {
    // Operations of earlier versions asked Temporal only.
    if (!patched('host-watches')) return undefined;
    const { msAgo } = await this.journal.lastWatched(this.contextOf(this.currentStep));
    return msAgo === undefined || msAgo >= silentMsMin ? undefined : `The computer that has the machines is there: its worker watched the cluster ${Math.round(msAgo / 1000)} s ago.`;
  }

  /** Where activities for the cluster's machines have to run. */
  private async findTaskQueue(): Promise<Pick<StepWatch, 'taskQueue'>> {
    const { workerHost } = this.input.cluster?.workerHost === undefined ? await this.journal.placeCluster(this.contextOf(this.currentStep)) : this.input.cluster;
    return workerHost === undefined ? {} : { taskQueue: taskQueueOf(workerHost) };
  }

  /**
   * Every attempt has a higher token than all before it, those of earlier runs and operations included. Counted from the start of the run and not
   * by facts: after a restore the event store would begin with numbers again that the machines have seen.
   */
  private fencing(): Pick<StepContext, 'fencingToken'> {
    if (this.input.acceptedVersion === undefined) return {};
    return { fencingToken: fencingTokenOf(workflowInfo().startTime.getTime(), this.highestToken, this.attempts) };
  }

  private whyNotCancel(): string | undefined {
    if (this.committed) return 'The operation has passed its point of no return and can only go forward.';
    return this.left ? 'The operation is being undone already.' : undefined;
  }

  private async recordAnswer({ verb, actor, reason, nonce }: OperatorAnswer): Promise<void> {
    const step = this.currentStep;
    const because = reason === undefined ? {} : { reason };
    const { reason: _, ...context } = this.contextOf(step);
    await this.journal.append({ ...context, actor, ...because }, [this.entry(answerKey(nonce), 'OperatorAnswered', { step, verb, actor, ...because })]);
  }
}

export interface AttemptLimit {
  readonly deadlineMs: number;
  readonly timerSummary: string;
  /** Called at the deadline, and the attempt goes on: a limit must not kill work that makes progress. Without it the attempt is stopped. */
  readonly onLate?: () => Promise<void>;
}

/** One worker may die of anything. Where each that takes the step up dies, the others need time between. */
const pauseAfter = (unheard: number): number => (unheard < 3 ? 0 : Math.min(1_000 * 2 ** unheard, UNHEARD_PAUSE_MS_MAX));
const UNHEARD_PAUSE_MS_MAX = 60_000;

export type AttemptEnd<R> =
  | { readonly ended: 'done'; readonly result: R }
  /** `highestToken`: a machine refused the attempt's fencing token, and has seen this one. `isUnheard`: nobody knows what became of a call. */
  | { readonly ended: 'failed'; readonly problem: StepProblem; readonly highestToken?: number; readonly isUnheard?: boolean }
  /** The deadline passed; what ran was told to stop, and has stopped. */
  | { readonly ended: 'overdue' }
  /** A person's answer stopped it. */
  | { readonly ended: 'stopped' };

class Attempt {
  private readonly scope = new CancellationScope();
  private overdue = false;
  private stopped = false;

  constructor(private readonly limit: AttemptLimit) {}

  stop(): void {
    this.stopped = true;
    this.scope.cancel();
  }

  /** Work that succeeds although it was told to stop is done. */
  async run<R>(work: () => Promise<R>): Promise<AttemptEnd<R>> {
    const timer = new CancellationScope();
    const alarm = timer.run(() => this.raiseAlarm());
    try {
      return { ended: 'done', result: await this.scope.run(work) };
    } catch (error) {
      if (this.stopped) return { ended: 'stopped' };
      if (this.overdue && isCancellation(error)) return { ended: 'overdue' };
      if (!(error instanceof TemporalFailure)) log.error('A runbook has a bug.', { error });
      return { ended: 'failed', problem: problemOf(error), ...staleTokenOf(error), isUnheard: isUnheard(error) };
    } finally {
      timer.cancel();
      await alarm;
    }
  }

  private async raiseAlarm(): Promise<void> {
    const { deadlineMs, timerSummary, onLate } = this.limit;
    try {
      await sleep(deadlineMs, { summary: timerSummary });
    } catch (error) {
      // The work ended first.
      if (isCancellation(error)) return;
      throw error;
    }
    if (onLate !== undefined) return onLate();
    this.overdue = true;
    this.scope.cancel();
  }
}

const staleTokenOf = (error: unknown): Pick<FailureDetail, 'highestToken'> => {
  const cause = error instanceof ActivityFailure ? error.cause : undefined;
  if (!(cause instanceof ApplicationFailure) || cause.type !== 'stale-fencing-token') return {};
  const [{ highestToken } = {}] = (cause.details ?? []) as [FailureDetail?];
  return highestToken === undefined ? {} : { highestToken };
};
