// Looks a staged row's parent up among the staged rows, as `p`. A foreign key alone is content with any row that has the key, even one that is new.
import type { Column, RowsSql } from './dialect.js';
import { kindOf, ofRow } from './stage.js';
import { listed, namesOf, type TablePlan } from './table-plan.js';

type Plan = Omit<TablePlan, 'total'>;

/** A foreign key between two tables of a comparison. */
interface Link {
  readonly parent: Plan;
  /** The child's columns, in the order of the parent's key. Undefined if it refers to other columns, or the parent's stage is another owner's. */
  readonly columns: readonly Column[] | undefined;
}

const linksOf = (child: Plan, plans: readonly Plan[]): Link[] =>
  plans.flatMap((parent) =>
    parent.pastReferences
      .filter(({ table }) => table === child.table.name)
      .map(({ columns: pairs }) => {
        const names = parent.key.map(({ name }) => pairs.find(([, referred]) => referred === name)?.[0]);
        const columns = names.flatMap((name) => child.columns.filter((column) => column.name === name));
        return { parent, columns: columns.length === parent.key.length && parent.table.owner === child.table.owner ? columns : undefined };
      }),
  );

export const isLookedUp = (parent: Plan, plans: readonly Plan[]): boolean =>
  plans.some((child) => linksOf(child, plans).some((link) => link.parent === parent && link.columns !== undefined));

export const notesOnParents = (child: Plan, plans: readonly Plan[]): string[] => {
  const unchecked = linksOf(child, plans).flatMap(({ parent, columns }) => (columns ? [] : parent.table.name));
  return unchecked.length === 0
    ? []
    : [`Restored rows of ${child.table.name} can get a later row of ${listed(unchecked)} as their parent. Check its conflicts first.`];
};

/** The condition that `s` is to get a parent that is not restored, and of which `test` holds. Undefined if it can have none. */
const hasParent = (sql: RowsSql, child: Plan, plans: readonly Plan[], test: (parent: Plan) => string): string | undefined => {
  const conditions = linksOf(child, plans).flatMap(({ parent, columns }) => {
    if (columns === undefined) return [];
    const key = `concat_ws(',', ${columns.map(({ name }) => sql.field('s.past', namesOf(child.columns).indexOf(name) + 1)).join(', ')})`;
    const isOther = parent.stage === child.stage ? 'and p.id <> s.id' : '';
    // A scalar query, so that the server looks each parent up, whatever its statistics say.
    return `(select 1 from ${parent.stage} as p where p.row_key = ${key} ${isOther} and p.written_hash is null and ${test(parent)}
      and coalesce(${ofRow(sql, child, sql.encode(columns))}, '') <> ${key}) is not null`;
  });
  return conditions.length === 0 ? undefined : `(${conditions.join(' or ')})`;
};

/** The parent's key belongs to a row that was written later, and that stays. */
export const hasOtherParent = (sql: RowsSql, child: Plan, plans: readonly Plan[], conflicts: 'keep' | 'overwrite'): string | undefined => {
  const stays = conflicts === 'keep' ? '' : 'and p.problem is not null';
  const isLater = `(${kindOf('p')} = 'missing' or ${kindOf('p')} = 'conflict' ${stays})`;
  return hasParent(sql, child, plans, (parent) => `${isLater} and ${ofRow(sql, parent, '1', 'p')} = 1`);
};

export const lacksParent = (sql: RowsSql, child: Plan, plans: readonly Plan[]): string | undefined =>
  hasParent(sql, child, plans, (parent) => `${ofRow(sql, parent, '1', 'p')} is null`);
