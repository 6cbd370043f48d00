import { AsyncLocalStorage } from 'node:async_hooks';
import { once } from 'node:events';
import { outsideTemporal, toApplicationFailure, type AllActivities } from '@holdfast/activities';
import { SUCCESSOR_GONE, type EventStore, type OperationEvent, type OperationJournal, type StepProblem } from '@holdfast/domain';
import { checkTemporal, type TemporalClient } from '@holdfast/infra/temporal';
import { PRIMARY_LOST, type FailureDetail, type OperationWorkflowInput, type StepContext } from '@holdfast/workflows/contracts';
import {
  activityTools, endOf, fencingTokenOf, formerStep, givenOf, interruptedReason, isUndoing, operationNamed, readRunbook, TokenRaises, undoneWith,
  givenUp, lateStart, reportedFailure, type ListedStep, type StepTools,
} from '@holdfast/workflows/operations';
import { ApplicationFailure, CancelledFailure, msToNumber, type Duration } from '@temporalio/common';
import type { Logger } from 'pino';
import { changeRunner, readJournal, readOperation } from '../../shared/dispatch-table.js';
import { lookAtRun, type OperationStarter } from './workflow-run.js';
import { StalledRuns } from './stalled-runs.js';
import { pause } from '../../shared/repeat.js';

export const PROBE_INTERVAL_MS = 500;
/** Temporal counts as down after this many missed intervals. Counted instead of timed, so that a pause of this process does not count. */
export const MISSED_INTERVALS_MAX = 6;
/** Operations return to Temporal after it has responded for this many intervals: enough for workers to reconnect and a failover to end. */
const ANSWERED_INTERVALS_MIN = 20;
/** If no workflow starts an urgent operation within this time, Temporal responds but runs nothing. No operation is then returned to it for five minutes. */
export const UNTOUCHED_MS_MAX = 10_000;
const DISTRUSTED_INTERVALS = 600;
/** The same limit during those five minutes. */
const UNTOUCHED_AGAIN_MS_MAX = 2_000;

export interface DirectRunParts {
  readonly store: EventStore;
  readonly activities: AllActivities;
  readonly operations: Pick<OperationStarter, 'instead' | 'progressOf'>;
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
    return this.missed >= MISSED_INTERVALS_MAX;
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
      if (this.answered === ANSWERED_INTERVALS_MIN) for (const { stopping } of this.runs.values()) stopping.abort();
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

const RETRY_MS_MIN = 250;
const RETRY_MS_MAX = 15_000;
/** How often the journal is checked for a cancellation while a step runs. */
const CANCEL_INTERVAL_MS = 250;
/** After so many failures in a row an undo counts as stuck. */
const UNDO_FAILURES_MAX = 3;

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

type Attempt = { readonly result: unknown } | { readonly problem: StepProblem; readonly isFinal: boolean };
/** The key, which is unique within the operation, the type and the data of a fact about a step. */
type Entry = readonly [string, OperationEvent['type'], object?];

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
    const results = new Map<string, unknown>();
    const steps = stepsOf(this.input, results);
    for (;;) {
      const journal = await this.parts.readJournal();
      const done = journal.steps.filter(({ status }) => status === 'completed' || status === 'skipped');
      for (const { name, result } of done) results.set(name, result);
      const late = lateStart(this.input, journal, Date.now());
      if (late !== undefined || isUndoing(this.inputAt(journal))) return this.undoAll(steps, journal, late);
      const next = steps.find(({ planned }) => !results.has(planned.name));
      const failure = reportedFailure(results);
      if (next === undefined || failure !== undefined) return this.end(failure?.step ?? steps.at(-1)?.planned.name ?? '', failure, []);
      await this.doStep(next, journal);
    }
  }

  /** Returns when the journal says that the step is completed or skipped, or that the operation is to be undone. */
  private async doStep({ planned, skippable, givesUp, do: work }: ListedStep, journal: OperationJournal): Promise<void> {
    const { name, afterPointOfNoReturn, whenOverdue, deadlineMs } = planned;
    let attempt = (journal.steps.find((step) => step.name === name)?.attempt ?? 0) + 1;
    const entry = (what: string, type: OperationEvent['type'], data: object): Entry => [`${name}/${attempt}/${what}`, type, data];
    await this.append(name, ...(afterPointOfNoReturn ? [['point-of-no-return', 'PointOfNoReturnPassed'] as const] : []), entry('started', 'StepStarted', { attempt }));
    const begunAt = Date.now();
    const isOverdue = (): boolean => whenOverdue === 'undo' && Date.now() - begunAt >= deadlineMs;
    const isCancelled = async (): Promise<boolean> => !afterPointOfNoReturn && isUndoing(this.inputAt(await this.parts.readJournal()));
    const skippedBy = async (): Promise<string | undefined> => (skippable ? (await this.parts.readJournal()).answers.find(({ verb, step }) => verb === 'skip' && step === name)?.actor : undefined);
    const told = new Set<string>();
    const late = { code: 'deadline-exceeded', message: `The step took longer than its deadline of ${deadlineMs / 1000} s.` };
    let stuck: Promise<void> | undefined;
    // A step that is stuck is listed for people, and may be cancelled for a failover.
    const mustStop = async (): Promise<boolean> => {
      const problem = journal.stuck?.problem ?? (whenOverdue === 'ask' && Date.now() - begunAt >= deadlineMs ? late : undefined);
      if (problem !== undefined) await (stuck ??= this.append(name, entry('stuck', 'OperationStuck', { undoing: false, problem, answers: [] })));
      return isOverdue() || (await skippedBy()) !== undefined || isCancelled();
    };
    for (let failures = 0; ; failures += 1) {
      const end = await this.attempt(name, work, mustStop);
      await stuck;
      if ('result' in end || (givesUp && end.isFinal) || (end.problem.code === PRIMARY_LOST && afterPointOfNoReturn && skippable)) {
        const result = 'result' in end ? end.result : givesUp ? givenUp(end.problem, givesUp) : { notice: end.problem.message };
        return this.append(name, entry('completed', 'StepCompleted', { durationMs: Date.now() - begunAt, ...(result === undefined ? {} : { result }) }));
      }
      const mustEnd = await mustStop();
      const actor = await skippedBy();
      if (actor !== undefined) return this.append(name, entry('skipped', 'StepSkipped', { actor }));
      if (mustEnd && !isOverdue()) return;
      const problem = isOverdue() ? late : end.problem;
      const failed = entry('failed', 'StepFailed', { attempt, problem });
      if (problem.code === SUCCESSOR_GONE || (!afterPointOfNoReturn && (end.isFinal || isOverdue()))) {
        // For a stuck step, StepFailed alone does not mean that the operation is being undone.
        return this.append(name, failed, ...(stuck === undefined ? [] : [['undo-started', 'UndoStarted'] as const]));
      }
      if (stuck === undefined && !told.has(problem.code)) {
        told.add(problem.code);
        attempt += 1;
        await this.append(name, failed, entry('started', 'StepStarted', { attempt }));
      }
      await this.pauseAfter(failures);
    }
  }

  private async undoAll(steps: readonly ListedStep[], journal: OperationJournal, reason: Parameters<typeof endOf>[1]): Promise<void> {
    const last = journal.steps.at(-1)?.name ?? steps[0]?.planned.name ?? '';
    const hasUndo = steps.some(({ planned, undo }) => undo?.always ?? (undo !== undefined && journal.steps.some(({ name }) => name === planned.name)));
    if (hasUndo) await this.append(last, ['undo-started', 'UndoStarted']);
    const undone: string[] = [];
    for (const { planned, undo } of steps.toReversed()) {
      const status = journal.steps.find(({ name }) => name === planned.name)?.status;
      if (undo === undefined || (status === undefined && undo.always !== true)) continue;
      if (status === 'undone' || (await this.undoStep(planned.name, undo))) undone.push(planned.name);
    }
    await this.end(last, reason ?? interruptedReason(this.inputAt(journal), last), undone);
  }

  /** Returns false when the undo was skipped, which the watcher orders before a failover. */
  private async undoStep(name: string, undo: NonNullable<ListedStep['undo']>): Promise<boolean> {
    for (let failures = 0; ; failures += 1) {
      const end = await this.attempt(name, undo.do, async () => false);
      if ('result' in end || end.problem.code === PRIMARY_LOST) {
        await this.append(name, [`${name}/undone`, 'StepUndone', undoneWith(end)]);
        return true;
      }
      if (undo.skippable === true && (await this.parts.readJournal()).answers.some(({ verb, step }) => verb === 'skip' && step === name)) return false;
      const stuck = { undoing: true, problem: end.problem, answers: undo.skippable === true ? ['retry', 'skip'] : ['retry'] };
      if (failures + 1 === UNDO_FAILURES_MAX) await this.append(name, [`${name}/undo/${this.begunAt}/stuck`, 'OperationStuck', stuck]);
      await this.pauseAfter(failures);
    }
  }

  /** One attempt, with a fencing token of its own. Once `mustStop` says so, its activities are cancelled and waited for. */
  private async attempt(step: string, work: (tools: StepTools) => Promise<unknown>, mustStop: () => Promise<boolean>, raises = 0): Promise<Attempt> {
    this.attempts += 1;
    const context = { ...this.contextOf(step), fencingToken: fencingTokenOf(this.begunAt, this.highestToken, this.attempts) };
    const scope = new AbortController();
    const cancel = (): void => scope.abort(new CancelledFailure('CANCELLED'));
    const look = (): Promise<unknown> => mustStop().then((must) => must && cancel(), (error: unknown) => this.parts.logger.debug({ err: error }, 'The journal cannot be read.'));
    const looking = setInterval(() => void look(), CANCEL_INTERVAL_MS);
    try {
      const result = await work({
        ...activityTools(context.clusterId, (name, timeout, args, side) => this.call(name, msToNumber(timeout as Duration), [{ ...context, ...side }, ...args], scopes.getStore() ?? scope.signal)),
        each: async (items, each) => {
          const siblings = new AbortController();
          const running = scopes.run(AbortSignal.any([scopes.getStore() ?? scope.signal, siblings.signal]), () => items.map(each));
          return Promise.all(running).catch(async (error: unknown) => {
            siblings.abort(new CancelledFailure('CANCELLED'));
            await Promise.allSettled(running);
            throw error;
          });
        },
        patched: () => true,
        expectHostGone: () => Promise.reject(ApplicationFailure.nonRetryable('A Holdfast worker is running on the host that has the machines.', 'host-answers')),
      });
      return { result };
    } catch (error) {
      this.parts.signal.throwIfAborted();
      const { type, message, nonRetryable, details } = toApplicationFailure(error);
      if (type === 'lock-not-held') throw error;
      const { highestToken, ...where } = (details?.[0] ?? {}) as FailureDetail;
      const problem = { code: type ?? 'unexpected-error', message, ...where };
      if (highestToken === undefined) return { problem, isFinal: nonRetryable === true };
      const refusal = this.raises.refusal(problem, highestToken, raises, Date.now());
      if (refusal !== undefined) return { problem: refusal, isFinal: true };
      // This computer's clock is behind Temporal's. A run that was superseded cannot write this, and ends.
      await this.append(step, [`fencing/${highestToken}`, 'FencingTokenRaised', { above: highestToken }]);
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

  private async pauseAfter(failures: number): Promise<void> {
    await pause(Math.min(RETRY_MS_MIN * 2 ** failures, RETRY_MS_MAX), this.parts.signal);
  }

  private end(step: string, reason: Parameters<typeof endOf>[1], undone: readonly string[]): Promise<void> {
    const end = endOf(this.input, reason, undone, Math.max(0, Date.now() - Date.parse(this.parts.acceptedAt)));
    end.data.withoutTemporal = true;
    return this.parts.activities.endOperation(this.contextOf(step), end);
  }

  private append(step: string, ...entries: readonly Entry[]): Promise<void> {
    const { operationId, clusterId } = this.input;
    return this.parts.activities.appendJournal(this.contextOf(step), entries.map(([key, type, data]) => ({ key, event: { type, data: { operationId, clusterId, step, ...data } } as OperationEvent })));
  }

  private contextOf(step: string): StepContext {
    const { operationId, clusterId, actor, reason, resume } = this.input;
    return { operationId, clusterId, step, actor, epoch: resume?.journal.runner?.epoch ?? 0, ...(reason === undefined ? {} : { reason }) };
  }

  private inputAt(journal: OperationJournal): OperationWorkflowInput {
    return { ...this.input, resume: { direction: 'forward', journal, cause: this.input.resume?.cause ?? '' } };
  }
}

/** The steps of the plan that was agreed to, with what the runbook does in each. */
const stepsOf = ({ kind, cluster, input, plan }: OperationWorkflowInput, results: ReadonlyMap<string, unknown>): ListedStep[] => {
  const operation = operationNamed(kind);
  const listed = cluster === undefined ? [] : readRunbook(operation, givenOf(operation, cluster, input, plan), results).steps;
  return plan.steps.map((planned) => {
    const step = listed.find((each) => each.planned.name === planned.name) ?? (cluster && formerStep(planned, cluster, results));
    if (step === undefined) throw new Error(`The runbook of ${kind} has no step ${planned.name}.`);
    return { ...step, planned };
  });
};
