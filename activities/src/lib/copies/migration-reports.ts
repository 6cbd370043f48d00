// What a migration shows of its work.
import type { BackupReadings, MigrationReading, MigrationReadings, OnTables, TableProgress } from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';

export interface ProgressPorts {
  readonly migrations: MigrationReadings;
  /** Holds the progress of steps. */
  readonly backups: { readonly readings: BackupReadings };
  readonly clock: { now(): Date };
}

/** Facts and readings stay small, whatever the source holds or answers. */
export const LISTED_MAX = 20;
const TEXT_MAX = 2_000;

/** Shows the progress of each table in the migration's readings, and their sum as that of the step. */
export const withProgress = async <R>(
  { migrations, backups, clock }: ProgressPorts,
  { clusterId, operationId, step }: StepContext,
  work: NonNullable<MigrationReading['progress']>['work'],
  run: (onTables: OnTables) => Promise<R>,
): Promise<R> => {
  const { heartbeat, log } = Context.current();
  const began = performance.now();
  let writing: Promise<unknown> = Promise.resolve();
  let newest: readonly TableProgress[] | undefined;
  // One write at a time, of the newest report only.
  const write = async (): Promise<void> => {
    const tables = newest;
    newest = undefined;
    if (tables === undefined) return;
    const sum = (field: 'bytes' | 'totalBytes'): number => Math.round(tables.reduce((total, table) => total + table[field], 0));
    const progress = {
      operationId,
      step,
      doneBytes: sum('bytes'),
      totalBytes: Math.max(sum('bytes'), sum('totalBytes')),
      elapsedMs: Math.round(performance.now() - began),
    };
    heartbeat(progress);
    await Promise.all([
      backups.readings.write(clusterId, { progress }),
      migrations.write(clusterId, { progress: { work, at: clock.now().toISOString(), elapsedMs: progress.elapsedMs, tables } }),
    ]);
  };
  return run((tables) => {
    newest = tables;
    writing = writing.then(write).catch((error: unknown) => void log.warn('Progress was not stored.', { err: error }));
  }).finally(() => writing);
};

/** Facts can hold neither control characters nor half of a surrogate pair. */
export const short = (text: string): string => text.slice(0, TEXT_MAX).replaceAll(/(?!\n)[\p{Cc}\p{Cs}]/gu, ' ');
export const listed = (texts: readonly string[]): string[] => texts.slice(0, LISTED_MAX).map(short);
