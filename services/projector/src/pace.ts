import type { RecordedFact } from '@holdfast/domain';

const INTERVAL_MS = 250;
/** People and programs wait for these. */
const OPERATION_ENDS = new Set(['OperationSucceeded', 'OperationFailed', 'OperationCancelled', 'OperationUndone']);

/**
 * Starts a round of the read models at once, but at most one per INTERVAL_MS unless an operation has ended. A round takes some fifty statements,
 * however few facts it applies. After every step, they would slow the operation down.
 */
export class Pace {
  private pause: NodeJS.Timeout | undefined;
  private isOwed = false;

  constructor(private readonly startRound: () => void) {}

  request(facts: readonly Pick<RecordedFact, 'type'>[]): void {
    if (this.pause === undefined || facts.some(({ type }) => OPERATION_ENDS.has(type))) this.start();
    else this.isOwed = true;
  }

  private start(): void {
    clearTimeout(this.pause);
    this.isOwed = false;
    this.pause = setTimeout(() => {
      this.pause = undefined;
      if (this.isOwed) this.start();
    }, INTERVAL_MS).unref();
    this.startRound();
  }
}
