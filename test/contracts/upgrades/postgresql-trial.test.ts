// What an upgrade in place would break without failing. The tests build on each other.
import { jest } from '@jest/globals';
import type { EngineNode, InPlaceJob } from '@holdfast/domain';
import { BackupScene } from '../backups/backups-engines.scene.js';
import { POSTGRESQL_CREDENTIALS as credentials } from '../engines/postgresql/engine-postgresql.harness.js';
import { never, PATIENCE_MS } from '../engines/engine.harness.js';
import { admin, app, engine, run, superuser } from '../engines/postgresql/postgresql-ordinary.scene.js';

jest.setTimeout(300_000);

const { inPlace } = engine;
const scene = new BackupScene(engine, '15', [5432], credentials);
let node: EngineNode;
let job: InPlaceJob;

const SCHEMA = `
  create extension pg_trgm;
  create table towns (id int primary key, name text);
  insert into towns values (1, 'ISPARTA');
  create index words on towns using gin (to_tsvector('simple', name));
  create index trigrams on towns using gin ((name collate "C") gin_trgm_ops);
  create index german on towns (name collate "de-x-icu");
  create index turkish on towns (name);
  create function is_known(int) returns bool language plpgsql as 'begin return exists (select from towns where id = $1); end';
  create table visits (town int check (is_known(town)));
  create function broken() returns int language plpgsql as 'begin return (select 1 from nowhere); end';
  create function refuse() returns trigger language plpgsql as $$begin raise 'Visits are final.'; end$$;
  create trigger final before update on visits for each row execute function refuse();
  create constraint trigger late after delete on visits initially deferred for each row execute function refuse();
  create view broken_before as select broken()`;
const filesOn = async (server: EngineNode) =>
  (await run(
    server,
    app,
    `select json_object_agg(indexrelid::regclass, pg_relation_filenode(indexrelid)) from pg_index where indrelid = 'towns'::regclass`,
  ))![0] as Record<string, number>;
const rebuiltOn = async (server: EngineNode, before: Record<string, number>) =>
  Object.entries(await filesOn(server))
    .flatMap(([name, file]) => (file === before[name] ? [] : name))
    .sort();

beforeAll(async () => {
  await scene.open();
  node = { ...(await scene.installed('trial-1')), locale: 'tr-TR' };
  job = { node, from: '15', to: '18', credentials, signal: never() };
  await engine.startAsPrimary(node, credentials);
  await run(node, app, SCHEMA);
  // As after a build with another ICU library.
  await run(
    node,
    superuser,
    `update pg_collation set collversion = '1' where collname = 'de-x-icu'; update pg_database set datcollversion = '1' where datname = 'app'`,
  );
  await inPlace.prepare(job);
});
afterAll(() => scene.close());

it('names every object that works in the old version and fails in the new one', async () => {
  await run(node, admin, 'create database odd');
  await run(
    node,
    admin,
    `alter database odd set force_parallel_mode = off;
     create view checkpoints as select checkpoints_timed from pg_stat_bgwriter;
     create function checkpoints() returns bigint language plpgsql as 'begin return (select buffers_backend from pg_stat_bgwriter); end';
     create function reserved() returns int language sql as 'select 1 from (select 1) system_user';
     create function inner_key(int) returns int immutable language sql as 'select $1';
     create function outer_key(int) returns int immutable strict language plpgsql as 'begin return inner_key($1); end';
     create table keyed (id int not null check (id > 100));
     create index on keyed (outer_key(id));
     create materialized view keys as select outer_key(id) from keyed;
     create table parted (id int) partition by list (id);
     create table part partition of parted for values in (7);
     create index on parted (outer_key(id));
     create extension unaccent;
     create function plain(text) returns text immutable language sql as $$select public.unaccent('unaccent', $1)$$;
     create table names (name text);
     create index plain on names (plain(name));
     create table doubled (id int, twice int generated always as (id * 2) stored);
     alter table doubled replica identity full;
     create publication own for table doubled;
     create table "Orders" (id int generated always as identity primary key, note text);
     create function due() returns trigger language plpgsql as $$begin perform '1 day ago ago'::interval; return null; end$$;
     create trigger due after insert or update on "Orders" for each row execute function due()`,
    'odd',
  );
  const found = await inPlace.check(job);
  await run(node, admin, 'drop database odd');
  const named = (...texts: string[]) => texts.map((text) => expect.stringContaining(text));
  expect(Object.fromEntries(found?.risks?.map(({ id, level, objects }) => [`${level} ${id}`, objects]) ?? [])).toEqual({
    'red definitions': named('odd: load VIEW "public.checkpoints": column'),
    'amber trial': named(
      ...['create INDEX "public.plain": text search dictionary', 'compile public.reserved()', 'update public.doubled', 'delete from public.doubled'],
      ...['analyze public.keyed', 'reindex public.keyed', 'reindex public.part', 'refresh public.keys'],
      ...['update', 'insert'].map((event) => `triggers of public."Orders" on ${event}: invalid input`),
    ),
    'amber search-path': named('odd: public.outer_key(integer) names inner_key'),
    'amber removed-names': named('public.checkpoints() names pg_stat_bgwriter.buffers_backend'),
    'red removed-settings': ['force_parallel_mode'],
  });
});

it('tries the part of an insert trigger that needs a row of a referencing table', async () => {
  await run(
    node,
    app,
    `create table halls (id int primary key);
     create table bookings (hall int references halls);
     create function booked() returns trigger language plpgsql as $$begin
       if exists (table bookings) then perform '1 day ago ago'::interval; end if; return new;
     end$$;
     create trigger booked after insert on halls for each row execute function booked()`,
  );
  const found = await inPlace.check(job);
  await run(node, app, 'drop table bookings, halls; drop function booked');
  expect(found?.risks?.flatMap(({ objects }) => objects)).toEqual([expect.stringContaining('triggers of public.halls on insert: invalid input')]);
});

it('tries the insert triggers of tables with deferrable keys, also where the made-up row cannot be deleted', async () => {
  await run(
    node,
    app,
    `create function due() returns trigger language plpgsql as $$begin perform '1 day ago ago'::interval; return new; end$$;
     create table seats (id int primary key deferrable, found bool);
     create trigger due after insert on seats for each row execute function due();
     create table ranks (id int unique initially deferred);
     create trigger due after insert on ranks for each row execute function due();
     create trigger final before delete on ranks for each row execute function refuse();
     create table ledger (id int primary key, place int unique deferrable);
     create trigger due before insert on ledger for each row execute function due();
     create trigger final before delete on ledger for each row execute function refuse();
     create table journal (id int primary key);
     create trigger due after insert on journal for each row execute function due();
     create trigger final before delete or truncate on journal execute function refuse()`,
  );
  const found = await inPlace.check(job);
  await run(node, app, 'drop table seats, ranks, ledger, journal; drop function due');
  expect(found?.risks?.flatMap(({ objects }) => objects).sort()).toEqual(
    ['journal', 'ledger', 'ranks', 'seats'].map((table) => expect.stringContaining(`triggers of public.${table} on insert: invalid input`)),
  );
});

it('only warns if the trial itself fails', async () => {
  const { machine } = node;
  const writeFile: typeof machine.writeFile = (path, text, ...rest) => machine.writeFile(path, path.endsWith('/server.sql') ? 'select 1 / 0' : text, ...rest);
  const found = await inPlace.check({ ...job, node: { ...node, machine: Object.assign(Object.create(machine) as typeof machine, { writeFile }) } });
  expect(found).toMatchObject({ risks: [], notice: expect.stringContaining('division by zero') });
});

it('rebuilds the indexes of restored data whose collation has changed', async () => {
  const restored = await scene.installed('trial-2');
  await scene.restore(restored, await scene.take(node), { credentials });
  await engine.startAsPrimary(restored, credentials);
  expect(await rebuiltOn(restored, await filesOn(node))).toEqual(['german', 'turkish']);
  await scene.remove(restored);
});

it('names an index that cannot be rebuilt, without the values of its rows', async () => {
  const keyOf = (body: string) => `create or replace function card_key(text) returns text immutable language sql as 'select ${body}'`;
  await run(
    node,
    app,
    `${keyOf('$1')}; create table cards as select 'private' as code; create index by_key on cards (card_key(code)); ${keyOf('$1::int::text')}`,
  );
  const [restored, backup] = [await scene.installed('trial-3'), await scene.take(node)];
  await run(node, app, 'drop table cards; drop function card_key');
  await scene.restore(restored, backup, { credentials });
  const told = await restored.machine.readFile('stale-indexes.txt');
  await scene.remove(restored);
  expect(told).toMatch(/by_key .*22P02/);
  expect(told).not.toContain('private');
});

it('rebuilds the indexes that the new version would read wrongly', async () => {
  const [before, found] = [await filesOn(node), await inPlace.check(job)];
  await engine.stop(node, credentials, PATIENCE_MS);
  await inPlace.convert?.(job);
  await inPlace.commit(job);
  await engine.start({ ...node, engineVersion: '18' }, credentials);
  const notices = await inPlace.finish?.(job);
  const search = `set enable_seqscan = off; select id from towns where to_tsvector('simple', name) @@ to_tsquery('simple', 'ISPARTA')`;
  expect([await run(node, app, search), await rebuiltOn(node, before)]).toEqual([[1], ['german', 'trigrams', 'turkish', 'words']]);
  expect(await run(node, app, `select datcollversion = pg_database_collation_actual_version(oid) from pg_database where datname = 'app'`)).toEqual([true]);
  expect(found).toMatchObject({ risks: [], notice: expect.stringContaining('app: public.words') });
  expect([notices, await inPlace.finish?.(job)]).toEqual([[], []]);
});
