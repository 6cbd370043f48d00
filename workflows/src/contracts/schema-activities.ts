import type { SchemaLogin, SchemaRehearsal, Told } from '@holdfast/domain';
import type { StepContext } from './activity-context.js';

export interface SchemaRun {
  readonly lockTimeoutMs: number;
  /** For each statement. */
  readonly retryForMs: number;
  /** What a person has found out. It holds only while the progress is at `doubtTurn`. */
  readonly inDoubt?: 'applied' | 'not-applied' | undefined;
  readonly doubtTurn?: number | undefined;
}

export type Rehearsed = Pick<SchemaRehearsal, 'id' | 'sha256'> & SchemaLogin;
export type SchemaTrial = SchemaLogin & { readonly sourceId: string };

/** The context's cluster is the copy. The file is the operation's secret `sql`. */
export interface SchemaRehearsalActivities {
  /** Refuses a bad file, and reads the source's most expensive queries. */
  beginSchemaRehearsal(context: StepContext, trial: SchemaTrial): Promise<Told>;
  /** Runs and measures the statements. One that fails ends the file, but not the step. */
  trySchemaChange(context: StepContext, trial: SchemaTrial): Promise<void>;
  /** Fact SchemaChangeRehearsed of the source. Then throws if a statement has failed. */
  publishSchemaRehearsal(context: StepContext, trial: SchemaTrial): Promise<Told>;
}

export interface SchemaChangeActivities {
  /** Refuses if the file or the schema is no longer that of the rehearsal. */
  checkSchemaChange(context: StepContext, rehearsed: Rehearsed, run: SchemaRun): Promise<void>;
  /** Makes the present restorable. Returns the arguments that restore the data from before the file's first statement. */
  makeRestorePoint(context: StepContext, rehearsed: Rehearsed): Promise<{ readonly restorePoint: string; readonly notice: string }>;
  /** Facts SchemaChangeProgressed. */
  applySchemaChange(context: StepContext, rehearsed: Rehearsed, run: SchemaRun, restorePoint: string): Promise<void>;
  /** Ends the running statement, and tells how far the file has come. */
  stopSchemaChange(context: StepContext, rehearsed: Rehearsed): Promise<Told>;
}

export type SchemaActivities = SchemaRehearsalActivities & SchemaChangeActivities;
