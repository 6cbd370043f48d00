import type { OperationEvent } from '@holdfast/domain';
import { ApplicationFailure, patched, proxyLocalActivities, sleep, type CancellationScope } from '@temporalio/workflow';
import type { JournalActivities, StepContext } from '../contracts/index.js';
import { problemOf } from './activities.js';
import { contextFor, expectAnswer } from './own-calls.js';

export interface JournalEntry {
  /** Unique within the operation, over all its runs, and the same when the workflow is replayed. */
  readonly key: string;
  readonly event: OperationEvent;
}

type EndEvent = Parameters<JournalActivities['endOperation']>[1];

/**
 * Local activities: one costs milliseconds and a single event of history. Past the threshold a pause becomes a timer on the
 * server, so that an event store that is away for hours does not keep a workflow task busy.
 */
const local = proxyLocalActivities<JournalActivities>({
  startToCloseTimeout: '10s',
  localRetryThreshold: '5s',
  retry: { initialInterval: '100ms', backoffCoefficient: 2, maximumInterval: '15s' },
});

/** Pause before a write that was refused for good is tried again: somebody has to mend something first. */
const REFUSED_PAUSE_MS = 15_000;

/**
 * Writes the operation's facts, one call at a time and in the order they were handed over. A write is tried until it is done:
 * without its recorded intent no step begins, and without its recorded end no lock is freed. No cancellation reaches it.
 */
export class Journal {
  private tail: Promise<void> = Promise.resolve();
  private held: JournalEntry[] = [];

  constructor(
    private readonly shield: CancellationScope,
    private readonly onRefusal: (sentence: string) => void,
  ) {}

  /** Keeps an entry back until the next call, so that the end of one step and the beginning of the next cost one write. */
  hold(entry: JournalEntry): void {
    this.held.push(entry);
  }

  /** Answers when the entries, and those held back, are stored. */
  append(context: StepContext, entries: readonly JournalEntry[]): Promise<void> {
    const all = [...this.held, ...entries];
    this.held = [];
    return this.inTurn(context, () => local.appendJournal(contextFor('appendJournal', context), all));
  }

  placeCluster(context: StepContext): Promise<{ readonly workerHost?: string }> {
    return this.shield.run(async () => expectAnswer('placeCluster', context, await local.placeCluster(contextFor('placeCluster', context))) as { workerHost?: string });
  }

  /** Throws what the activity refuses. */
  raiseFencingToken(context: StepContext, above: number, runId: string): Promise<void> {
    return this.shield.run(async () => void expectAnswer('raiseFencingToken', context, await local.raiseFencingToken(contextFor('raiseFencingToken', context), above, runId)));
  }

  lastWatched(context: StepContext): Promise<{ readonly msAgo?: number }> {
    return this.shield.run(async () => expectAnswer('lastWatched', context, await local.lastWatched(contextFor('lastWatched', context))) as { msAgo?: number });
  }

  /** Writes the end of the operation, after everything else. */
  async end(context: StepContext, event: EndEvent): Promise<void> {
    if (this.held.length > 0) await this.append(context, []);
    await this.inTurn(context, () => local.endOperation(contextFor('endOperation', context), event));
  }

  private inTurn(context: StepContext, write: () => Promise<void>): Promise<void> {
    const turn = this.tail.then(() => this.shield.run(() => this.untilDone(context, write)));
    this.tail = turn;
    return turn;
  }

  private async untilDone(context: StepContext, write: () => Promise<void>): Promise<void> {
    for (;;) {
      try {
        const answer: unknown = await write();
        expectAnswer('A write to the journal', context, answer);
        return;
      } catch (error) {
        const { code, message } = problemOf(error);
        // Where no other run has the operation, the reconciler starts one.
        if (code === 'lock-not-held' && patched('superseded-runs-end')) throw ApplicationFailure.nonRetryable(message, code);
        this.onRefusal(`The event store refuses a fact: ${message}`);
        await sleep(REFUSED_PAUSE_MS, { summary: 'Pause before the fact is offered to the event store again' });
      }
    }
  }
}

/** Milliseconds since 1970. Inside a workflow Temporal takes this from the history, so a replay sees the same time. */
// eslint-disable-next-line no-restricted-properties -- the sandbox makes it deterministic
export const now = (): number => Date.now();

/** RFC 3339 UTC, as facts and people write it. */
export const timestamp = (ms: number): string => new Date(ms).toISOString();

/** `45 s`, `15 min`, `12 h`: the largest unit that leaves a whole number. */
export const spokenDuration = (ms: number): string => {
  if (ms % 3_600_000 === 0) return `${ms / 3_600_000} h`;
  if (ms % 60_000 === 0) return `${ms / 60_000} min`;
  return `${ms / 1000} s`;
};
