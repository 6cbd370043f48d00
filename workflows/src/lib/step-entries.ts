import type { OperationEvent, StepProblem } from '@holdfast/domain';
import type { StepContext } from '../contracts/activity-context.js';
import type { OpenQuestion } from '../contracts/continuation.js';

export interface JournalEntry {
  /** Unique within the operation, over all its runs, and the same when the workflow is replayed. */
  readonly key: string;
  readonly event: OperationEvent;
}

type DataOf<T extends OperationEvent['type']> = Omit<Extract<OperationEvent, { type: T }>['data'], 'operationId' | 'clusterId' | 'step'>;

/** A step's entries in the journal. All runners use the same keys, so an event that two of them write is stored once. */
export class StepEntries {
  /** @param attempt number of the latest attempt, counted across runs */
  constructor(
    private readonly context: Pick<StepContext, 'operationId' | 'clusterId' | 'step'>,
    public attempt: number = 1,
  ) {}

  /** With `commits`, the point of no return is stored together with the start, before anything is done. */
  started(commits = false): JournalEntry[] {
    const started = this.entry(this.key('started'), 'StepStarted', { attempt: this.attempt });
    return commits ? [this.entry('point-of-no-return', 'PointOfNoReturnPassed', {}), started] : [started];
  }

  completed(durationMs: number, result: unknown): JournalEntry {
    return this.entry(this.key('completed'), 'StepCompleted', { durationMs, ...(result !== undefined && { result }) });
  }

  failed(problem: StepProblem): JournalEntry {
    return this.entry(this.key('failed'), 'StepFailed', { attempt: this.attempt, problem });
  }

  /** The failure of this attempt, and the start of the next. */
  retried(problem: StepProblem): JournalEntry[] {
    const failed = this.failed(problem);
    this.attempt += 1;
    return [failed, ...this.started()];
  }

  skipped(actor: string): JournalEntry {
    return this.entry(this.key('skipped'), 'StepSkipped', { actor });
  }

  stuck({ problem, answers }: OpenQuestion, times = 1): JournalEntry {
    return this.entry(this.key(times === 1 ? 'stuck' : `stuck/${times}`), 'OperationStuck', { undoing: false, problem, answers });
  }

  undoStarted(): JournalEntry {
    return this.entry('undo-started', 'UndoStarted', {});
  }

  /** @param occasion differs each time that this undo is stuck */
  undoStuck({ problem, answers }: OpenQuestion, occasion: string): JournalEntry {
    return this.entry(`${this.context.step}/undo/${occasion}/stuck`, 'OperationStuck', { undoing: true, problem, answers });
  }

  undone(notice: string | undefined): JournalEntry {
    return this.entry(`${this.context.step}/undone`, 'StepUndone', notice === undefined ? {} : { result: { notice } });
  }

  tokenRaised(above: number): JournalEntry {
    return this.entry(`fencing/${above}`, 'FencingTokenRaised', { above });
  }

  key(what: string): string {
    return `${this.context.step}/${this.attempt}/${what}`;
  }

  private entry<T extends OperationEvent['type']>(key: string, type: T, data: DataOf<T>): JournalEntry {
    const { operationId, clusterId, step } = this.context;
    return { key, event: { type, data: { operationId, clusterId, step, ...data } } as unknown as OperationEvent };
  }
}

/** The part of a failure's detail that may be journalled. */
export const detailOf = (detail: unknown): Partial<StepProblem> => {
  if (typeof detail !== 'object' || detail === null) return {};
  return Object.fromEntries(Object.entries(detail).filter(([name, value]) => ['node', 'command', 'outputTail'].includes(name) && typeof value === 'string'));
};
