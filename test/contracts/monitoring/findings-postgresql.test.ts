// Provokes each finding on real servers, and runs its remedy. The tests build on each other. See postgresql-ordinary.scene.ts for the version.
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import { LOGINS, MIB, type EngineNode } from '@holdfast/domain';
import pg from 'pg';
import { holdsSoon } from '../../support/holds-soon.js';
import { never, PATIENCE_MS } from '../engines/engine.harness.js';
import { connectTo, POSTGRESQL_CREDENTIALS as credentials } from '../engines/postgresql/engine-postgresql.harness.js';
import { admin, app, engine, MAJOR, OrdinaryScene, run, superuser } from '../engines/postgresql/postgresql-ordinary.scene.js';
import { FindingsScene, SOON_UNUSED, type Finding } from './findings.scene.js';

jest.setTimeout(180_000);

const machines = new OrdinaryScene();
let scene: FindingsScene;
let [primary, replica] = [] as unknown as [EngineNode, EngineNode];
const clients: pg.Client[] = [];

const sql = (text: string, node = primary) => run(node, app, text);
const caughtUp = () => engine.waitUntilCaughtUp(replica, primary, credentials, never());
const session = async (text: string, node = primary): Promise<{ client: pg.Client; pid: number }> => {
  const client = await connectTo(node, app);
  clients.push(client);
  const { pid } = (await client.query('select pg_backend_pid() as pid')).rows[0];
  await client.query(text);
  return { client, pid };
};
const newPrimary = async (): Promise<EngineNode> => {
  const node = await machines.primary(scene.names[0]);
  // The tests' superuser has another name than a cluster's.
  await run(node, superuser, `create role ${LOGINS.superuser.user} superuser login password ${pg.escapeLiteral(superuser.password)}`);
  return node;
};
const restart = async (node: EngineNode): Promise<void> => {
  await engine.stop(node, credentials, PATIENCE_MS);
  await engine.start(node, credentials);
};

beforeAll(async () => {
  [scene] = await Promise.all([FindingsScene.open('postgresql', String(MAJOR)), machines.open()]);
  primary = await newPrimary();
  await run(primary, superuser, 'alter system set max_prepared_transactions = 5');
  await run(primary, superuser, 'alter system set max_connections = 40');
  await restart(primary);
  replica = await machines.replica(scene.names[1], primary);
  scene.servers = [primary, replica];
  await sql('create table t (id int primary key, n int); insert into t values (1, 0)');
});
afterEach(() => Promise.all(clients.splice(0).map((client) => client.end())));
afterAll(() => Promise.all([machines.close(), scene.api.close()]));

it('finds nothing in a sound cluster, and runs nothing that the database’s owner has defined', async () => {
  await sql(`create function public.age(xid) returns int language sql as 'select 1 / 0';
    create function public.pg_sequence_last_value(oid) returns bigint language sql as 'select 1 / 0::bigint';
    create view public.pg_index as select 1 / 0 as trap; create sequence sound; select nextval('sound');
    alter database app set search_path = public, pg_catalog`);
  expect([await scene.check(), scene.unchecked]).toEqual([[], []]);
  await sql('alter database app reset search_path; drop view public.pg_index; drop function public.age, public.pg_sequence_last_value');
});

it('finds idle and long transactions, and shows their texts only to those who may see data', async () => {
  const { pid, client } = await session(`begin; select 'private', 'password=''hunter2'''`);
  expect(await scene.check()).toEqual([]);
  const [idle] = await scene.soon('idle-transaction', 1, { idleMs: 1 });
  expect(idle).toMatchObject({ title: `Session ${pid} is idle in a transaction`, node: primary.name, text: "begin; select 'private', 'password[hidden]" });
  expect(await scene.withoutData()).not.toContain('private');
  await client.query('commit; begin');
  expect(await run(primary, admin, idle.statement)).toBeUndefined();
  const ended = expect(client.query('select pg_sleep(600)')).rejects.toThrow('terminat');
  const [long] = await scene.soon('long-transaction', 1, { transactionMs: 1 });
  await run(primary, admin, long.statement);
  await ended;
});

it('names the head of a lock queue', async () => {
  const { pid } = await session('begin; select from t');
  const [second, third] = [await session('begin'), await session('select')];
  const altered = second.client.query('lock table t; commit');
  await holdsSoon(async () => expect(await sql('select count(*)::int from pg_locks where not granted')).toEqual([1]));
  const read = third.client.query('select from t');
  await holdsSoon(async () => expect(await scene.found('lock-queue', { lockWaitMs: 1 })).toMatchObject([{ title: `Session ${pid} blocks 2 sessions` }]));
  await run(primary, admin, (await scene.found('lock-queue', { lockWaitMs: 1 }))[0].statement);
  await Promise.all([altered, read]);
});

it('finds connections running out', async () => {
  while (clients.length < 26) await session('select');
  expect(await scene.found('connections')).toMatchObject([{ node: primary.name, evidence: expect.stringContaining('26 are idle, and the user app') }]);
});

it('names each thing that holds vacuum back', async () => {
  await run(replica, superuser, 'alter system set hot_standby_feedback = on');
  await run(replica, superuser, 'select pg_reload_conf()');
  await session('begin isolation level repeatable read; select from t', replica);
  await holdsSoon(async () => expect(await sql('select count(xmin)::int from pg_replication_slots')).toEqual([1]));
  await run(primary, superuser, `select pg_create_logical_replication_slot('forgotten', 'test_decoding')`);
  const { pid } = await session('begin isolation level repeatable read; select from t');
  await session(`begin; insert into t values (2, 0); prepare transaction 'it''s'`);
  await sql('do $$ begin for i in 1..200 loop perform pg_current_xact_id(); commit; end loop; end $$');
  expect(await scene.check()).toEqual([]);
  const found = await scene.soon('cleanup-held', 4, { heldTransactions: 200 });
  const holders = found.map(({ title }) => title.replace(/ holds back.*/, '')).sort();
  const feedback = `The feedback of the replica ${replica.name.replaceAll('-', '_')}`;
  expect(holders).toEqual([`Session ${pid} of app`, expect.stringContaining(feedback), "The prepared transaction it's", 'The replication slot forgotten']);
  // Whether it is to commit is not Holdfast's to guess.
  expect(await sql(found.find(({ title }) => title.includes('prepared'))!.statement)).toContain("it's");
  await sql(`rollback prepared 'it''s'`);
  await run(primary, superuser, `select pg_drop_replication_slot('forgotten')`);
  // Late feedback would keep the dead rows of later tests.
  await run(replica, superuser, 'alter system reset hot_standby_feedback');
  await run(replica, superuser, 'select pg_reload_conf()');
  await holdsSoon(async () => expect(await sql('select count(xmin)::int from pg_replication_slots')).toEqual([0]));
});

it('names a session whose temporary table no vacuum can freeze', async () => {
  const { pid } = await session('create temporary table kept (n int)');
  await sql('do $$ begin for i in 1..200 loop perform pg_current_xact_id(); commit; end loop; end $$');
  const held = async (): Promise<Finding[]> => (await scene.found('cleanup-held', { unfrozenTransactions: 200 })).filter(({ node }) => node === undefined);
  const [finding] = await held();
  expect(finding).toMatchObject({ database: 'app', title: expect.stringMatching(/temporary table pg_temp_\d+\.kept/) });
  if (MAJOR < 16) return;
  expect(finding.evidence).toContain(`Session ${pid} of app`);
  await run(primary, admin, finding.statement);
  await holdsSoon(async () => expect(await held()).toEqual([]));
});

it('finds keys near their end, by the narrowest column that gets their values, and alerts', async () => {
  await sql(`create table "o'd""d" ("I d" serial); select setval('"o''d""d_I d_seq"', 2000000000);
    create sequence wide; create table narrow (id int default nextval('wide')); select setval('wide', 1200000000);
    create table parent (id bigint generated always as identity primary key); create table child (parent_id smallint references parent);
    select setval('parent_id_seq', 20000);
    create sequence down as int increment -1; select setval('down', -1100000000);
    create sequence round maxvalue 10 cycle; select setval('round', 9);
    create table roomy (id bigserial); select setval('roomy_id_seq', 3000000000)`);
  const found = await scene.found('key-exhaustion');
  expect(found.map(({ severity, evidence }) => `${severity} ${/\(.* %\)/.exec(evidence)?.[0]} ${/limit of (.*);/.exec(evidence)?.[1]}`)).toEqual([
    `critical (93.1 %) the integer column public."o'd""d"."I d"`,
    'warning (61 %) the smallint column public.child.parent_id',
    'warning (55.8 %) the integer column public.narrow.id',
    'warning (51.2 %) the sequence',
  ]);
  expect(await scene.firing('key-exhaustion')).toEqual([found[0].evidence]);
  await holdsSoon(async () => expect((await scene.api.get('//metrics')).body).toMatch(/^holdfast_exhaustion_percent\{.*"key-exhaustion".*\} 93.1$/m));

  const { client } = await session(`begin; drop table "o'd""d"`);
  expect([(await scene.found('key-exhaustion')).length, scene.unchecked]).toEqual([3, [expect.stringContaining('A sequence is locked')]]);
  expect(await scene.firing('key-exhaustion')).toHaveLength(1);
  await client.query('rollback');

  for (const { statement } of found) await sql(statement);
  expect([await scene.check(), await scene.firing('key-exhaustion')]).toEqual([[], []]);
});

it('finds bloat in a table and its index, also after a vacuum', async () => {
  const limits = { wastedBytes: MIB };
  await sql(`create table big (id int primary key, body text); insert into big select n, repeat('x', 50) from generate_series(1, 100000) n; analyze big`);
  expect(await scene.found('bloat', { wastedBytes: MIB, wastedPercent: 15 })).toEqual([]);
  await sql('delete from big where id % 10 > 0');
  await holdsSoon(async () => {
    await sql('vacuum analyze big');
    expect(await scene.found('bloat', limits)).toMatchObject([{ title: 'The table public.big is bloated' }, { title: 'The index public.big_pkey is bloated' }]);
  });
  for (const { statement } of (await scene.found('bloat', limits)).reverse()) await sql(statement);
  await scene.soon('bloat', 0, limits);
});

it('does not judge a partial index by the rows that it leaves out', async () => {
  await sql(`create table sparse as select case when n % 10 = 0 then repeat(md5(n::text), 4) end as token from generate_series(1, 200000) n;
    create index on sparse (token) where token is not null; analyze sparse`);
  expect(await scene.found('bloat', { wastedBytes: MIB })).toEqual([]);
  await sql('drop table sparse');
});

it('finds invalid and duplicate indexes, and no others', async () => {
  await sql(`create table d (id int primary key, a int, b text); insert into d values (1, 1, 'x'), (2, 1, 'y');
    create index d_ab on d (a, b); create index "d A" on d (a); create unique index d_id on d (id);
    create index d_lower on d (lower(b)); create index d_lower_again on d (  lower(b)); create index d_upper on d (upper(b));
    create index d_some on d (a) where id > 1; create index d_hash on d using hash (a); create index d_with on d (a) include (id);
    create unique index d_b on d (b); create index d_ba on d (b, a); create index d_pattern on d (b text_pattern_ops);
    create table p (a int) partition by list (a); create table p1 partition of p default; create index p_a on p (a); create index p_b on p (a)`);
  await expect(sql('create unique index concurrently d_broken on d (a, (id * 0))')).rejects.toThrow('could not create');
  const found = await scene.check();
  expect(found.map(({ statement }) => statement).sort()).toEqual([
    'DROP INDEX CONCURRENTLY public."d A";',
    'DROP INDEX CONCURRENTLY public.d_id;',
    'DROP INDEX CONCURRENTLY public.d_lower_again;',
    'DROP INDEX public.p_b;',
    'REINDEX INDEX CONCURRENTLY public.d_broken;',
  ]);
  expect(found.filter(({ advice }) => advice.includes('locks')).map(({ statement }) => statement)).toEqual(['DROP INDEX public.p_b;']);
  await sql('delete from d where id = 2');
  for (const { statement } of found) await sql(statement);
  expect(await scene.check()).toEqual([]);
  await sql('drop table d');
});

if (process.env['HOLDFAST_TEST_BACKUPS']?.startsWith('timescaledb') === true) {
  it('offers remedies that work on a hypertable', async () => {
    const limits = { wastedBytes: MIB };
    await sql(`create table h (at int not null, a int, body text); select create_hypertable('h', by_range('at', 100000));
      insert into h select n, n, repeat('x', 50) from generate_series(1, 100000) n; create index h_a on h (a); create index h_again on h (a)`);
    await expect(sql('create index h_broken on h ((1 / (a - 100000))) with (timescaledb.transaction_per_chunk)')).rejects.toThrow('division by zero');
    const found = await scene.check();
    expect(found.map(({ kind }) => kind).sort()).toEqual(['duplicate-index', 'invalid-index']);
    for (const { statement } of found) await sql(statement);
    await sql('delete from h where a % 10 > 0');
    await holdsSoon(async () => {
      await sql('vacuum analyze h');
      expect(await scene.found('bloat', limits)).toHaveLength(3);
    });
    for (const { statement } of (await scene.found('bloat', limits)).reverse()) await sql(statement);
    expect(await scene.check(limits)).toEqual([]);
  });

  it('does not call the index of a hypertable invalid while it is being built', async () => {
    await sql(`create function waits(int) returns int immutable language sql as 'select $1 from pg_advisory_xact_lock_shared(1)'`);
    const [holder, builder] = [await session('select pg_advisory_lock(1)'), await session('select')];
    const built = builder.client.query('create index h_slow on h (waits(a)) with (timescaledb.transaction_per_chunk)');
    await holdsSoon(async () => expect(await sql(`select count(*)::int from pg_locks where locktype = 'advisory' and not granted`)).toEqual([1]));
    const found = await scene.found('invalid-index');
    await holder.client.query('select pg_advisory_unlock(1)');
    await built;
    await sql('drop table h; drop function waits');
    expect(found).toEqual([]);
  });
}

it('calls an index unused only if no node uses it, and remembers uses through a reset and a failover', async () => {
  const use = async (query: string, node: EngineNode, index: string): Promise<void> => {
    await sql(`set enable_seqscan = off; ${query}`, node);
    await holdsSoon(async () => expect(await sql(`select pg_stat_get_numscans('${index}'::regclass) > 0`, node)).toEqual([true]));
  };
  const unused = (...names: string[]): string[] => names.map((name) => `The index public.${name} is unused`);
  await sql(`create table u (a int, b int, c int unique, d int references t);
    create index u_a on u (a); create index u_b on u (b); create index u_for_deletes_from_t on u (d)`);
  await caughtUp();
  await scene.check(SOON_UNUSED);
  expect(await scene.watchLonger()).toEqual([]);
  await use('select from u where a = 1', replica, 'u_a');
  await use('select from p where a = 1', primary, 'p1_a_idx');
  expect(await scene.watchLonger()).toEqual(unused('u_b'));

  for (const node of scene.servers) await run(node, superuser, 'select pg_stat_reset()');
  expect(await scene.watchLonger()).toEqual(unused('u_b'));
  await engine.halt(primary);
  await engine.promote(replica, credentials);
  scene.servers = [replica, primary];
  expect([await scene.watchLonger(), scene.unchecked.join()]).toEqual([
    [],
    expect.stringMatching(/Node .*: not checked.*not fully checked for unused indexes/),
  ]);
  await engine.reserveReplica(replica, primary.name, credentials);
  await engine.rejoinAsReplica(primary, replica, credentials, never());
  [primary, replica] = [replica, primary];
  await caughtUp();
  expect(await scene.watchLonger()).toEqual(unused('u_b'));
  expect((await scene.found('unused-index', SOON_UNUSED))[0].evidence).toMatch(/on 2 nodes for 18h\d*m? without a use. It has never seen one/);
  expect(await scene.watchLonger()).toEqual(unused('p_a', 'u_a', 'u_b'));
  await sql('drop table u, p');
});

it('foresees wraparound in a cluster that pg_resetwal has aged, until its remedy is run', async () => {
  // The alerts know the first node as the primary.
  await machines.remove(primary, replica);
  primary = await newPrimary();
  scene.servers = [primary];
  // It keeps autovacuum from curing the age at once, as in a real emergency.
  for (const name of ['autovacuum_freeze_max_age', 'autovacuum_multixact_freeze_max_age'])
    await run(primary, superuser, `alter system set ${name} = 2000000000`);
  await run(primary, superuser, 'alter system set autovacuum = off');
  await engine.stop(primary, credentials, PATIENCE_MS);
  const { binDirectory } = await primary.machine.ensureSoftware('postgresql', String(MAJOR));
  // A file of pg_xact has 2^20 transactions, and one of pg_multixact/offsets 2^16 multixacts.
  const script = `"$1/pg_resetwal" -x $((0x480 << 20)) -m $((0x3000 << 16)),1 pgdata &&
    truncate -s 256K pgdata/pg_xact/0480 pgdata/pg_multixact/offsets/3000`;
  await primary.machine.run({ argv: ['sh', '-c', script, 'sh', binDirectory], timeoutMs: PATIENCE_MS });
  await engine.start(primary, credentials);
  const found = await scene.found('wraparound');
  expect(found).toMatchObject([
    { severity: 'critical', database: 'app', evidence: expect.stringContaining('56.3 % of the transaction ids') },
    { severity: 'warning', evidence: expect.stringContaining('37.5 % of the multixact ids') },
  ]);
  expect(await scene.firing('wraparound')).toEqual([found[0].evidence]);
  // FREEZE would rewrite young tables too.
  expect(found[0].statement).not.toContain('FREEZE');
  for (const database of ['app', 'postgres', 'template1']) await run(primary, superuser, found[0].statement, database);
  expect((await scene.found('wraparound'))[0]).toMatchObject({ database: 'template0', advice: expect.stringContaining('takes no connections') });
  await run(primary, superuser, 'alter database template0 allow_connections true');
  await run(primary, superuser, found[0].statement, 'template0');
  expect([await scene.check(), await scene.firing('wraparound')]).toEqual([[], []]);
});
