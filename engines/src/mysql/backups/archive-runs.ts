// Condenses archived binary logs into runs. A run's summary is the name that one segment with all of its transactions would have.
import type { LogRun } from '@holdfast/domain';
import { byKey, RUN_SEGMENTS_MAX } from '../../kit/log-runs.js';
import { isOfGroup, parseArchive, type Segment } from './archive.js';

/** Names are sorted by time. After a clock was set back, new ones appear among the newest, which therefore stay in the listing. */
const NEWEST_KEPT = 100;

/** A run, or a segment that is in none. */
interface Piece {
  readonly key: string;
  readonly span: Segment;
  readonly run?: LogRun;
}

export const condense = (runs: readonly LogRun[], names: readonly string[], segmentsMax = RUN_SEGMENTS_MAX): LogRun[] => {
  const pieces: Piece[] = [
    ...runs.flatMap((run) => parseArchive(run.summary).segments.map((span) => ({ key: run.from, span, run }))),
    ...parseArchive(names).segments.map((span) => ({ key: span.name, span })),
  ];
  const timelines = new Map<number, Piece[]>();
  for (const piece of pieces.sort(byKey(({ key }) => key))) {
    if (!timelines.has(piece.span.timeline)) timelines.set(piece.span.timeline, []);
    timelines.get(piece.span.timeline)?.push(piece);
  }
  const newest = Math.max(...timelines.keys());
  return [...timelines].flatMap(([timeline, own]) => condenseTimeline(own, timeline === newest || isOfGroup(timeline) ? NEWEST_KEPT : 0, segmentsMax));
};

const condenseTimeline = (pieces: readonly Piece[], kept: number, segmentsMax: number): LogRun[] => {
  const highest = pieces.reduce((most, { span }) => Math.max(most, span.to), 0);
  const open = Math.min(
    pieces.length - kept,
    pieces.findLastIndex(({ span }) => span.to === highest),
  );
  const done: { readonly run: LogRun; readonly span: Segment; readonly at: number }[] = [];
  for (const [at, { span, run: known }] of pieces.entries()) {
    const run = known ?? (at < open ? runOf(span, pieces[at + 1]) : undefined);
    if (run === undefined) continue;
    const before = done.at(-1);
    if (before?.at !== at - 1 || before.span.to !== span.from) done.push({ run, span, at });
    else if (before.run.segments + run.segments > segmentsMax) done.push({ run: { ...run, from: before.run.to }, span, at });
    else {
      const joined = { ...span, from: before.span.from };
      const summary = [`log/binlog-${joined.timeline}-${joined.timeMs}-${joined.from}-${joined.to}`];
      done[done.length - 1] = { run: { ...before.run, to: run.to, segments: before.run.segments + run.segments, summary }, span: joined, at };
    }
  }
  return done.map(({ run }) => run);
};

/** Undefined before a gap, which a late segment may still close. */
const runOf = (span: Segment, next: Piece | undefined): LogRun | undefined =>
  next?.span.from === span.to && span.from <= span.to ? { from: span.name, to: next.key, oldest: span.name, segments: 1, summary: [span.name] } : undefined;
