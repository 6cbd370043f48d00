import { evolveJournal, type OperationJournal, type OperationPlan, type OperatorVerb, type PlannedStep, type StepProblem } from '@holdfast/domain';
import { defineSearchAttributeKey, SearchAttributeType } from '@temporalio/common';
import {
  ApplicationFailure, patched, proxyActivities, proxyLocalActivities, setCurrentDetails, sleep, upsertSearchAttributes, type CancellationScope,
} from '@temporalio/workflow';
import { asPlainText, SEARCH_ATTRIBUTES, type JournalActivities, type StepContext } from '../contracts/index.js';
import { contextFor, expectAnswer, isFinal, problemOf } from './activities.js';
import type { JournalEntry } from './step-entries.js';

type EndEvent = Parameters<JournalActivities['endOperation']>[1];

/** Local activities: one costs milliseconds and a single event of history. Their retries end after six seconds, before each would add a timer. */
const local = proxyLocalActivities<JournalActivities>({
  startToCloseTimeout: '10s',
  localRetryThreshold: '5s',
  retry: { initialInterval: '100ms', backoffCoefficient: 2, maximumInterval: '15s', maximumAttempts: 7 },
});

/** Temporal's server retries these without adding events, however long the event store is away. */
const onServer = proxyActivities<JournalActivities>({
  startToCloseTimeout: '10s',
  summary: 'Wait for the event store',
  retry: { initialInterval: '2s', backoffCoefficient: 2, maximumInterval: '15s' },
});

/** Goes on with a call whose local retries have failed with `error`. Callers await the local call themselves: a wrapper would reorder the commands of a replay. */
const retryOnServer = <R>(error: unknown, call: (activities: JournalActivities) => Promise<R>): Promise<R> => {
  if (isFinal(error) || !patched('journal-retries-on-server')) throw error;
  return call(onServer);
};

/** Delay before retrying a write that failed with a non-retryable error, which needs a manual fix. */
const REFUSED_PAUSE_MS = 15_000;
/** The delay is at least this share of the time waited so far. Ten years then add about 1,300 retries to the history. */
const REFUSED_PAUSE_SHARE = 0.01;

/**
 * Writes the operation's facts in order, one call at a time. A write is retried until it succeeds and cannot be cancelled:
 * a step begins only after its start is recorded, and the lock is released only by the recorded end.
 */
export class Journal {
  private tail: Promise<void> = Promise.resolve();
  private held: JournalEntry[] = [];
  private writing = 0;

  /** @param folded what earlier runs wrote */
  constructor(
    private readonly shield: CancellationScope,
    private readonly onRefusal: (sentence: string, pauseMs: number) => void,
    private folded: OperationJournal,
  ) {}

  /** The journal with every entry passed to `append` or `hold`. */
  get state(): OperationJournal {
    return this.held.reduce((journal, { event }) => evolveJournal(journal, event), this.folded);
  }

  /** Whether every entry is stored. */
  get isStored(): boolean {
    return this.writing === 0 && this.held.length === 0;
  }

  /** Keeps an entry back until the next call, so that the end of one step and the beginning of the next cost one write. */
  hold(entry: JournalEntry): void {
    this.held.push(entry);
  }

  /** Returns when these entries and the held ones are stored. */
  append(context: StepContext, entries: readonly JournalEntry[]): Promise<void> {
    const all = this.fold(entries);
    return this.inTurn(context, (activities) => activities.appendJournal(contextFor('appendJournal', context), all));
  }

  /** Takes in entries that a chain has stored, together with the held ones. */
  noteStored(entries: readonly JournalEntry[]): void {
    this.fold(entries);
  }

  placeCluster(context: StepContext): Promise<{ readonly workerHost?: string }> {
    return this.ask('placeCluster', context, (activities, own) => activities.placeCluster(own));
  }

  /** Throws if the activity refuses. */
  raiseFencingToken(context: StepContext, above: number, runId: string): Promise<void> {
    return this.ask('raiseFencingToken', context, (activities, own) => activities.raiseFencingToken(own, above, runId));
  }

  lastWatched(context: StepContext): Promise<{ readonly msAgo?: number }> {
    return this.ask('lastWatched', context, (activities, own) => activities.lastWatched(own));
  }

  /** Writes the end of the operation, after everything else. */
  async end(context: StepContext, event: EndEvent): Promise<void> {
    if (this.held.length > 0) await this.append(context, []);
    await this.inTurn(context, (activities) => activities.endOperation(contextFor('endOperation', context), event));
  }

  /** Adds the held entries and these to the state, and returns them all. */
  private fold(entries: readonly JournalEntry[]): JournalEntry[] {
    const all = [...this.held, ...entries];
    this.held = [];
    this.folded = all.reduce((journal, { event }) => evolveJournal(journal, event), this.folded);
    return all;
  }

  private ask<R>(name: keyof JournalActivities, context: StepContext, call: (activities: JournalActivities, own: StepContext) => Promise<R>): Promise<R> {
    const callWith = (activities: JournalActivities): Promise<R> => call(activities, contextFor(name, context));
    return this.shield.run(async () => {
      let answer: R;
      try {
        answer = await callWith(local);
      } catch (error) {
        answer = await retryOnServer(error, callWith);
      }
      return expectAnswer(name, context, answer) as R;
    });
  }

  private inTurn(context: StepContext, write: (activities: JournalActivities) => Promise<void>): Promise<void> {
    this.writing += 1;
    const turn = this.tail.then(() => this.shield.run(() => this.untilDone(context, write)));
    this.tail = turn;
    return turn;
  }

  private async untilDone(context: StepContext, write: (activities: JournalActivities) => Promise<void>): Promise<void> {
    for (let waitedMs = 0; ; ) {
      try {
        let answer: unknown;
        try {
          answer = await write(local);
        } catch (error) {
          answer = await retryOnServer(error, write);
        }
        expectAnswer('A write to the journal', context, answer);
        this.writing -= 1;
        return;
      } catch (error) {
        const { code, message } = problemOf(error);
        // If no other run has taken over the operation, the reconciler starts one.
        if (code === 'lock-not-held' && patched('superseded-runs-end')) throw ApplicationFailure.nonRetryable(message, code);
        const pauseMs = Math.max(REFUSED_PAUSE_MS, Math.round(waitedMs * REFUSED_PAUSE_SHARE));
        waitedMs += pauseMs;
        this.onRefusal(`The event store rejected an event: ${message}`, pauseMs);
        await sleep(pauseMs, { summary: 'Pause before the write to the event store is retried' });
      }
    }
  }
}

/** Milliseconds since 1970. Inside a workflow Temporal takes this from the history, so a replay sees the same time. */
// eslint-disable-next-line no-restricted-properties -- the sandbox makes it deterministic
export const now = (): number => Date.now();

/** RFC 3339 UTC. */
const timestamp = (ms: number): string => new Date(ms).toISOString();

/** `45 s`, `15 min`, `12 h`: the largest unit that leaves a whole number. */
export const spokenDuration = (ms: number): string => {
  if (ms % 3_600_000 === 0) return `${ms / 3_600_000} h`;
  if (ms % 60_000 === 0) return `${ms / 60_000} min`;
  return `${ms / 1000} s`;
};

const STEP = defineSearchAttributeKey(SEARCH_ATTRIBUTES.step, SearchAttributeType.KEYWORD);
const STUCK = defineSearchAttributeKey(SEARCH_ATTRIBUTES.stuck, SearchAttributeType.BOOL);

/** Shows an operation's progress in Temporal's web UI, through search attributes (one update per change) and the workflow's details. */
export class Notices {
  constructor(
    private readonly operationId: string,
    private readonly plan: OperationPlan,
  ) {}

  stepStarted(step: PlannedStep, attempt: number): void {
    this.index(step.name, false);
    const again = attempt > 1 ? ` This is attempt ${attempt}.` : '';
    this.show(
      `${this.heading(step.name)} ${step.title}${again}`,
      `Its deadline is ${timestamp(now() + step.deadlineMs)}, ${spokenDuration(step.deadlineMs)} after its start; then ${overdueSentence(step)}`,
      this.cancelSentence(step),
    );
  }

  /** A round of tries failed; more will follow. */
  stepHindered(step: PlannedStep, problem: StepProblem): void {
    this.show(`${this.heading(step.name)} ${step.title}`, `${blockerSentence(problem)} It is retried until its deadline.`, this.cancelSentence(step));
  }

  stuck(step: string, undoing: boolean, problem: StepProblem, answers: readonly OperatorVerb[]): void {
    this.index(step, true);
    const what = undoing ? 'cannot be undone, and waits for your answer; meanwhile the undo is retried periodically.' : 'is stuck and waits for your answer.';
    // For a stuck step, cancel is the same as abort.
    const offered = answers.filter((verb) => verb !== 'cancel' || !answers.includes('abort'));
    this.show(`**${this.place(step)} ${what}**`, blockerSentence(problem), ...offered.map((verb) => `${undoing && verb === 'skip' ? 'Or leave this step as it is' : EFFECTS[verb]}: \`./holdfast operations ${verb} ${this.operationId}\``), 'The buttons on this page cannot resolve it.');
  }

  answered(step: string): void {
    this.index(step, false);
  }

  undoing(step: string, how: string): void {
    this.show(`${this.heading(step)} It is being undone. ${how}`);
  }

  ended(sentence: string): void {
    this.show(asPlainText(sentence));
  }

  journalRefused(sentence: string, pauseMs: number): void {
    this.show(sentence, `The operation waits, and retries at ${timestamp(now() + pauseMs)}.`);
  }

  private index(step: string, stuck: boolean): void {
    upsertSearchAttributes([
      { key: STEP, value: step },
      { key: STUCK, value: stuck },
    ]);
  }

  /** The web UI shows line ends as they are, and a blank line as three. */
  private show(...lines: readonly string[]): void {
    setCurrentDetails(lines.join('\n'));
  }

  private heading(name: string): string {
    return `**${this.place(name)}.**`;
  }

  private place(name: string): string {
    return `Step ${this.plan.steps.findIndex((step) => step.name === name) + 1} of ${this.plan.steps.length}, \`${name}\``;
  }

  private cancelSentence(step: PlannedStep): string {
    return step.afterPointOfNoReturn
      ? 'It is past the point of no return and can only go forward.'
      : `To undo the operation: \`./holdfast operations cancel ${this.operationId}\`. A cancel request sent here changes nothing.`;
  }
}

const overdueSentence = (step: PlannedStep): string => (step.whenOverdue === 'undo' ? 'the operation is undone.' : 'it waits for your answer.');

const EFFECTS: Readonly<Record<OperatorVerb, string>> = {
  retry: 'Fix the cause, then retry the step',
  skip: 'Or skip this step',
  abort: 'Or undo everything',
  cancel: 'Or undo everything',
};

/** Formats a problem's node, message and code. */
const blockerSentence = ({ node, message, code }: StepProblem): string => `${node === undefined || message.includes(node) ? '' : `On ${node}: `}${asPlainText(message)} (\`${code}\`)`;
