import type { AllActivities } from '@holdfast/activities';
import type { EventStore, OperationJournal } from '@holdfast/domain';
import type { OperationWorkflowInput } from '@holdfast/workflows/contracts';
import type { Client } from '@temporalio/client';
import type { Logger } from 'pino';
import { changeRunner, readJournal, readOperation } from './operation-record.js';
import type { OperationStarter } from './operation-starter.js';
import { pause } from './repeat.js';
import { runDirectly } from './run-directly.js';
import { lookAtRun } from './workflow-run.js';

const PROBE_INTERVAL_MS = 500;
/** Temporal is away when it has not answered for so many intervals. Counted and not timed: a process that was paused has not listened. */
const MISSED_INTERVALS_MAX = 6;
/** Temporal gets operations back when it has answered for so many. Workers have connected again by then, and a failover has ended. */
const ANSWERED_INTERVALS_MIN = 20;
/** An urgent operation that no workflow has begun for so long: Temporal answers, and runs nothing. It gets nothing back for five minutes then. */
const UNTOUCHED_MS_MAX = 10_000;
const DISTRUSTED_INTERVALS = 600;

export interface DirectRunParts {
  readonly store: EventStore;
  readonly activities: AllActivities;
  readonly operations: Pick<OperationStarter, 'instead'>;
  readonly logger: Pick<Logger, 'debug' | 'info' | 'warn'>;
}

/**
 * Runs operations that cannot wait in this process while Temporal is unreachable, and gives them back afterwards. A false alarm is safe: the fact
 * `RunnerChanged` refuses whoever ran an operation before. See decision 0065.
 */
export class DirectRuns {
  /** By cluster. */
  private readonly runs = new Map<string, { readonly stopping: AbortController; readonly done: Promise<void> }>();
  /** By cluster: the operation that was last found urgent. */
  private readonly urgent = new Map<string, string>();
  private missed = 0;
  private answered = 0;

  constructor(private readonly parts: DirectRunParts) {}

  get isTemporalAway(): boolean {
    return this.missed >= MISSED_INTERVALS_MAX;
  }

  /** Until the signal. Asks for a workflow that does not exist: the answer needs Temporal's database, too. */
  async watchTemporal(client: Client, signal: AbortSignal): Promise<void> {
    let probe: Promise<unknown> | undefined;
    let problem: unknown;
    while (!signal.aborted) {
      probe ??= lookAtRun(client, 'holdfast/probe')
        .then(() => (this.missed = 0), (error: unknown) => (problem = error))
        .finally(() => (probe = undefined));
      await pause(PROBE_INTERVAL_MS, signal);
      this.missed += 1;
      this.answered = this.isTemporalAway ? 0 : this.answered + 1;
      if (this.missed === MISSED_INTERVALS_MAX) this.parts.logger.warn({ err: problem }, 'Temporal does not answer. Failovers and repairs run without it; other operations wait.');
      if (this.answered === ANSWERED_INTERVALS_MIN) for (const { stopping } of this.runs.values()) stopping.abort();
    }
    await probe;
  }

  /**
   * Called by the cluster's watcher for the operation that holds the cluster; returns at once.
   * @param isUrgent the cluster does not get well before this operation has ended
   */
  consider(clusterId: string, operationId: string, isUrgent: boolean): void {
    if (isUrgent) this.urgent.set(clusterId, operationId);
    if (this.runs.has(clusterId)) return;
    const stopping = new AbortController();
    const done = this.runIfNeeded(clusterId, operationId, stopping.signal)
      .catch((error: unknown) => {
        if (!stopping.signal.aborted) this.parts.logger.warn({ err: error, clusterId, operationId }, 'An operation cannot be run without Temporal, or given back to it; it is tried again.');
      })
      .finally(() => this.runs.delete(clusterId));
    this.runs.set(clusterId, { stopping, done });
  }

  /** This process no longer watches the cluster. The next watcher goes on from the journal. */
  async stop(clusterId: string): Promise<void> {
    const run = this.runs.get(clusterId);
    this.urgent.delete(clusterId);
    run?.stopping.abort();
    await run?.done;
  }

  private async runIfNeeded(clusterId: string, operationId: string, signal: AbortSignal): Promise<void> {
    const { store, activities, operations, logger } = this.parts;
    const before = await readJournal(store, operationId);
    const wasDirect = before.journal.runner?.name === 'watcher';
    const isUntouched = !wasDirect && (before.journal.runner?.isPending ?? before.journal.steps.length === 0);
    if (!wasDirect && !isUntouched && !this.isTemporalAway) return;
    const record = await readOperation(store, clusterId, operationId);
    if (record?.input.cluster === undefined || record.ended !== undefined) return;
    if (wasDirect && this.answered >= ANSWERED_INTERVALS_MIN) {
      await operations.instead(await changeRunner(store, record.input, before, 'temporal', 'Temporal answers again.'));
    } else if (wasDirect || this.urgent.get(clusterId) === operationId || before.journal.answers.some(({ verb }) => verb === 'cancel') || hasPausedWrites(record.input, before.journal)) {
      if (!wasDirect && !this.isTemporalAway) {
        if (Date.now() - Date.parse(before.last?.at ?? record.acceptedAt) < UNTOUCHED_MS_MAX) return;
        this.answered = -DISTRUSTED_INTERVALS;
      }
      const input = await changeRunner(store, record.input, before, 'watcher', 'Temporal does not run the operation, which cannot wait.');
      logger.warn({ clusterId, operationId }, 'An operation runs without Temporal.');
      await runDirectly(input, { activities, logger, signal, acceptedAt: record.acceptedAt, readJournal: async () => (await readJournal(store, operationId)).journal });
    }
  }
}

/** A switchover that stands still half way is an outage. */
const hasPausedWrites = ({ plan }: OperationWorkflowInput, { steps }: OperationJournal): boolean => plan.steps.some(({ name, writes }) => writes === 'paused' && steps.some((step) => step.name === name));
