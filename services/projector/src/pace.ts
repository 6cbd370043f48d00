import type { RecordedFact } from '@holdfast/domain';

const INTERVAL_MS = 500;

type Fact = Pick<RecordedFact, 'type' | 'meta'>;

/** What a step records on its way. Nobody waits for that, unlike for the outcome of a request or a change of an operation's status. */
const isProgress = ({ type, meta }: Fact): boolean => type.startsWith('Step') || (meta.step !== undefined && !type.startsWith('Operat'));

/**
 * Starts a round of the read models at once, but for the progress of steps at most one per INTERVAL_MS. A round takes some thirty statements,
 * however few facts it applies. After every step, they would slow the operation down.
 */
export class Pace {
  private pause: NodeJS.Timeout | undefined;
  private isOwed = false;

  constructor(private readonly startRound: () => void) {}

  request(facts: readonly Fact[]): void {
    if (this.pause === undefined || !facts.every(isProgress)) this.start();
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
