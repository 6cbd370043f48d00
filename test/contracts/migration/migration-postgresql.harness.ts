// HOLDFAST_TEST_MIGRATION chooses the source's version, and the target's engine and version: 14-postgresql-18, 16-timescaledb-17.
import type { EngineNode, MigrationJob, Migrator, Provider } from '@holdfast/domain';
import type { PostgresqlEngine, PostgresqlFlavour } from '@holdfast/engines/postgresql';
import { type ForeignPostgresql, queryAs, startForeignPostgresql } from '../../support/foreign-postgresql.js';
import type { Login } from '../../support/foreign-server.js';
import { credentialsOf } from '../engines/engine.harness.js';
import { POSTGRESQL_CREDENTIALS, postgresqlHarness } from '../engines/postgresql/engine-postgresql.harness.js';
import { request } from '../machines/machine.harness.js';
import { localHarness } from '../machines/machine.local-harness.js';
import { type MigrationHarness, newJob } from './migration.contract.js';

export const [SOURCE_VERSION = '', FLAVOUR = '', TARGET_VERSION = ''] = (process.env['HOLDFAST_TEST_MIGRATION'] ?? '14-postgresql-18').split('-');

export type PostgresqlMigrationHarness = MigrationHarness & { readonly foreign: ForeignPostgresql; readonly provider: Provider };

export const migrationHarness = async (sourceVersion: string, targetVersion = TARGET_VERSION): Promise<PostgresqlMigrationHarness> => {
  const [{ provider, destroy }, foreign] = await Promise.all([localHarness(), startForeignPostgresql({ version: sourceVersion })]);
  const nodes = postgresqlHarness(targetVersion, (name, port) => provider.create(request([port], name)), destroy, true, FLAVOUR as PostgresqlFlavour);
  return {
    nodes: { ...nodes, credentials: { ...POSTGRESQL_CREDENTIALS, ...credentialsOf() } },
    migrator: (nodes.engine as PostgresqlEngine).migrator,
    foreign,
    provider,
    shopOn: ({ machine, port }) => ({ ...foreign.shop, host: machine.address, port }),
  };
};

type Account = 'superuser' | 'application' | 'administrator';

export const loginOn = ({ credentials }: MigrationJob, { machine, port }: EngineNode, account: Account): Login => {
  const { user, password } = account === 'administrator' ? { user: credentials.administrator!.username, password: credentials.administrator!.password } : credentials[account];
  return { host: machine.address, port, user, password };
};

/** A source whose user is no superuser, and a cluster with a replica, for the tests of one `describe`. */
export class Scene {
  harness!: PostgresqlMigrationHarness;
  job!: MigrationJob;
  migrator!: Migrator;
  foreign!: ForeignPostgresql;

  async open(): Promise<void> {
    this.harness = await migrationHarness(TARGET_VERSION);
    ({ migrator: this.migrator, foreign: this.foreign } = this.harness);
    const job = await newJob(this.harness, 'own', 1);
    this.job = { ...job, source: { ...job.source, databases: ['shop'] } };
  }

  async close(): Promise<void> {
    await this.harness.nodes.destroy();
    await this.foreign.destroy();
  }

  onTarget(account: Account, sql: string, database?: string): Promise<Record<string, unknown>[]> {
    return queryAs(loginOn(this.job, this.job.target, account), sql, database);
  }

  async cancel(job = this.job): Promise<void> {
    for (const side of ['target', 'source'] as const) await this.migrator.cleanUp(job, side);
    await this.migrator.erase(job);
  }
}
