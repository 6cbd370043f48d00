import { ArchivedLog, ArchiveIndex, Queues, type ArchiveCheck, type ArchiveDriver, type ArchiveLimits, type CheckedArchive } from '@holdfast/activities';
import type { Backup, LogSweep, NameRange } from '@holdfast/domain';

/** Only a whole listing shows that somebody has deleted old objects. */
const WHOLE_INTERVAL_MS = 24 * 3_600_000;
/** A worker that starts reads every archive. Each long listing holds a page in memory. */
const LONG_LISTINGS = new Queues(5 * 60_000, 2);

/** Checks the archived log of one repository, and decides when to list all of it again. */
export class ArchiveWatch {
  private readonly index: ArchiveIndex;
  /** At a random time, so that clusters do not all list at once. */
  private wholeAtMs = performance.now() + WHOLE_INTERVAL_MS * Math.random();
  private doubted: string | undefined;
  /** From the last check that has succeeded. */
  private last: { readonly log?: ArchivedLog; readonly settled: readonly NameRange[] } = { settled: [] };
  private readonly removed: string[] = [];

  constructor(
    private readonly driver: ArchiveDriver,
    limits?: ArchiveLimits,
  ) {
    this.index = new ArchiveIndex(driver, limits);
  }

  /** The log seems to stand still at this time. Its new names may lie inside a run, so the next check lists everything, once. */
  doubt(until: string): void {
    if (until !== this.doubted) this.wholeAtMs = -Infinity;
    this.doubted = until;
  }

  /** @param isLocked expired objects stay for days, so the check treats them like the others, and `sweep` removes them */
  async check({ isLocked, listPage, kept }: Omit<ArchiveCheck, 'inTurn'> & { readonly isLocked: boolean }): Promise<CheckedArchive> {
    if (performance.now() >= this.wholeAtMs) {
      this.index.forget();
      this.wholeAtMs = performance.now() + WHOLE_INTERVAL_MS;
    }
    if (this.removed.length > 0) this.index.reopen(this.removed.splice(0));
    const checked = await this.index.check({ listPage, kept: isLocked ? () => Promise.resolve([]) : kept, inTurn: (work) => LONG_LISTINGS.run('all', work) });
    this.last = { ...(isLocked && { log: checked.log }), settled: this.index.ranges() };
    return checked;
  }

  /** The ranges that had no gap at the last check. */
  get settled(): readonly NameRange[] {
    return this.last.settled;
  }

  /** For one round of object lock. @param kept the backups whose log must stay; none if nothing may expire */
  sweep(kept: readonly Backup[]): LogSweep {
    const { log, settled } = this.last;
    // Drivers call a name obsolete only because of other names, such as promotions and newer segments. These stand for the rest of the archive.
    let others: string[] | undefined;
    const expiredAmong = (names: readonly string[]): string[] => {
      others ??= log?.needed(kept) ?? [];
      const asked = new Set(names);
      return new ArchivedLog(this.driver, [...new Set([...names, ...others])]).obsolete(kept).filter((name) => asked.has(name));
    };
    return { settled, expiredAmong, onRemoved: (name) => void this.removed.push(name) };
  }
}
