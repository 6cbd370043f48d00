import type { OperationEvent, OperationJournal } from '@holdfast/domain';
import type { FailureDetail, StepContext } from './activity-context.js';
import type { OperationWorkflowInput } from './operation-workflow.js';

/** Steps for one worker to run in a row. The start of the first is already in the journal. */
export interface ChainOrder {
  readonly operation: Pick<OperationWorkflowInput, 'kind' | 'cluster' | 'input' | 'plan'>;
  /** Their names, in the plan's order. */
  readonly steps: readonly string[];
  /** Of earlier steps, by name. */
  readonly results: readonly { readonly step: string; readonly result?: unknown }[];
}

export interface ChainEnd {
  /** The steps that were done, from the first on. */
  readonly done: readonly { readonly result?: unknown; readonly durationMs?: number }[];
  /** All steps are done, and the journal says so. */
  readonly isJournalled?: true;
  /** Present if the next step was begun and is not done. Without `failure`, the workflow has to repeat it. */
  readonly begun?: { readonly failure?: { readonly type: string; readonly message: string; readonly detail?: FailureDetail } };
}

/** See docs/explanation/chained-steps.md. */
export interface ChainActivities {
  /**
   * Runs and journals the steps without calling Temporal. Each has a fencing token one higher than the step before, beginning with the context's.
   * If it throws, only the journal says how far it got.
   */
  runSteps(context: StepContext, order: ChainOrder): Promise<ChainEnd>;
}

/** How a chain and its workflow share the journal. */
export interface ChainJournalActivities {
  /** Appends the entries only directly after the one with this key. Reports whether they are stored there. */
  continueJournal(context: StepContext, afterKey: string, entries: readonly { key: string; event: OperationEvent }[]): Promise<boolean>;
  readJournal(context: StepContext): Promise<OperationJournal>;
}
