import type { RecordedFact } from '../kernel/fact.js';

/** Names an event, so that an auditor can look it up. */
export type EventReference = Pick<RecordedFact, 'id' | 'stream' | 'version' | 'type' | 'at'>;

export const referenceTo = ({ id, stream, version, type, at }: RecordedFact): EventReference => ({ id, stream, version, type, at });

export const distinctEvents = (first: readonly EventReference[], second: readonly EventReference[]): EventReference[] => [
  ...first,
  ...second.filter(({ id }) => first.every((event) => event.id !== id)),
];

/** `probe`: a drill has measured it. `steps`: an operation's steps that pause writes took so long. `state`: the health and roles of the nodes. */
export const OUTAGE_SOURCES = ['probe', 'steps', 'state'] as const;

export interface Period {
  readonly fromMs: number;
  readonly toMs: number;
}

/** A time in which clients could not write. `toMs` is Infinity while no event has ended it. */
export interface Outage extends Period {
  /** One sentence for each cause. */
  readonly cause: string;
  /** Whether a requested or scheduled operation explains it. */
  readonly isPlanned: boolean;
  readonly source: (typeof OUTAGE_SOURCES)[number];
  readonly operationIds: readonly string[];
  readonly events: readonly EventReference[];
}

export const cutTo = <P extends Period>(period: Period, times: readonly P[]): P[] =>
  times.map((each) => ({ ...each, fromMs: Math.max(each.fromMs, period.fromMs), toMs: Math.min(each.toMs, period.toMs) })).filter(lasts);

/**
 * Returns outages that lie in the known part of the period and do not overlap, oldest first.
 * Time that is both planned and unplanned counts as unplanned.
 */
export const distinctOutages = (outages: readonly Outage[], period: Period, unknown: readonly Period[]): Outage[] => {
  const within = outsideAll(cutTo(period, outages), unknown);
  const unplanned = merged(within.filter(({ isPlanned }) => !isPlanned));
  const planned = outsideAll(merged(within.filter(({ isPlanned }) => isPlanned)), unplanned);
  return [...unplanned, ...planned].sort(byStart);
};

const lasts = ({ fromMs, toMs }: Period): boolean => toMs > fromMs;
const byStart = (one: Period, other: Period): number => one.fromMs - other.fromMs;

/** The earliest of overlapping outages gives the cause. */
const merged = (outages: readonly Outage[]): Outage[] => {
  const result: Outage[] = [];
  for (const next of outages.toSorted(byStart)) {
    const last = result.at(-1);
    if (last === undefined || next.fromMs > last.toMs) result.push(next);
    else result[result.length - 1] = joined(last, next);
  }
  return result;
};

const joined = (first: Outage, second: Outage): Outage => ({
  ...first,
  toMs: Math.max(first.toMs, second.toMs),
  operationIds: [...new Set([...first.operationIds, ...second.operationIds])],
  events: distinctEvents(first.events, second.events),
});

const outsideAll = (outages: Outage[], others: readonly Period[]): Outage[] =>
  others.reduce((parts, other) => parts.flatMap((part) => outside(part, other)), outages);

const outside = (outage: Outage, other: Period): Outage[] =>
  [
    { ...outage, toMs: Math.min(outage.toMs, other.fromMs) },
    { ...outage, fromMs: Math.max(outage.fromMs, other.toMs) },
  ].filter(lasts);
