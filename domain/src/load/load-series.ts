// Turns stored steps into the lines of a chart.
import { acrossTime, amountOf, isSize, OTHER, summed, type LoadEntry, type LoadKind, type LoadStep } from './load-steps.js';

export const LOAD_METRICS = ['time', 'calls', 'latency', 'waits', 'databases', 'tables'] as const;
export type LoadMetric = (typeof LOAD_METRICS)[number];

interface MetricRule {
  readonly kind: LoadKind;
  readonly unit: 'sessions' | 'calls/s' | 'ms' | 'bytes';
  /** The amount by which entries are ranked. */
  readonly rank: number;
  readonly valueOf: (entry: LoadEntry | undefined, seconds: number) => number | undefined;
}

/** A statement that runs all the time keeps one session busy. The size of a table that is not among the largest is unknown, not 0. */
export const LOAD_RULES: Readonly<Record<LoadMetric, MetricRule>> = {
  time: { kind: 'statements', unit: 'sessions', rank: 0, valueOf: (entry, seconds) => amountOf(entry, 0) / 1000 / seconds },
  calls: { kind: 'statements', unit: 'calls/s', rank: 1, valueOf: (entry, seconds) => amountOf(entry, 1) / seconds },
  latency: { kind: 'statements', unit: 'ms', rank: 0, valueOf: (entry) => meanMsOf(entry) },
  waits: { kind: 'waits', unit: 'sessions', rank: 0, valueOf: (entry, seconds) => amountOf(entry, 0) / seconds },
  databases: { kind: 'databases', unit: 'bytes', rank: 0, valueOf: (entry) => entry?.amounts[0] },
  tables: { kind: 'tables', unit: 'bytes', rank: 0, valueOf: (entry) => entry?.amounts[0] },
};

const meanMsOf = (entry: LoadEntry | undefined): number | undefined => (amountOf(entry, 1) === 0 ? undefined : amountOf(entry, 0) / amountOf(entry, 1));

/** The figures of the whole range. Each kind has its own. */
export interface LoadTotals {
  readonly totalMs?: number;
  readonly calls?: number;
  readonly rows?: number;
  readonly meanMs?: number | undefined;
  readonly meanSessions?: number;
  readonly bytes?: number | undefined;
  readonly growthBytes?: number | undefined;
}

export interface LoadLine extends LoadTotals {
  readonly id: string;
  /** For each step; null if unknown. */
  readonly series: readonly (number | null)[];
}

/**
 * The largest entries of a range, the largest first, and then OTHER for the rest, if there is any.
 *
 * @param steps for each point of the chart, the stored steps in it, oldest first
 * @param isNamed false for an entry whose name is no longer kept
 */
export const loadLines = (metric: LoadMetric, steps: readonly (readonly LoadStep[])[], limit: number, isNamed: (id: string) => boolean): LoadLine[] => {
  const { kind, rank, valueOf } = LOAD_RULES[metric];
  const points = steps.map((some) => acrossTime(kind, some));
  const weights = new Map<string, number>();
  for (const entry of points.flatMap(({ entries }) => entries)) {
    const [weight, amount] = [weights.get(entry.id) ?? 0, amountOf(entry, rank)];
    weights.set(entry.id, isSize(kind) ? Math.max(weight, amount) : weight + amount);
  }
  const ranked = [...weights].filter(([id]) => id !== OTHER && isNamed(id)).sort(([, one], [, other]) => other - one);
  const shown = new Set(ranked.slice(0, limit).map(([id]) => id));
  const fold = (step: LoadStep): LoadStep => ({
    ...step,
    entries: summed(step.entries.map((entry) => (shown.has(entry.id) ? entry : { ...entry, id: OTHER }))),
  });
  const folded = points.map(fold);
  // A point has only its last size, but growth counts from the first.
  const measured = (isSize(kind) ? steps.flat().map(fold) : folded).filter(({ seconds }) => seconds > 0);
  const seconds = measured.reduce((sum, point) => sum + point.seconds, 0);
  return [...shown, ...(weights.size > shown.size ? [OTHER] : [])].map((id) => {
    const own = ({ entries }: { entries: readonly LoadEntry[] }): LoadEntry | undefined => entries.find((entry) => entry.id === id);
    const series = folded.map((point) => (point.seconds > 0 ? (valueOf(own(point), point.seconds) ?? null) : null));
    return { id, ...totalsOf(kind, measured.map(own), seconds), series };
  });
};

/** @param entries of each step that was measured */
const totalsOf = (kind: LoadKind, entries: readonly (LoadEntry | undefined)[], seconds: number): LoadTotals => {
  const known = entries.filter((entry) => entry !== undefined);
  if (isSize(kind)) {
    const bytes = entries.at(-1)?.amounts[0];
    return { bytes, growthBytes: bytes === undefined ? undefined : bytes - amountOf(known[0], 0) };
  }
  const [sum] = summed(known);
  if (kind === 'waits') return { meanSessions: amountOf(sum, 0) / seconds };
  return { totalMs: amountOf(sum, 0), calls: amountOf(sum, 1), rows: amountOf(sum, 2), meanMs: meanMsOf(sum) };
};
