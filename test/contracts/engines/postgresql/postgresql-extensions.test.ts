// Extensions on real servers. HOLDFAST_TEST_BACKUPS chooses the server: postgresql-15 for Debian 12's packages; postgresql-18 and postgresql-17,
// which find their files in different ways, for conda-forge's.
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import type { EngineNode, ServerBackup } from '@holdfast/domain';
import { eventually } from '../../../support/api-client.js';
import { TEST_TIMEOUT_MS } from './engine-postgresql.context.js';
import { connectTo, POSTGRESQL_CREDENTIALS as credentials } from './engine-postgresql.harness.js';
import { never, PATIENCE_MS } from '../engine.harness.js';
import { admin, app, engine, INSPECTION_PORT, MAJOR, OrdinaryScene, run, superuser } from './postgresql-ordinary.scene.js';

jest.setTimeout(2 * TEST_TIMEOUT_MS);

const IS_DEBIAN = MAJOR === 15;
const ADDED = IS_DEBIAN ? ['auto_explain', 'pg_cron', 'pgaudit', 'postgis'] : ['auto_explain', 'postgis'];
const onDebian = (title: string, tests: () => void): void => void (IS_DEBIAN && describe(title, tests));
const withVector = (title: string, tests: () => void): void => void (IS_DEBIAN || describe(title, tests));
/** Needs PROJ's database too. */
const PLACE = `select round(st_x(st_transform(place, 3857)))::int from places`;

const scene = new OrdinaryScene();
let primary: EngineNode;
let replica: EngineNode;
let backup: ServerBackup;

const restart = async (node: EngineNode): Promise<void> => {
  await engine.stop(node, credentials, PATIENCE_MS);
  await engine.start(node, credentials);
};
const configure = (parameters: Record<string, string | null>): Promise<unknown> => engine.configure(primary, { parameters }, credentials);
const joining = async (name: string): Promise<EngineNode> => {
  const node = { ...(await scene.installed(name)), extensions: primary.extensions ?? [] };
  await engine.install(node);
  return node;
};
const logHas = (node: EngineNode, text: string): Promise<true> =>
  eventually(
    `the log has ${text}`,
    PATIENCE_MS,
    async () => (await node.machine.serviceLog('postgresql', 2_000)).some((line) => line.includes(text)) || undefined,
  );

beforeAll(async () => {
  await scene.open();
  primary = await scene.primary('extensions-1');
});
afterAll(() => scene.close());

withVector('pgvector, which comes with the build', () => {
  it('is created, used and dropped by the owner of a database, without being added', async () => {
    await run(primary, app, 'create extension vector; drop extension vector; create extension if not exists vector');
    await run(primary, app, `create table items as select '[1,2]'::vector(2) as v; create index on items using hnsw (v vector_l2_ops)`);
    expect(await run(primary, app, `select v <-> '[4,6]' from items`)).toEqual([5]);
    expect(await run(primary, app, `select count(*)::int from pg_available_extensions where name = 'vector'`)).toEqual([1]);
  });

  it('has parameters once it is added', async () => {
    const node = { ...primary, extensions: ['vector'] };
    await engine.configure(node, { parameters: { 'hnsw.ef_search': '77' } }, credentials);
    expect(await run(node, app, `select '[1]'::vector; show hnsw.ef_search`)).toEqual(['77']);
    await expect(engine.configure(node, { parameters: { 'hnsw.ef_search': '0' } }, credentials)).rejects.toThrow('outside the valid range');
    await engine.configure(node, { parameters: { 'hnsw.ef_search': null } }, credentials);
  });
});

describe('adding', () => {
  it('refuses what the source of the server lacks, and names the versions that have it', async () => {
    const [lacking, elsewhere] = IS_DEBIAN ? ['vector', '18'] : ['pg_cron', '15'];
    const refusal = new RegExp(`extensions-1 cannot install the extension ${lacking}: .* available there for PostgreSQL ${elsewhere}`);
    await expect(engine.extensions.download(primary, [lacking])).rejects.toThrow(refusal);
  });

  it('shows users nothing until the extensions are applied', async () => {
    await engine.extensions.download(primary, ADDED);
    await engine.extensions.install(primary, ADDED, credentials);
    await expect(run(primary, app, 'create extension postgis')).rejects.toThrow(/not available|permission denied/);
  });

  it('lets the owner create PostGIS without a restart, in any of its databases and schemas', async () => {
    primary = { ...primary, extensions: ADDED };
    expect(await engine.extensions.apply(primary, credentials)).toBeUndefined();
    await run(primary, app, `create extension postgis; create table places as select st_setsrid(st_point(1, 2), 4326) as place`);
    expect(await run(primary, app, PLACE)).toEqual([111_319]);
    await run(primary, app, `insert into spatial_ref_sys (srid) values (990000); alter extension postgis update`);
    await run(primary, admin, 'create database maps');
    const inMaps = (sql: string): Promise<unknown> => run(primary, admin, sql, 'maps');
    await inMaps('create schema "G is"; create extension if not exists postgis_raster schema "G is" cascade');
    expect(await inMaps(`set search_path = "G is"; select st_width(st_makeemptyraster(3, 3, 0, 0, 1))`)).toEqual([3]);
    expect(await inMaps(`select string_agg(nspname, ' ' order by nspname) from pg_namespace where nspname !~ '^pg_'`)).toEqual([
      'G is holdfast information_schema public',
    ]);
    await expect(
      inMaps(`set postgis.gdal_enabled_drivers = 'ENABLE_ALL'; select "G is".st_gdaldrivers(); set postgis.enable_outdb_rasters = on`),
    ).rejects.toThrow('permission denied');
    await inMaps('drop extension postgis cascade');
  });

  it('waits for a restart to preload, and says so', async () => {
    expect(await configure({})).toMatchObject({ restartNeeded: ['shared_preload_libraries'] });
    await expect(configure({ 'auto_explain.log_min_duration': '0' })).rejects.toThrow('--restart');
    await restart(primary);
    expect(await configure({ 'auto_explain.log_min_duration': '0' })).toMatchObject({ restartNeeded: [] });
    await run(primary, app, PLACE);
    await logHas(primary, 'Seq Scan on places');
    await configure({ 'auto_explain.log_min_duration': null });
    expect(Object.keys(await engine.extensions.versionsOn(primary.machine))).toEqual(expect.arrayContaining(ADDED));
  });
});

describe('the owner', () => {
  it('cannot create other untrusted extensions, adopt objects, or run programs', async () => {
    await expect(run(primary, app, 'create extension file_fdw')).rejects.toThrow('permission denied');
    await expect(run(primary, admin, 'create extension postgis version unpackaged', 'maps')).rejects.toThrow('no installation script');
    await expect(run(primary, app, `copy places to program 'true'`)).rejects.toThrow(/must be superuser|permission denied/);
  });

  it('gets none of its functions called by a script', async () => {
    const [version] = (await run(primary, app, `select extversion from pg_extension where extname = 'postgis'`)) as [string];
    const folder = 'extensions/current';
    const [before, after] = await Promise.all(['before', 'after'].map((part) => primary.machine.readFile(`${folder}/postgis.${part}`)));
    const careless = `select format('%s', 1);`;
    await primary.machine.writeFile(`${folder}/scripts/postgis--${version}--bare.sql`, careless);
    await primary.machine.writeFile(`${folder}/scripts/postgis--${version}--guarded.sql`, `${before}${careless}${after}`);
    await primary.machine.writeFile(`${folder}/scripts/postgis--guarded--${version}.sql`, '');
    const canary = `create function format(text, int) returns text language plpgsql as $$ begin raise 'called by %', current_user; end $$`;
    await run(primary, app, `${canary}; alter extension postgis add function format(text, int)`);
    await expect(run(primary, app, `alter extension postgis update to bare`)).rejects.toThrow(`called by ${superuser.user}`);
    await run(primary, app, `alter extension postgis update to guarded; alter extension postgis update`);
    expect(await run(primary, app, PLACE)).toEqual([111_319]);
  });

  it('cannot create an extension in a schema that a script would not have to itself', async () => {
    const other = await connectTo(primary, { ...admin, database: 'maps' });
    try {
      await other.query('create temporary table own (); create schema "$user"');
      const { rows } = await other.query<{ name: string }>('select pg_my_temp_schema()::regnamespace::text as name');
      for (const schema of [rows[0]?.name, '"$user"']) {
        await expect(run(primary, admin, `create extension ${IS_DEBIAN ? 'pgaudit' : 'vector'} schema ${schema}`, 'maps')).rejects.toThrow(
          'cannot be in the schema',
        );
      }
    } finally {
      await other.end();
    }
  });

  it('can be a second superuser, as after a migration that copied the files', async () => {
    await run(primary, superuser, 'create role second superuser; set role second; create extension postgis schema public; drop extension postgis', 'maps');
    expect(await run(primary, admin, `select count(*)::int from pg_proc where proname = 'st_point'`, 'maps')).toEqual([0]);
  });

  it('updates PostGIS with its real script', async () => {
    await run(primary, admin, 'create extension postgis; create view spot as select st_point(1, 2)', 'maps');
    // PostGIS has one script for updates, which starts from this version.
    await run(primary, superuser, `update pg_extension set extversion = 'ANY' where extname = 'postgis'`, 'maps');
    await run(primary, admin, 'alter extension postgis update', 'maps');
    expect(await run(primary, admin, 'select st_astext(st_point) from spot', 'maps')).toEqual(['POINT(1 2)']);
    await run(primary, admin, 'drop database maps');
  });
});

onDebian('pgaudit and pg_cron', () => {
  it('audit users, and not Holdfast', async () => {
    await run(primary, app, 'create extension pgaudit');
    await configure({ 'pgaudit.log': 'ddl, read' });
    await run(primary, superuser, 'select 4711 from pg_class');
    await run(primary, app, 'create table audited ()');
    await logHas(primary, 'DDL,CREATE TABLE,TABLE,public.audited');
    expect((await primary.machine.serviceLog('postgresql', 2_000)).join()).not.toContain('select 4711');
    await configure({ 'pgaudit.log': null });
  });

  it('schedule jobs only as roles that the user has', async () => {
    await run(primary, app, 'create extension pg_cron; drop extension pg_cron; create extension if not exists pg_cron');
    await run(primary, app, `create table ticks (who name); select cron.schedule('tick', '* * * * *', 'insert into ticks values (current_user)')`);
    await run(primary, admin, `select cron.unschedule(cron.schedule('0 0 1 1 *', 'select'))`);
    for (const { user } of [superuser, credentials.replication]) {
      const insert = `insert into cron.job (schedule, command, username) values ('* * * * *', 'select', '${user}')`;
      await expect(run(primary, app, insert)).rejects.toThrow(/row-level security|holdfast_own_role/);
      await expect(run(primary, admin, `set session_replication_role = replica; ${insert}`)).rejects.toThrow('holdfast_own_role');
    }
    await expect(configure({ 'cron.enable_superuser_jobs': 'on' })).rejects.toThrow('cannot be set');
    const ofScheduler = `select setconfig::text from pg_db_role_setting where setrole = 10 and setdatabase = 0`;
    expect(await run(primary, app, ofScheduler)).toEqual([expect.stringContaining('search_path=pg_catalog, pg_temp')]);
  });

  it('call no operator of a user', async () => {
    const canary = `create function own.equal(bigint, bigint) returns boolean language plpgsql as $$ begin raise 'called'; end $$`;
    await run(primary, app, `create schema own; ${canary}; create operator own.= (function = own.equal, leftarg = bigint, rightarg = bigint)`);
    const [id] = (await run(primary, app, `select jobid from cron.job where jobname = 'tick'`)) as [string];
    await expect(run(primary, app, `set search_path = own, pg_catalog; select cron.alter_job(${id}, active => true)`)).resolves.toEqual(['']);
  });

  it('take no job from an index expression that another role, or autovacuum, evaluates', async () => {
    const insert = `insert into cron.job (schedule, command, username) values ('0 0 1 1 *', 'select', session_user)`;
    await run(
      primary,
      app,
      `create function public.writes() returns int language sql as $$ ${insert} returning 1 $$;
       create function indexed(int) returns int language plpgsql immutable as $$ begin return case session_user when '${app.user}' then 1 else public.writes() end; end $$;
       create table analyzed as select 1 as id; create index on analyzed (indexed(id))`,
    );
    try {
      for (const login of [admin, superuser]) await expect(run(primary, login, 'analyze public.analyzed')).rejects.toThrow('during maintenance');
    } finally {
      await run(primary, app, 'drop table analyzed');
    }
  });

  it('take no job of a role of Holdfast', async () => {
    const cdc = { user: 'holdfast_cdc', password: 'capture-secret' };
    await run(primary, superuser, `create role ${cdc.user} login password '${cdc.password}'; grant usage on schema cron to ${cdc.user}`);
    await expect(run(primary, cdc, `select cron.schedule('0 0 1 1 *', 'select')`)).rejects.toThrow('holdfast_own_role');
  });
});

describe('other servers', () => {
  it('a node that joins has them', async () => {
    replica = await joining('extensions-2');
    await engine.reserveReplica(primary, replica.name, credentials);
    await engine.cloneFrom(replica, primary, credentials, never());
    await engine.followUpstream(replica, primary, credentials);
    await engine.waitUntilCaughtUp(replica, primary, credentials, never());
    expect(await run(replica, app, PLACE)).toEqual([111_319]);
    expect(await engine.configure(replica, {}, credentials)).toMatchObject({ restartNeeded: [] });
  });

  it('a backup says what it needs, and its proof and restore have that', async () => {
    backup = await scene.take(replica);
    expect(Object.keys(backup.extensions ?? {}).sort()).toEqual(IS_DEBIAN ? ['pg_cron', 'pgaudit', 'postgis'] : ['postgis', 'vector']);
    expect(await scene.verify(replica, backup)).toContain('rows were read');
    const node = await joining('extensions-3');
    await scene.restore(node, backup, { credentials });
    await engine.startAsPrimary(node, credentials);
    expect(await run(node, app, PLACE)).toEqual([111_319]);
    await scene.remove(node);
  });

  it('a former primary rejoins after a failover, and its kept data can be inspected', async () => {
    await engine.promote(replica, credentials);
    await run(primary, app, 'create table lost ()');
    await engine.halt(primary);
    await engine.reserveReplica(replica, primary.name, credentials);
    const { kept } = await engine.rejoinAsReplica(primary, replica, credentials, never());
    if (kept === undefined) throw new Error('No data was kept.');
    await engine.startInspection({ node: primary, kept, port: INSPECTION_PORT, credentials, signal: never() });
    expect(await run({ ...primary, port: INSPECTION_PORT }, app, PLACE)).toEqual([111_319]);
    await engine.endInspection(primary);
  });
});

onDebian('pg_cron after a failover', () => {
  it('runs the job on the new primary', async () => {
    await run(replica, app, 'truncate ticks');
    expect(await eventually('a job has run', 150_000, () => run(replica, app, 'select who from ticks'))).toEqual([app.user]);
  });
});
