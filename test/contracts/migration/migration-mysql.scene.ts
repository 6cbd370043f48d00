import type { MigrationJob, Migrator, Side } from '@holdfast/domain';
import type { ForeignMysql } from '../../support/foreign-mysql.js';
import { inOneSession } from '../engines/mysql/engine-mysql.harness.js';

export const TEST_MS = 600_000;

/** One source and one primary, which the tests share in their order. Only `isMariadb` and `migrator` are set before the tests run. */
export interface Scene {
  readonly isMariadb: boolean;
  readonly migrator: Migrator;
  readonly foreign: ForeignMysql;
  readonly job: MigrationJob;
}

/** Runs the statements with all privileges in one session, and returns the rows of the last. */
export const runOn = ({ foreign, job }: Scene, side: Side, ...statements: string[]): Promise<Record<string, unknown>[]> =>
  side === 'source' ? foreign.sql(...statements) : inOneSession(job.target, statements);

/** Expects the last statement to return the same rows on both sides, and at least one. */
export const expectAlike = async (scene: Scene, ...statements: string[]): Promise<void> => {
  const rows = await runOn(scene, 'source', ...statements);
  expect(rows.length).toBeGreaterThan(0);
  expect(await runOn(scene, 'target', ...statements)).toEqual(rows);
};
