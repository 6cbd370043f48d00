// Debian 12's pg_cron 1.4 does not start its scheduler again after its database was dropped.
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import type { EngineNode, MigrationJob } from '@holdfast/domain';
import { queryAs } from '../../support/foreign-postgresql.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { loginOn, migrationHarness, type PostgresqlMigrationHarness } from './migration-postgresql.harness.js';
import { newJob } from './migration.contract.js';

jest.setTimeout(300_000);

let harness: PostgresqlMigrationHarness;
let job: MigrationJob;

const expectScheduler = (): Promise<void> =>
  holdsSoon(async () => {
    const sql = `select datname from pg_stat_activity where backend_type = 'pg_cron launcher'`;
    expect(await queryAs(loginOn(job, job.target, 'superuser'), sql, 'postgres')).toEqual([{ datname: job.credentials.application.database }]);
  });

beforeAll(async () => {
  harness = await migrationHarness('15', '15');
  const { nodes } = harness;
  const createNode = async (name: string): Promise<EngineNode> => ({ ...(await nodes.createNode(name)), extensions: ['pg_cron'] });
  const made = await newJob({ ...harness, nodes: { ...nodes, createNode } }, 'cron', 0);
  // The source's database `postgres` replaces the application's.
  job = { ...made, method: 'offline', source: { ...made.source, databases: ['postgres'] } };
});
afterAll(async () => {
  await harness.nodes.destroy();
  await harness.foreign.destroy();
});

it('pg_cron runs after a cancelled migration, and after a cut-over', async () => {
  const { migrator, nodes } = harness;
  await migrator.fence(job, 'source');
  await expectScheduler();
  await migrator.copy(job, () => undefined);
  await expectScheduler();
  // As after a worker that died during the restart.
  await nodes.engine.halt(job.target);
  for (const side of ['target', 'source'] as const) await migrator.cleanUp(job, side);
  await migrator.erase(job);
  await expectScheduler();
  await migrator.copy(job, () => undefined);
  await migrator.open(job, 'target');
  await expectScheduler();
});
