import type { OperationJournal, PlannedStep, StepProblem } from '@holdfast/domain';
import {
  ActivityCancellationType,
  ApplicationFailure,
  CancellationScope,
  CancelledFailure,
  condition,
  deprecatePatch,
  patched,
  proxyActivities,
  proxyLocalActivities,
} from '@temporalio/workflow';
import type { ChainActivities, ChainEnd, ChainJournalActivities, ChainOrder, StepContext } from '../contracts/index.js';
import { contextFor, expectAnswer, problemOf } from './activities.js';
import type { OperationRun } from './operation-run.js';
import type { ListedStep } from './plan-operation.js';
import type { Runbook } from './runbook.js';
import type { ChainOfRun, StepWork } from './step-work.js';

/** No deadline is watched while a chain is open, so it is closed after this long. A failover waits up to 2.6 s for a lease. */
const OPEN_MS_MAX = 5_000;

const worker = proxyActivities<ChainActivities>({
  // Each call inside has its own timeout: 24 days for a copy, and as long for catching up.
  startToCloseTimeout: '50d',
  heartbeatTimeout: '10s',
  cancellationType: ActivityCancellationType.WAIT_CANCELLATION_COMPLETED,
  retry: { maximumAttempts: 1 },
});
const TAKEN_UP_WITHIN = '1m';

const local = proxyLocalActivities<ChainJournalActivities>({
  startToCloseTimeout: '10s',
  localRetryThreshold: '5s',
  retry: { initialInterval: '100ms', backoffCoefficient: 2, maximumInterval: '15s' },
});

/** Returns the chained steps from this one on, or none if a chain would save nothing. Steps that an earlier run began are not chained. */
const chainFrom = (run: OperationRun, first: PlannedStep, runbook: Runbook): PlannedStep[] => {
  const { plan, cluster, acceptedVersion } = run.input;
  const rest = plan.steps.slice(plan.steps.indexOf(first));
  const isChained = ({ name }: PlannedStep): boolean => {
    const step = runbook.steps.get(name);
    if (step?.isChained !== true || run.before?.steps.some((begun) => begun.name === name) === true) return false;
    return step.chainedSince === undefined || patched(step.chainedSince);
  };
  const end = rest.findIndex((step) => !isChained(step));
  const steps = end < 0 ? rest : rest.slice(0, end);
  const isPossible = steps.length > 1 && run.isNew && cluster !== undefined && acceptedVersion !== undefined && run.answers.cancelledBy === undefined;
  return isPossible && !run.history.isNear && patched('steps-chained') ? steps : [];
};

/** Runs the chain that begins with this step, if there is one. Returns when it begins no further step. */
export const startChain = async (run: OperationRun, first: PlannedStep, runbook: Runbook, commits: boolean): Promise<void> => {
  const chained = chainFrom(run, first, runbook);
  if (chained.length === 0) return;
  const chain = new Chain(run, chained);
  run.chain = chain;
  await chain.start(commits, runbook.results);
};

/**
 * Steps that one activity runs and journals, to save round trips. The workflow then goes through them as usual, and takes each outcome from here.
 * It decides nothing before it knows how far the chain got: from its answer, or by closing it and reading the journal. See docs/explanation/chained-steps.md.
 */
export class Chain implements ChainOfRun {
  private readonly scope = new CancellationScope();
  private end: ChainEnd | { readonly error: unknown } | undefined;
  private done: ChainEnd['done'] = [];
  /** How many steps it has begun. Undefined while it may begin more. */
  private begun: number | undefined;
  /** How many of those the workflow has reached. */
  private reached = 0;
  private mustClose = false;
  private isJournalled = false;

  constructor(
    private readonly run: OperationRun,
    private readonly steps: readonly PlannedStep[],
  ) {}

  /** Whether the workflow is at the last step that the chain has begun, or further. */
  get isFollowed(): boolean {
    return this.reached === this.begun;
  }

  /** Whether nothing of it is running, or left for the workflow to take over. */
  get isOver(): boolean {
    return this.isFollowed && this.end !== undefined;
  }

  /** Lets it begin no further step, and returns when the workflow has caught up with it. */
  async close(): Promise<void> {
    this.mustClose = true;
    await condition(() => this.isFollowed);
  }

  async start(commits: boolean, results: ReadonlyMap<string, unknown>): Promise<void> {
    const { run, steps } = this;
    const [first] = steps as [PlannedStep];
    run.notices.stepStarted(first, 1);
    const journalling = run.append(first.name, ...run.entriesOf(first.name).started(commits));
    if (run.isUnplaced) deprecatePatch('chains-placed-early');
    // Finding the host only reads, so it need not wait for the journal.
    await (run.isUnplaced ? Promise.all([journalling, run.place()]) : journalling);
    const { context, taskQueue } = await run.reserveAttempts(first.name, steps.length);
    const { kind, cluster, input, plan } = run.input;
    const order = { operation: { kind, input, plan, ...(cluster && { cluster }) }, steps: steps.map(({ name }) => name) };
    void this.call(context, taskQueue, { ...order, results: [...results].map(([step, result]) => ({ step, result })) });
    const openMs = Math.min(OPEN_MS_MAX, ...steps.map(({ deadlineMs }) => deadlineMs));
    await condition(() => this.end !== undefined || this.mustClose, openMs, { summary: 'Time for the steps to run in one call' });
    if (this.end !== undefined && 'done' in this.end) {
      this.done = this.end.done;
      this.begun = this.done.length + (this.end.begun === undefined ? 0 : 1);
      this.isJournalled = this.end.isJournalled === true;
      if (this.isJournalled) deprecatePatch('journalled-chains-taken-whole');
      return;
    }
    const journalled = (await this.closeInJournal(context)).steps.filter(({ name }) => order.steps.includes(name));
    this.done = journalled.filter(({ status }) => status === 'completed');
    this.begun = journalled.length;
  }

  /** Takes in the next step's events and returns true, if the chain has journalled all of its steps: nothing is left to attempt or to write then. */
  takeJournalled(commits: boolean): boolean {
    const { run } = this;
    const [step, done] = [this.steps[this.reached], this.done[this.reached]];
    if (!this.isJournalled || step === undefined || done === undefined) return false;
    this.reached += 1;
    if (this.isFollowed) run.notices.stepStarted(step, 1);
    const entries = run.entriesOf(step.name);
    run.journal.noteStored([...entries.started(commits), entries.completed(done.durationMs ?? 0, done.result)]);
    return true;
  }

  /** The work of the next step that the chain has begun: its first attempt is the chain's. */
  follow(listed: ListedStep): StepWork {
    deprecatePatch('chained-starts-not-repeated');
    const index = this.reached;
    return {
      planned: listed.planned,
      skippable: listed.skippable,
      begunByChain: index + 1 === this.begun ? 'last' : 'earlier',
      chainedMs: () => (this.end !== undefined && 'done' in this.end ? this.end.done[index]?.durationMs : undefined),
      do: async (tools, roundFailed) => {
        if (this.reached > index) return listed.do(tools);
        this.reached += 1;
        const outcome = this.done[index] ?? (await this.outcomeOf(index, roundFailed));
        return outcome === undefined ? listed.do(tools) : outcome.result;
      },
    };
  }

  /** Waits for the step in which the chain ends. Returns undefined if it has to be repeated. */
  private async outcomeOf(index: number, roundFailed: (problem: StepProblem) => Promise<void>): Promise<{ readonly result?: unknown } | undefined> {
    const attempt = CancellationScope.current();
    void attempt.cancelRequested.catch(() => this.end === undefined && this.scope.cancel());
    // Also after a cancellation: an undo must not begin while the step still acts.
    await this.run.shield.run(() => condition(() => this.end !== undefined));
    const end = this.end as NonNullable<Chain['end']>;
    if ('done' in end && end.done[index] !== undefined) return end.done[index];
    const failure = 'done' in end ? end.begun?.failure : undefined;
    if (failure !== undefined) throw ApplicationFailure.nonRetryable(failure.message, failure.type, failure.detail);
    if ('error' in end && !attempt.consideredCancelled) await roundFailed(problemOf(end.error));
    if (attempt.consideredCancelled) throw new CancelledFailure('The step was told to stop.');
    return undefined;
  }

  private async call(context: StepContext, taskQueue: string | undefined, order: ChainOrder): Promise<void> {
    const options = {
      summary: `Steps ${order.steps.join(', ')}`,
      ...(taskQueue === undefined ? {} : { taskQueue, scheduleToStartTimeout: TAKEN_UP_WITHIN as '1m' }),
    };
    try {
      const answer = await this.scope.run(() => worker.runSteps.executeWithOptions(options, [contextFor('runSteps', context), order]));
      this.end = expectAnswer('runSteps', context, answer) as ChainEnd;
    } catch (error) {
      this.end = { error };
    }
  }

  /** The chain appends only directly after its own last fact, so after this fact the journal has all that it will ever write. */
  private async closeInJournal(context: StepContext): Promise<OperationJournal> {
    const { run } = this;
    const above = Number(context.fencingToken) + this.steps.length - 1;
    await run.append(context.step, run.entriesOf(context.step).tokenRaised(above));
    try {
      return expectAnswer('readJournal', context, await local.readJournal(contextFor('readJournal', context))) as OperationJournal;
    } catch (error) {
      // The reconciler starts another run, which reads the journal.
      const { code, message } = problemOf(error);
      throw ApplicationFailure.nonRetryable(message, code);
    }
  }
}
