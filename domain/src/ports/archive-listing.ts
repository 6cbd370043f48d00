/** The names from `from` up to, but not including, `to`. */
export interface NameRange {
  readonly from: string;
  readonly to: string;
}

export interface PageRequest {
  /** Names with a smaller or equal value are left out. */
  readonly after?: string | undefined;
  /** May overlap, and be in any order. */
  readonly skip: readonly NameRange[];
  readonly limit: number;
}

/** Returns the first names with the prefix, sorted. Fewer than `limit` means that there are no more. Throws RepositoryFailed. */
export type ListPage = (prefix: string, request: PageRequest) => Promise<readonly string[]>;

/** A part of the archived log that has no gap and will not grow, so its range of names need not be listed again. */
export interface LogRun extends NameRange {
  /** The object that expires first. */
  readonly oldest: string;
  /** How many segments it has. */
  readonly segments: number;
  /** Names that stand for all of its objects in `restorableUntil`. */
  readonly summary: readonly string[];
}

/** Makes `protect` continue its sweeps of the log. They also remove what has expired, once its lock has ended. */
export interface LogSweep {
  /** The ranges of the log's runs, sorted. New objects appear outside them. */
  readonly settled: readonly NameRange[];
  /** Returns those of the names that no backup needs. */
  readonly expiredAmong: (names: readonly string[]) => readonly string[];
  readonly onRemoved: (name: string) => void;
}

/** Makes `protect` only bring back the objects that this call of `listPage` should return. */
export interface LogPage {
  readonly prefix: string;
  readonly request: PageRequest;
}

export type LogScope = LogSweep | LogPage;
