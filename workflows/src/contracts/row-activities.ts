import type { RowsPast } from '@holdfast/domain';
import type { StepContext } from './activity-context.js';

/** They hold the lock of the backups, so no failover waits for them. Each attempt works on the primary of its time. No result quotes a row. */
export interface RowActivities {
  /** Discards the former comparison, and records this operation's. */
  beginRowComparison(context: StepContext, database: string, past: RowsPast): Promise<void>;
  /** Sets the rows aside in which these tables differ from the comparison's past. */
  compareTables(context: StepContext, tables: readonly string[]): Promise<void>;
  /** Needs the inspection to show the end of the mistake. */
  narrowRowComparison(context: StepContext): Promise<void>;
  /** Counts the rows, stores samples, and records the counts. */
  publishRowComparison(context: StepContext): Promise<void>;
  restoreRows(context: StepContext, comparisonId: string, conflicts: 'keep' | 'overwrite'): Promise<void>;
  undoRowRestore(context: StepContext, comparisonId: string): Promise<void>;
  /** `own`: only this operation's comparison, and only if the primary answers. The backup keeper removes what is left. An id needs no record. */
  discardRowComparison(context: StepContext, which: 'own' | { readonly id: string }): Promise<void>;
  describeRowComparison(context: StepContext): Promise<{ notice: string }>;
}
