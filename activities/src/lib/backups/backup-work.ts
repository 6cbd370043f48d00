// What the attempts at one backup, restore or proof share: their choices, their finished parts, and their failures.
import { randomUUID } from 'node:crypto';
import type { BackupProgressNote } from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';
import { ApplicationFailure } from '@temporalio/common';
import pLimit from 'p-limit';
import type { BackupAccess } from './backup-access.js';
import { ATTEMPTS_MAX } from './backup-checks.js';
import { toApplicationFailure } from '../calls/failures.js';

/** An unreachable node is waited for as long as its work has run, since starting again costs that much, but no longer than this. */
const PATIENCE_MS_MAX = 15 * 60_000;
/** An attempt that lasts longer has reached its node. */
const CONNECTING_MS_MAX = 2 * 60_000;
const LOST_CONTACT: readonly unknown[] = ['machine-unreachable', 'node-not-answering'];

export class BackupWork {
  private hasFailedOnNode = false;
  private readonly inTurn = pLimit(1);

  private constructor(
    private readonly access: BackupAccess,
    private readonly slot: `work ${string}`,
    private note: BackupProgressNote,
  ) {}

  /**
   * Runs an attempt, and gives up at the third failure. A stopped worker, a lost heartbeat and a short loss of contact are no failures.
   *
   * @param subject the node that is restored, or BACKUPS
   */
  static async attempt<R>(
    access: BackupAccess,
    { operationId, step }: StepContext,
    subject: string,
    attempt: (work: BackupWork) => Promise<R>,
    beforeGivingUp?: (failure: ApplicationFailure) => Promise<unknown>,
  ): Promise<R> {
    const [slot, id, began] = [`work ${subject}`, `${operationId} ${step}`, performance.now()] as const;
    const stored = (await access.reading())[slot];
    const work = new BackupWork(access, slot, stored?.id === id ? stored : { id, failures: 0 });
    try {
      return await attempt(work);
    } catch (error) {
      await access.cleanUpLaterIfOvertaken();
      const failure = toApplicationFailure(error);
      if (Context.current().cancellationSignal.aborted || failure.type === 'event-store-unavailable' || failure.type === 'backup-superseded') throw error;
      if (failure.nonRetryable !== true && (await work.mayGoOn(failure, performance.now() - began))) throw error;
      await beforeGivingUp?.(failure);
      // An operator's retry starts afresh.
      if (failure.type !== 'stale-fencing-token' && failure.type !== 'lock-not-held') await work.save({ id, failures: 0 });
      throw ApplicationFailure.nonRetryable(failure.message, failure.type, ...(failure.details ?? []));
    }
  }

  get failures(): number {
    return this.note.failures;
  }

  get elapsedMs(): number {
    return this.note.run ? this.access.ports.clock.now().getTime() - Date.parse(this.note.run.startedAt) : 0;
  }

  /** Continues the earlier attempts' work, unless that has failed or had another basis. Returns the key for its jobs. */
  async begin(basis = ''): Promise<{ key: string; startedAt: string }> {
    if (this.note.run?.basis === basis) return this.note.run;
    const run = { basis, key: randomUUID(), startedAt: this.access.ports.clock.now().toISOString(), results: {} };
    await this.save({ id: this.note.id, failures: this.failures, run });
    return run;
  }

  /** Does the work unless an earlier attempt has. Its result must be small, and survive JSON. */
  async once<T>(label: string, work: () => Promise<T>): Promise<T> {
    const known = this.note.run?.results[label];
    if (known !== undefined) return known.value as T;
    const value = await work();
    const { run } = this.note;
    if (run) await this.save({ ...this.note, run: { ...run, results: { ...run.results, [label]: { value } } } });
    return value;
  }

  /** For a call of the driver. If the repository fails there, a transfer is lost. Elsewhere only the control plane has failed to reach it. */
  async onNode<T>(work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      this.hasFailedOnNode = true;
      throw error;
    }
  }

  private async mayGoOn({ type }: ApplicationFailure, attemptMs: number): Promise<boolean> {
    const { id, failures, run } = this.note;
    if (run && (LOST_CONTACT.includes(type) || (type === 'repository-unreachable' && !this.hasFailedOnNode))) {
      const cutOffAfterMs = attemptMs > CONNECTING_MS_MAX ? this.elapsedMs : (run.cutOffAfterMs ?? this.elapsedMs);
      const waitedMs = this.elapsedMs - cutOffAfterMs;
      if (waitedMs < Math.min(cutOffAfterMs, PATIENCE_MS_MAX)) {
        await this.save({ id, failures, run: { ...run, cutOffAfterMs } });
        return true;
      }
    }
    await this.save({ id, failures: failures + 1 });
    return failures + 1 < ATTEMPTS_MAX;
  }

  /** One after the other, since shards finish side by side. */
  private async save(note: BackupProgressNote): Promise<void> {
    this.note = note;
    const reading: Record<`work ${string}`, BackupProgressNote> = { [this.slot]: note };
    await this.inTurn(() => this.access.note(reading));
  }
}

/** Backups and proofs of a cluster run one at a time. */
export const BACKUPS = 'backups';
