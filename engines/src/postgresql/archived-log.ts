/**
 * Parses the names of archived objects. The shipper in archiving.ts writes them under `log/SYSTEM/`:
 *
 * - `FILE-START-NODE-TIME.wal` is the WAL segment FILE.
 * - `FILE-START-NODE-TIME.mark` has only its name, and lets time advance while nothing is written.
 * - `TIMELINE-START-PARENT-PARENTSTART-NODE-TIME.history` is a timeline's history file; TIME is that of the promotion.
 *
 * `log/run/SYSTEM/FILE-START-NODE-TIME.COUNT` is never stored. It stands for COUNT segments from FILE on, with the last one's NODE and TIME.
 *
 * Every commit that was acknowledged before TIME lies in FILE or before it. TIME is in milliseconds since 1970, and 0 where NODE has shipped
 * what an earlier primary wrote. START is the LSN at which the timeline began: replicas that are promoted independently choose the same number.
 */
import type { ServerBackup } from '@holdfast/domain';
import { parseLsn } from './log-position.js';

/** initdb's default, which Holdfast never changes. */
export const SEGMENT_BYTES = 16 * 1024 ** 2;
const SEGMENTS_PER_LOG_ID = 2 ** 32 / SEGMENT_BYTES;
const SEGMENT_NAME = /^log\/(\d+)\/([0-9A-F]{8})([0-9A-F]{8})(000000[0-9A-F]{2})-([0-9A-F]{16})-(\w+)-(\d{1,13})\.(wal|mark)$/;
const RUN_NAME = /^log\/run\/(\d+)\/([0-9A-F]{8})([0-9A-F]{8})(000000[0-9A-F]{2})-([0-9A-F]{16})-(\w+)-(\d{1,13})\.([1-9]\d{0,3})$/;
const HISTORY_NAME = /^log\/(\d+)\/([0-9A-F]{8})-([0-9A-F]{16})-([0-9A-F]{8})-([0-9A-F]{16})-(\w+)-(\d{1,13})\.history$/;

/** `timeline`, which began at `timelineStart`, is that of the backup's end. */
export type BackupDetails = Readonly<Record<'system' | 'major' | 'timeline' | 'timelineStart' | 'startLsn' | 'endLsn' | 'preparedTransactions' | 'locksPerTransaction', string>>;
export const detailsOf = (backup: ServerBackup): BackupDetails => backup.details;

export interface ArchivedFile {
  readonly name: string;
  /** Its name in pg_wal. */
  readonly file: string;
}

/** How a backup is rolled forward. */
export interface Replay {
  readonly untilMs: number;
  readonly timeline: number;
  /** Without a gap, from the one in which the backup ends. */
  readonly segments: readonly (ArchivedFile & Pick<Entry, 'timeMs'>)[];
  readonly histories: readonly ArchivedFile[];
  /** The objects whose names establish `untilMs`, each with the time up to which it confirms that `segments` are complete. */
  readonly witnesses: readonly Pick<Entry, 'name' | 'timeMs'>[];
}

export interface Entry extends ArchivedFile {
  readonly node: string;
  readonly timeMs: number;
}

export interface Branch {
  readonly system: string;
  readonly timeline: number;
  readonly start: bigint;
  /** By segment number. */
  readonly segments: Map<number, Entry[]>;
  readonly marks: Map<number, Entry[]>;
  /** By the number of the first segment. `end` is the number after the last. */
  readonly runs: Map<number, Entry & { readonly end: number }>;
  /** Newest first. */
  readonly histories: Entry[];
  readonly children: Set<Branch>;
}

export const restorableUntil = (backup: ServerBackup, archived: readonly string[]): string => {
  const { untilMs } = findReplay(backup, archived, Infinity);
  return untilMs > Date.parse(backup.consistentAt) ? new Date(untilMs).toISOString() : backup.consistentAt;
};

/**
 * Follows the node that was the primary at that time if its archive reaches that far, even if a failover has since discarded its last commits.
 * Otherwise follows its successors. The caller checks `untilMs`.
 */
export const planReplay = (backup: ServerBackup, archived: readonly string[], atMs: number): Replay => {
  const asItWas = findReplay(backup, archived, atMs);
  return asItWas.untilMs >= atMs ? asItWas : findReplay(backup, archived, Infinity);
};

/** Segments from before all backups, and marks that a newer one replaces. History files are tiny and stay. */
export const obsolete = (backups: readonly ServerBackup[], archived: readonly string[]): string[] =>
  [...parse(archived).values()].flatMap(({ system, segments, marks }) => {
    const own = backups.filter((backup) => detailsOf(backup).system === system);
    if (own.length === 0) return [];
    const first = Math.min(...own.map((backup) => segmentOf(parseLsn(detailsOf(backup).startLsn))));
    // After a failover to a replica that was behind, new segments have old numbers.
    const oldestMs = Math.min(...own.map(({ consistentAt }) => Date.parse(consistentAt)));
    const names: string[] = [];
    const addBefore = (limitMs: number, entries: readonly Entry[]): void => {
      for (const { name, timeMs } of entries) if (timeMs < limitMs) names.push(name);
    };
    for (const [number, entries] of segments) if (number < first) addBefore(oldestMs, entries);
    for (const entries of marks.values()) addBefore(Math.max(latest(entries), oldestMs), entries);
    return names;
  });

/** The latest time in any name of this database system, whatever gaps lie before it; 0 without one. */
export const newestArchivedMs = (system: string, archived: readonly string[]): number =>
  latest([...parse(archived).values()].flatMap((branch) => (branch.system === system ? [...branch.segments.values(), ...branch.marks.values()].flat() : [])));

const findReplay = (backup: ServerBackup, archived: readonly string[], promotedBeforeMs: number): Replay => {
  const details = detailsOf(backup);
  const [end, consistentMs] = [parseLsn(details.endLsn), Date.parse(backup.consistentAt)];
  const root = parse(archived).get(keyOf(details.system, Number(details.timeline), parseLsn(details.timelineStart)));
  const path = root === undefined || isOfFormerTwin(root, consistentMs) ? [] : newestPath(root, end, promotedBeforeMs);
  const primaries = new Set(path.map(({ histories }) => histories[0]?.node));
  const segments: Entry[] = [];
  const witnesses: Entry[] = [];
  let [next, timeline, segmentMs, markMs, marked] = [segmentOf(end), Number(details.timeline), 0, 0, -1];
  for (const [at, branch] of path.entries()) {
    const child = path[at + 1];
    // The segment in which a timeline begins also holds the end of its parent.
    const limit = child ? segmentOf(child.start) : Infinity;
    // A former primary that still runs knows nothing of its successor's commits.
    const limitMs = (child && promotedMs(child)) || Infinity;
    const isShared = hasTwins(branch);
    const own = (entries: Entry[] = []): Entry[] => (isShared ? entries.filter(({ node }) => primaries.has(node)) : entries);
    const note = (entries: Entry[]): void => entries.forEach((entry) => witnesses.push(entry.timeMs > limitMs ? { ...entry, timeMs: limitMs } : entry));
    for (; next < limit; next++) {
      const run = branch.segments.has(next) ? undefined : runWith(branch, next);
      const entries = own(run ? [run] : branch.segments.get(next));
      if (entries[0] === undefined || (run && run.end > limit)) break;
      if (run) next = run.end - 1;
      segments.push(entries[0]);
      note(entries);
      timeline = branch.timeline;
      segmentMs = Math.min(latest(entries), limitMs) || segmentMs;
    }
    // The last time counts, not the highest: a clock may have been wrong for a while.
    for (const [number, entries] of branch.marks) {
      if (number < next) note(own(entries));
      if (number < next && number > marked) [marked, markMs] = [number, Math.min(latest(own(entries)), limitMs) || markMs];
    }
    if (next < limit) break;
  }
  return { untilMs: Math.max(consistentMs, segmentMs, markMs), timeline, segments, witnesses, histories: path.slice(1).flatMap(({ histories }) => histories.slice(0, 1)) };
};

const runWith = ({ runs }: Branch, segment: number): (Entry & { readonly end: number }) | undefined =>
  runs.get(segment) ?? [...runs].find(([first, { end }]) => first < segment && segment < end)?.[1];

/** From a branch to its most recently promoted descendant, among those that contain the log up to `from`. Visits each branch once. */
const newestPath = (root: Branch, from: bigint, promotedBeforeMs: number): Branch[] => {
  const childrenOf = (branch: Branch): Branch[] =>
    [...branch.children].filter(
      (child) => child.start >= (branch === root ? from : branch.start) && promotedMs(child) <= promotedBeforeMs && !isOfFormerTwin(branch, promotedMs(child)),
    );
  const reached = new Set([root]);
  for (const branch of reached) for (const child of childrenOf(branch)) reached.add(child);
  const ways = new Map<Branch | undefined, { readonly next: Branch | undefined; readonly newestMs: number }>();
  const newestMs = (branch: Branch | undefined): number => ways.get(branch)?.newestMs ?? 0;
  // A child has a higher timeline than its parents.
  for (const branch of [...reached].sort((one, other) => other.timeline - one.timeline)) {
    const [next] = childrenOf(branch).sort((one, other) => newestMs(other) - newestMs(one));
    ways.set(branch, { next, newestMs: Math.max(promotedMs(branch), newestMs(next)) });
  }
  const path: Branch[] = [];
  for (let branch: Branch | undefined = root; branch !== undefined; branch = ways.get(branch)?.next) path.push(branch);
  return path;
};

export const promotedMs = ({ histories }: Branch): number => histories[0]?.timeMs ?? 0;
/** Whether two nodes were promoted at the very same position. Only the later one is followed. */
export const hasTwins = ({ histories }: Branch): boolean => histories.some(({ node, timeMs }) => timeMs > 0 && node !== histories[0]?.node);
const isOfFormerTwin = (branch: Branch, timeMs: number): boolean => hasTwins(branch) && timeMs < promotedMs(branch);
export const latest = (entries: readonly Entry[]): number => entries.reduce((most, { timeMs }) => Math.max(most, timeMs), 0);
export const segmentOf = (lsn: bigint): number => Number(lsn / BigInt(SEGMENT_BYTES));
export const hex = (value: number): string => value.toString(16).toUpperCase().padStart(8, '0');
export const segmentFile = (timeline: number, segment: number): string =>
  hex(timeline) + hex(Math.floor(segment / SEGMENTS_PER_LOG_ID)) + hex(segment % SEGMENTS_PER_LOG_ID);
const keyOf = (system: string, timeline: number, start: bigint): string => `${system} ${timeline} ${start}`;

/** Callers pass the same listing once for each backup. */
const parsed = new WeakMap<readonly string[], Map<string, Branch>>();

export const parse = (archived: readonly string[]): Map<string, Branch> => {
  const known = parsed.get(archived);
  if (known) return known;
  const branches = new Map<string, Branch>();
  let last: { readonly timelineHex: string; readonly startHex: string; readonly branch: Branch } | undefined;
  const branchOf = (system: string, timelineHex: string, startHex: string): Branch => {
    // Nearly every name has the branch of the one before it.
    if (last?.timelineHex === timelineHex && last.startHex === startHex && last.branch.system === system) return last.branch;
    const [timeline, start] = [Number.parseInt(timelineHex, 16), BigInt(`0x${startHex}`)];
    const create = (): Branch => ({ system, timeline, start, segments: new Map(), marks: new Map(), runs: new Map(), histories: [], children: new Set() });
    last = { timelineHex, startHex, branch: ensureIn(branches, keyOf(system, timeline, start), create) };
    return last.branch;
  };
  for (const name of archived) {
    const segment = SEGMENT_NAME.exec(name) ?? RUN_NAME.exec(name);
    const history = segment ? null : HISTORY_NAME.exec(name);
    if (segment) {
      const { 1: system = '', 2: timeline = '', 3: high = '', 4: low = '', 5: start = '', 6: node = '', 7: time, 8: kind } = segment;
      const number = Number.parseInt(high, 16) * SEGMENTS_PER_LOG_ID + Number.parseInt(low, 16);
      const branch = branchOf(system, timeline, start);
      const entry = { name, file: timeline + high + low, node, timeMs: Number(time) };
      if (kind === 'wal' || kind === 'mark') addTo(kind === 'wal' ? branch.segments : branch.marks, number, entry);
      else branch.runs.set(number, { ...entry, end: number + Number(kind) });
    } else if (history) {
      const [, system = '', timeline = '', start = '', parent = '', parentStart = '', node = '', time] = history;
      const branch = branchOf(system, timeline, start);
      branch.histories.push({ name, file: `${timeline}.history`, node, timeMs: Number(time) });
      if (parent < timeline) branchOf(system, parent, parentStart).children.add(branch);
    }
  }
  for (const { histories } of branches.values()) histories.sort((one, other) => other.timeMs - one.timeMs);
  parsed.set(archived, branches);
  return branches;
};

/** Most segments have one entry, and a push to an empty array reserves room for 17. */
const addTo = (bySegment: Map<number, Entry[]>, segment: number, entry: Entry): void => {
  const entries = bySegment.get(segment);
  if (entries === undefined) bySegment.set(segment, [entry]);
  else entries.push(entry);
};

const ensureIn = <K, V>(map: Map<K, V>, key: K, create: () => NoInfer<V>): V => {
  const value = map.get(key) ?? create();
  map.set(key, value);
  return value;
};
