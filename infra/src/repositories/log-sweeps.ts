/**
 * Protects a log of any length in a bucket with object lock, with bounded work in each round and no memory for each object.
 * A short log is handled whole in every round. A long one has three sweeps, each of which continues where it has stopped:
 * - `tail` locks what is new. It skips the runs that its last pass has covered.
 * - `watch` lists everything, and so finds what is hidden or replaced. It checks each new object's lock once, since a node can forge runs.
 * - `renewal` begins once a day. It extends the locks that run short, and removes what has expired and is no longer locked.
 */
import type { LogPage, LogSweep, NameRange, ObjectLock } from '@holdfast/domain';
import { ListingTooLong } from './limits.js';
import { rangeOf } from './name-ranges.js';
import type { Care, Findings, ObjectLocks } from './object-lock.js';
import { FloodOfVersions, type Version, type VersionListing } from './version-listing.js';

const DAY_MS = 86_400_000;
/** An object can appear in listings later than its time says. */
const LATE_MS = 15 * 60_000;
/** In pages: the longest short log, and what one sweep lists and asks about in one round. */
const [SHORT_PAGES, LISTED_PAGES, ASKED_PAGES] = [3, 5, 2];
/** After a restart, new objects may lie in the newest runs. The tail takes an hour of them, and the renewal begins with a day of the busiest log. */
const [TAIL_RUNS, TAIL_MS, CATCH_UP_RUNS] = [2, 3_600_000, 24];
/**
 * A node can add names faster than a sweep lists them, so a longer pass is a problem: an hour, a day and two days of rounds.
 * Three million objects take at most 1,500 rounds. Rounds are counted, and not time, so that a pause or an outage raises no alarm.
 */
const ROUNDS_MAX: Readonly<Record<SweepName, number>> = { tail: 120, watch: 2_880, catchUp: 5_760, renewal: 5_760 };
const UP_TO_BACKUPS: NameRange = { from: '', to: 'base/~~' };

interface Pass {
  readonly begunMs: number;
  /** Those of the log when the pass began. */
  readonly settled: readonly NameRange[];
  readonly fromWriteMs: number | undefined;
  after?: string;
  rounds?: number;
  /** Whether an object was left without its lock. */
  isFlawed?: boolean;
}

type SweepName = 'tail' | 'watch' | 'catchUp' | 'renewal';

/** What lasts from one round to the next. */
export class SweepProgress {
  isLong = false;
  readonly running = new Map<SweepName, Pass>();
  /** The last pass of each sweep that had no flaw. */
  readonly done = new Map<SweepName, Pass>();
}

/** One round. */
export class LogSweeps {
  constructor(
    private readonly listing: VersionListing,
    private readonly locks: ObjectLocks,
    private readonly lockOf: (name: string) => ObjectLock | undefined,
    private readonly findings: Findings,
  ) {}

  /** Handles the first pages, and returns whether they are all. */
  async protectShort(log?: LogSweep): Promise<boolean> {
    const versions: Version[] = [];
    let [cost, isAll] = [0, false];
    for await (const page of this.listing.pages('', { skip: [UP_TO_BACKUPS] })) {
      for (const version of page.versions) versions.push(version);
      isAll = page.isLast;
      if ((cost += page.cost) >= SHORT_PAGES * this.listing.pageSize) break;
    }
    if (isAll) this.forgetAllBut(new Set(versions.map(({ Key }) => Key)));
    if (isAll || log === undefined)
      await this.locks.attend(
        versions,
        this.careOf(log, () => 0),
        this.findings,
      );
    return isAll;
  }

  async uncover({ prefix, request }: LogPage): Promise<void> {
    let count = 0;
    for await (const { versions } of this.listing.pages(prefix, request)) {
      await this.locks.attend(
        versions,
        this.careOf(undefined, () => Infinity),
        this.findings,
      );
      count += new Set(versions.filter(({ ETag }) => ETag !== undefined).map(({ Key }) => Key)).size;
      if (count >= request.limit) return;
    }
  }

  async advance(progress: SweepProgress, log: LogSweep): Promise<void> {
    progress.isLong ||= !(await this.protectShort(log));
    if (!progress.isLong) return;
    const { running, done } = progress;
    const [now, fromWriteMs] = [this.locks.now(), this.lockOf('log/')?.fromWriteMs];
    // The cluster has got its first backup or another support level, or was deleted.
    const isOutdated = (pass: Pass | undefined): boolean => pass === undefined || pass.fromWriteMs !== fromWriteMs;
    if (isOutdated(running.get('renewal'))) running.delete('renewal');
    const run = async (name: SweepName, skip: readonly NameRange[], care: Care): Promise<number | undefined> => {
      const pass = running.get(name) ?? { begunMs: now, settled: log.settled, fromWriteMs };
      running.set(name, pass);
      const before = pass.after;
      const cost = await this.sweep(pass, skip, care).catch((problem: unknown) => void this.findings.problems.push(problem));
      if (cost !== undefined) running.delete(name);
      else if (pass.after !== before) this.countRound(name, pass, log);
      if (cost !== undefined && pass.isFlawed !== true) done.set(name, pass);
      return cost;
    };

    const [tail, fresh] = [done.get('tail'), new Set<string | undefined>()];
    const sinceMs = tail === undefined ? (running.get('tail')?.begunMs ?? now) - TAIL_MS : tail.begunMs - LATE_MS;
    const unlessFresh = ({ Key, LastModified }: Version): number => {
      if (Number(LastModified) < sinceMs) return Infinity;
      fresh.add(Key);
      return 0;
    };
    const covered = tail?.settled.length ? tail.settled : log.settled.slice(0, -TAIL_RUNS);
    await run('tail', covered, this.careOf(log, unlessFresh));

    const isWatchBeginning = !running.has('watch');
    const watchBegunMs = running.get('watch')?.begunMs ?? now;
    const watched = await run('watch', [], this.careOf(log, unlessWrittenBetween(done.get('watch')?.begunMs ?? watchBegunMs, watchBegunMs)));
    if (isWatchBeginning && watched !== undefined && watched < SHORT_PAGES * this.listing.pageSize) progress.isLong = false;

    const renewed = done.get('renewal');
    const care = { ...this.careOf(log, (original) => provenBy(renewed, original)), aheadMs: DAY_MS };
    const isCatchingUp = renewed === undefined && log.settled.length > CATCH_UP_RUNS && !running.has('renewal') && !done.has('catchUp');
    if (isCatchingUp) {
      const isOver = (await run('catchUp', log.settled.slice(0, -CATCH_UP_RUNS), care)) !== undefined;
      // Also after a flaw: the renewal tries those objects again.
      if (isOver) running.set('renewal', { begunMs: now, settled: log.settled, fromWriteMs });
    } else if (running.has('renewal') || isOutdated(renewed) || Math.abs(now - (renewed?.begunMs ?? 0)) >= DAY_MS) await run('renewal', [], care);
    this.forgetAllBut(fresh);
  }

  private countRound(name: SweepName, pass: Pass, { settled }: LogSweep): void {
    const { after = '', rounds = 0 } = pass;
    // After a pause, the tail has any amount of real log before it.
    pass.rounds = name === 'tail' && rangeOf(after, settled) !== undefined ? rounds : rounds + 1;
    if (pass.rounds <= ROUNDS_MAX[name]) return;
    const what = `The ${name} sweep of the log has not ended after ${ROUNDS_MAX[name]} rounds, so objects may lack their locks.`;
    this.findings.problems.push(new ListingTooLong(`${what} Look near ${after.slice(0, 200)} for objects and delete markers that Holdfast did not write.`));
  }

  /** Returns how much it has listed, if the pass has ended. */
  private async sweep(pass: Pass, skip: readonly NameRange[], care: Care): Promise<number | undefined> {
    const { pageSize } = this.listing;
    let [listed, asked] = [0, 0];
    try {
      for await (const { versions, through, cost, isLast } of this.listing.pages('', { after: pass.after, skip: [UP_TO_BACKUPS, ...skip] })) {
        const attended = await this.locks.attend(versions, care, this.findings);
        [listed, asked] = [listed + cost, asked + attended.asked];
        if (!attended.areAllLocked) pass.isFlawed = true;
        if (through === undefined || isLast) continue;
        pass.after = through;
        if (listed >= LISTED_PAGES * pageSize || asked >= ASKED_PAGES * pageSize) return undefined;
      }
    } catch (problem) {
      if (problem instanceof FloodOfVersions) pass.after = problem.objectName;
      throw problem;
    }
    return listed;
  }

  private careOf(log: LogSweep | undefined, lockedUntil: Care['lockedUntil']): Care {
    const nameOf = (key: string): string => this.listing.nameOf(key);
    return {
      lockedUntil,
      lockOf: (key) => this.lockOf(nameOf(key)),
      expiredAmong: (keys) => {
        const expired = new Set(keys.length === 0 ? [] : log?.expiredAmong(keys.map(nameOf)));
        return keys.filter((key) => expired.has(nameOf(key)));
      },
      onRemoved: (key) => log?.onRemoved(nameOf(key)),
    };
  }

  private forgetAllBut(keys: ReadonlySet<string | undefined>): void {
    this.locks.forget((key) => !keys.has(key) && !this.listing.nameOf(key).startsWith('base/'));
  }
}

/** Takes all objects as locked, but for those that have become certain to be listed between the beginnings of two passes. */
const unlessWrittenBetween =
  (fromMs: number, toMs: number): Care['lockedUntil'] =>
  ({ LastModified }) =>
    Number(LastModified) >= fromMs - LATE_MS && Number(LastModified) < toMs - LATE_MS ? 0 : Infinity;

/** Until when a completed pass shows the object to be locked, if it is still kept. */
const provenBy = (pass: Pass | undefined, { LastModified }: Version): number =>
  pass?.fromWriteMs !== undefined && Number(LastModified) < pass.begunMs - LATE_MS ? Number(LastModified) + pass.fromWriteMs : 0;
