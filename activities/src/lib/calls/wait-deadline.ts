import type { ClusterEvent, OperationEvent, RecordedFact } from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import type { ClusterLedger } from '../cluster/cluster-ledger.js';

export interface WaitStart {
  /** The wait begins when the step first recorded this event, if it has. By default it begins with the step. */
  readonly after?: ClusterEvent['type'];
}

/**
 * Returns when a wait of `waitMs` ends, on the scale of `performance.now()`. The wait began with the first attempt of the step, or of its undo, on any
 * worker and with or without Temporal. The result may be in the past, and nobody may have looked meanwhile: look at least once before giving up.
 *
 * Use it where the end of the wait lets the step go on. A wait that ends by throwing is limited by the step's deadline.
 */
export const waitDeadline = async (
  ledger: Pick<ClusterLedger, 'journalOf' | 'recordedBy' | 'now'>,
  context: StepContext,
  waitMs: number,
  { after }: WaitStart = {},
): Promise<number> => {
  const journal = (await ledger.journalOf(context)) as readonly RecordedFact<OperationEvent>[];
  const recorded = after === undefined ? [] : await ledger.recordedBy(context);
  const starts = [startOf(journal, context.step), recorded.find(({ type }) => type === after)].flatMap((fact) => (fact ? [Date.parse(fact.at)] : []));
  // Both times are the event store's, so the clocks of the workers do not matter.
  const waitedMs = starts.length === 0 ? 0 : (await ledger.now()).getTime() - Math.max(...starts);
  return performance.now() + waitMs - Math.max(0, waitedMs);
};

/** An undo has no fact of its own beginning: it begins when the one before it has ended. */
const startOf = (journal: readonly RecordedFact<OperationEvent>[], step: string): RecordedFact<OperationEvent> | undefined =>
  journal.findLast(({ type }) => type === 'UndoStarted' || type === 'StepUndone') ??
  journal.find(({ type, data }) => type === 'StepStarted' && 'step' in data && data.step === step);
