// Decides from a table's past and present definitions what is compared, and what people must know.
import { RowsRefused, type StagedTable } from '@holdfast/domain';
import type { Column, Definition, TableShape } from './dialect.js';

/** The `details` of a staged table. */
export interface TablePlan {
  /** Today's table; the past one if it was dropped. */
  readonly table: TableShape;
  /** Those that both have. */
  readonly columns: readonly Column[];
  readonly key: readonly Column[];
  /** As they stood in the past. */
  readonly sequences: TableShape['sequences'];
  readonly pastReferences: TableShape['references'];
  readonly definition?: Definition | undefined;
  readonly stage: string;
  /** The staged rows have the ids from 1 to this. */
  readonly total: number;
  /** Each of them has an `after_hash`. */
  readonly isNarrowed?: true;
}

export const planOf = ({ details }: StagedTable): TablePlan => details as TablePlan;

export const BY_HAND = 'Copy the rows from the inspection with a client instead.';
const NAMES_MAX = 10;

export const namesOf = (columns: readonly Column[]): string[] => columns.map(({ name }) => name);
export const listed = (names: readonly string[]): string => `${names.slice(0, NAMES_MAX).join(', ')}${names.length > NAMES_MAX ? ', …' : ''}`;
const without = (columns: readonly Column[], others: readonly Column[]): Column[] => columns.filter(({ name }) => !namesOf(others).includes(name));

export const refuseObstacle = ({ name, obstacle }: TableShape): void => {
  if (obstacle) throw new RowsRefused('table-not-supported', `Rows of ${name} cannot be given back: ${obstacle}`);
};

/** Throws RowsRefused unless the past rows fit today's table. */
export const matchShapes = (
  past: TableShape,
  present: TableShape | undefined,
): Pick<TablePlan, 'table' | 'columns' | 'key' | 'sequences' | 'pastReferences'> => {
  const table = present ?? past;
  for (const shape of [table, past]) refuseObstacle(shape);
  if (past.key.length === 0) {
    throw new RowsRefused(
      'table-without-key',
      `${table.name} had no primary key and no unique index without nulls, so its rows cannot be told apart. ${BY_HAND}`,
    );
  }
  const change = changeThatMatters(past, table);
  if (change !== undefined) throw new RowsRefused('schema-changed', `${table.name} has changed since: ${change}. ${BY_HAND}`);
  const columns = without(table.columns, without(table.columns, past.columns));
  const sequences = past.sequences.filter(({ quoted }) => table.sequences.some((each) => each.quoted === quoted));
  return { table, columns, key: table.key.flatMap((name) => columns.filter((column) => column.name === name)), sequences, pastReferences: past.references };
};

const changeThatMatters = (past: TableShape, present: TableShape): string | undefined => {
  const [gone, added] = [without(past.columns, present.columns), without(present.columns, past.columns)];
  const retyped = past.columns.filter(({ name, type }) => present.columns.some((column) => column.name === name && column.type !== type));
  const required = added.filter(({ isRequired }) => isRequired);
  if (JSON.stringify(past.key) !== JSON.stringify(present.key)) return `its key was (${listed(past.key)}), and is (${listed(present.key)})`;
  if (retyped.length > 0) return `the type of ${listed(namesOf(retyped))} is different`;
  if (gone.length > 0 && added.length > 0)
    return `it has lost ${listed(namesOf(gone))} and gained ${listed(namesOf(added))}, so a column may have been renamed`;
  return required.length > 0 ? `${listed(namesOf(required))} is new, needs a value, and has no default` : undefined;
};

/** The tables that an undo must read before it deletes a row, and cannot. */
export const hiddenFrom = ({ references }: TableShape): string[] => references.flatMap(({ table, cascades, isHidden }) => (cascades && isHidden ? table : []));

/** @param compared the names of all tables of the comparison */
export const notesOf = (past: TableShape, present: TableShape | undefined, compared: readonly string[]): string[] => {
  const { name, owner, columns, triggers, parents, notes = [] } = present ?? past;
  const others = (names: readonly string[]): string[] => [...new Set(names)].filter((other) => !compared.includes(other));
  const note = (names: readonly string[], sentence: (names: string) => string): string[] => (names.length === 0 ? [] : [sentence(listed(names))]);
  const referring = past.references.filter(({ cascades }) => cascades || present === undefined).map(({ table }) => table);
  return [
    ...note(namesOf(without(past.columns, columns)), (gone) => `${name} no longer has ${gone}. Those values are not given back.`),
    ...note(namesOf(without(columns, past.columns)), (added) => `${name} has gained ${added}. Missing rows get the default there.`),
    ...note(present ? triggers : [], (names) => `Triggers of ${name} run as for any other write: ${names}.`),
    ...note(others(parents), (names) => `${name} refers to ${names}. A row whose parent is missing there is skipped.`),
    ...note(others(referring), (names) =>
      present
        ? `Deleting rows of ${name} also deletes or changes rows of ${names}. Compare those too.`
        : `Foreign keys from ${names} to ${name} are not made again.`,
    ),
    ...note(present ? hiddenFrom(present) : [], (names) => `A restore of missing rows of ${name} cannot be undone until ${owner} may read all of ${names}.`),
    ...notes,
  ];
};

/** Whether the statements of a plan still fit the table. */
export const isSameShape = (one: TableShape, other: TableShape): boolean => {
  const essence = ({ owner, key, columns }: TableShape): string => JSON.stringify([owner, key, columns.map(({ name, type }) => [name, type])]);
  return essence(one) === essence(other);
};

/** Tables that refer to each other keep their order. */
export const parentsFirst = (plans: readonly TablePlan[]): TablePlan[] => {
  const isFree = ({ table }: TablePlan): boolean => plans.every((other) => other.table === table || !table.parents.includes(other.table.name));
  const first = plans.find(isFree) ?? plans[0];
  return first === undefined ? [] : [first, ...parentsFirst(plans.filter((plan) => plan !== first))];
};
