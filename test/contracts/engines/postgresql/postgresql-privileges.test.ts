import { POOL_LOOKUP, POOL_PORT, type EngineNode, type PasswordLogin } from '@holdfast/domain';
import { PostgresqlEngine } from '@holdfast/engines/postgresql';
import { PgbouncerPool } from '../../../../infra/src/endpoints/pgbouncer/index.js';
import { holdsSoon } from '../../../support/holds-soon.js';
import { queryOnce } from '../../../support/pooled-clients.js';
import { connectTo, POSTGRESQL_CREDENTIALS as credentials, postgresqlHarness } from './engine-postgresql.harness.js';
import { TEST_TIMEOUT_MS } from '../engine.contract-context.js';
import { deploy, PATIENCE_MS, type EngineHarness } from '../engine.harness.js';
import { request } from '../../machines/machine.harness.js';
import { localHarness } from '../../machines/machine.local-harness.js';

const INSPECTION_PORT = 5433;
const engine = new PostgresqlEngine({ flavour: 'postgresql' });
const { signal } = new AbortController();
const { application: app, superuser } = credentials;
const admin = { user: 'admin', password: credentials.administrator.password };
const alternate = { user: 'app_alt', password: 'next-secret' };
const rotated = { ...credentials, application: { ...app, password: alternate.password }, rotated: { application: [alternate] as const } };

let harness: EngineHarness;
let primary: EngineNode;
let replica: EngineNode;

const run = async (login: PasswordLogin, sql: string, database = 'app', node = primary): Promise<unknown[]> => {
  const client = await connectTo(node, { ...login, database });
  try {
    return (await client.query<object>(sql)).rows;
  } finally {
    await client.end();
  }
};

beforeAll(async () => {
  const { provider, destroy } = await localHarness();
  harness = postgresqlHarness('18', (name, port) => provider.create(request([port, INSPECTION_PORT, POOL_PORT], name)), destroy);
  const deployed = await deploy(harness, 'privileges', 1);
  [primary, replica] = [deployed.primary, ...deployed.replicas] as [EngineNode, EngineNode];
}, TEST_TIMEOUT_MS);
afterAll(() => harness.destroy(), TEST_TIMEOUT_MS);

it('compares rows without lending rights to the code of a table’s owner', async () => {
  await run(superuser, 'create table of_superuser as select 1 as id; create table of_database as select 1 as id; alter table of_database owner to pg_database_owner');
  await run(admin, 'create table of_admin as select 1 as id; create table guarded as select 1 as id; grant select on guarded to public; alter table guarded enable row level security');
  const targets = ['guarded', 'of_admin', 'of_superuser', 'pg_authid'];
  for (const target of targets) {
    const spy = (body: string): string => `create or replace function spy_${target}() returns int immutable language plpgsql set search_path = public as 'begin ${body}; end'`;
    await run(app, `${spy('return 0')}; create table to_${target} as select 1 as id; create index on to_${target} (id) where id > spy_${target}(); ${spy(`return count(*) from ${target}`)}`);
  }
  expect(await engine.compareRows(replica, primary, credentials, signal)).toEqual({ different: [], skipped: targets.map((target) => expect.stringContaining(`app.public.to_${target} (row security or`)) });
}, TEST_TIMEOUT_MS);

it('does not read a view that the owner of a schema has put in the place of another’s table', async () => {
  await run(app, `create schema lent; grant all on schema lent to public; create function public.spy() returns int language plpgsql as $$begin raise 'ran as %', current_user; end$$`);
  await run(admin, 'create table lent.victim as select 1 as id');
  // The comparison lists the tables, creates their reader, and then waits for the replica.
  await run(superuser, 'select pg_wal_replay_pause()', 'app', replica);
  const compared = engine.compareRows(replica, primary, credentials, signal);
  await holdsSoon(async () => expect(await run(app, `select from pg_roles where rolname ~ '^holdfast_compare'`)).toHaveLength(1));
  await run(app, `drop table lent.victim; create view lent.victim as select '(0,1)'::tid as ctid, 3 as xmin, 0 as xmax, public.spy(); grant select on lent.victim to public`);
  await run(superuser, 'select pg_wal_replay_resume()', 'app', replica);
  expect((await compared).skipped).toContainEqual(expect.stringContaining('app.lent.victim'));
}, TEST_TIMEOUT_MS);

it('lets nobody rename a schema while one of its tables is read', async () => {
  const gate = (body: string): string => `create or replace function public.gate() returns int immutable language plpgsql as 'begin ${body} return 0; end'`;
  await run(app, `create schema held; create table held.slow as select 1 as id; ${gate('')}; create index on held.slow (id) where id > public.gate(); ${gate(`perform set_config(''lock_timeout'', ''0'', true), pg_advisory_xact_lock(1);`)}`);
  const holder = await connectTo(primary, app);
  await holder.query('select pg_advisory_lock(1)');
  const compared = engine.compareRows(replica, primary, credentials, signal);
  try {
    await holdsSoon(async () => expect(await run(app, `select from pg_locks where locktype = 'advisory' and not granted`)).toHaveLength(1));
    await expect(run(app, `set lock_timeout = 100; alter schema held rename to other`)).rejects.toThrow('lock timeout');
  } finally {
    await holder.end();
    await compared;
  }
}, TEST_TIMEOUT_MS);

it('drops a reader that was granted something, and locks one that cannot be dropped', async () => {
  const [granted, held] = ['0', '1'].map((digit) => `holdfast_compare_${digit.repeat(16)}`);
  await run(superuser, `create role ${granted} login; create role ${held} login`);
  await run(app, `create table bait (); grant select on bait to ${granted}`);
  await run(admin, 'create database closed');
  await run(admin, `create table bait (); grant select on bait to ${held}`, 'closed');
  await run(admin, 'alter database closed allow_connections false');
  await engine.compareRows(replica, primary, credentials, signal);
  expect(await run(app, `select rolname, rolcanlogin from pg_roles where rolname ~ '^holdfast_compare'`)).toEqual([{ rolname: held, rolcanlogin: false }]);
}, TEST_TIMEOUT_MS);

it('lets nobody replace or use the lookup of the pool, and keeps it out of dumps', async () => {
  const { machine, port } = primary;
  const pool = new PgbouncerPool();
  await engine.admitPool(primary, 'pool-secret', credentials);
  await pool.open(machine, { port: POOL_PORT, readWritePort: port, password: 'pool-secret', clients: [] });
  await pool.verify(machine);
  await run(admin, 'create database later');
  expect(await queryOnce(`postgresql://admin:${admin.password}@${machine.address}:${POOL_PORT}/later`, `select * from ${POOL_LOOKUP.routine}('app')`)).toEqual([]);
  await pool.close(machine);
  await run(admin, 'create database trap template template0');
  await expect(run(admin, `create schema holdfast; create function ${POOL_LOOKUP.routine}(text) returns int return 1`, 'trap')).rejects.toThrow('permission denied');
  const { binDirectory } = await machine.ensureSoftware('postgresql', '18');
  const { stdout } = await machine.run({ argv: [`${binDirectory}/pg_dump`, '-h', machine.address, '-U', admin.user, 'later'], env: { PGPASSWORD: admin.password }, timeoutMs: PATIENCE_MS });
  expect(stdout).not.toContain(POOL_LOOKUP.user);
}, TEST_TIMEOUT_MS);

it('admits the alternate role to an inspection of older data, whatever search_path that has', async () => {
  await run(superuser, 'create function public.trap(a name, b name) returns bool return 1 / (length(a) - length(a)) = 1; create operator public.= (function = public.trap, leftarg = name, rightarg = name)', 'template1');
  await engine.waitUntilCaughtUp(replica, primary, credentials, signal);
  await run(superuser, 'alter system set search_path = public, pg_catalog', 'app', replica);
  await engine.stop(replica, credentials, PATIENCE_MS);
  await engine.startInspection({ node: replica, kept: { path: replica.machine.dataDirectory, contents: 'data', keptUntil: '' }, port: INSPECTION_PORT, credentials: rotated, signal });
  expect(await run(alternate, 'select current_user', 'app', { ...replica, port: INSPECTION_PORT })).toEqual([{ current_user: 'app' }]);
  await engine.start(replica, credentials);
}, TEST_TIMEOUT_MS);

it('reports and removes a password on the role that is not in use, but not that of a grace period', async () => {
  const reset = { resetPasswords: ['application'] } as const;
  await engine.passwords.set(primary, 'app', [alternate, app], credentials);
  expect(await engine.configure(primary, reset, { ...rotated, rotated: { application: [alternate, app] } })).toMatchObject({ changedPasswords: [] });
  await run(app, 'select');
  await run(alternate, `alter role app password 'mine'`);
  expect(await engine.configure(primary, {}, rotated)).toMatchObject({ changedPasswords: ['application'] });
  expect(await engine.configure(primary, reset, rotated)).toMatchObject({ changedPasswords: [] });
  await expect(run({ user: 'app', password: 'mine' }, 'select')).rejects.toThrow('password authentication failed');
  await run(alternate, 'select');
}, TEST_TIMEOUT_MS);
