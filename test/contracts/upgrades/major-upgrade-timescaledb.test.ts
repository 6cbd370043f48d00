// The tests follow a cluster of Debian's TimescaleDB from PostgreSQL 17 to 18, in order. Debian has no version of the extension for both, so they end
// at the refusal, unless HOLDFAST_TEST_VARIANT is `built`. Then HOLDFAST_TIMESCALEDB must name two builds, `17/bin:18/bin`, that share a version in the
// vendor's edition.
import { chmodSync, mkdtempSync, rmSync, symlinkSync, unlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { jest } from '@jest/globals';
import type { EngineNode, InPlaceJob } from '@holdfast/domain';
import { PostgresqlEngine } from '@holdfast/engines/postgresql';
import { LOCAL_SOFTWARE } from '@holdfast/engines/programs';
import { POSTGRESQL_CREDENTIALS as credentials, postgresqlHarness } from '../engines/postgresql/engine-postgresql.harness.js';
import { deploy, never, PATIENCE_MS, switchOver, type EngineHarness } from '../engines/engine.harness.js';
import { request } from '../machines/machine.harness.js';
import { localHarness, toolsDirectory } from '../machines/machine.local-harness.js';
import { app, run, superuser } from '../engines/postgresql/postgresql-ordinary.scene.js';

const engine = new PostgresqlEngine({ flavour: 'timescaledb' });
const { inPlace } = engine;
const folder = mkdtempSync(join(tmpdir(), 'holdfast-timescaledb-'));
/** A link to the build that stands for the hosts' package of version 17. */
const installed = join(folder, '17');
const [BUILT_17 = '', BUILT_18 = ''] = process.env['HOLDFAST_TIMESCALEDB']?.split(':') ?? [];
let harness: EngineHarness;
let nodes: [primary: EngineNode, replica: EngineNode];

jest.setTimeout(900_000);

const SCHEMA = `create table device (id int primary key); insert into device values (0), (1);
  create table reading (at int, device int references device, value int not null, primary key (at, device));
  select create_hypertable('reading', by_range('at', 100));
  create table unused (at timestamptz not null); select create_hypertable('unused', by_range('at'));
  create view sums as select time_bucket(100, at), sum(value) from reading group by 1`;
const STATE = `select current_setting('server_version_num')::int / 10000, sum(sum)::int, (select count(*)::int from show_chunks('reading')) from sums`;

const jobOf = (node: EngineNode): InPlaceJob => ({ node, from: '17', to: '18', credentials, signal: never() });
const store = (node: EngineNode, first: number): Promise<unknown> =>
  run(node, app, `insert into reading select n, n % 2, 2 from generate_series(${first}, ${first + 999}) as n`);
const updateExtension = (database: string): Promise<unknown> => run(nodes[0], superuser, 'alter extension timescaledb update', database);
const stopAll = async (): Promise<void> => {
  for (const node of nodes) await engine.stop(node, credentials, PATIENCE_MS);
};
const startAll = async (): Promise<void> => {
  for (const node of nodes) await engine.start(node, credentials);
};
const convert = async (): Promise<void> => {
  await engine.waitUntilCaughtUp(nodes[1], nodes[0], credentials, never());
  for (const node of nodes) await inPlace.prepare(jobOf(node));
  await inPlace.check(jobOf(nodes[0]));
  await stopAll();
  await inPlace.convert?.(jobOf(nodes[0]));
};
const upgradePrimary = async (): Promise<typeof nodes> => {
  await convert();
  const upgraded = nodes.map((node) => ({ ...node, engineVersion: '18' })) as typeof nodes;
  await inPlace.commit(jobOf(upgraded[0]));
  await engine.start(upgraded[0], credentials);
  expect(await inPlace.finish?.(jobOf(upgraded[0]))).toEqual([]);
  return upgraded;
};
const deployWithRows = async (name: string): Promise<void> => {
  const { primary, replicas } = await deploy(harness, name, 1);
  nodes = [primary, replicas[0] as EngineNode];
  await run(primary, app, SCHEMA);
  await store(primary, 0);
};

beforeAll(async () => {
  delete process.env['HOLDFAST_TIMESCALEDB'];
  const { binDirectory } = await LOCAL_SOFTWARE.findSoftware('timescaledb', '17', toolsDirectory);
  chmodSync(folder, 0o755);
  symlinkSync(join(binDirectory, '..'), installed);
  process.env['HOLDFAST_TIMESCALEDB'] = join(installed, 'bin');
  const { provider, destroy } = await localHarness();
  harness = postgresqlHarness('17', (name, port) => provider.create(request([port], name)), destroy, true, 'timescaledb');
  await deployWithRows('series');
});
afterAll(async () => {
  await harness.destroy();
  rmSync(folder, { recursive: true });
});

it('refuses on each node an extension version that the new package lacks, and names both', async () => {
  for (const node of nodes) {
    const refusal = await inPlace.prepare(jobOf(node)).catch(String);
    expect(refusal).toMatch(/^UpgradeRefused.*18 has there \(\d+\.\d+\.\d+\), but app has 2\.19\..*ALTER EXTENSION/);
  }
  expect(await run(nodes[0], app, STATE)).toEqual([17, 2000, 10]);
});

if (process.env['HOLDFAST_TEST_VARIANT'] === 'built') {
  it('refuses while the update of the extension has left out a database', async () => {
    await run(nodes[0], superuser, 'create database forgotten');
    await run(nodes[0], superuser, 'create extension timescaledb', 'forgotten');
    await stopAll();
    unlinkSync(installed);
    symlinkSync(join(BUILT_17, '..'), installed);
    process.env['HOLDFAST_TIMESCALEDB'] = `${installed}/bin:${BUILT_18}`;
    await startAll();
    await updateExtension('app');
    await expect(inPlace.prepare(jobOf(nodes[0]))).rejects.toThrow('forgotten has 2.19.');
    // Even where a build has both libraries.
    await expect(inPlace.prepare({ ...jobOf(nodes[0]), to: '17' })).rejects.toThrow('forgotten has 2.19.');
    await updateExtension('forgotten');
  });

  it('serves in the old version again when the conversion is abandoned', async () => {
    await convert();
    await inPlace.abandon?.(jobOf(nodes[0]));
    await startAll();
    await store(nodes[0], 1000);
    expect(await run(nodes[0], app, STATE)).toEqual([17, 4000, 20]);
  });

  it('keeps hypertables with their chunks and constraints, on the primary and its replica', async () => {
    const [primary, replica] = await upgradePrimary();
    expect(await run(primary, app, 'show timescaledb.license')).toEqual(['apache']);
    expect(await run(primary, app, STATE)).toEqual([18, 4000, 20]);
    expect(await run(primary, app, `select count(*)::int from pg_stats where attname = 'value' and tablename ~ '^reading$|_chunk$'`)).toEqual([21]);
    await expect(store(primary, 0)).rejects.toThrow('duplicate key');
    await expect(run(primary, app, 'insert into reading values (9999, 7, 1)')).rejects.toThrow('foreign key');

    await inPlace.commit(jobOf(replica));
    await engine.rejoinAsReplica(replica, primary, credentials, never());
    await engine.waitUntilCaughtUp(replica, primary, credentials, never());
    await switchOver(harness, primary, replica, []);
    await store(replica, 2000);
    await run(replica, app, `select drop_chunks('reading', older_than => 500); alter table reading add note text`);
    expect(await run(replica, app, STATE)).toEqual([18, 5000, 25]);
    expect(await run(replica, app, `insert into unused values (now()); select count(*)::int from show_chunks('unused')`)).toEqual([1]);
  });

  it('keeps the compressed chunks, continuous aggregates and policies of the vendor’s edition', async () => {
    await deployWithRows('vendor');
    await run(
      nodes[0],
      app,
      `create function latest() returns int stable language sql as 'select 5000'; select set_integer_now_func('reading', 'latest');
    create materialized view totals with (timescaledb.continuous) as select time_bucket(100, at), sum(value) from reading group by 1 with no data;
    alter table reading set (timescaledb.compress); select compress_chunk(chunk) from show_chunks('reading') as chunk;
    select add_retention_policy('unused', interval '1 year')`,
    );
    const refresh = `call refresh_continuous_aggregate('totals', 0, 5000)`;
    await run(nodes[0], app, refresh);
    const [primary] = await upgradePrimary();
    await store(primary, 1000);
    await run(primary, app, refresh);
    expect(await run(primary, app, STATE)).toEqual([18, 4000, 20]);
    expect(await run(primary, app, 'select sum(sum)::int from totals')).toEqual([4000]);
    expect(await run(primary, app, 'select count(*)::int from timescaledb_information.chunks where is_compressed')).toEqual([10]);
    expect(await run(primary, app, `select scheduled from timescaledb_information.jobs where hypertable_name = 'unused'`)).toEqual([true]);
  });
}
