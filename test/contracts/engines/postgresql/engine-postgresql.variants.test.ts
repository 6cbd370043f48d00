// HOLDFAST_TEST_VARIANT chooses the server: timescaledb-17 (the default, in the Apache edition), timescaledb-17-tsl (the maker's edition, which
// HOLDFAST_TIMESCALEDB names) or hydra-16 (which HOLDFAST_HYDRA names). The tests follow the life of one cluster, in order.
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import type { EngineNode, ServerBackup } from '@holdfast/domain';
import { PostgresqlEngine, type PostgresqlFlavour } from '@holdfast/engines/postgresql';
import { BackupScene } from '../../backups/backups-engines.scene.js';
import { ask, TEST_TIMEOUT_MS } from './engine-postgresql.context.js';
import { POSTGRESQL_CREDENTIALS as credentials, postgresqlHarness } from './engine-postgresql.harness.js';
import { replicatedEngineContract } from '../engine.contract.js';
import { join, never, PATIENCE_MS } from '../engine.harness.js';
import { request } from '../../machines/machine.harness.js';
import { localHarness } from '../../machines/machine.local-harness.js';

const [flavour, version, tsl] = (process.env['HOLDFAST_TEST_VARIANT'] ?? 'timescaledb-17').split('-') as [PostgresqlFlavour, string, string?];
const MAKERS_BUILD = process.env['HOLDFAST_TIMESCALEDB'] ?? '';
const edition = tsl === undefined ? 'apache' : 'timescale';

const engine = new PostgresqlEngine({ flavour });
const scene = new BackupScene(engine, version, [5432], credentials);
const harness = {
  ...postgresqlHarness(
    version,
    async (name) => (await scene.installed(name)).machine,
    () => scene.close(),
    true,
    flavour,
  ),
  engine,
};
const restoredLogins = { ...credentials, application: { ...credentials.application, password: 'of the restored cluster' } };
let primary: EngineNode, replica: EngineNode, backup: ServerBackup;

jest.setTimeout(TEST_TIMEOUT_MS);

const asOwner = (node: EngineNode, sql: string): Promise<string[]> => ask(node, sql, credentials.application);
const caughtUp = (): Promise<void> => engine.waitUntilCaughtUp(replica, primary, credentials, never());
const SUM = `select count(*) || ' ' || sum(value) from measurement`;
const LICENCE = `select current_setting('timescaledb.license')`;

/** Adds 1,000 rows, stored in the variant's own way. */
const store = async (first: number): Promise<void> => {
  await asOwner(primary, `insert into measurement select at, 2 from generate_series(${first}, ${first + 999}) at`);
  if (tsl !== undefined) await asOwner(primary, `select compress_chunk(chunk) from show_chunks('measurement') chunk`);
};

/** A machine with the programs of that edition. Later ones get those of the cluster again. */
const installedWith = async (wanted: typeof edition, name: string): Promise<EngineNode> => {
  const choose = (one: typeof edition): string => (process.env['HOLDFAST_TIMESCALEDB'] = one === 'timescale' ? MAKERS_BUILD : '');
  choose(wanted);
  return scene.installed(name).finally(() => choose(edition));
};

const lifeOfData = (): void => {
  it('replicates its own kind of table, and keeps it over a failover and the return of the former primary', async () => {
    await caughtUp();
    expect(await asOwner(replica, SUM)).toEqual(['1000 2000']);
    await primary.machine.stopService('postgresql', { timeoutMs: PATIENCE_MS, killAfterTimeout: true, signal: 'SIGQUIT' });
    [primary, replica] = [replica, primary];
    await engine.promote(primary, credentials);
    await store(1000);
    await engine.rejoinAsReplica(replica, primary, credentials, never());
    await caughtUp();
    for (const node of [primary, replica]) expect(await asOwner(node, SUM)).toEqual(['2000 4000']);
  });

  it('compares the rows, and names what it cannot compare', async () => {
    const skipped = flavour === 'hydra' ? [expect.stringContaining('measurement (a columnar table')] : [];
    expect(await engine.compareRows(replica, primary, credentials, never())).toEqual({ different: [], skipped });
  });

  it("reads it in a backup's proof, and restores it", async () => {
    backup = await scene.take(replica);
    expect(await scene.verify(replica, backup)).toContain('rows were read');
    const node = await scene.installed('restored');
    await scene.restore(node, backup, { credentials: restoredLogins });
    await engine.startAsPrimary(node, restoredLogins);
    expect(await ask(node, SUM, restoredLogins.application)).toEqual(['2000 4000']);
    await scene.remove(node);
  });
};

const proofOfColumns = (): void => {
  it('counts the rows of a columnar table in a proof', async () => {
    const rowsIn = async (proven: ServerBackup): Promise<number> => Number(/(\d+) rows were read/.exec(await scene.verify(replica, proven))?.[1]);
    await asOwner(primary, 'insert into measurement select at, 0 from generate_series(1, 100000) at');
    expect((await rowsIn(await scene.take(primary))) - (await rowsIn(backup))).toBeGreaterThan(99_000);
  });
};

const editions = (): void => {
  it('has one edition on every node and in its backups', async () => {
    for (const node of [primary, replica]) expect(await asOwner(node, LICENCE)).toEqual([edition]);
    expect(backup.details['edition']).toBe(edition);
  });

  it("refuses to give data of the maker's edition to a machine that has only the Apache edition", async () => {
    const node = await installedWith('apache', 'only-apache');
    const ofMaker = { ...backup, details: { ...backup.details, edition: 'timescale' } };
    await expect(scene.restore(node, ofMaker)).rejects.toThrow(/needs the Timescale licence.*timescaledb-2-postgresql/);
    await expect(scene.verify(node, ofMaker)).rejects.toThrow('needs the Timescale licence');
    if (tsl !== undefined) await expect(engine.cloneFrom(node, primary, credentials, never())).rejects.toThrow(/cannot be a replica .* Timescale licence/);
    expect(await node.machine.fileExists('pgdata')).toBe(false);
  });

  it('copies no data to a machine that lacks the library of its version', async () => {
    const node = await scene.installed('other-version');
    const inOlder = { ...credentials.superuser, database: 'older' };
    await ask(primary, 'create database older');
    try {
      await ask(primary, 'create extension timescaledb', inOlder);
      await ask(primary, `update pg_extension set extversion = '2.0.99' where extname = 'timescaledb'`, inOlder);
      await expect(join(harness, node, primary)).rejects.toThrow(/the database older has TimescaleDB 2\.0\.99/);
      expect(await node.machine.fileExists('pgdata')).toBe(false);
    } finally {
      await ask(primary, 'drop database older with (force)');
    }
  });

  if (tsl === undefined) return;

  it("keeps an older cluster of the Apache edition in it, also on a machine with the maker's", async () => {
    const [older, added] = [await installedWith('apache', 'older'), await scene.installed('added')];
    await engine.startAsPrimary(older, credentials);
    await older.machine.removePath('pgdata/holdfast-initial.conf');
    await join(harness, added, older);
    expect(await asOwner(added, LICENCE)).toEqual(['apache']);
  });

  it('sends no telemetry', async () => {
    expect(await asOwner(primary, `select current_setting('timescaledb.telemetry_level')`)).toEqual(['off']);
  });
};

describe(`a cluster of ${flavour} ${version}`, () => {
  beforeAll(async () => {
    await scene.open();
    [primary, replica] = [await installedWith(edition, 'first'), await scene.installed('second')];
    await engine.startAsPrimary(primary, credentials);
    await join(harness, replica, primary);
    await asOwner(primary, `create table measurement (at int not null, value int) ${flavour === 'hydra' ? 'using columnar' : ''}`);
    if (flavour === 'timescaledb') await asOwner(primary, `select create_hypertable('measurement', 'at', chunk_time_interval => 500)`);
    if (tsl !== undefined) await asOwner(primary, 'alter table measurement set (timescaledb.compress)');
    await store(0);
  });
  afterAll(() => scene.close());

  lifeOfData();
  if (flavour === 'timescaledb') editions();
  else proofOfColumns();
});

// That of TimescaleDB is in engine-timescaledb.test.ts.
if (flavour === 'hydra') {
  replicatedEngineContract(`Hydra on PostgreSQL ${version}`, async () => {
    const { provider, destroy } = await localHarness();
    return postgresqlHarness(version, (name, port) => provider.create(request([port], name)), destroy, true, flavour);
  });
}
