// What differs after a cut-over was carried over or named. HOLDFAST_TEST_MIGRATION chooses the versions: see migration-postgresql.harness.ts.
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import type { MigrationJob, Precheck } from '@holdfast/domain';
import { queryAs } from '../../support/foreign-postgresql.js';
import type { Login } from '../../support/foreign-server.js';
import { migrationHarness, Scene, SOURCE_VERSION } from './migration-postgresql.harness.js';
import { handOverSteps, newJob } from './migration.contract.js';

jest.setTimeout(300_000);

const scene = new Scene();
const hasOptions = Number(SOURCE_VERSION) >= 16;
let job: MigrationJob;

const SERVER = [
  ...[`timezone = 'Asia/Tokyo'`, `datestyle = 'SQL, DMY'`, 'intervalstyle = iso_8601', `search_path = "$user", public, archive`, `statement_timeout = '7min'`],
  ...[`default_text_search_config = 'pg_catalog.german'`, `default_transaction_isolation = 'repeatable read'`, 'extra_float_digits = 0', 'array_nulls = off'],
  ...[`lock_timeout = '9min'`, 'max_connections = 250'],
];

const ROLES = `
  create role team; create role lead login password 'lead-secret' connection limit 3 valid until '2099-01-01 00:00+00'; comment on role lead is 'Kim';
  grant team to lead with admin option; ${hasOptions ? 'grant shop to lead with inherit false;' : 'alter role lead noinherit; grant shop to lead;'}
  create role app; grant shop to app; alter role app set work_mem = '9MB'; create role admin; grant admin to lead;
  grant connect on database shop to lead with grant option; alter role shop set log_statement = 'all';
  alter role all set tenant.region = 'eu'; alter database shop set pg_trgm.similarity_threshold = 0.5; alter database shop set session_replication_role = local;
  alter database shop connection limit 50; revoke execute on function pg_sleep from public;
  set role shop; alter default privileges grant select on tables to team;
  create table lists (id int primary key, items text[], ratio float8); insert into lists values (1, array[null, 'a'], 0.1::float8 + 0.2::float8);
  create table kinds (id int primary key); create table parts (kind int primary key references kinds) partition by list (kind)`;

/** Large enough for a stream of its own. */
const GERMAN = `set role shop; create table "größen" (id int primary key, "länge" char(500));
  insert into "größen" select n, 'ß' from generate_series(1, 10000) as n`;
/** More rows than are compared at once, so that a key is read. */
const BYTES = String.raw`set role shop; create table files (name text primary key);
  insert into files select E'caf\351' || n from generate_series(1, 50001) as n`;

beforeAll(async () => {
  scene.harness = await migrationHarness(SOURCE_VERSION);
  ({ migrator: scene.migrator, foreign: scene.foreign } = scene.harness);
  const created = await newJob(scene.harness, 'differences', 0);
  scene.job = job = { ...created, source: { ...created.source, databases: ['shop', 'german', 'bytes'] } };
  await scene.harness.nodes.engine.configure(job.target, { parameters: { lock_timeout: '1min' } }, job.credentials);
  await scene.foreign.sql(ROLES);
  for (const [name, encoding, contents] of [
    ['german', 'LATIN1', GERMAN],
    ['bytes', 'SQL_ASCII', BYTES],
  ] as const) {
    await scene.foreign.sql(`create database ${name} owner shop template template0 encoding '${encoding}'`);
    await scene.foreign.sql(contents, name);
  }
  // The source can set the empty name, which means the locale of its environment, and the cluster has no such locale.
  await scene.foreign.sql(`update pg_database set datctype = '' where datname = 'shop'`);
  for (const setting of SERVER) await scene.foreign.sql(`alter system set ${setting}`);
  await scene.foreign.restart();
});
afterAll(() => scene.close());

const onTarget = (login: Login): Login => ({ ...login, host: job.target.machine.address, port: job.target.port });

describe('the validation', () => {
  let checks: readonly Precheck[];
  beforeAll(async () => {
    await scene.foreign.sql(`
      set role shop; create domain document as json; create type pair as (a int, b point);
      create table of_domain (d document); create table of_pair (p pair[]); create table comparable (v varchar, r int4range, s size[], c citext, x cidr);
      alter table of_domain replica identity full; alter table of_pair replica identity full; alter table comparable replica identity full;
      reset role; grant select on pg_hba_file_rules to migrator; grant execute on function pg_hba_file_rules to migrator;
      do $$ begin execute format('copy (values (%L), (%L), (%L)) to %L', 'host all lead 10.0.0.0/8 reject', 'host all all all scram-sha-256',
        'host replication all all scram-sha-256', current_setting('hba_file')); end $$`);
    await scene.foreign.sql(`select pg_create_logical_replication_slot('feed', 'pgoutput')`);
    ({ checks } = await scene.migrator.validate(job, 'live'));
    await scene.foreign.sql(`drop table of_domain, of_pair; select pg_drop_replication_slot('feed')`);
  });

  it.each([
    ['replica-identity', ['shop: public.of_domain', 'shop: public.of_pair']],
    ['truncate', ['shop: public.kinds']],
    ['settings', ['lock_timeout of the server', 'log_statement of role shop', 'shop: session_replication_role']],
    ['server-limits', ['max_connections (250, and 200 in the cluster)']],
    ['access-rules', ['line 1: reject for lead']],
    ['role-details', ['comment on lead', 'membership of lead in admin']],
    [
      'not-carried',
      [
        'connection limit 50',
        'privileges on pg_hba_file_rules',
        'privileges on pg_hba_file_rules()',
        'privileges on pg_sleep(double precision)',
        'replication slot feed',
      ].map((name) => `shop: ${name}`),
    ],
  ])('names the objects of %s', (id, objects) => {
    expect(checks.find((check) => check.id === id)?.objects?.toSorted()).toEqual(objects);
  });
});

describe('a live migration', () => {
  const compare = () => scene.migrator.compare(job, 'source', () => undefined);

  it('copies and compares databases in other encodings, and NULL in arrays', async () => {
    await scene.migrator.copy(job, () => undefined);
    await scene.foreign.sql(`insert into lists values (2, array[null, 'b'], 0.1::float8 + 0.2::float8)`);
    expect(await compare()).toMatchObject({ differences: [], skipped: [] });
    expect(await scene.onTarget('superuser', 'select count(*) from public.lists where items[1] is null')).toEqual([{ count: '2' }]);
  });

  it('refuses the cut-over while a view, a default or a privilege has changed on the source alone', async () => {
    const changes = `create or replace view public.turnover as select customer, count(*) from public.orders where number > 0 group by 1;
      alter table public.orders alter placed set default clock_timestamp(); grant select on public.stock to team`;
    await scene.foreign.sql(`${changes}; alter role lead connection limit 4`);
    const { differences, skipped } = await compare();
    expect(differences.map(({ table }) => table)).toEqual(['shop.public.orders', 'shop.public.stock', 'shop.public.turnover']);
    expect(skipped).toContainEqual(expect.stringMatching(/^role lead \(changed on the source/));
    await expect(scene.migrator.prepare(job, 'source', { reverse: true })).rejects.toThrow('public.orders, public.stock, public.turnover');
    await scene.onTarget('administrator', `begin read write; ${changes}; commit`);
    for (const step of handOverSteps(scene.migrator, job, 'source')) await step();
  });

  it('leaves sessions the settings that they had on the source', async () => {
    const names = [...SERVER.slice(0, -2).map((setting) => setting.replace(/ =.*/, '')), 'tenant.region', 'pg_trgm.similarity_threshold'];
    const sql = `select ${names.map((name) => `current_setting('${name}') as "${name}"`).join()}`;
    expect(await queryAs(onTarget(scene.foreign.shop), sql)).toEqual(await scene.foreign.sql(sql));
    expect(await scene.onTarget('application', `select current_setting('work_mem') as own, current_setting('lock_timeout') as chosen`)).toEqual([
      { own: '9MB', chosen: '1min' },
    ]);
  });

  it('keeps the attributes of roles, the options of their grants, and default privileges', async () => {
    await queryAs(onTarget(scene.foreign.shop), 'create table later ()');
    const sql = `select rolconnlimit as limit, extract(year from rolvaliduntil)::int as until, pg_has_role(oid, 'team', 'member with admin option') as grants,
        pg_has_role(oid, 'shop', 'usage') as inherits, pg_has_role(oid, 'shop', 'member') as joins,
        has_table_privilege('team', 'public.later', 'select') as reads,
        has_database_privilege(oid, 'shop', 'connect with grant option') as admits from pg_roles where rolname = 'lead'`;
    expect(await scene.onTarget('superuser', sql)).toEqual([{ limit: 3, until: 2099, grants: true, inherits: false, joins: true, reads: true, admits: true }]);
  });

  it('gives a database whose LC_CTYPE the cluster lacks one that knows all letters', async () => {
    expect(await scene.onTarget('superuser', `select to_tsvector('simple', '“Москва”')::text as words`)).toEqual([{ words: `'москва':1` }]);
  });

  it('sends values back without loss', async () => {
    await queryAs(onTarget(scene.foreign.shop), `insert into lists values (3, '{}', 0.1::float8 + 0.2::float8)`);
    await queryAs(onTarget(scene.foreign.shop), 'drop table later');
    expect(await scene.migrator.compare(job, 'target', () => undefined)).toMatchObject({ differences: [] });
  });
});
