import type { OperationJournal } from '@holdfast/domain';

/** A running activity sends a heartbeat every two seconds. */
const STALLED_MS = 8_000;
/** A failing step or undo pauses for up to 15 seconds between its attempts. */
const STALLED_BETWEEN_ATTEMPTS_MS = 20_000;
/** Counted too, so that a pause of this process is not taken for a stall. */
const LOOKS_MIN = 4;

/** Notices that Temporal answers, but no longer advances the workflow of a cluster's operation. */
export class StalledRuns {
  private readonly seen = new Map<string, { readonly progress: string; readonly sinceMs: number; looks: number }>();

  /**
   * @param progress changes with every event and heartbeat of the workflow
   * @param blocksFailover even a pause between two attempts is too long then
   */
  isStalled(clusterId: string, progress: string, { stuck, undoing, steps }: OperationJournal, blocksFailover: boolean): boolean {
    const before = this.seen.get(clusterId);
    // A stuck operation waits for a person, who can answer only in Temporal.
    const seen = before?.progress === progress && stuck === undefined ? before : { progress, sinceMs: performance.now(), looks: 0 };
    this.seen.set(clusterId, seen);
    seen.looks += 1;
    const mayPause = !blocksFailover && (undoing || steps.at(-1)?.problem !== undefined);
    return seen.looks >= LOOKS_MIN && performance.now() - seen.sinceMs >= (mayPause ? STALLED_BETWEEN_ATTEMPTS_MS : STALLED_MS);
  }

  forget(clusterId: string): void {
    this.seen.delete(clusterId);
  }
}
