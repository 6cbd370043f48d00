// A cluster's comparison of tables with their past, from which rows are given back. See docs/explanation/backups.md.
import type { EngineSpec } from '../catalogue/engine-traits.js';
import type { ClusterShape } from '../cluster/cluster.shape.js';
import { secretPrefix } from '../cluster/logins.js';
import { topologyOf } from '../cluster/topology.js';
import { countText, counted } from '../finding/finding.js';
import { refuse, type Refusal } from '../kernel/decision.js';
import type { RowCounts, SampleRow, StagedTable } from '../ports/row-restorer.js';

/** A time from the backups, with the end of the mistake if that is known; or the preserved data of a former primary. */
export type RowsPast = { readonly at: string; readonly until?: string | undefined } | { readonly node: string };

export interface ComparedTable extends Omit<StagedTable, 'details'> {
  readonly counts: RowCounts;
}

/** `restoring` also stays after a restore that has failed or was cancelled, or an undo that has failed half way, and `comparing` after a comparison that could not clean up. */
export const ROW_COMPARISON_STATES = ['comparing', 'compared', 'restoring', 'restored', 'undone'] as const;

/** Names and numbers only. A cluster has at most one. */
export interface TableComparison {
  readonly id: string;
  readonly database: string;
  readonly past: RowsPast;
  readonly state: (typeof ROW_COMPARISON_STATES)[number];
  readonly changedAt: string;
  readonly tables: readonly ComparedTable[];
}

export type RowEvent =
  | { type: 'RowComparisonBegun'; data: Pick<TableComparison, 'id' | 'database' | 'past'> }
  | { type: 'RowsCompared'; data: Pick<TableComparison, 'tables'> }
  | { type: 'RowRestoreBegun'; data: { overwritesConflicts: boolean } }
  | { type: 'RowsRestored'; data: Pick<TableComparison, 'tables'> }
  | { type: 'RowRestoreUndone'; data: Pick<TableComparison, 'tables'> }
  /** A restore or an undo has failed after it had written rows. */
  | { type: 'RowsPartlyRestored'; data: Pick<TableComparison, 'tables'> }
  | { type: 'RowComparisonDiscarded'; data: object };

const STATE_AFTER = { RowsCompared: 'compared', RowsRestored: 'restored', RowRestoreUndone: 'undone', RowsPartlyRestored: 'restoring' } as const;

const ROW_EVENTS: readonly string[] = ['RowComparisonBegun', 'RowRestoreBegun', 'RowComparisonDiscarded', ...Object.keys(STATE_AFTER)];

export const isRowEvent = (event: { readonly type: string }): event is RowEvent => ROW_EVENTS.includes(event.type);

export const evolveRows = (before: TableComparison | undefined, { type, data }: RowEvent, changedAt: string): TableComparison | undefined => {
  if (type === 'RowComparisonBegun') return { id: data.id, database: data.database, past: data.past, state: 'comparing', changedAt, tables: [] };
  if (before === undefined || type === 'RowComparisonDiscarded') return undefined;
  return type === 'RowRestoreBegun' ? { ...before, state: 'restoring', changedAt } : { ...before, state: STATE_AFTER[type], changedAt, tables: data.tables };
};

/** The parts of a comparison that quote users' data. They are kept as a secret. */
export interface ComparisonDetails {
  readonly id: string;
  readonly tables: readonly (StagedTable & { readonly samples?: readonly SampleRow[] })[];
}

export const comparedRowsReference = (clusterId: string): string => `${secretPrefix(clusterId)}compared-rows`;

export const COMPARED_TABLES_MAX = 20;
export const COMPARISON_DAYS = 7;

/** When Holdfast discards it. An unfinished one is of no use, so it goes once its operation has ended. */
export const expiryOfComparison = ({ state, changedAt }: TableComparison): string =>
  new Date(Date.parse(changedAt) + (state === 'comparing' ? 0 : COMPARISON_DAYS * 86_400_000)).toISOString();

/** Whether rows of it may be in users' tables. */
export const canBeUndone = ({ state }: TableComparison): boolean => state === 'restoring' || state === 'restored';

export const hasRowComparison = ({ traits }: Pick<EngineSpec, 'traits'>, cluster: Pick<ClusterShape, 'engine' | 'mode'>): boolean =>
  traits.inspectionPort !== undefined && topologyOf(cluster).hasOnePrimary;

export const rowsRefusal = (spec: Pick<EngineSpec, 'traits'>, cluster: ClusterShape): Refusal | undefined => {
  const { name, engine, mode, standby, upgrade } = cluster;
  if (!hasRowComparison(spec, cluster)) {
    const instead = `Restore a backup as a new cluster, and copy them: ./holdfast backups restore ${name} --name NAME`;
    return refuse('conflict', 'not-supported', `Rows cannot be given back to ${engine} in mode ${mode}. ${instead}`).refusal;
  }
  if (standby !== undefined)
    return refuse('conflict', 'cluster-is-standby', `${name} is a standby, and takes no writes. Run it on ${standby.sourceName}.`).refusal;
  return upgrade && refuse('conflict', 'upgrade-not-finished', `Rows cannot be given back until the upgrade of ${name} is finished.`).refusal;
};

export const totalOf = (tables: readonly ComparedTable[], ...kinds: readonly (keyof RowCounts)[]): number =>
  tables.flatMap(({ counts }) => kinds.map((kind) => counts[kind])).reduce((sum, count) => sum + count, 0);

/** Whether it has found anything that a restore could give back. */
export const hasFoundRows = ({ tables }: Pick<TableComparison, 'tables'>): boolean =>
  totalOf(tables, 'missing', 'changed', 'conflict') > 0 || tables.some(({ isDropped }) => isDropped);

export const describePast = (past: RowsPast): string => ('node' in past ? `the preserved data of ${past.node}` : past.at);

/** What the last operation on it has found or done, in sentences. */
export const describeComparison = ({ state, tables }: TableComparison): string => {
  const total = (kind: keyof RowCounts): number => totalOf(tables, kind);
  if (state === 'undone') return `The restore is undone. Restored rows that stay: ${countText(total('restored'))}.`;
  if (state === 'restored') return `Restored ${counted(total('restored'), 'row')}, and skipped ${countText(total('skipped'))}.`;
  return `${counted(total('missing'), 'row')} missing, ${countText(total('changed'))} changed in the period, ${countText(total('conflict'))} in conflict.`;
};
