import { clusterStream, EventStoreUnavailable, operationStream, type EventStore } from '@holdfast/domain';
import { factId } from '@holdfast/activities';
import { workflowIdOf, type OperationWorkflowInput } from '@holdfast/workflows/contracts';
import type { NodeReadings } from '@holdfast/infra/read-models';
import { withinCallTimeout } from '@holdfast/infra/temporal';
import type { Client } from '@temporalio/client';
import type { Logger } from 'pino';
import { changeRunner, readJournal, readOperation, type DispatchTable, type JournalRecord, type OpenOperation } from '../../shared/dispatch-table.js';
import { isTemporalAway, lookAtRun, type ClosedRun, type FailingRun, type OperationStarter, type RefusedRun } from './workflow-run.js';
import { repeat } from '../../shared/repeat.js';
import type { WorkerVersions } from './versions.js';

const INTERVAL_MS = 2_000;
const ACTOR = 'system:reconciler';
/** The first two restarts are immediate. Later ones back off exponentially, up to a minute. */
const PROMPT_RESTARTS = 2;
const RESTART_PAUSE_MS_MAX = 60_000;
/** Workflow task failures are tolerated for this long, since a starting or overloaded worker causes some. */
const FAILING_MS_MAX = 3 * 60_000;
/** Time allowed for another watcher to resume a direct run, or for the workflow that takes it back to write its first fact. */
const HANDOVER_MS_MAX = 30_000;

/**
 * Finds operations whose workflow is over although no fact says how they ended: terminated by a person, failed, lost with
 * Temporal's database, or refused by every worker because of an unsigned payload. Each is started again under its id, with its journal, and so comes to a defined end; no cluster stays
 * locked.
 */
export class Reconciler {
  /** Ids of the runs already reported as failing. */
  private readonly toldFailing = new Set<string>();

  constructor(
    private readonly store: EventStore,
    private readonly table: DispatchTable,
    private readonly client: Client,
    private readonly starter: OperationStarter,
    private readonly watches: Pick<NodeReadings, 'watchedMsAgo'>,
    private readonly logger: Pick<Logger, 'info' | 'warn'>,
    private readonly versions?: Pick<WorkerVersions, 'isGone'>,
    private readonly failingMsMax = FAILING_MS_MAX,
  ) {}

  /** Runs until the signal is aborted. Only one reconciler may run at a time: see Dispatching. */
  async run(signal: AbortSignal): Promise<void> {
    await repeat({ name: 'Looking for lost operations', intervalMs: INTERVAL_MS, signal, logger: this.logger }, () => this.reconcile(signal));
  }

  /** Checks every started operation once. A failure on one does not block the others. */
  async reconcile(signal: AbortSignal = new AbortController().signal): Promise<void> {
    let outage: Error | undefined;
    for (const operation of await this.table.started()) {
      if (signal.aborted) return;
      try {
        await this.reconcileOne(operation);
      } catch (error) {
        // An outage affects all operations, so report it only once.
        if (isTemporalAway(error) || error instanceof EventStoreUnavailable) outage ??= error as Error;
        else this.logger.warn({ err: error, ...operation }, 'An operation cannot be reconciled; retrying.');
      }
    }
    if (outage !== undefined) throw outage;
  }

  private async reconcileOne(operation: OpenOperation): Promise<void> {
    const run = await lookAtRun(this.client, workflowIdOf(operation.operationId));
    const before = await readJournal(this.store, operation.operationId);
    if (before.journal.runner?.isPending === true) return this.afterWatcher(operation, before);
    if (run.pinnedTo !== undefined && this.versions?.isGone(run.pinnedTo) === true) return this.leaveBuild(operation, before, run.pinnedTo);
    if (run.state === 'open') return;
    if (run.state === 'failing') return this.tellFailing(operation, run);
    // Read after checking the run: a run that ended normally recorded its outcome before it closed.
    const record = await readOperation(this.store, operation.clusterId, operation.operationId);
    if (record === undefined || record.ended) return;
    if (run.state === 'lost') await this.startLost(record.input);
    else if (run.state === 'refused') await this.replaceRefused(operation, record.input, run);
    else await this.startClosed(operation, record.input, run);
  }

  /** Handles an operation that a watcher ran. The watcher returns an unfinished operation to Temporal itself, unless the watcher is lost. */
  private async afterWatcher({ operationId, clusterId }: OpenOperation, before: JournalRecord): Promise<void> {
    const record = await readOperation(this.store, clusterId, operationId);
    if (record === undefined) return;
    if (record.ended !== undefined) {
      await this.starter.instead({ ...record.input, ended: record.ended });
      return this.table.forget(operationId);
    }
    const silentMs = before.journal.runner?.name === 'watcher' ? await this.watches.watchedMsAgo(clusterId) : Date.now() - Date.parse(before.last?.at ?? '');
    if (silentMs !== undefined && silentMs < HANDOVER_MS_MAX) return;
    await this.starter.instead(await changeRunner(this.store, record.input, before, 'temporal', 'The operation was not resumed after a watcher had run it.'));
  }

  /** Continues the operation from its journal on the current build, which may be unable to replay its history. The old run is fenced, in case its worker was only paused. */
  private async leaveBuild({ operationId, clusterId }: OpenOperation, before: JournalRecord, buildId: string): Promise<void> {
    const record = await readOperation(this.store, clusterId, operationId);
    if (record === undefined || record.ended !== undefined) return;
    const cause = `No worker of build ${buildId}, on which the operation ran, is left.`;
    await this.starter.instead(await changeRunner(this.store, record.input, before, 'temporal', cause, ACTOR));
    this.logger.warn({ operationId, clusterId, cause }, 'Operation moved to the current build.');
  }

  /** Marks the operation as stuck, once per run. An operator must decide whether to run another Holdfast version or end the operation. */
  private async tellFailing({ operationId, clusterId }: OpenOperation, { runId, since, message }: FailingRun): Promise<void> {
    if (Date.now() - since.getTime() < this.failingMsMax || this.toldFailing.has(runId)) return;
    const { steps, stuck, undoing } = (await readJournal(this.store, operationId)).journal;
    const step = stuck?.step ?? steps.at(-1)?.name ?? '';
    const problem = { code: 'workflow-task-failed', message: `No worker can continue the operation's workflow: ${message.replace(/[.\s]+$/, '')}. What to do: docs/how-to/troubleshoot.md, "No worker can continue".` };
    await this.store.append(operationStream(operationId), 'any', [
      {
        id: factId(operationId, 'failing', runId),
        type: 'OperationStuck',
        schemaVersion: 1,
        // Keep the pending answers, which can be given once a worker resumes the workflow.
        data: { operationId, clusterId, step, undoing: stuck?.undoing ?? undoing, problem, answers: stuck?.answers ?? [] },
        meta: { actor: ACTOR, correlationId: operationId, ...(step === '' ? {} : { step }) },
      },
    ]);
    this.toldFailing.add(runId);
    this.logger.warn({ operationId, clusterId, problem }, 'An operation is stuck.');
  }

  /** The workflow was not stopped on purpose, so the operation resumes forward from its journal. */
  private async startLost(input: OperationWorkflowInput): Promise<void> {
    const { operationId, clusterId } = input;
    const before = await readJournal(this.store, operationId);
    const { steps, runner } = before.journal;
    const cause = 'Temporal no longer knew the operation: its database was lost or replaced.';
    if (steps.length === 0 && runner === undefined) return this.startAgain(input, cause);
    // A watcher has taken over meanwhile.
    if (runner?.isPending === true) return;
    // Chained steps outlive their workflow. Unless they are fenced at the journal that the new run gets, each could promote another replica.
    await this.starter.instead(await changeRunner(this.store, input, before, 'temporal', cause, ACTOR));
    this.logger.warn({ operationId, clusterId, direction: 'forward', cause }, 'Operation restarted.');
  }

  /** Replaces a run whose Temporal history cannot be trusted. The operation resumes forward from its journal. */
  private async replaceRefused(operation: OpenOperation, input: OperationWorkflowInput, run: RefusedRun): Promise<void> {
    const before = await readJournal(this.store, operation.operationId);
    // Record the direction before terminating. Otherwise, if the restart fails, the next check would find a terminated run and undo it.
    await this.recordInterruption(operation, run, 'forward');
    if (!isDue(before, Date.now())) return;
    await withinCallTimeout(this.client, () => this.client.workflow.getHandle(workflowIdOf(operation.operationId), run.runId).terminate(run.sentence));
    const { journal } = await readJournal(this.store, operation.operationId);
    await this.startAgain({ ...input, resume: { direction: 'forward', journal, cause: run.sentence } }, run.sentence);
  }

  private async startClosed(operation: OpenOperation, input: OperationWorkflowInput, run: ClosedRun): Promise<void> {
    const before = await readJournal(this.store, operation.operationId);
    await this.recordInterruption(operation, run, run.exceededLimit ? 'forward' : undefined);
    if (!isDue(before, Date.now())) return;
    // Chained steps outlive their workflow, and go on until they find the interruption.
    const { journal } = await readJournal(this.store, operation.operationId);
    const decided = before.interruptions.find(({ id }) => id === interruptionId(operation.operationId, run))?.data as { direction?: 'forward' } | undefined;
    // Never undo a completed operation: clients may have written since.
    const direction = journal.pointOfNoReturnPassed || run.completed || run.exceededLimit ? 'forward' : (decided?.direction ?? 'undo');
    await this.startAgain({ ...input, resume: { direction, journal, cause: run.sentence } }, run.sentence);
  }

  /** Idempotent. Also fences the run: its activities outlive it, and could record what the next run has undone by then. */
  private async recordInterruption({ operationId, clusterId }: OpenOperation, run: ClosedRun | RefusedRun, direction?: 'forward'): Promise<void> {
    await this.store.append(operationStream(operationId), 'any', [
      {
        id: interruptionId(operationId, run),
        type: 'OperationInterrupted',
        schemaVersion: 1,
        data: { operationId, clusterId, by: 'temporal', detail: run.sentence, ...(direction === undefined ? {} : { direction }) },
        meta: { actor: ACTOR, correlationId: operationId },
      },
    ]);
    await this.store.append(clusterStream(clusterId), 'any', [
      {
        id: factId(operationId, 'fenced', run.runId),
        type: 'WorkflowFenced',
        schemaVersion: 1,
        data: { clusterId, runId: run.runId },
        meta: { actor: ACTOR, correlationId: operationId },
      },
    ]);
  }

  private async startAgain(input: OperationWorkflowInput, cause: string): Promise<void> {
    // A watcher has taken over the operation, and a new workflow would share its epoch.
    if (input.resume?.journal.runner?.isPending === true) return;
    const started = await this.starter.again(input);
    const { operationId, clusterId, resume } = input;
    if (started) this.logger.warn({ operationId, clusterId, direction: resume?.direction ?? 'forward', cause }, 'Operation restarted.');
  }
}

const interruptionId = (operationId: string, { runId }: ClosedRun | RefusedRun): string => factId(operationId, 'interrupted', runId);

const isDue = ({ interruptions }: JournalRecord, nowMs: number): boolean => {
  const last = interruptions.at(-1);
  if (last === undefined || interruptions.length <= PROMPT_RESTARTS) return true;
  return nowMs - Date.parse(last.at) >= Math.min(1_000 * 2 ** (interruptions.length - PROMPT_RESTARTS), RESTART_PAUSE_MS_MAX);
};
