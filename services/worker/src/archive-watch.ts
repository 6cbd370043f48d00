import { ArchiveIndex, type ArchiveCheck, type ArchiveDriver, type CheckedArchive } from '@holdfast/activities';
import { Turns } from './turns.js';

/** Only a whole listing shows that somebody has deleted old objects. */
const WHOLE_INTERVAL_MS = 24 * 3_600_000;
/** A worker that starts reads every archive. Each long listing holds a page in memory. */
const LONG_LISTINGS = new Turns(2, 5 * 60_000);

/** Checks the archived log of one repository, and decides when to list all of it again. */
export class ArchiveWatch {
  private readonly index: ArchiveIndex;
  /** At a random time, so that clusters do not all list at once. */
  private wholeAtMs = performance.now() + WHOLE_INTERVAL_MS * Math.random();
  private doubted: string | undefined;

  constructor(driver: ArchiveDriver) {
    this.index = new ArchiveIndex(driver);
  }

  /** The log seems to stand still at this time. Its new names may lie inside a run, so the next check lists everything, once. */
  doubt(until: string): void {
    if (until !== this.doubted) this.wholeAtMs = -Infinity;
    this.doubted = until;
  }

  check(check: Omit<ArchiveCheck, 'inTurn'>): Promise<CheckedArchive> {
    if (performance.now() >= this.wholeAtMs) {
      this.index.forget();
      this.wholeAtMs = performance.now() + WHOLE_INTERVAL_MS;
    }
    return this.index.check({ ...check, inTurn: (work) => LONG_LISTINGS.take(work) });
  }
}
