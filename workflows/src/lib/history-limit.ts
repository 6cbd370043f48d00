import { CancellationScope, condition, continueAsNew, patched, workflowInfo } from '@temporalio/workflow';
import type { Continuation } from '../contracts/continuation.js';
import type { OperationWorkflowInput } from '../contracts/operation-workflow.js';
import { now } from './journal.js';

/** Temporal terminates a run at 51,200 events or 50 MB, and by default suggests a new one from 4,096 events or 4 MB. These apply if it does not. */
const EVENTS_MAX = 10_000;
const BYTES_MAX = 10_000_000;
/** A run that is told to continue as new from its start must still get work done. */
const EVENTS_MIN = 100;

const WAIT_MS_MIN = 15 * 60_000;

/** The run that is to be continued. */
export interface Continuable {
  /** Whether all its facts are stored, and all answers carried out. */
  readonly isSettled: () => boolean;
  readonly continuation: () => Continuation;
}

/** Continues the workflow as new before its history reaches Temporal's limit. See workflows/README.md. */
export class HistoryLimit {
  /** Activities of the current attempt that have not ended. A new run would abandon them. */
  callsRunning = 0;
  private nearSinceMs: number | undefined;
  private handOver: (continuation: Continuation) => void = () => undefined;
  private readonly next = new Promise<Continuation>((resolve) => (this.handOver = resolve));

  constructor(private readonly run: Continuable) {}

  /** Calls `patched` only for a long history, so other runs get no event for it. */
  get isNear(): boolean {
    const { continueAsNewSuggested, historyLength, historySize } = workflowInfo();
    const isLong = continueAsNewSuggested || historyLength >= EVENTS_MAX || historySize >= BYTES_MAX;
    return isLong && historyLength >= EVENTS_MIN && patched('long-histories-continue');
  }

  /**
   * Call inside an attempt, before more work is scheduled. Ends the run as soon as no call is running, and then never returns.
   * Otherwise returns, so that the caller retries beside a long call. Each wait is as long as all before it, so those retries add few events.
   */
  async leave(): Promise<void> {
    this.nearSinceMs ??= now();
    const isQuiet = (): boolean => this.callsRunning === 0 && this.run.isSettled();
    if (!isQuiet()) await condition(isQuiet, Math.max(WAIT_MS_MIN, now() - this.nearSinceMs), { summary: 'Wait for running calls, to continue in a new run' });
    if (!isQuiet() || CancellationScope.current().consideredCancelled) return;
    this.handOver(this.run.continuation());
    await new Promise(() => undefined);
  }

  /** Never resolves. The workflow's function must pass its error on: thrown inside a step, a runbook could catch it. */
  async continued(input: OperationWorkflowInput): Promise<never> {
    return continueAsNew({ ...input, continuation: await this.next } satisfies OperationWorkflowInput);
  }
}
