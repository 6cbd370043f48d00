import { KEEPER, operationStream, type EventStore, type ExistingCluster } from '@holdfast/domain';

/** The request that the work has given way to is accepted in this time, and so is the next one of a script. */
const PAUSE_MS = 10_000;
/** Otherwise a script that requests operations more often than a backup takes would prevent the first backup for ever. */
const GIVING_WAY_MS_MAX = 30 * 60_000;

/** Follows the backup or proof that a keeper has begun last, to tell whether it has given way to a user's request. */
export class LastWork {
  /** Whether the last work that has ended gave way. It is then no failure, and is begun again soon. */
  wasInterrupted = false;
  private running: { readonly key: string; readonly operationId: string } | undefined;
  private pausedAtMs = -Infinity;
  /** When work first gave way since any ended by itself. */
  private givingWaySinceMs: number | undefined;

  constructor(private readonly store: Pick<EventStore, 'readStream'>) {}

  get isPausing(): boolean {
    return performance.now() - this.pausedAtMs < PAUSE_MS;
  }

  /** Whether work has given way again and again for so long that it must now run beside other operations. */
  get isStarved(): boolean {
    return this.pausedAtMs - (this.givingWaySinceMs ?? Infinity) >= GIVING_WAY_MS_MAX;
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
    this.givingWaySinceMs = this.wasInterrupted ? (this.givingWaySinceMs ?? performance.now()) : undefined;
    if (!this.wasInterrupted) return undefined;
    this.pausedAtMs = performance.now();
    return running.key;
  }
}
