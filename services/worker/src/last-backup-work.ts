import { KEEPER, operationStream, type EventStore, type ExistingCluster } from '@holdfast/domain';

/** The request that the work has given way to is accepted in this time, and so is the next one of a script. */
const PAUSE_MS = 10_000;

/** Follows the backup or proof that a keeper has begun last, to tell whether it has given way to a user's request. */
export class LastWork {
  /** Whether the last work that has ended gave way. It is then no failure, and is begun again soon. */
  wasInterrupted = false;
  private running: { readonly key: string; readonly operationId: string } | undefined;
  private pausedAtMs = -Infinity;

  constructor(private readonly store: Pick<EventStore, 'readStream'>) {}

  get isPausing(): boolean {
    return performance.now() - this.pausedAtMs < PAUSE_MS;
  }

  begun(key: string, operationId: string): void {
    this.running = { key, operationId };
  }

  /** Looks at the work once it has ended. Returns its key if it gave way. */
  async settle({ backupWork }: ExistingCluster): Promise<string | undefined> {
    const { running } = this;
    if (running === undefined || running.operationId === backupWork?.operationId) return undefined;
    const journal = await this.store.readStream(operationStream(running.operationId));
    this.running = undefined;
    this.wasInterrupted = journal.some(({ type, meta }) => type === 'OperatorAnswered' && meta.actor === KEEPER);
    if (!this.wasInterrupted) return undefined;
    this.pausedAtMs = performance.now();
    return running.key;
  }
}
