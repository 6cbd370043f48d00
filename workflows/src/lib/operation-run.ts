import { EMPTY_JOURNAL, type OperationEvent, type OperationJournal, type StepProblem } from '@holdfast/domain';
import {
  ActivityFailure, allHandlersFinished, ApplicationFailure, CancellationScope, deprecatePatch, isCancellation, log, patched, proxyActivities, sleep,
  TemporalFailure, workflowInfo,
} from '@temporalio/workflow';
import type { JournalActivities, OperationWorkflowInput, OperatorAnswer, StepContext } from '../contracts/index.js';
import type { FailureDetail } from '../contracts/activity-context.js';
import type { AttemptTimes, Continuation, Progress } from '../contracts/continuation.js';
import { answerKey, taskQueueOf } from '../contracts/operation-workflow.js';
import { clusterOf } from './before-version-0.2.js';
import { contextFor, isUnheard, problemOf, toolsFor, type StepWatch } from './activities.js';
import type { ChainOfRun } from './step-work.js';
import { HistoryLimit } from './history-limit.js';
import { Journal, Notices, now, spokenDuration } from './journal.js';
import { withNodeNames } from './node-names.js';
import type { StepTools } from './operation.js';
import { OperatorAnswers } from './operator-answers.js';
import { fencingTokenOf, TokenRaises } from './run-rules.js';
import { StepEntries, type JournalEntry } from './step-entries.js';
import { HOST_ANSWERS, type AttemptOutcome } from './step-rules.js';

type DataOf<T extends OperationEvent['type']> = Omit<Extract<OperationEvent, { type: T }>['data'], 'operationId' | 'clusterId'>;

/** A computer counts as offline when none of its workers has watched the cluster for this long. Watcher leases expire within seconds. */
const AWAY_MS_MIN = 30_000;
/** Longer wait before a computer is given up permanently: its worker may only be paused or cut off from Temporal. */
const GONE_MS_MIN = 5 * 60_000;

/** No schedule-to-start timeout: the call waits until a worker is available. */
const whenever = proxyActivities<Pick<JournalActivities, 'placeCluster'>>({ startToCloseTimeout: '10s' });

/** What a step or an undo tells its attempts. */
type AttemptWatch = Pick<StepWatch, 'summary' | 'roundFailed'> & { readonly progress: () => Progress };

/** State shared by steps and undos: the journal, notices in Temporal's UI, operator answers and the current attempt. */
export class OperationRun {
  /** False where the operation began before version 0.2: its history has to be replayed with the commands of that version. */
  readonly isNew: boolean;
  /** Cancellation of the workflow itself stops here: only signed answers act. */
  readonly shield = new CancellationScope({ cancellable: false });
  readonly notices: Notices;
  readonly journal: Journal;
  readonly answers: OperatorAnswers;
  readonly history: HistoryLimit;
  /** Name of the step that is being done or undone; before the first, the first. */
  currentStep: string;
  /** Past the point of no return. */
  committed: boolean;
  /** Set when no further step begins: from then on nothing can be cancelled. */
  left = false;
  /** The latest steps that one activity has run. */
  chain: ChainOfRun | undefined;
  private queue: Promise<Pick<StepWatch, 'taskQueue'>> | undefined;
  private attempt: Attempt | undefined;
  private attempts = 0;
  /** The highest fencing token that a machine was found to have seen, or that the run before this one used. */
  private highestToken: number;
  /** The attempt that the run before this one was in, until this one takes it up. */
  private continuedAttempt: AttemptTimes | undefined;
  private current: { readonly times: () => AttemptTimes; readonly progress: () => Progress } | undefined;
  private readonly raises = new TokenRaises();

  constructor(readonly input: OperationWorkflowInput) {
    // An attacker who completes the first workflow task could omit the patch, so check the signed input too. Always call `patched`: it records an event.
    this.isNew = patched('version-0.2') || input.answersNameRun === true;
    this.committed = this.before?.pointOfNoReturnPassed ?? false;
    this.currentStep = input.plan.steps[0]?.name ?? '';
    this.notices = new Notices(input.operationId, input.plan);
    this.journal = new Journal(this.shield, (sentence, pauseMs) => this.notices.journalRefused(sentence, pauseMs), this.before ?? EMPTY_JOURNAL);
    this.answers = new OperatorAnswers(this.shield, {
      context: () => this.contextOf(this.currentStep),
      whyNotCancel: () => this.whyNotCancel(),
      catchUp: () => (this.chain?.isFollowed === false ? this.chain.close() : undefined),
      record: (answer) => this.recordAnswer(answer),
      // Before version 0.2 no other answer reached a running attempt.
      stop: ({ verb }) => (this.isNew || verb === 'cancel' || verb === 'skip' ? this.attempt?.stop() : undefined),
    }, input.continuation?.answers);
    this.highestToken = input.continuation?.fencingToken ?? 0;
    this.continuedAttempt = input.continuation?.attempt;
    this.history = new HistoryLimit({
      isSettled: () => this.journal.isStored && allHandlersFinished() && !this.answers.isPending,
      continuation: () => this.continuation(),
    });
  }

  /** What the journal said when this run began; undefined for a first run. */
  get before(): OperationJournal | undefined {
    return (this.input.continuation ?? this.input.resume)?.journal;
  }

  /** Not changed by continuing as new. */
  get startedAtMs(): number {
    return this.input.continuation?.startedAtMs ?? workflowInfo().startTime.getTime();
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

  entriesOf(step: string, attempt?: number): StepEntries {
    return new StepEntries(this.contextOf(step), attempt);
  }

  append(step: string, ...entries: readonly JournalEntry[]): Promise<void> {
    return this.journal.append(this.contextOf(step), entries);
  }

  /** Part of keys that must differ from those of an earlier run of the same operation. */
  get runKey(): string {
    return workflowInfo().runId;
  }

  /**
   * Runs one attempt of a step or undo, and returns after all its work has ended. Retries with a higher fencing token if a machine has seen a
   * higher one although the operation holds the lock (the clock was set back), as far as `TokenRaises` allows. Also retries, within the same
   * deadline, if a call's outcome is unknown: its worker may only be cut off from Temporal, and the new token fences that worker.
   */
  async try<R>(step: string, work: (tools: StepTools) => Promise<R>, given: AttemptLimit, watch: AttemptWatch): Promise<AttemptEnd<R>> {
    const continued = this.continuedAttempt;
    this.continuedAttempt = undefined;
    const begunAt = continued?.begunAtMs ?? now();
    let isLate = continued?.isLate ?? false;
    const { onLate } = given;
    const reportLate = (): Promise<void> => {
      isLate = true;
      return onLate === undefined || continued?.isLate === true ? Promise.resolve() : onLate();
    };
    const limit = onLate === undefined ? given : { ...given, onLate: reportLate };
    this.current = { times: () => ({ begunAtMs: begunAt, isLate }), progress: watch.progress };
    for (let unheard = 0, raises = 0; ; ) {
      const deadlineMs = unheard === 0 && continued === undefined ? limit.deadlineMs : Math.max(limit.deadlineMs - (now() - begunAt), 1);
      const end = await this.attemptOnce(step, work, { ...limit, deadlineMs }, watch, pauseAfter(unheard));
      if (end.ended === 'failed' && end.isUnheard === true) {
        unheard += 1;
        continue;
      }
      if (end.ended !== 'failed' || end.highestToken === undefined) return end;
      deprecatePatch('fencing-token-raised');
      const refusal = this.raises.refusal(end.problem, end.highestToken, raises, now());
      if (refusal !== undefined && patched('fencing-token-checked')) return { ended: 'failed', problem: refusal };
      raises += 1;
      try {
        await this.journal.raiseFencingToken(this.contextOf(step), end.highestToken, workflowInfo().firstExecutionRunId);
      } catch (error) {
        const { code, message } = problemOf(error);
        throw ApplicationFailure.nonRetryable(message, code);
      }
      this.highestToken = end.highestToken;
    }
  }

  private async attemptOnce<R>(step: string, work: (tools: StepTools) => Promise<R>, limit: AttemptLimit, watch: AttemptWatch, pauseMs: number): Promise<AttemptEnd<R>> {
    this.attempts += 1;
    const context = { ...this.contextOf(step), ...this.fencing() };
    const roundFailed = (problem: StepProblem): Promise<void> => watch.roundFailed(this.withNames(problem));
    const toolsOn = (queue: Pick<StepWatch, 'taskQueue'>): StepTools => {
      // Deployments before version 0.2 have this marker in their history.
      if (!this.isNew && this.input.kind === 'deploy-cluster' && step === 'install-engine') deprecatePatch('endpoint-installed-with-nodes');
      const tools = toolsFor(context, { ...watch, ...queue, roundFailed, history: this.history });
      const expectHostGone = async (): Promise<void> => {
        await tools.expectHostGone();
        const why = await this.whyHostIsThere(GONE_MS_MIN);
        if (why !== undefined) throw ApplicationFailure.nonRetryable(`${why} Start Holdfast there, or try again when it has been unreachable for ${spokenDuration(GONE_MS_MIN)}.`, HOST_ANSWERS);
      };
      return { ...tools, expectHostGone };
    };
    this.attempt = new Attempt(limit);
    try {
      const end = await this.attempt.run(async () => {
        if (pauseMs > 0) await sleep(pauseMs, { summary: `Pause before ${step} is retried: its workers keep dying` });
        if (this.chain?.isOver !== false && this.history.isNear) await this.history.leave();
        return work(toolsOn(this.isNew ? await this.place() : {}));
      });
      // Another run has brought the operation to its end: nothing is left to do or to undo here.
      if (this.isNew && end.ended === 'failed' && end.problem.code === 'lock-not-held') throw ApplicationFailure.nonRetryable(end.problem.message, end.problem.code);
      return end.ended === 'failed' ? { ...end, problem: this.withNames(end.problem) } : end;
    } finally {
      this.attempt = undefined;
    }
  }

  /** Sets aside the fencing tokens of `count` attempts that a worker makes by itself. The context has the first. */
  async reserveAttempts(step: string, count: number): Promise<{ readonly context: StepContext; readonly taskQueue?: string }> {
    this.attempts += 1;
    const context = { ...this.contextOf(step), ...this.fencing() };
    this.attempts += count - 1;
    return { context, ...(await this.place()) };
  }

  /** Whether the first attempt would have to ask where the cluster's machines are. */
  get isUnplaced(): boolean {
    return this.queue === undefined && this.input.cluster?.workerHost === undefined;
  }

  place(): Promise<Pick<StepWatch, 'taskQueue'>> {
    return (this.queue ??= this.findTaskQueue());
  }

  private continuation(): Continuation {
    if (this.current === undefined) throw new Error('A run can continue as new only inside an attempt.');
    return {
      ...{ fromRunId: this.runKey, startedAtMs: this.startedAtMs, journal: this.journal.state, fencingToken: this.fencing().fencingToken ?? 0 },
      ...{ attempt: this.current.times(), answers: this.answers.taken, ...this.current.progress() },
    };
  }

  private withNames({ node, message, ...rest }: StepProblem): StepProblem {
    const named = (text: string): string => withNodeNames(clusterOf(this.input), text);
    return { ...rest, message: named(message), ...(node === undefined ? {} : { node: named(node) }) };
  }

  /** Returns when a worker on the machines' computer picks up a call. */
  async untilHostAnswers(): Promise<void> {
    const options = { ...(await this.place()), summary: 'Wait for the cluster’s host' };
    // Not part of the attempt, which may be stopped meanwhile.
    await this.shield.run(() => whenever.placeCluster.executeWithOptions(options, [contextFor('placeCluster', this.contextOf(this.currentStep))]));
  }

  /** Returns evidence that the machines' computer is up although it takes no calls (its worker may be busy). Returns undefined after `silentMsMin` without a watch. */
  async whyHostIsThere(silentMsMin = AWAY_MS_MIN): Promise<string | undefined> {
    deprecatePatch('host-watches');
    const { msAgo } = await this.journal.lastWatched(this.contextOf(this.currentStep));
    return msAgo === undefined || msAgo >= silentMsMin ? undefined : `The cluster's host is still up: its worker watched the cluster ${Math.round(msAgo / 1000)} s ago.`;
  }

  /** Where activities for the cluster's machines have to run. */
  private async findTaskQueue(): Promise<Pick<StepWatch, 'taskQueue'>> {
    const { workerHost } = this.input.cluster?.workerHost === undefined ? await this.journal.placeCluster(this.contextOf(this.currentStep)) : this.input.cluster;
    return workerHost === undefined ? {} : { taskQueue: taskQueueOf(workerHost) };
  }

  /**
   * Every attempt has a higher token than all earlier ones, across runs and operations. Tokens are derived from the run's start time, not from
   * fact versions: a restored event store would reuse versions that the machines have already seen.
   */
  private fencing(): Pick<StepContext, 'fencingToken'> {
    if (this.input.acceptedVersion === undefined) return {};
    return { fencingToken: fencingTokenOf(workflowInfo().startTime.getTime(), this.highestToken, this.attempts) };
  }

  private whyNotCancel(): string | undefined {
    if (this.committed) return 'The operation has passed its point of no return and can only go forward.';
    return this.left ? 'The operation is already being undone.' : undefined;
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

/** Retries immediately after the first lost workers, then backs off in case the step itself crashes them. */
const pauseAfter = (unheard: number): number => (unheard < 3 ? 0 : Math.min(1_000 * 2 ** unheard, UNHEARD_PAUSE_MS_MAX));
const UNHEARD_PAUSE_MS_MAX = 60_000;

/** `highestToken`: a machine refused the attempt's fencing token, and has seen this one. `isUnheard`: the outcome of a call is unknown. */
export type AttemptEnd<R> = AttemptOutcome<R> & { readonly highestToken?: number; readonly isUnheard?: boolean };

class Attempt {
  private readonly scope = new CancellationScope();
  private overdue = false;
  private stopped = false;

  constructor(private readonly limit: AttemptLimit) {}

  stop(): void {
    this.stopped = true;
    this.scope.cancel();
  }

  /** Work that succeeds despite cancellation counts as done. */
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
