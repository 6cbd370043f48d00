import { AsyncLocalStorage } from 'node:async_hooks';
import { once } from 'node:events';
import { outsideTemporal, toApplicationFailure, type AllActivities } from '@holdfast/activities';
import { SUCCESSOR_GONE, type OperationEvent, type OperationJournal, type StepProblem } from '@holdfast/domain';
import { PRIMARY_LOST, type FailureDetail, type OperationWorkflowInput, type StepContext } from '@holdfast/workflows/contracts';
import { activityTools, endOf, fencingTokenOf, formerStep, givenOf, interruptedReason, isUndoing, operationNamed, readRunbook, type ListedStep, type StepTools } from '@holdfast/workflows/operations';
import { ApplicationFailure, CancelledFailure, msToNumber, type Duration } from '@temporalio/common';
import type { Logger } from 'pino';
import { pause } from './repeat.js';

const RETRY_MS_MIN = 250;
const RETRY_MS_MAX = 15_000;
/** Between looks at the journal, for a cancel, while a step runs. */
const CANCEL_INTERVAL_MS = 250;
/** After so many failures in a row an undo counts as stuck. */
const UNDO_FAILURES_MAX = 3;

export interface DirectRun {
  readonly activities: AllActivities;
  readonly readJournal: () => Promise<OperationJournal>;
  readonly acceptedAt: string;
  readonly logger: Pick<Logger, 'debug' | 'info' | 'warn'>;
  /** Ends the run as the death of its worker would. */
  readonly signal: AbortSignal;
}

/**
 * Runs an operation's file without Temporal, from where its journal ends to its end, and writes the journal that a workflow would. Nobody can be
 * asked: what would wait for a person is tried again. Throws when it is stopped or superseded, or cannot write; any run may go on from the journal.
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
      if (isUndoing(this.inputAt(journal))) return this.undoAll(steps, journal);
      const next = steps.find(({ planned }) => !results.has(planned.name));
      if (next === undefined) return this.end(steps.at(-1)?.planned.name ?? '', undefined, []);
      await this.doStep(next, journal);
    }
  }

  /** Returns when the journal says that the step is completed, or that the operation is to be undone. */
  private async doStep({ planned, skippable, do: work }: ListedStep, journal: OperationJournal): Promise<void> {
    const { name, afterPointOfNoReturn, whenOverdue, deadlineMs } = planned;
    let attempt = (journal.steps.find((step) => step.name === name)?.attempt ?? 0) + 1;
    const entry = (what: string, type: OperationEvent['type'], data: object): Entry => [`${name}/${attempt}/${what}`, type, data];
    await this.append(name, ...(afterPointOfNoReturn ? [['point-of-no-return', 'PointOfNoReturnPassed'] as const] : []), entry('started', 'StepStarted', { attempt }));
    const begunAt = Date.now();
    const isOverdue = (): boolean => whenOverdue === 'undo' && Date.now() - begunAt >= deadlineMs;
    const isCancelled = async (): Promise<boolean> => !afterPointOfNoReturn && isUndoing(this.inputAt(await this.parts.readJournal()));
    const told = new Set<string>();
    const late = { code: 'deadline-exceeded', message: `The step took longer than its deadline of ${deadlineMs / 1000} s.` };
    let stuck: Promise<void> | undefined;
    // A step that is stuck is listed for people, and may be cancelled for a failover.
    const mustStop = async (): Promise<boolean> => {
      const problem = journal.stuck?.problem ?? (whenOverdue === 'ask' && Date.now() - begunAt >= deadlineMs ? late : undefined);
      if (problem !== undefined) await (stuck ??= this.append(name, entry('stuck', 'OperationStuck', { undoing: false, problem, answers: [] })));
      return isOverdue() || isCancelled();
    };
    for (let failures = 0; ; failures += 1) {
      const end = await this.attempt(name, work, mustStop);
      await stuck;
      if ('result' in end || (end.problem.code === PRIMARY_LOST && afterPointOfNoReturn && skippable)) {
        const result = 'result' in end ? end.result : { notice: end.problem.message };
        return this.append(name, entry('completed', 'StepCompleted', { durationMs: Date.now() - begunAt, ...(result === undefined ? {} : { result }) }));
      }
      if ((await mustStop()) && !isOverdue()) return;
      const problem = isOverdue() ? late : end.problem;
      const failed = entry('failed', 'StepFailed', { attempt, problem });
      if (problem.code === SUCCESSOR_GONE || (!afterPointOfNoReturn && (end.isFinal || isOverdue()))) {
        // Of a stuck step, the failure alone would not say that the operation stops.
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

  private async undoAll(steps: readonly ListedStep[], journal: OperationJournal): Promise<void> {
    const last = journal.steps.at(-1)?.name ?? steps[0]?.planned.name ?? '';
    const hasUndo = steps.some(({ planned, undo }) => undo?.always ?? (undo !== undefined && journal.steps.some(({ name }) => name === planned.name)));
    if (hasUndo) await this.append(last, ['undo-started', 'UndoStarted']);
    const undone: string[] = [];
    for (const { planned, undo } of steps.toReversed()) {
      const status = journal.steps.find(({ name }) => name === planned.name)?.status;
      if (undo === undefined || (status === undefined && undo.always !== true)) continue;
      if (status === 'undone' || (await this.undoStep(planned.name, undo))) undone.push(planned.name);
    }
    await this.end(last, interruptedReason(this.inputAt(journal), last), undone);
  }

  /** Returns false when the undo was skipped, which the watcher orders before a failover. */
  private async undoStep(name: string, undo: NonNullable<ListedStep['undo']>): Promise<boolean> {
    for (let failures = 0; ; failures += 1) {
      const end = await this.attempt(name, undo.do, async () => false);
      if ('result' in end || end.problem.code === PRIMARY_LOST) break;
      if (undo.skippable === true && (await this.parts.readJournal()).answers.some(({ verb, step }) => verb === 'skip' && step === name)) return false;
      const stuck = { undoing: true, problem: end.problem, answers: undo.skippable === true ? ['retry', 'skip'] : ['retry'] };
      if (failures + 1 === UNDO_FAILURES_MAX) await this.append(name, [`${name}/undo/${this.begunAt}/stuck`, 'OperationStuck', stuck]);
      await this.pauseAfter(failures);
    }
    await this.append(name, [`${name}/undone`, 'StepUndone']);
    return true;
  }

  /** One attempt, with a fencing token of its own. Once `mustStop` says so, its activities are cancelled and waited for. */
  private async attempt(step: string, work: (tools: StepTools) => Promise<unknown>, mustStop: () => Promise<boolean>): Promise<Attempt> {
    this.attempts += 1;
    const context = { ...this.contextOf(step), fencingToken: fencingTokenOf(this.begunAt, this.highestToken, this.attempts) };
    const scope = new AbortController();
    const cancel = (): void => scope.abort(new CancelledFailure('CANCELLED'));
    const look = (): Promise<unknown> => mustStop().then((must) => must && cancel(), (error: unknown) => this.parts.logger.debug({ err: error }, 'The journal cannot be read.'));
    const looking = setInterval(() => void look(), CANCEL_INTERVAL_MS);
    try {
      const result = await work({
        ...activityTools(context.clusterId, (name, timeout, args) => this.call(name, msToNumber(timeout as Duration), [context, ...args], scopes.getStore() ?? scope.signal)),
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
        expectHostGone: () => Promise.reject(ApplicationFailure.nonRetryable('A worker of Holdfast runs on the computer that has the machines.', 'host-answers')),
      });
      return { result };
    } catch (error) {
      this.parts.signal.throwIfAborted();
      const { type, message, nonRetryable, details } = toApplicationFailure(error);
      if (type === 'lock-not-held') throw error;
      const { highestToken, ...where } = (details?.[0] ?? {}) as FailureDetail;
      if (highestToken === undefined) return { problem: { code: type ?? 'unexpected-error', message, ...where }, isFinal: nonRetryable === true };
      // This computer's clock is behind Temporal's. A run that was superseded cannot write this, and ends.
      await this.append(step, [`fencing/${highestToken}`, 'FencingTokenRaised', { above: highestToken }]);
      this.highestToken = highestToken;
    } finally {
      clearInterval(looking);
    }
    return this.attempt(step, work, mustStop);
  }

  /** A call is not waited for after its timeout, or when the run is stopped: the next attempt's fencing token ends what it still does. */
  private async call(name: string, timeoutMs: number, args: unknown[], cancelled: AbortSignal): Promise<unknown> {
    const { activities, logger, signal } = this.parts;
    signal.throwIfAborted();
    cancelled.throwIfAborted();
    const leaving = new AbortController();
    const leave = (): void => leaving.abort(new CancelledFailure('WORKER_SHUTDOWN'));
    const left = once(leaving.signal, 'abort').then(() => Promise.reject(ApplicationFailure.retryable(`${name} took longer than it may.`, 'no-answer')));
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
  const listed = cluster === undefined ? [] : readRunbook(operation, givenOf(operation, cluster, input), results).steps;
  return plan.steps.map((planned) => {
    const step = listed.find((each) => each.planned.name === planned.name) ?? (cluster && formerStep(planned, cluster, results));
    if (step === undefined) throw new Error(`The runbook of ${kind} has no step ${planned.name}.`);
    return { ...step, planned };
  });
};
