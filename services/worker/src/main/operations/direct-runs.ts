import { AsyncLocalStorage } from 'node:async_hooks';
import { once } from 'node:events';
import { outsideTemporal, toApplicationFailure, type AllActivities } from '@holdfast/activities';
import type { EventStore, OperationJournal } from '@holdfast/domain';
import { checkTemporal, type TemporalClient } from '@holdfast/infra/temporal';
import type { FailureDetail, OperationWorkflowInput, StepContext } from '@holdfast/workflows/contracts';
import {
  afterAttempt, afterUndoAttempt, answeredIn, detailOf, endOf, fencingTokenOf, isJournalled, isUndoStuck, longerPause, RETRIES, skipIn, StepEntries,
  stopsAtDeadline, takesAnswers, TokenRaises, undoQuestionOf,
  type AttemptOutcome, type DueUndo, type JournalEntry, type ListedStep, type StepAction, type StepTools,
} from '@holdfast/workflows/operations';
import { ApplicationFailure, CancelledFailure } from '@temporalio/common';
import type { Logger } from 'pino';
import { changeRunner, readJournal, readOperation } from '../../shared/dispatch-table.js';
import { runbookOf, toolsInProcess } from './in-process.js';
import { lookAtRun, type OperationStarter } from './workflow-run.js';
import { StalledRuns } from './stalled-runs.js';
import { pause } from '../../shared/repeat.js';

export const PROBE_INTERVAL_MS = 500;
/** Temporal counts as down after this many missed intervals. Counted instead of timed, so that a pause of this process does not count. */
export const MISSED_INTERVALS_MAX = 6;
/** Operations return to Temporal after it has responded for this many intervals: enough for workers to reconnect and a failover to end. */
const ANSWERED_INTERVALS_MIN = 20;
/** A Temporal that starts with the worker arrives in the middle of its first failover, and is slow at first. */
const ANSWERED_AFTER_START_INTERVALS_MIN = 120;
/** If no workflow starts an urgent operation within this time, Temporal responds but runs nothing. No operation is then returned to it for five minutes. */
export const UNTOUCHED_MS_MAX = 10_000;
const DISTRUSTED_INTERVALS = 600;
/** The same limit during those five minutes. */
const UNTOUCHED_AGAIN_MS_MAX = 2_000;

export interface DirectRunParts {
  readonly store: EventStore;
  readonly activities: AllActivities;
  readonly operations: Pick<OperationStarter, 'instead' | 'progressOf'>;
  /** Where Temporal starts together with the worker. While this holds, no workflow can run, and nothing waits to find that out. */
  readonly isStarting?: (() => boolean) | undefined;
  readonly logger: Pick<Logger, 'debug' | 'info' | 'warn'>;
}

/**
 * Runs urgent operations in this process while Temporal is unreachable, and returns them to Temporal afterwards. A false alarm is safe: the fact
 * `RunnerChanged` fences the previous runner. See decision 0065.
 */
export class DirectRuns {
  /** By cluster. */
  private readonly runs = new Map<string, { readonly stopping: AbortController; readonly done: Promise<void> }>();
  /** By cluster: the operation that was last found urgent. */
  private readonly urgent = new Map<string, string>();
  private readonly stalls = new StalledRuns();
  private missed = 0;
  private answered = 0;
  /** The number of operations that run here now. */
  running = 0;

  constructor(private readonly parts: DirectRunParts) {}

  get isTemporalAway(): boolean {
    return this.missed >= MISSED_INTERVALS_MAX || this.parts.isStarting?.() === true;
  }

  /** Probes Temporal until the signal is aborted. Looks up a nonexistent workflow, which also tests Temporal's database. */
  async watchTemporal(client: TemporalClient, signal: AbortSignal): Promise<void> {
    let probe: Promise<unknown> | undefined;
    let problem: unknown;
    const tell = (err: unknown): void => this.parts.logger.warn({ err }, 'Temporal is unreachable. Failovers and repairs run without it; other operations wait.');
    while (!signal.aborted) {
      probe ??= lookAtRun(client, 'holdfast/probe')
        .then(() => (this.missed = 0), (error: unknown) => (problem = error))
        .finally(() => (probe = undefined));
      await pause(PROBE_INTERVAL_MS, signal);
      this.missed += 1;
      this.answered = this.isTemporalAway ? 0 : this.answered + 1;
      if (this.missed === MISSED_INTERVALS_MAX) void checkTemporal(client).then(() => tell(problem), tell);
      const enough = this.parts.isStarting === undefined ? ANSWERED_INTERVALS_MIN : ANSWERED_AFTER_START_INTERVALS_MIN;
      if (this.answered === enough) for (const { stopping } of this.runs.values()) stopping.abort();
    }
    await probe;
  }

  /**
   * Called by the cluster's watcher for the operation that holds the cluster; returns at once.
   * @param isUrgent the cluster cannot recover until this operation has ended
   */
  consider(clusterId: string, operationId: string, isUrgent: boolean, blocksFailover = false): void {
    if (isUrgent) this.urgent.set(clusterId, operationId);
    if (this.runs.has(clusterId)) return;
    const stopping = new AbortController();
    const done = this.runIfNeeded(clusterId, operationId, blocksFailover, stopping.signal)
      .catch((error: unknown) => {
        if (!stopping.signal.aborted) this.parts.logger.warn({ err: error, clusterId, operationId }, 'An operation cannot be run without Temporal, or handed back to it; retrying.');
      })
      .finally(() => this.runs.delete(clusterId));
    this.runs.set(clusterId, { stopping, done });
  }

  /** Stops the direct run when this process stops watching the cluster. The next watcher resumes from the journal. */
  async stop(clusterId: string): Promise<void> {
    const run = this.runs.get(clusterId);
    this.urgent.delete(clusterId);
    this.stalls.forget(clusterId);
    run?.stopping.abort();
    await run?.done;
  }

  private async runIfNeeded(clusterId: string, operationId: string, blocksFailover: boolean, signal: AbortSignal): Promise<void> {
    const { store, activities, operations, logger } = this.parts;
    const before = await readJournal(store, operationId);
    const wasDirect = before.journal.runner?.name === 'watcher';
    const isUntouched = !wasDirect && (before.journal.runner?.isPending ?? before.journal.steps.length === 0);
    const record = await readOperation(store, clusterId, operationId);
    if (record?.input.cluster === undefined || record.ended !== undefined) return;
    if (wasDirect && this.answered >= ANSWERED_INTERVALS_MIN) {
      await operations.instead(await changeRunner(store, record.input, before, 'temporal', 'Temporal is reachable again.'));
    } else if (wasDirect || this.urgent.get(clusterId) === operationId || before.journal.answers.some(({ verb }) => verb === 'cancel') || hasPausedWrites(record.input, before.journal)) {
      if (!wasDirect && !this.isTemporalAway) {
        const isStalled = isUntouched
          ? Date.now() - Date.parse(before.last?.at ?? record.acceptedAt) >= (this.answered < 0 ? UNTOUCHED_AGAIN_MS_MAX : UNTOUCHED_MS_MAX)
          : this.stalls.isStalled(clusterId, await operations.progressOf(operationId), before.journal, blocksFailover);
        if (!isStalled) return;
        this.answered = -DISTRUSTED_INTERVALS;
      }
      const input = await changeRunner(store, record.input, before, 'watcher', 'Temporal is not running the operation, and it is urgent.');
      logger.warn({ clusterId, operationId }, 'An operation is running without Temporal.');
      this.running += 1;
      await runDirectly(input, { activities, logger, signal, acceptedAt: record.acceptedAt, readJournal: async () => (await readJournal(store, operationId)).journal }).finally(() => (this.running -= 1));
    }
  }
}

/** A switchover that stalls after pausing writes is an outage. */
const hasPausedWrites = ({ plan }: OperationWorkflowInput, { steps }: OperationJournal): boolean =>
  plan.steps.some(({ name, writes }) => (writes === 'paused' || (writes === 'none' && plan.expectedWritePauseMs > 0)) && steps.some((step) => step.name === name));

/** How often the journal is checked for a cancellation while a step runs. */
const CANCEL_INTERVAL_MS = 250;

export interface DirectRun {
  readonly activities: AllActivities;
  readonly readJournal: () => Promise<OperationJournal>;
  readonly acceptedAt: string;
  readonly logger: Pick<Logger, 'debug' | 'info' | 'warn'>;
  /** Stops the run without an undo, as if the worker had died. */
  readonly signal: AbortSignal;
}

/**
 * Resumes an operation from its journal and runs it without Temporal, writing the same journal as a workflow. A step that would wait for an
 * operator is retried instead. Throws if the run is stopped or superseded, or cannot write; any later run can resume from the journal.
 */
export const runDirectly = (input: OperationWorkflowInput, parts: DirectRun): Promise<void> => new Run(input, parts).toEnd();

/** What cancels the calls inside an `each`. A step may catch its failure and go on. */
const scopes = new AsyncLocalStorage<AbortSignal>();

class Run {
  private readonly begunAt = Date.now();
  private attempts = 0;
  private highestToken = 0;
  private readonly raises = new TokenRaises();

  constructor(
    private readonly input: OperationWorkflowInput,
    private readonly parts: DirectRun,
  ) {}

  async toEnd(): Promise<void> {
    const runbook = runbookOf(this.input);
    for (;;) {
      const journal = await this.parts.readJournal();
      const resume = { direction: 'forward', journal, cause: this.input.resume?.cause ?? '' } as const;
      const action = runbook.next({ ...this.input, resume, journal, nowMs: Date.now(), interruptedAt: journal.steps.at(-1)?.name });
      if (action.do !== 'step') return this.end(action.at, action.reason, action.do === 'undo' ? await this.undoAll(action.at, action.undos) : []);
      await this.doStep(action.step, action.commits, journal);
    }
  }

  /** Returns when the journal says that the step is completed or skipped, or that the operation is to be undone. */
  private async doStep(step: ListedStep, commits: boolean, journal: OperationJournal): Promise<void> {
    const { name, deadlineMs } = step.planned;
    const entries = new StepEntries(this.contextOf(name), (journal.steps.find((state) => state.name === name)?.attempt ?? 0) + 1);
    await this.append(name, ...entries.started(commits));
    const begunAt = Date.now();
    const isLate = (): boolean => Date.now() - begunAt >= deadlineMs;
    const isOverdue = (): boolean => stopsAtDeadline(step) && isLate();
    const told = new Set<string>();
    const late = { code: 'deadline-exceeded', message: `The step took longer than its deadline of ${deadlineMs / 1000} s.` };
    let stuck: Promise<void> | undefined;
    // A step that is stuck is listed for people, and may be cancelled for a failover.
    const reportStuck = async (): Promise<void> => {
      const problem = journal.stuck?.problem ?? (!stopsAtDeadline(step) && isLate() ? late : undefined);
      if (problem !== undefined) await (stuck ??= this.append(name, entries.stuck({ problem, answers: [] })));
    };
    const answer = async (): Promise<StepAction | undefined> => (takesAnswers(step) ? answeredIn(await this.parts.readJournal(), step) : undefined);
    const mustStop = (): Promise<boolean> => reportStuck().then(async () => isOverdue() || (await answer()) !== undefined);
    for (let failures = 1, pauseMs = RETRIES.direct.pauseMsMin; ; failures += 1, pauseMs = longerPause('direct', pauseMs)) {
      const end = await this.attempt(name, step.do, mustStop);
      await stuck;
      const action = end.ended === 'done' ? afterAttempt(step, end, late) : afterAttempt(step, isOverdue() ? { ended: 'overdue' } : end, late, await answer());
      if (action.do !== 'complete') await reportStuck();
      switch (action.do) {
        case 'complete':
          return this.append(name, entries.completed(Date.now() - begunAt, action.result));
        case 'fail':
          // For a stuck step, StepFailed alone does not mean that the operation is being undone.
          return this.append(name, entries.failed(action.problem), ...(stuck === undefined ? [] : [entries.undoStarted()]));
        case 'skip':
          return this.append(name, entries.skipped(action.actor));
        case 'stop':
          return;
        case 'retry':
          if (action.problem !== undefined && isJournalled('direct', failures, { isNews: !told.has(action.problem.code), isStuck: stuck !== undefined })) {
            told.add(action.problem.code);
            await this.append(name, ...entries.retried(action.problem));
          }
          await pause(pauseMs, this.parts.signal);
      }
    }
  }

  /** Returns the names of the steps that were undone. */
  private async undoAll(at: string, undos: readonly DueUndo[]): Promise<string[]> {
    if (undos.length > 0) await this.append(at, new StepEntries(this.contextOf(at)).undoStarted());
    const undone: string[] = [];
    for (const due of undos) if (due.isDone || (await this.undoStep(due))) undone.push(due.step);
    return undone;
  }

  /** Returns false when the undo was skipped, which the watcher orders before a failover. */
  private async undoStep({ step, undo }: DueUndo): Promise<boolean> {
    const entries = new StepEntries(this.contextOf(step));
    let stuck: Promise<void> | undefined;
    for (let failures = 1, pauseMs = RETRIES.direct.pauseMsMin; ; failures += 1, pauseMs = longerPause('direct', pauseMs)) {
      const action = afterUndoAttempt(await this.attempt(step, undo.do, async () => false));
      if (action.do === 'complete') {
        await this.append(step, entries.undone(action.notice));
        return true;
      }
      if (undo.skippable === true && skipIn(await this.parts.readJournal(), step) !== undefined) return false;
      if (action.problem !== undefined && isUndoStuck('direct', failures, action.problem)) {
        await (stuck ??= this.append(step, entries.undoStuck(undoQuestionOf(undo.skippable === true, action.problem), String(this.begunAt))));
      }
      await pause(pauseMs, this.parts.signal);
    }
  }

  /** One attempt, with a fencing token of its own. Once `mustStop` says so, its activities are cancelled and waited for. */
  private async attempt(step: string, work: (tools: StepTools) => Promise<unknown>, mustStop: () => Promise<boolean>, raises = 0): Promise<AttemptOutcome> {
    this.attempts += 1;
    const context = { ...this.contextOf(step), fencingToken: fencingTokenOf(this.begunAt, this.highestToken, this.attempts) };
    const scope = new AbortController();
    const cancel = (): void => scope.abort(new CancelledFailure('CANCELLED'));
    const look = (): Promise<unknown> => mustStop().then((must) => must && cancel(), (error: unknown) => this.parts.logger.debug({ err: error }, 'The journal cannot be read.'));
    const looking = setInterval(() => void look(), CANCEL_INTERVAL_MS);
    const cancelled = (): AbortSignal => scopes.getStore() ?? scope.signal;
    const cancelledBy = <R>(signal: AbortSignal, calls: () => R): R => scopes.run(AbortSignal.any([cancelled(), signal]), calls);
    try {
      const result = await work({
        ...toolsInProcess(context, (name, timeoutMs, args) => this.call(name, timeoutMs, args, cancelled()), cancelledBy),
        expectHostGone: () => Promise.reject(ApplicationFailure.nonRetryable('A Holdfast worker is running on the host that has the machines.', 'host-answers')),
      });
      return { ended: 'done', result };
    } catch (error) {
      this.parts.signal.throwIfAborted();
      const { type, message, nonRetryable, details } = toApplicationFailure(error);
      if (type === 'lock-not-held') throw error;
      const { highestToken, ...where } = (details?.[0] ?? {}) as FailureDetail;
      const problem = { code: type ?? 'unexpected-error', message, ...detailOf(where) };
      if (highestToken === undefined) return { ended: 'failed', problem, mayPass: nonRetryable !== true };
      const refusal = this.raises.refusal(problem, highestToken, raises, Date.now());
      if (refusal !== undefined) return { ended: 'failed', problem: refusal };
      // This computer's clock is behind Temporal's. A run that was superseded cannot write this, and ends.
      await this.append(step, new StepEntries(context).tokenRaised(highestToken));
      this.highestToken = highestToken;
    } finally {
      clearInterval(looking);
    }
    return this.attempt(step, work, mustStop, raises + 1);
  }

  /** A call is not waited for after its timeout, or when the run is stopped: the next attempt's fencing token ends what it still does. */
  private async call(name: string, timeoutMs: number, args: unknown[], cancelled: AbortSignal): Promise<unknown> {
    const { activities, logger, signal } = this.parts;
    signal.throwIfAborted();
    cancelled.throwIfAborted();
    const leaving = new AbortController();
    const leave = (): void => leaving.abort(new CancelledFailure('WORKER_SHUTDOWN'));
    const left = once(leaving.signal, 'abort').then(() => Promise.reject(ApplicationFailure.retryable(`${name} timed out.`, 'no-answer')));
    const timer = setTimeout(leave, timeoutMs);
    signal.addEventListener('abort', leave);
    const at = (level: keyof typeof logger) => (message: string, meta?: object) => logger[level]({ ...meta }, message);
    const activity = Reflect.get(activities, name) as (...args: unknown[]) => Promise<unknown>;
    try {
      return await Promise.race([left, outsideTemporal(activity, args, AbortSignal.any([cancelled, leaving.signal]), { debug: at('debug'), info: at('info'), warn: at('warn') })]);
    } finally {
      clearTimeout(timer);
      signal.removeEventListener('abort', leave);
    }
  }

  private end(step: string, reason: Parameters<typeof endOf>[1], undone: readonly string[]): Promise<void> {
    const end = endOf(this.input, reason, undone, Math.max(0, Date.now() - Date.parse(this.parts.acceptedAt)));
    end.data.withoutTemporal = true;
    return this.parts.activities.endOperation(this.contextOf(step), end);
  }

  private append(step: string, ...entries: readonly JournalEntry[]): Promise<void> {
    return this.parts.activities.appendJournal(this.contextOf(step), entries);
  }

  private contextOf(step: string): StepContext {
    const { operationId, clusterId, actor, reason, resume } = this.input;
    return { operationId, clusterId, step, actor, epoch: resume?.journal.runner?.epoch ?? 0, ...(reason === undefined ? {} : { reason }) };
  }
}
