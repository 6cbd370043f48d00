// What is stored of a cluster's load: for each step of time, the largest entries and one for all others.
import { presentQuery, QUERY_CHARACTERS_MAX } from '../cluster/sql-objects.js';
import type { Timed } from '../node/samples.js';
import type { LoadSubject, StatementCounters } from '../ports/load-reader.js';

export type LoadKind = 'statements' | 'waits' | 'databases' | 'tables';

/** How many entries a step keeps by their first amount, and by their second. */
export const LOAD_TOP: Readonly<Record<LoadKind, readonly number[]>> = { statements: [20, 10], waits: [10], databases: [20], tables: [50] };

/** The most statements that are read from a server. */
export const COUNTERS_MAX = 10_000;

/** The id of the entry for everything that has none of its own. */
export const OTHER = '0';

export interface LoadEntry {
  readonly id: string;
  /** Statements: milliseconds, calls and rows. Waits: the seconds that sessions spent. Databases and tables: bytes. */
  readonly amounts: readonly number[];
}

export interface LoadStep {
  /** The time that the amounts cover. 0 if nothing could be measured. */
  readonly seconds: number;
  readonly entries: readonly LoadEntry[];
  /** Sentences on what is missing, and why. */
  readonly notes: readonly string[];
}

export const isSize = (kind: LoadKind): boolean => kind === 'databases' || kind === 'tables';

/** An average over a longer gap would hide when the load occurred. */
const GAP_MS_MAX = 300_000;

/** Servers are not trusted. */
export const isAmount = (value: number): boolean => value >= 0 && value <= Number.MAX_SAFE_INTEGER;

/** A reading as a worker keeps it for each node until the next one. As objects, those of 1,000 clusters could take gigabytes. */
export interface KeptCounters extends Timed<Pick<StatementCounters, 'run'>> {
  /** For each statement: the hashes of `key` and `since`, `totalMs`, `calls` and `rows`. */
  readonly numbers: Float64Array;
}

const KEPT_NUMBERS = 5;

export const keptCounters = ({ run, atMs, counters }: Timed<StatementCounters>): KeptCounters => {
  const numbers = new Float64Array(counters.length * KEPT_NUMBERS);
  for (const [at, { key, since, totalMs, calls, rows }] of counters.entries())
    numbers.set([hashOf(key), hashOf(since), totalMs, calls, rows], at * KEPT_NUMBERS);
  return { run, atMs, numbers };
};

/** 53 bits, from two multiplicative hashes. */
const hashOf = (text: string): number => {
  let [low, high] = [0x811c9dc5, 0x41c6ce57];
  for (let at = 0; at < text.length; at += 1) {
    low = Math.imul(low ^ text.charCodeAt(at), 0x01000193);
    high = Math.imul(high ^ text.charCodeAt(at), 0x9e3779b1);
  }
  return (high >>> 11) * 2 ** 32 + (low >>> 0);
};

/**
 * What the statements did between two readings of one server, with their keys as ids. Returns undefined if the readings cannot be compared.
 * Where counts are in doubt it counts too little, never too much.
 */
export const countedBetween = (before: KeptCounters | undefined, now: Timed<StatementCounters>): Omit<LoadStep, 'notes'> | undefined => {
  if (before?.run !== now.run || now.atMs <= before.atMs || now.atMs - before.atMs > GAP_MS_MAX) return undefined;
  const { numbers } = before;
  const places = new Map<number | undefined, number>();
  for (let at = 0; at < numbers.length; at += KEPT_NUMBERS) places.set(numbers[at], at);
  const entries = now.counters.flatMap(({ key, since, totalMs, calls, rows }): LoadEntry[] => {
    const at = places.get(hashOf(key));
    // It may have been counted for a long time, beyond the end of the earlier reading.
    if (at === undefined && numbers.length >= COUNTERS_MAX * KEPT_NUMBERS) return [];
    const [oldSince, oldMs = 0, oldCalls = 0, oldRows = 0] = at === undefined ? [] : numbers.subarray(at + 1, at + KEPT_NUMBERS);
    const isNew = oldSince !== hashOf(since) || calls < oldCalls;
    const amounts = isNew ? [totalMs, calls, rows] : [totalMs - oldMs, calls - oldCalls, rows - oldRows];
    return amounts.every(isAmount) && amounts.some((amount) => amount > 0) ? [{ id: key, amounts }] : [];
  });
  return { seconds: (now.atMs - before.atMs) / 1000, entries };
};

/** Adds up the entries that have the same id. */
export const summed = (entries: readonly LoadEntry[]): LoadEntry[] => {
  const sums = new Map<string, number[]>();
  for (const { id, amounts } of entries) {
    const sum = sums.get(id) ?? [];
    for (const [at, amount] of amounts.entries()) sum[at] = (sum[at] ?? 0) + amount;
    sums.set(id, sum);
  }
  return [...sums].map(([id, amounts]) => ({ id, amounts }));
};

export const amountOf = (entry: LoadEntry | undefined, at: number): number => entry?.amounts[at] ?? 0;

/** Keeps the largest entries, and adds the rest to OTHER. */
export const topOf = (kind: LoadKind, entries: readonly LoadEntry[]): LoadEntry[] => {
  const all = summed(entries);
  const named = all.filter(({ id }) => id !== OTHER);
  const kept = new Set(LOAD_TOP[kind].flatMap((count, at) => named.toSorted((one, other) => amountOf(other, at) - amountOf(one, at)).slice(0, count)));
  return summed(all.map((entry) => (kept.has(entry) ? entry : { ...entry, id: OTHER })));
};

const NOTES_MAX = 3;

/** One step for several nodes at the same time. */
export const acrossNodes = (kind: LoadKind, steps: readonly LoadStep[]): LoadStep => {
  const seconds = Math.max(0, ...steps.map((step) => step.seconds));
  const entries = steps.flatMap((step) => step.entries);
  return { seconds, entries: topOf(kind, entries), notes: [...new Set(steps.flatMap(({ notes }) => notes))].slice(0, NOTES_MAX) };
};

/** One step for several that follow each other, oldest first. Sizes and notes are the last ones. Keeps all entries. */
export const acrossTime = (kind: LoadKind, steps: readonly LoadStep[]): LoadStep => {
  const measured = steps.filter(({ seconds }) => seconds > 0).slice(isSize(kind) ? -1 : 0);
  return {
    seconds: measured.reduce((sum, { seconds }) => sum + seconds, 0),
    entries: summed(measured.flatMap(({ entries }) => entries)),
    notes: steps.at(-1)?.notes ?? [],
  };
};

const NAME_CHARACTERS_MAX = 200;

/** Cuts a server's text, and replaces what a database cannot store: NUL, and half a surrogate pair. */
export const storable = (text: string, charactersMax: number): string => text.slice(0, charactersMax).replaceAll(/[\0\p{Cs}]/gu, '\uFFFD');

/** A subject as it may be stored: cut, and a statement only up to a password. */
export const storableSubject = (kind: LoadKind, { name, database, user }: LoadSubject): LoadSubject => ({
  name: kind === 'statements' ? presentQuery(storable(name, QUERY_CHARACTERS_MAX)) : storable(name, NAME_CHARACTERS_MAX),
  database: database && storable(database, NAME_CHARACTERS_MAX),
  user: user && storable(user, NAME_CHARACTERS_MAX),
});
