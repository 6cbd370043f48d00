// A live upgrade on real servers with TLS. The tests build on each other. HOLDFAST_TEST_UPGRADE chooses the versions: 14-18; 18-18 for
// the roles of version 16 and later on both sides; 15-15 for Debian 12's pg_cron and PostGIS.
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { CHECK_ACCOUNT, type EngineNode, POOL_LOOKUP, type Precheck, type UpgradeJob, type UpgradeSide } from '@holdfast/domain';
import { eventually } from '../../support/api-client.js';
import { BackupScene } from '../backups/backups-engines.scene.js';
import { connectTo, POSTGRESQL_CREDENTIALS as credentials } from '../engines/postgresql/engine-postgresql.harness.js';
import { never, PATIENCE_MS } from '../engines/engine.harness.js';
import { admin, app, engine, run, superuser } from '../engines/postgresql/postgresql-ordinary.scene.js';

jest.setTimeout(300_000);

const [FROM = '', TO = ''] = (process.env['HOLDFAST_TEST_UPGRADE'] ?? '14-18').split('-');
const extensions = TO === '15' ? ['pg_cron', 'postgis'] : [];
const { upgrader } = engine;
const scenes = { old: new BackupScene(engine, FROM, [5432], credentials), new: new BackupScene(engine, TO, [5432], credentials) };
const analyst = { user: 'Ana lyst', password: 'analyst-secret' };
const BOTH_WAYS = { reverse: true, timeoutMs: PATIENCE_MS };
const OTHER = { old: 'new', new: 'old' } as const;
const SHOP = 'Shop "2"';
let job: UpgradeJob;
let [old, fresh] = [] as unknown as [EngineNode, EngineNode];

const createUser = (node: EngineNode, { user, password }: typeof analyst): Promise<unknown> =>
  run(node, admin, Number(node.engineVersion) < 16 ? `select holdfast.create_user('${user}', '${password}')` : `create user "${user}" password '${password}'`);
const failed = (checks: readonly Precheck[]): string[] => checks.flatMap(({ id, level }) => (level === 'green' ? [] : id));
const switchFrom = async (from: UpgradeSide): Promise<void> => {
  await upgrader.prepare(job, from, BOTH_WAYS);
  await upgrader.handOver(job, from, BOTH_WAYS);
  await upgrader.open(job, OTHER[from], job[OTHER[from]]);
  for (const side of [from, OTHER[from]]) expect(await upgrader.isFenced({ ...job, id: 'unknown' }, side, job[side])).toBe(side === from);
};
const undo = async (): Promise<void> => {
  await upgrader.takeBack(job, 'old');
  await upgrader.open(job, 'old', job.old);
};
const differences = async (writer: UpgradeSide): Promise<unknown> => (await upgrader.compare(job, writer, () => undefined)).differences;
const LEFTOVERS = `select array(select name::text from (select rolname from pg_roles union all select slot_name from pg_replication_slots
  union all select subname from pg_subscription union all select pubname from pg_publication union all select evtname from pg_event_trigger
  union all select nspname from pg_namespace union all select relname from pg_class) as objects(name) where name ~ '0123456789ab')`;

const SCHEMA = `
  create extension citext;
  create schema sales;
  create type mood as enum ('good', 'bad');
  create table orders (id bigint generated always as identity primary key, number int not null, who citext, mood mood);
  create function is_ordinary() returns bool language sql as $$ select not rolsuper from pg_roles where rolname = session_user $$;
  create table guarded (id serial primary key check (public.is_ordinary()), twice int generated always as (id * 2) stored);
  insert into guarded default values;
  -- Parsing these constants calls the function. In a dump's list, the objects read like DEFAULT ACL and MATERIALIZED VIEW DATA.
  create domain checked as int check (public.is_ordinary());
  create schema "DATA";
  create materialized view "DATA".constant as select '{1}'::checked[] as value;
  create schema "ACL";
  create view "ACL".constant as select null::checked[] as value;
  alter view "ACL".constant alter value set default '{1}';
  create table large as select id, repeat(md5(id::text), 4) as text from generate_series(1, 30000) as id;
  alter table large add primary key (id);
  create table sales.parts (id int primary key) partition by range (id);
  create table sales.low partition of sales.parts default;
  insert into sales.parts values (1);
  create function is_listed(int) returns bool language plpgsql set search_path = public as 'begin return exists (select from large where id = $1); end';
  create table listed (id int primary key check (is_listed(id)));
  create ${Number(FROM) < 18 ? 'unlogged' : ''} table sales.loose (id int primary key) partition by list (id);
  create table sales.rest partition of sales.loose default;
  create materialized view totals as select count(*)::int as orders from orders;
  create materialized view doubled as select orders * 2 as orders from totals;
  create publication own for table orders;
  grant select on orders to "Ana lyst" with grant option;
  alter default privileges in schema sales grant select on tables to "Ana lyst";
  comment on table orders is 'All orders';
  alter database app set work_mem = '9MB'`;

beforeAll(async () => {
  for (const scene of Object.values(scenes)) await scene.open();
  const installed = async (side: UpgradeSide, name: string): Promise<EngineNode> => {
    const node = { ...(await scenes[side].installed(name)), extensions };
    await engine.install(node);
    return node;
  };
  [old, fresh] = [await installed('old', 'major-1'), await installed('new', 'major-2')];
  await Promise.all([old, fresh].map((node) => engine.startAsPrimary(node, credentials)));
  const replica = await installed('new', 'major-3');
  await engine.reserveReplica(fresh, replica.name, credentials);
  await engine.cloneFrom(replica, fresh, credentials, never());
  await engine.followUpstream(replica, fresh, credentials);
  await engine.setSyncPolicy(fresh, { required: 1, among: [replica.name] }, credentials);
  const sides = { old: { primary: old, replicas: [] }, new: { primary: fresh, replicas: [replica] } };
  job = { id: '0123456789ab', credentials, signal: never(), log: (level, text) => console.log(level, text), ...sides };
  await createUser(old, analyst);
  await run(old, app, SCHEMA);
  // As a newer minor version than that of the new nodes stores them.
  const options = `case attname when 'id' then '{pg_attver=7}' else '{pg_attver=50487896,n_distinct=-1}' end::text[]`;
  await run(old, superuser, `update pg_attribute set attoptions = ${options} where attrelid = 'public.large'::regclass and attnum > 0`);
  await run(old, analyst, `alter role current_user set search_path = "a, b", public; grant select on orders to admin`);
  await run(old, admin, `create database "Shop ""2""" template template0 encoding 'LATIN1' locale 'C' connection limit 50`);
  await run(
    old,
    admin,
    `revoke all on database "Shop ""2""" from public; select holdfast.create_extension('pg_stat_statements');
    select holdfast.create_extension('postgres_fdw'); create server far foreign data wrapper postgres_fdw;
    create user mapping for admin server far options (password 'far-secret')`,
  );
  await run(
    old,
    admin,
    `create table items (name text primary key); insert into items values ('é');
    alter table items enable row level security, force row level security; revoke all on schema public from public`,
    SHOP,
  );
  if (extensions.length > 0) await run(old, app, 'create extension pg_cron; create extension postgis');
  await engine.admitPool(old, 'pool-secret', credentials);
  await engine.passwords.set(old, app.user, [{ user: 'app_alt', password: 'rotated-secret' }, app], credentials);
});
afterAll(() => Promise.all(Object.values(scenes).map((scene) => scene.close())));

it('names what replication would lose, and offers --offline', async () => {
  await run(old, app, 'create table keyless (id int); create unlogged table cache (id int primary key); select lo_create(7)');
  const { checks } = await upgrader.check(job, job.old, TO);
  await run(old, app, 'drop table keyless, cache; select lo_unlink(7)');
  expect(failed(checks)).toEqual(['replica-identity', 'unlogged-tables', 'large-objects']);
  expect(checks[0]).toMatchObject({ objects: ['app: public.keyless'], fix: expect.stringContaining('--offline') });
  expect(failed((await upgrader.check(job, job.old, TO)).checks)).toEqual([]);
});

if (Number(FROM) < 17 && Number(TO) >= 17) {
  it('names an extension that the new version lacks', async () => {
    await run(old, superuser, 'create extension adminpack');
    const checks = await upgrader.checkNewNodes(job);
    await run(old, superuser, 'drop extension adminpack');
    expect(checks).toContainEqual(expect.objectContaining({ level: 'red', objects: ['app: adminpack'] }));
  });
}

it('names the functions that would stop replication, although their tables are empty', async () => {
  await run(
    old,
    app,
    `create schema odd;
     create function odd.rarely(int) returns bool language plpgsql as 'begin if $1 > 99 then return exists (select from orders); end if; return true; end';
     create function odd.dynamic(text) returns bool strict language plpgsql as $$begin execute 'table ' || 'orders'; return true; end$$;
     create function odd.tenant(uuid) returns bool strict language plpgsql as $$begin return $1::text = current_setting('my.tenant'); end$$;
     create domain odd.word as text check (odd.dynamic(value));
     create table odd.empty (id int primary key check (odd.rarely(id)), word odd.word, tenant uuid check (odd.tenant(tenant)))`,
  );
  const checks = [...(await upgrader.check(job, job.old, TO)).checks, ...(await upgrader.checkNewNodes(job))];
  await run(old, app, 'drop schema odd cascade');
  expect(checks.filter(({ level }) => level !== 'green')).toMatchObject([
    { id: 'search-path', objects: ['app: odd.rarely(integer) names orders'] },
    { id: 'applying', objects: [expect.stringContaining('odd.tenant(uuid)'), expect.stringContaining('odd.dynamic(text)')] },
  ]);
});

it('names hash partitions on an enum, and more tables than can be locked at once', async () => {
  const restartWith = async (locks: string | null, connections: string | null): Promise<void> => {
    await engine.configure(old, { parameters: { max_locks_per_transaction: locks, max_connections: connections } }, credentials);
    await engine.halt(old);
    await engine.start(old, credentials);
  };
  await run(
    old,
    app,
    `create schema odd; create table odd.moods (mood mood primary key) partition by hash (mood);
     do $$begin for n in 1..1100 loop execute format('create table odd.t%s (); alter table odd.t%1$s replica identity full', n); end loop; end$$`,
  );
  await restartWith('10', '20');
  const { checks } = await upgrader.check(job, job.old, TO);
  await restartWith(null, null);
  await run(old, app, 'drop schema odd cascade');
  expect(failed(checks)).toEqual(['hash-partitions', 'lock-table']);
});

it('makes no superuser of a role that somebody else has created', async () => {
  const role = `holdfast_reverse_${job.id}`;
  await run(old, superuser, `create role ${role} login`);
  const stop = new AbortController();
  const outcome = await upgrader.copy({ ...job, signal: stop.signal }, () => stop.abort()).catch(String);
  const isSuperuser = await run(old, superuser, `select rolsuper from pg_roles where rolname = '${role}'`);
  expect([outcome, isSuperuser]).toEqual([expect.stringContaining('was not created by Holdfast'), [false]]);
  await run(old, superuser, `drop role ${role}`);
});

it('names the session that keeps a table from being published, and refuses no schema change meanwhile', async () => {
  const vacuum = await connectTo(old, app);
  await vacuum.query('begin; lock large in share update exclusive mode');
  const outcome = await upgrader.copy(job, () => undefined).catch(String);
  await vacuum.end();
  expect(outcome).toMatch(/public.large by process \d+/);
  await run(old, app, 'create table meanwhile (); drop table meanwhile');
});

it('copies after an interruption, and leaves the new side analyzed and fenced', async () => {
  expect(failed(await upgrader.checkNewNodes(job))).toEqual([]);
  const stop = new AbortController();
  await expect(upgrader.copy({ ...job, signal: stop.signal }, () => stop.abort(new Error('Stopped.')))).rejects.toThrow();
  await upgrader.copy(job, () => undefined);
  await upgrader.copy(job, () => undefined);
  expect(await differences('old')).toEqual([]);
  expect((await upgrader.observe(job, 'old')).problem).toBeUndefined();
  expect(await run(fresh, superuser, `select count(*)::int from pg_stats where tablename in ('large', 'parts')`)).toEqual([3]);
  expect(await run(fresh, superuser, `select count(*)::int from pg_attrdef where adrelid = '"ACL".constant'::regclass`)).toEqual([1]);
  for (const database of ['app', 'postgres']) await expect(run(fresh, admin, 'select 1', database)).rejects.toThrow('permission denied');
  expect(await run(fresh, superuser, `select has_database_privilege('${CHECK_ACCOUNT}', 'postgres', 'connect')`)).toEqual([true]);
});

it('refuses schema changes, except temporary ones and those that change nothing', async () => {
  const changes = ['create table t (id int)', 'alter table orders add x int', 'drop table large', 'create index concurrently on large (text)'];
  for (const sql of [...changes, 'grant all on orders to public', 'select 1 into t', 'create temp table t (); alter table orders add x int']) {
    await expect(run(old, app, sql)).rejects.toThrow('during a major version upgrade');
  }
  await run(old, app, 'create temp table t (id serial primary key); create index on t (id); alter table t add x int; drop table t');
  await run(old, app, 'create table if not exists orders (); refresh materialized view totals');
});

it('changes no timing of either server', async () => {
  for (const node of [old, fresh]) expect(await run(node, superuser, 'show wal_retrieve_retry_interval')).toEqual(['5s']);
});

it.each([
  ['create database later', 'drop database later', 'later'],
  ['select lo_create(7)', 'select lo_unlink(7)', 'large objects'],
])('refuses a hand-over after "%s", and takes it back', async (change, reversal, problem) => {
  await upgrader.prepare(job, 'old', BOTH_WAYS);
  await run(old, admin, change);
  await expect(upgrader.handOver(job, 'old', BOTH_WAYS)).rejects.toThrow(problem);
  await undo();
  await run(old, admin, reversal);
});

it('finds a changed owner, and a changed row', async () => {
  await run(old, superuser, 'alter table public.large owner to admin');
  await expect(upgrader.prepare(job, 'old', BOTH_WAYS)).rejects.toThrow('public.large');
  await run(old, superuser, 'alter table public.large owner to app');
  await run(fresh, superuser, 'insert into sales.parts values (2)');
  expect(await differences('old')).toMatchObject([{ table: 'app.sales.low' }]);
  await run(fresh, superuser, 'delete from sales.parts where id = 2');
});

it('takes back a hand-over that was interrupted at any point, or complete', async () => {
  for (let afterMs = 60, isComplete = false; !isComplete; afterMs *= 1.5) {
    await upgrader.prepare(job, 'old', BOTH_WAYS);
    const signal = AbortSignal.timeout(Math.round(afterMs));
    isComplete = await upgrader.handOver({ ...job, signal }, 'old', BOTH_WAYS).then(
      () => true,
      (error: Error) => (signal.aborted ? false : Promise.reject(error)),
    );
    await undo();
    await run(old, app, 'insert into guarded default values');
  }
  expect(await differences('old')).toEqual([]);
});

it('brings users, settings, privileges, sequences and views along', async () => {
  await run(old, app, 'insert into orders (number) values (0)');
  await run(old, admin, `insert into items values ('ü')`, SHOP);
  if (extensions.length > 0) await run(old, app, `select cron.schedule('0 0 1 1 *', 'select 1'); insert into spatial_ref_sys (srid) values (990000)`);
  await switchFrom('old');
  await upgrader.handOver(job, 'old', BOTH_WAYS);
  await expect(upgrader.takeBack(job, 'old')).rejects.toThrow('has been opened');
  await expect(upgrader.copy(job, () => undefined)).rejects.toThrow('cannot be copied again');
  await expect(run(old, app, 'select 1')).rejects.toThrow('permission denied');
  await expect(run(fresh, app, 'drop table large')).rejects.toThrow('during a major version upgrade');
  const settings = `select current_setting('search_path'), current_setting('work_mem'), obj_description(tableoid) from orders`;
  expect(await run(fresh, analyst, settings)).toEqual(['"a, b", public', '9MB', 'All orders']);
  await expect(run(fresh, analyst, 'select 1', SHOP)).rejects.toThrow('permission denied');
  expect(await run(fresh, admin, `select string_agg(name, '' order by name) from items`, SHOP)).toEqual(['éü']);
  const rotated = { user: 'app_alt', password: 'rotated-secret' };
  expect(await run(fresh, rotated, `select current_user, nextval('orders_id_seq'), orders from doubled`)).toEqual(['app', '2', 2]);
  expect(await run(fresh, { user: POOL_LOOKUP.user, password: 'pool-secret' }, `select name from ${POOL_LOOKUP.routine}('app')`, SHOP)).toEqual(['app']);
  const catalog = `select array(select extname || extowner::regrole from pg_extension order by 1), array(select umoptions::text from pg_user_mapping),
    array(select defaclacl::text from pg_default_acl), array(select (datname, datdba::regrole, datconnlimit, encoding)::text from pg_database order by 1)`;
  expect(await run(fresh, superuser, catalog)).toEqual(await run(old, superuser, catalog));
  if (extensions.length === 0) return;
  expect(await run(fresh, app, `select command, cron.schedule('0 0 1 1 *', 'select 2') from cron.job, spatial_ref_sys where srid = 990000`)).toEqual([
    'select 1',
    '2',
  ]);
});

it('leaves neither its fence nor anything else in a restored backup, whose jobs can be disabled', async () => {
  const restored = { ...(await scenes.old.installed('major-4')), extensions };
  await engine.install(restored);
  await scenes.old.restore(restored, await scenes.old.take(old), { credentials, withoutJobs: true });
  await engine.startAsPrimary(restored, credentials);
  await run(restored, app, 'drop table large');
  for (const database of ['app', 'postgres']) expect(await run(restored, superuser, LEFTOVERS, database)).toEqual([[]]);
  if (extensions.length > 0) expect(await run(restored, app, 'select active from cron.job')).toEqual([false]);
  await scenes.old.remove(restored);
});

if (extensions.length > 0) {
  it('runs scheduled jobs only on the side that serves', async () => {
    for (const node of [old, fresh]) await run(node, superuser, `update cron.job set schedule = '* * * * *' where jobid = 1`);
    const ended = `select status from cron.job_run_details where status in ('failed', 'succeeded')`;
    const outcomes = await Promise.all([old, fresh].map((node) => eventually('the job has run', 180_000, () => run(node, superuser, ended))));
    expect(outcomes).toEqual([['failed'], ['succeeded']]);
  });
}

it('quotes why the standby cannot apply a row, and lets a search path cure that', async () => {
  for (const change of ['security definer', 'rename to other', `set work_mem = '1MB'`]) {
    await expect(run(fresh, app, `alter function is_listed ${change}`)).rejects.toThrow('during a major version upgrade');
  }
  await run(fresh, app, 'alter function is_listed reset search_path');
  await upgrader.prepare(job, 'new', { reverse: false });
  await run(fresh, app, 'insert into listed values (1)');
  await expect(upgrader.prepare(job, 'new', BOTH_WAYS)).rejects.toThrow('relation "large" does not exist');
  await run(fresh, app, 'alter function is_listed set search_path = public');
  await eventually('the row is applied', PATIENCE_MS, () => upgrader.observe(job, 'new').then(() => run(old, superuser, 'table public.listed')));
});

it('carries a new user and a changed password back, without giving an old version CREATEROLE', async () => {
  const late = { user: 'late', password: 'late-secret' };
  await createUser(fresh, late);
  await run(fresh, admin, 'grant app to late');
  await run(fresh, analyst, `alter role current_user password 'changed'`);
  await run(fresh, app, 'insert into guarded default values; truncate sales.parts');
  await run(fresh, admin, 'delete from items', SHOP);
  await switchFrom('new');
  expect(await run(old, late, 'select count(*)::int from sales.parts')).toEqual([0]);
  expect(await run(old, { ...analyst, password: 'changed' }, `select rolcreaterole from pg_roles where rolname = 'admin'`)).toEqual([Number(FROM) >= 16]);
});

it('loses and doubles no acknowledged write in 20 changes of direction', async () => {
  const acknowledged: number[] = [];
  let [next, isOver] = [1, false];
  // One client for each side keeps trying, whichever is open.
  const write = async (node: EngineNode): Promise<void> => {
    while (!isOver) {
      const client = await connectTo(node, app).catch(() => sleep(200));
      for (let isOpen = true; client && isOpen && !isOver; await sleep(10)) {
        const number = next++;
        isOpen = await client.query('insert into orders (number) values ($1)', [number]).then(
          () => acknowledged.push(number) > 0,
          () => false,
        );
      }
      await client?.end();
    }
  };
  const writers = [write(old), write(fresh)];
  try {
    for (let change = 0; change < 20; change += 1) {
      await switchFrom(change % 2 === 0 ? 'old' : 'new');
      const before = acknowledged.length;
      await eventually('a write is acknowledged', PATIENCE_MS, async () => acknowledged.length > before || undefined);
    }
  } finally {
    isOver = true;
    await Promise.all(writers);
  }
  const [numbers] = (await run(old, app, 'select array_agg(number) from orders')) as [number[]];
  expect(acknowledged.filter((number) => !numbers.includes(number))).toEqual([]);
  expect(new Set(numbers).size).toBe(numbers.length);
  expect(await differences('old')).toEqual([]);
});

it('opens the old side alone when the new primary is lost, and cleans up a promoted replica', async () => {
  await switchFrom('old');
  await run(fresh, app, 'insert into orders (number) values (-1)');
  expect(await differences('new')).toEqual([]);
  await engine.stop(fresh, credentials, PATIENCE_MS);
  expect((await upgrader.observe(job, 'new')).problem).toContain('new primary');
  const promoted = job.new.replicas[0]!;
  await engine.promote(promoted, credentials);
  await upgrader.cleanUp(job, 'new', { primary: promoted, replicas: [] });
  await upgrader.cleanUp(job, 'old', job.old);
  await upgrader.cleanUp(job, 'old', job.old);
  await expect(run(old, app, 'select 1')).rejects.toThrow('permission denied');
  await upgrader.open(job, 'old', job.old);
  for (const node of [old, promoted]) {
    await run(node, app, 'insert into orders (number) values (-2); create table afterwards ()');
    for (const database of ['app', 'postgres']) expect(await run(node, superuser, LEFTOVERS, database)).toEqual([[]]);
  }
});
