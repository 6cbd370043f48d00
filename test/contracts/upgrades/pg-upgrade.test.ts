// HOLDFAST_TEST_IN_PLACE: the engine and both versions. TimescaleDB goes from 17 to 17 here, and to 18 in major-upgrade-timescaledb.
import { jest } from '@jest/globals';
import { WorkerStopping, type EngineNode, type InPlaceJob } from '@holdfast/domain';
import { PostgresqlEngine, type PostgresqlFlavour } from '@holdfast/engines/postgresql';
import { holdsSoon } from '../../support/holds-soon.js';
import { POSTGRESQL_CREDENTIALS as credentials } from '../engines/postgresql/engine-postgresql.harness.js';
import { never, PATIENCE_MS } from '../engines/engine.harness.js';
import { request } from '../machines/machine.harness.js';
import { localHarness, type LocalHarness } from '../machines/machine.local-harness.js';
import { admin, app, run, superuser } from '../engines/postgresql/postgresql-ordinary.scene.js';

const [flavour, from, to] = (process.env['HOLDFAST_TEST_IN_PLACE'] ?? 'postgresql-15-18').split('-') as [PostgresqlFlavour, string, string];
const engine = new PostgresqlEngine({ flavour });
const { inPlace } = engine;
let local: LocalHarness;
let node: EngineNode;
let job: InPlaceJob;

jest.setTimeout(300_000);

const sql = (text: string): Promise<unknown[] | undefined> => run(node, superuser, text);
const stop = (): Promise<void> => engine.stop(node, credentials, PATIENCE_MS);
const expectServing = async (version: string): Promise<void> => {
  await engine.start({ ...node, engineVersion: version }, credentials);
  expect(await run(node, app, `select count(*)::int, current_setting('server_version_num')::int / 10000 from keyless`)).toEqual([100, Number(version)]);
};
/** Ends the call once pg_upgrade has started a server. */
const interrupt = async (reason: Error): Promise<void> => {
  const control = new AbortController();
  const ended = inPlace.convert?.({ ...job, signal: control.signal }).catch((error: unknown) => error);
  await holdsSoon(async () => expect(await node.machine.fileExists('pg-upgrade/data/postmaster.pid')).toBe(true));
  control.abort(reason);
  expect(await ended).toBe(reason);
};

beforeAll(async () => {
  local = await localHarness();
  const machine = await local.provider.create(request([5432], 'pg-upgrade-1'));
  const choices = { ...(Number(from) >= 15 ? { locale: 'de-DE' } : { encoding: 'LATIN1' }), extensions: ['auto_explain'] };
  node = { machine, name: 'pg-upgrade-1', port: 5432, engineVersion: from, memoryBytes: 256 * 1024 ** 2, ...choices };
  job = { node, from, to, credentials, signal: never() };
  await engine.startAsPrimary(node, credentials);
  await run(node, app, `create extension citext; create table keyless (at int not null, word citext) with (autovacuum_enabled = off)`);
  if (flavour === 'timescaledb') await run(node, app, `select create_hypertable('keyless', by_range('at', 50))`);
  await run(node, app, `insert into keyless select n, 'word' || n from generate_series(1, 100) as n`);
  await run(node, app, `alter database app set work_mem = '7MB'; select lo_from_bytea(4711, 'large')`);
  await run(node, app, `create table parted (at int) partition by list (at); create table part partition of parted default; insert into parted values (1)`);
  // As data that a migration has brought.
  await stop();
  await machine.run({ argv: [`${(await machine.ensureSoftware(flavour, from)).binDirectory}/pg_checksums`, '--disable', 'pgdata'], timeoutMs: PATIENCE_MS });
  await engine.start(node, credentials);
  await inPlace.prepare(job);
});
afterAll(() => local.destroy());

const REMOVED_IN_17: [string, string, string][] = [
  ['lacks the extension adminpack', 'create extension adminpack', 'drop extension adminpack'],
  ['old_snapshot_threshold', 'alter system set old_snapshot_threshold = 10', 'alter system reset old_snapshot_threshold'],
];

it.each<[string, string, string]>([
  ['slot feed', `select pg_create_logical_replication_slot('feed', 'pgoutput')`, `select pg_drop_replication_slot('feed')`],
  ['public.odd.routine', 'create table odd (routine regproc)', 'drop table odd'],
  ...(Number(from) < 17 && Number(to) >= 17 ? REMOVED_IN_17 : []),
])('refuses while the server runs, and names the cause: %s', async (cause, make, remove) => {
  await sql(make);
  const refusal = await inPlace.check(job).catch(String);
  await sql(remove);
  expect(refusal).toMatch(new RegExp(`^UpgradeRefused.*${cause}`, 's'));
});

it('brings the old version back after pg_upgrade has failed on a later change of the schema', async () => {
  await inPlace.check(job);
  await sql('create table odd (routine regproc)');
  await stop();
  await expect(inPlace.convert?.(job)).rejects.toThrow('public.odd.routine');
  await inPlace.abandon?.(job);
  await expectServing(from);
  await sql('drop table odd');
});

it.each([
  ['in the middle of pg_upgrade', () => interrupt(new Error('Cancelled.'))],
  ['when the files are linked', async () => inPlace.convert?.(job)],
])('brings the old version back %s', async (_, convert) => {
  await inPlace.check(job);
  await stop();
  await convert();
  await inPlace.abandon?.(job);
  await expectServing(from);
  expect(await node.machine.fileExists('pg-upgrade')).toBe(false);
});

it('starts in the old version after a power cut while the files were being linked', async () => {
  await stop();
  await node.machine.run({ argv: ['sh', '-c', 'mkdir pg-upgrade && cd pgdata/global && mv pg_control pg_control.old'], timeoutMs: PATIENCE_MS });
  await expectServing(from);
});

it('outlives a worker, and ends with the same settings, current extensions and statistics', async () => {
  const settings = `select array_agg(current_setting(name)), 'apfel' < 'Zebra'
    from unnest('{data_checksums,server_encoding,default_text_search_config,shared_preload_libraries}'::text[]) as name`;
  const before = await sql(settings);
  expect(await inPlace.check(job)).toMatchObject({ risks: [] });
  await stop();
  await interrupt(new WorkerStopping());
  await holdsSoon(async () => expect(await node.machine.fileExists('pg-upgrade/converted')).toBe(true));
  await inPlace.convert?.(job);
  await inPlace.commit(job);
  await expectServing(to);
  expect(await inPlace.finish?.(job)).toEqual([]);
  expect(await sql(settings)).toEqual(before);
  expect(await sql(`select count(distinct attname)::int from pg_stats where tablename = 'keyless'`)).toEqual([2]);
  expect(await sql(`select inherited from pg_stats where tablename = 'parted'`)).toEqual([true]);
  const open = `select proname from pg_proc where proname = 'pg_logical_emit_message' and has_function_privilege('public', oid, 'execute')`;
  expect(await run(node, superuser, open, 'postgres')).toBeUndefined();
  expect(await run(node, app, `select current_setting('work_mem'), convert_from(lo_get(4711), 'UTF8')`)).toEqual(['7MB', 'large']);
  const outdated = 'select name from pg_available_extensions where installed_version <> default_version';
  for (const database of ['app', 'postgres']) expect(await run(node, superuser, outdated, database)).toBeUndefined();
  expect(await run(node, admin, 'select rolcreaterole from pg_roles where rolname = user')).toEqual([Number(to) >= 16]);
  if (flavour === 'timescaledb')
    expect(await run(node, app, `insert into keyless values (999); select count(*)::int from show_chunks('keyless')`)).toEqual([4]);
  expect(await node.machine.fileExists('pg-upgrade')).toBe(false);
});
