// Condenses archived WAL into runs. A run's summary is its name (see archived-log.ts) and its last mark.
import type { LogRun } from '@holdfast/domain';
import { RUN_SEGMENTS_MAX } from '../kit/log-runs.js';
import { type Branch, type Entry, hasTwins, latest, parse, promotedMs, segmentFile, segmentOf } from './archived-log.js';

/** Each timeline is compared with every other, and a node can forge any number. History files stay, so this counts all promotions. */
const BRANCHES_MAX = 5000;

/** The segments from `first` up to, but not including, `end`. */
interface Stretch {
  readonly first: number;
  readonly end: number;
  readonly oldest: string;
  /** The last segment. */
  readonly last: Pick<Entry, 'node' | 'timeMs'>;
  readonly mark: string | undefined;
}

export const condense = (runs: readonly LogRun[], names: readonly string[], segmentsMax = RUN_SEGMENTS_MAX): LogRun[] => {
  const branches = [...parse([...runs.flatMap(({ summary }) => summary), ...names]).values()];
  if (branches.length > BRANCHES_MAX) return [];
  const known = new Map(runs.map((run) => [run.summary[0], run]));
  return branches.flatMap((branch) => {
    const twins = branches.filter((other) => other !== branch && other.system === branch.system && other.timeline === branch.timeline);
    // Timelines of one number share a range of names. Only the latest can have runs, and only after the others' last objects.
    if (twins.some((twin) => promotedMs(twin) >= promotedMs(branch))) return [];
    const isRival = ({ node, timeMs }: Entry): boolean => timeMs > 0 && node !== branch.histories[0]?.node;
    const floor = Math.max(hasTwins(branch) ? highestOf(branch, isRival) : -1, ...twins.map((twin) => highestOf(twin, () => true)));
    // A replay leaves the timeline at these segments, and needs the time of the one before.
    const forks = [...branch.children].map(({ start }) => segmentOf(start));
    const usable = stretchesOf(branch, known).filter(({ first, end }) => first > floor && !forks.some((fork) => first < fork && fork < end));
    return join(usable, forks, segmentsMax).map((stretch) => runOf(branch, stretch));
  });
};

/** The number of the last segment that has such an object; -1 without one. */
const highestOf = ({ segments, marks, runs }: Branch, counts: (entry: Entry) => boolean): number => {
  let highest = -1;
  for (const objects of [segments, marks]) for (const [number, entries] of objects) if (number > highest && entries.some(counts)) highest = number;
  for (const run of runs.values()) if (counts(run)) highest = Math.max(highest, run.end - 1);
  return highest;
};

/** The known runs, and each segment before the newest mark. Later segments may still get marks. */
const stretchesOf = (branch: Branch, known: ReadonlyMap<string | undefined, LogRun>): Stretch[] => {
  const stretches: Stretch[] = [];
  for (const [first, last] of branch.runs) {
    const run = known.get(last.name);
    if (run !== undefined) stretches.push({ first, end: last.end, oldest: run.oldest, last, mark: run.summary[1] });
  }
  const newestMarked = [...branch.marks.keys()].reduce((most, number) => Math.max(most, number), -1);
  for (const [first, entries] of branch.segments) {
    const last = newestOf(entries);
    if (first >= newestMarked || last === undefined || last.timeMs === 0) continue;
    stretches.push({ first, end: first + 1, oldest: last.name, last, mark: newestOf(branch.marks.get(first) ?? [])?.name });
  }
  return stretches.sort((one, other) => one.first - other.first);
};

const newestOf = (entries: readonly Entry[]): Entry | undefined => {
  const newestMs = latest(entries);
  return entries.find(({ timeMs }) => timeMs === newestMs);
};

const join = (stretches: readonly Stretch[], forks: readonly number[], segmentsMax: number): Stretch[] => {
  const joined: Stretch[] = [];
  for (const next of stretches) {
    const before = joined.at(-1);
    if (before?.end !== next.first || next.end - before.first > segmentsMax || forks.includes(next.first)) joined.push(next);
    else joined[joined.length - 1] = { first: before.first, end: next.end, oldest: before.oldest, last: next.last, mark: next.mark ?? before.mark };
  }
  return joined;
};

const runOf = ({ system, timeline, start }: Branch, { first, end, oldest, last, mark }: Stretch): LogRun => {
  const startHex = start.toString(16).toUpperCase().padStart(16, '0');
  const name = `log/run/${system}/${segmentFile(timeline, first)}-${startHex}-${last.node}-${last.timeMs}.${end - first}`;
  const [from, to] = [`log/${system}/${segmentFile(timeline, first)}`, `log/${system}/${segmentFile(timeline, end)}`];
  return { from, to, oldest, segments: end - first, summary: mark === undefined ? [name] : [name, mark] };
};
