// Finds indexes that another one covers, and those that no node uses.
import { HOUR_MS } from '../grammar/quantities.js';
import type { FindingRemedy, SeenIndex, UseMarks } from '../ports/checker.js';
import { counted, durationText, sizeText, type FindingLimits, type TroubleFinding } from './finding.js';

export interface DuplicateIndex {
  readonly index: SeenIndex;
  readonly keeper: SeenIndex;
}

/** Of a table's indexes that begin with the same column. Without it, thousands of them would stall the worker. */
const COMPARED_MAX = 100;

/** Returns the indexes that can go, each with one that does its work and stays. */
export const duplicatesAmong = (indexes: readonly SeenIndex[]): DuplicateIndex[] => {
  const kept = new Map<string, SeenIndex[]>();
  const mostUsefulFirst = [...indexes].sort(
    (one, other) =>
      other.columns.length - one.columns.length ||
      Number(other.isRequired) - Number(one.isRequired) ||
      Number(other.isUnique) - Number(one.isUnique) ||
      (one.name < other.name ? -1 : 1),
  );
  return mostUsefulFirst.flatMap((index) => {
    const group = JSON.stringify([index.table, index.form, index.columns[0]]);
    const others = kept.get(group) ?? [];
    const keeper = index.isRequired ? undefined : others.find((other) => covers(other, index));
    if (keeper !== undefined) return [{ index, keeper }];
    if (others.length < COMPARED_MAX) kept.set(group, [...others, index]);
    return [];
  });
};

const covers = (keeper: SeenIndex, { columns, isUnique }: SeenIndex): boolean =>
  columns.every((column, at) => keeper.columns[at] === column) &&
  (columns.length === keeper.columns.length ? keeper.isUnique || !isUnique : keeper.servesPrefixes && !isUnique);

const costOf = ({ bytes = 0 }: SeenIndex): string => `It ${bytes > 0 ? `takes ${sizeText(bytes)} and ` : ''}slows writes.`;

export const duplicateFinding = ({ index, keeper }: DuplicateIndex, remedy: FindingRemedy): TroubleFinding => ({
  ...remedy,
  kind: 'duplicate-index',
  severity: 'info',
  title: `The index ${index.name} is a duplicate`,
  evidence: `${keeper.name} of ${index.table} ${keeper.columns.length > index.columns.length ? 'begins with' : 'has'} the same columns. ${costOf(index)}`,
  weight: index.bytes ?? 0,
});

/** The indexes whose uses matter, the largest first. Queries may use either of two duplicates, so neither is called unused. */
export const indexesToWatch = (indexes: readonly SeenIndex[], duplicates: readonly DuplicateIndex[], { unusedBytes }: FindingLimits): SeenIndex[] => {
  const paired = new Set(duplicates.flatMap(({ index, keeper }) => [index, keeper]));
  const sizeOf = ({ bytes = unusedBytes }: SeenIndex): number => bytes;
  return indexes
    .filter((index) => !index.isUnique && !index.isRequired && !index.worksUncounted && !paired.has(index) && sizeOf(index) >= unusedBytes)
    .sort((one, other) => sizeOf(other) - sizeOf(one));
};

/** What Holdfast remembers of an index, since servers lose their statistics. */
export interface IndexHistory {
  readonly name: string;
  /** For how long all nodes were watched without a use. */
  readonly quietMs: number;
  /** When a use was last noticed. The use itself may be older. */
  readonly usedAt?: string | undefined;
  /** By node name. */
  readonly marks: Readonly<Record<string, string | undefined>>;
}

export interface IndexHistories {
  /** Absent if the last reading missed a node. */
  readonly completeAt?: string | undefined;
  readonly indexes: readonly IndexHistory[];
}

/** Statistics may have come and gone in a longer time between two readings, so no more of it counts as watched. */
const GAP_MS_MAX = 6 * HOUR_MS;

/** @param readings by node name; undefined for a node that could not be read */
export const rememberUses = (
  before: IndexHistories | undefined,
  watched: readonly SeenIndex[],
  readings: ReadonlyMap<string, UseMarks | undefined>,
  now: Date,
): IndexHistories => {
  const isComplete = [...readings.values()].every((marks) => marks !== undefined);
  const gapMs = isComplete && before?.completeAt !== undefined ? now.getTime() - Date.parse(before.completeAt) : 0;
  const known = new Map(before?.indexes.map((history) => [history.name, history]));
  const indexes = watched.map(({ id, name }): IndexHistory => {
    const old = known.get(name);
    const marks = [...readings].map(([node, read]) => [node, read === undefined ? old?.marks[node] : read.get(id)] as const);
    // A reset takes a mark away. Any other change is a use, also one to a lower count.
    const isUsed = marks.some(([node, mark]) => mark !== undefined && mark !== old?.marks[node]);
    const quietMs = isUsed || old === undefined ? 0 : old.quietMs + Math.min(Math.max(gapMs, 0), GAP_MS_MAX);
    return { name, quietMs, usedAt: isUsed ? now.toISOString() : old?.usedAt, marks: Object.fromEntries(marks) };
  });
  return { completeAt: isComplete ? now.toISOString() : undefined, indexes };
};

export const unusedFinding = (index: SeenIndex, { quietMs, usedAt }: IndexHistory, nodeCount: number, remedy: FindingRemedy): TroubleFinding => {
  const last = usedAt === undefined ? 'It has never seen one.' : `It last noticed one on ${usedAt.slice(0, 10)}.`;
  const watched = `Holdfast has watched this index of ${index.table} on ${counted(nodeCount, 'node')} for ${durationText(quietMs)} without a use.`;
  const evidence = `${watched} ${last} ${costOf(index)}`;
  return { ...remedy, kind: 'unused-index', severity: 'info', title: `The index ${index.name} is unused`, evidence, weight: index.bytes ?? 0 };
};
