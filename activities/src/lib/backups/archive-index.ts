import { RepositoryFailed, type Backup, type ListPage, type LogArchiving, type LogRun, type NameRange } from '@holdfast/domain';
import { ArchivedLog, inEra } from './archived-log.js';

export type ArchiveDriver = Pick<LogArchiving, 'restorableUntil' | 'obsolete' | 'condense'>;

export interface ArchiveLimits {
  /** An archive that fits the first page is always listed whole. */
  readonly firstPage: number;
  readonly page: number;
  /** For names that are in no run. A repository's answers are not trusted. */
  readonly charactersMax: number;
}

const LIMITS: ArchiveLimits = { firstPage: 1000, page: 50_000, charactersMax: 100 * 2 ** 20 };
/** A page is parsed in batches, since a parsed name takes several times the memory. */
const BATCH_NAMES_MIN = 4000;
const BATCH_NAMES_PER_RUN = 50;
const RUNS_MAX = 100_000;
/** How many expiring runs are listed again at one check. */
const REOPENED_MAX = 2;

export interface ArchiveCheck {
  readonly listPage: ListPage;
  /** Returns the backups whose log must stay; none if nothing may expire. */
  readonly kept: () => Promise<readonly Backup[]>;
  /** Runs a listing that exceeds its first page. */
  readonly inTurn: <T>(work: () => Promise<T>) => Promise<T>;
}

export interface CheckedArchive {
  readonly log: ArchivedLog;
  readonly isEmpty: boolean;
  /** To be removed. After a large expiry, later checks return the rest. */
  readonly obsolete: readonly string[];
}

/** By era. The names are as drivers see them. */
type Runs = ReadonlyMap<number, readonly LogRun[]>;

/**
 * Follows the archived log of one repository. It remembers runs instead of names and lists only what lies outside them,
 * so a check costs what is new or expiring. It does not notice that an object inside a run was deleted: see `forget`.
 */
export class ArchiveIndex {
  private runs: Runs = new Map();
  /** Whether the present listing has skipped or absorbed a run that was dropped since. */
  private isIncomplete = false;
  /** How many names the last check has left outside the runs, and not found obsolete. */
  private looseCount = 0;

  constructor(
    private readonly driver: ArchiveDriver,
    private readonly limits: ArchiveLimits = LIMITS,
  ) {}

  /** Makes the next check list everything. */
  forget(): void {
    this.runs = new Map();
  }

  /** Makes the next check list the runs that held these objects. */
  reopen(removed: readonly string[]): void {
    const ranges = this.ranges();
    const starts = new Set(removed.map((name) => rangeWith(name, ranges)?.from));
    this.keepOnly((run, era) => !starts.has(inEra(run.from, era)));
  }

  /** Throws RepositoryFailed. */
  async check(check: ArchiveCheck): Promise<CheckedArchive> {
    this.isIncomplete = false;
    let listed = await this.list(check, []);
    // A new timeline can make runs useless: see `LogArchiving.condense`.
    if (this.runs.size > 0) this.dropUseless(this.condensed(listed));
    if (this.isIncomplete) listed = await this.list(check, listed);
    const backups = await check.kept();
    const obsolete = new ArchivedLog(this.driver, listed).obsolete(backups);
    const isSmall = this.runs.size === 0 && listed.length < this.limits.firstPage;
    if (!isSmall) listed = this.absorb(listed, new Set(obsolete));
    this.looseCount = listed.length - obsolete.length;
    const log = new ArchivedLog(this.driver, [...this.namesOfRuns(({ summary }) => summary), ...listed]);
    const isEmpty = this.runs.size === 0 && listed.length === 0;
    this.reopenExpiring(backups, listed);
    return { log, isEmpty, obsolete };
  }

  /** Returns the names that are in no run, with those that an earlier listing has found. */
  private async list(check: ArchiveCheck, earlier: readonly string[]): Promise<string[]> {
    const limit = this.limits.firstPage;
    // A full page is dropped and listed again, since every cluster of a worker may be waiting for its turn.
    const few = await check.listPage('log/', { skip: this.ranges(), limit }).then((page) => (page.length < limit ? page : undefined));
    return few === undefined ? check.inTurn(() => this.listMany(check, earlier)) : [...new Set([...earlier, ...few])];
  }

  private async listMany({ listPage, kept }: ArchiveCheck, earlier: readonly string[]): Promise<string[]> {
    const [skip, limit] = [this.ranges(), this.limits.page];
    // These may be in runs by the time they are listed again.
    const known = new Set(earlier);
    let [loose, absorbAt] = [new Set(earlier), this.batchBeside(this.looseCount)];
    let page: readonly string[] = [];
    do {
      const after = page.at(-1);
      page = await listPage('log/', { after, skip, limit });
      if (after !== undefined && page.length >= limit && (page.at(-1) ?? '') <= after) {
        throw new RepositoryFailed('repository-refused', 'The listing of the folder log/ does not advance. Remove the objects that Holdfast did not write.');
      }
      const backups = await kept();
      for (const name of page) {
        if (loose.size >= absorbAt) {
          const names = [...loose];
          // One page of obsolete names stays outside the runs, so that expiry always advances.
          const obsolete = new ArchivedLog(this.driver, names).obsolete(backups).slice(0, limit);
          loose = new Set(this.absorb(names, new Set(obsolete)));
          absorbAt = this.batchBeside(loose.size);
        }
        if (!known.has(name)) loose.add(name);
      }
      this.refuseTooMuch(loose);
    } while (page.length >= limit);
    return [...loose];
  }

  /** Each batch parses the runs and the names outside them again, so its size grows with both. */
  private batchBeside(looseCount: number): number {
    const forRuns = Math.max(BATCH_NAMES_MIN, BATCH_NAMES_PER_RUN * this.ranges().length);
    return Math.max(2 * looseCount, Math.min(forRuns, this.limits.page));
  }

  private refuseTooMuch(names: ReadonlySet<string>): void {
    let characters = 0;
    for (const name of names) characters += name.length;
    if (characters <= this.limits.charactersMax && this.ranges().length <= RUNS_MAX) return;
    this.forget();
    throw new RepositoryFailed('repository-refused', 'The folder log/ has too many objects to be checked. Remove those that Holdfast did not write.');
  }

  /** Adds names to the runs, and returns those that stay outside. */
  private absorb(listed: readonly string[], obsolete: ReadonlySet<string>): string[] {
    const extended = this.condensed(listed.filter((name) => !obsolete.has(name)));
    this.dropUseless(extended);
    this.runs = extended;
    const ranges = this.ranges();
    // Copied, since a substring keeps its whole page in memory.
    return structuredClone(listed.filter((name) => rangeWith(name, ranges) === undefined));
  }

  private condensed(listed: readonly string[]): Runs {
    const log = new ArchivedLog(this.driver, listed);
    const eras = [...new Set([...this.runs.keys(), ...log.eraNumbers])];
    const all = eras.map((era) => [era, structuredClone(this.driver.condense(this.runs.get(era) ?? [], log.namesOf(era)))] as const);
    return new Map(all.filter(([, runs]) => runs.length > 0));
  }

  /** Drops the runs that the extended ones do not contain. */
  private dropUseless(extended: Runs): void {
    const [before, useful] = [this.ranges().length, rangesOf(extended)];
    this.keepOnly((run, era) => (rangeWith(inEra(run.from, era), useful)?.to ?? '') >= inEra(run.to, era));
    this.isIncomplete ||= this.ranges().length < before;
  }

  /** The next check lists their objects, and puts those that are still needed into new runs. */
  private reopenExpiring(backups: readonly Backup[], listed: readonly string[]): void {
    if (this.runs.size === 0) return;
    const oldest = this.namesOfRuns((run) => [run.oldest]);
    const obsolete = new Set(new ArchivedLog(this.driver, [...oldest, ...listed]).obsolete(backups));
    const reopened = oldest.filter((name) => obsolete.has(name)).slice(0, REOPENED_MAX);
    this.keepOnly((run, era) => !reopened.includes(inEra(run.oldest, era)));
  }

  private keepOnly(isKept: (run: LogRun, era: number) => boolean): void {
    const all = [...this.runs].map(([era, runs]) => [era, runs.filter((run) => isKept(run, era))] as const);
    this.runs = new Map(all.filter(([, runs]) => runs.length > 0));
  }

  private namesOfRuns(namesOf: (run: LogRun) => readonly string[]): string[] {
    return [...this.runs].flatMap(([era, runs]) => runs.flatMap(namesOf).map((name) => inEra(name, era)));
  }

  /** Sorted. */
  ranges(): NameRange[] {
    return rangesOf(this.runs);
  }
}

/** Sorted. */
const rangesOf = (all: Runs): NameRange[] =>
  [...all]
    .flatMap(([era, runs]) => runs.map(({ from, to }) => ({ from: inEra(from, era), to: inEra(to, era) })))
    .sort((one, other) => (one.from < other.from ? -1 : 1));

const rangeWith = (name: string, sorted: readonly NameRange[]): NameRange | undefined => {
  let [low, high] = [0, sorted.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((sorted[middle]?.from ?? '') <= name) low = middle + 1;
    else high = middle;
  }
  const range = sorted[low - 1];
  return range !== undefined && name < range.to ? range : undefined;
};
