// Parses the names of archived binary logs (docs/explanation/backups.md).
//
// A position is the number of transactions since the cluster began. All servers log them in the same order, so positions hold across servers.
// A timeline is the history of one primary, named by the time of its promotion. It shares its parent's transactions up to the position `fork`;
// what the parent has logged after that was lost in a failover.
//
// A group has one timeline for each of its histories, without promotions. Any member adds to it, so its segments may overlap.
// A segment's time is then only a time before which the log up to `to` has every commit. See "Archiving the log of a group" in ../README.md.
import type { ServerBackup } from '@holdfast/domain';

/** `log/binlog-TIMELINE-TIME-FROM-TO`: the transactions after `from` up to `to`, which was the last one at `timeMs`. An idle server stores empty segments. */
export interface Segment {
  readonly name: string;
  readonly timeline: number;
  readonly timeMs: number;
  readonly from: number;
  readonly to: number;
}

interface Archive {
  /** Ordered by timeline, then by position. */
  readonly segments: readonly Segment[];
  /** From `log/promotion-TIMELINE-PARENT-FORK`. */
  readonly promotions: ReadonlyMap<number, { readonly parent: number; readonly fork: number }>;
}

/** A segment, and the position up to which it is replayed. */
export interface ReplayStep {
  readonly segment: Segment;
  readonly until: number;
}

/** A group's timeline is this plus the first 32 bits of the UUID of its history. No promotion has such a time. */
export const FIRST_GROUP_TIMELINE = 9e12;
export const isOfGroup = (timeline: number): boolean => timeline >= FIRST_GROUP_TIMELINE;

/** The position of a MySQL GTID set (`uuid:1-5:7,…`) or of a MariaDB GTID position (`0-1-5`). */
export const countTransactions = (gtids: string): number =>
  gtids.split(',').flatMap((entry) => {
    if (!entry.includes(':')) return Number(entry.split('-')[2] ?? 0);
    return [...entry.matchAll(/:(\d+)(?:-(\d+))?/g)].map(([, first, last = first]) => Number(last) - Number(first) + 1);
  }).reduce((sum, count) => sum + count, 0);

/** How many ranges are missing inside a MySQL GTID set, or at its beginning. */
export const countHoles = (gtids: string): number => [...gtids.matchAll(/:(\d+)/g)].filter(([, first]) => first !== '1').length;

/** Callers pass the same listing once for each backup. */
const parsed = new WeakMap<readonly string[], Archive>();

export const parseArchive = (names: readonly string[]): Archive => {
  const archive = parsed.get(names) ?? parse(names);
  parsed.set(names, archive);
  return archive;
};

/** Names with a time of more than 13 digits are ignored: it may be no valid date. */
const parse = (names: readonly string[]): Archive => {
  const matching = (pattern: RegExp): (readonly [string, ...number[]])[] => names.filter((name) => pattern.test(name)).map((name) => [name, ...name.split('-').slice(1).map(Number)]);
  return {
    segments: matching(/^log\/binlog(-\d{1,13}){2}(-\d+){2}$/)
      .map(([name, timeline = 0, timeMs = 0, from = 0, to = 0]) => ({ name, timeline, timeMs, from, to }))
      .sort((one, other) => one.timeline - other.timeline || one.to - other.to || one.from - other.from || one.timeMs - other.timeMs),
    promotions: new Map(matching(/^log\/promotion(-\d+){3}$/).map(([, timeline = 0, parent = 0, fork = 0]) => [timeline, { parent, fork }])),
  };
};

/** A backup's exact position is only known when it is restored. It lies between `from` and `to`. */
const placeOf = ({ details, consistentAt }: ServerBackup): Omit<Segment, 'name'> => ({ timeline: Number(details['timeline']), from: Number(details['from']), to: Number(details['to']), timeMs: Date.parse(consistentAt) });

/** For a timeline and each of its ancestors, the position up to which they agree. */
const ancestryOf = ({ promotions }: Archive, timeline: number): ReadonlyMap<number, number> => {
  const limits = new Map([[timeline, Infinity]]);
  let limit = Infinity;
  for (let step = promotions.get(timeline); step !== undefined && !limits.has(step.parent); step = promotions.get(step.parent)) {
    limit = Math.min(limit, step.fork);
    limits.set(step.parent, limit);
  }
  return limits;
};

/** Follows the log from the backup into one timeline, until a gap or until `goalMs` is reached. */
const follow = (archive: Archive, backup: ServerBackup, timeline: number, goalMs: number): { steps: ReplayStep[]; reachedMs: number; witness?: string } => {
  const start = placeOf(backup);
  const limits = ancestryOf(archive, timeline);
  const steps: ReplayStep[] = [];
  let [position, reachedMs] = [start.from, -Infinity];
  if ((limits.get(start.timeline) ?? -1) < start.to) return { steps, reachedMs };
  // A primary that was cut off may go on archiving after it was replaced.
  const replacedMs = Math.min(...[...archive.promotions.keys()].filter((other) => other > timeline));
  const first = Math.max(start.to, archive.promotions.get(timeline)?.fork ?? 0);
  for (const segment of archive.segments) {
    const limit = limits.get(segment.timeline);
    if (limit === undefined || segment.from > position) continue;
    const until = Math.min(segment.to, limit);
    // Two members of a group may have stored as many transactions, but not the same.
    if (until > (isOfGroup(timeline) ? Math.max(start.from, segment.from) : position)) steps.push({ segment, until });
    position = Math.max(position, until);
    if (segment.timeline === timeline && segment.to >= first) reachedMs = Math.max(reachedMs, Math.min(segment.timeMs, replacedMs));
    if (reachedMs >= goalMs) return { steps, reachedMs, witness: segment.name };
  }
  return { steps, reachedMs };
};

const followAll = (backup: ServerBackup, names: readonly string[], goalMs: number): ReturnType<typeof follow>[] => {
  const archive = parseArchive(names);
  return [...new Set(archive.segments.map(({ timeline }) => timeline))].map((timeline) => follow(archive, backup, timeline, goalMs));
};

export const restorableUntil = (backup: ServerBackup, names: readonly string[]): string =>
  new Date(Math.max(placeOf(backup).timeMs, ...followAll(backup, names, Infinity).map(({ reachedMs }) => reachedMs))).toISOString();

/** Returns the steps that roll the backup forward to this time; undefined if it cannot be reached. */
export const planReplay = (backup: ServerBackup, names: readonly string[], atMs: number): readonly ReplayStep[] | undefined => {
  const { timeMs } = placeOf(backup);
  if (atMs < timeMs) return undefined;
  return followAll(backup, names, atMs).find(({ reachedMs }) => reachedMs >= atMs)?.steps ?? (atMs === timeMs ? [] : undefined);
};

/** The segment by whose name `planReplay` knows that the log reaches this time. It may be empty, and so in no step. */
export const witnessesOf = (backup: ServerBackup, names: readonly string[], atMs: number): string[] => followAll(backup, names, atMs).flatMap(({ witness }) => witness ?? []).slice(0, 1);

/** The timeline that `planReplay` follows to this time, and all of its segments after the backup. */
export const timelineAt = (backup: ServerBackup, names: readonly string[], atMs: number): { timeline: number; segments: Segment[] } => {
  const { timeline } = parseArchive(witnessesOf(backup, names, atMs)).segments[0] ?? placeOf(backup);
  return { timeline, segments: follow(parseArchive(names), backup, timeline, Infinity).steps.map(({ segment }) => segment) };
};

/** `log/reached/timeline-TIMELINE-POSITION` says that the timeline's history was stored up to there. Only the furthest of each is needed. */
const outdatedNotes = (names: readonly string[]): string[] => {
  const notes = names.filter((name) => /^log\/reached\/timeline(-\d+){2}$/.test(name)).map((name) => name.split('-'));
  const furthest = new Map<string | undefined, number>();
  for (const [, timeline, position] of notes) furthest.set(timeline, Math.max(furthest.get(timeline) ?? 0, Number(position)));
  return notes.filter(([, timeline, position]) => Number(position) !== furthest.get(timeline)).map((parts) => parts.join('-'));
};

/** Of the notes `log/reached/group-TIMELINE-SERIAL-…`, members read only the last of a timeline. */
const outdatedGroupNotes = (names: readonly string[]): string[] =>
  names
    .filter((name) => /^log\/reached\/group(-\d+){3}-/.test(name))
    .sort()
    .filter((name, at, all) => all[at + 1]?.split('-')[1] === name.split('-')[1]);

/** Promotions are kept, and so is the last segment, where an archiver resumes. */
export const obsolete = (backups: readonly ServerBackup[], names: readonly string[]): string[] => {
  const archive = parseArchive(names);
  const starts = backups.map(placeOf).map((start) => ({ ...start, limits: ancestryOf(archive, start.timeline) }));
  // The timelines of a group have no order, but the end of each has a time.
  const ends = new Map<number, number>();
  for (const { timeline, timeMs } of archive.segments) if (isOfGroup(timeline)) ends.set(timeline, Math.max(ends.get(timeline) ?? 0, timeMs));
  const precedesAll = ({ timeline, timeMs, to }: Segment): boolean =>
    starts.every((start) =>
      isOfGroup(timeline) && timeline !== start.timeline
        ? Number(ends.get(timeline)) < start.timeMs
        : timeMs < start.timeMs && timeline <= start.timeline && Math.min(to, start.limits.get(timeline) ?? to) <= start.from);
  return archive.segments.filter((segment, at) => {
    const next = archive.segments[at + 1];
    if (next === undefined) return false;
    return precedesAll(segment) || (segment.from === segment.to && next.timeline === segment.timeline && next.from === segment.to);
  }).map(({ name }) => name).concat(outdatedNotes(names), outdatedGroupNotes(names));
};
