// Change data capture on three real servers. HOLDFAST_TEST_BACKUPS chooses them: postgresql-18 (the default), postgresql-17, postgresql-14.
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import type { CaptureJob, CaptureObjects, EngineNode, SlotReading, SlotStatus } from '@holdfast/domain';
import { holdsSoon } from '../../../support/holds-soon.js';
import { LogicalConsumer } from '../../../support/logical-consumer.js';
import { POSTGRESQL_CREDENTIALS as credentials, postgresqlHarness } from './engine-postgresql.harness.js';
import { never, PATIENCE_MS, switchOver } from '../engine.harness.js';
import { admin, app, engine, MAJOR, OrdinaryScene, run, superuser } from './postgresql-ordinary.scene.js';

jest.setTimeout(180_000);

const cdc = { user: 'holdfast_cdc', password: 'capture-secret' };
const NOTHING = { publications: [], slots: [] };
const ABSENCE_MS = 3_000;
const HAS_COPIES = MAJOR >= 17;
/** A case that exists only in versions whose replicas copy slots. */
const withCopies = (title: string, test: () => Promise<void>): void => {
  if (HAS_COPIES) it(title, test);
};
const scene = new OrdinaryScene();
const { changeCapture: capture } = engine;
const tending = engine.slots.begin(ABSENCE_MS);
const harness = postgresqlHarness(
  String(MAJOR),
  () => Promise.reject(new Error('The scene creates the machines.')),
  () => scene.close(),
);
let primary: EngineNode;
let replicas: [EngineNode, EngineNode];

beforeAll(async () => {
  await scene.open();
  primary = await scene.primary('cdc-1');
  await run(
    primary,
    app,
    'create table t (id int primary key, filler text); create schema s; create table s.keyless (id int); insert into s.keyless values (1)',
  );
  replicas = await Promise.all([scene.replica('cdc-2', primary), scene.replica('cdc-3', primary)]);
});
afterAll(async () => {
  await LogicalConsumer.stopAll();
  await scene.close();
});

const job = (): CaptureJob => ({ primary, replicas, credentials, signal: never() });
const slot = (name: string, plugin = 'test_decoding', database = 'app'): CaptureObjects => ({ publications: [], slots: [{ name, plugin, database }] });
const urlOf = ({ machine, port }: EngineNode, { user, password } = cdc): string => `postgresql://${user}:${password}@${machine.address}:${port}/app`;
const tend = async (name?: string): Promise<SlotReading | undefined> =>
  (await tending.tend({ primary, replicas }, superuser))?.find((each) => each.name === name);
const statusOf = async (name: string): Promise<SlotStatus | undefined> =>
  (await capture.read(primary, superuser, replicas)).slots.find((each) => each.name === name);
const valueOf = async (node: EngineNode, sql: string): Promise<unknown> => (await run(node, superuser, sql))?.[0];
const awaited = (): Promise<unknown> => valueOf(primary, 'show synchronized_standby_slots');
const insert = (id: number): Promise<unknown> => run(primary, app, `insert into t values (${id})`);
const soon = (assertions: () => Promise<void>): Promise<void> => holdsSoon(() => tend().then(assertions), PATIENCE_MS);
const survives = (name: string): Promise<void> => soon(async () => expect(await statusOf(name)).toMatchObject({ survivesFailover: true }));
const receives = (consumer: LogicalConsumer, id: number): Promise<void> => soon(async () => expect([...consumer.inserted('t'), consumer.log()]).toContain(id));

const promoteFirstReplica = async (): Promise<void> => {
  const [candidate, other] = replicas;
  await switchOver(harness, primary, candidate, [other]);
  [primary, replicas] = [candidate, [primary, other]];
};

it('refuses what would harm the application or cannot work, and changes nothing while it is off', async () => {
  const publication = { publications: [{ database: 'app', name: 'changes' }], slots: [] };
  expect(await capture.whyNot(job(), publication)).toContain('no replica identity: s.keyless.');
  expect(await capture.whyNot(job(), slot('cdc_2'))).toContain('the slot of a replica');
  expect(await capture.whyNot(job(), slot('holdfast_archive'))).toContain('reserved');
  expect(await capture.whyNot(job(), slot('a', 'nothing'))).toMatch(/not installed|allows only/);
  expect(await capture.whyNot(job(), slot('a', 'pgoutput', 'nowhere'))).toContain('no database nowhere');
  await engine.configure(primary, { parameters: { max_slot_wal_keep_size: '-1' } }, credentials);
  expect(await capture.whyNot(job(), NOTHING)).toContain('would fill the disk');
  await engine.configure(primary, { parameters: { max_slot_wal_keep_size: null } }, credentials);
  await run(primary, app, 'alter table s.keyless replica identity full');
  expect(await capture.whyNot(job(), { ...publication, slots: slot('a', 'pgoutput').slots })).toBeUndefined();

  await capture.disable(job(), NOTHING);
  expect(await tending.tend({ primary, replicas }, superuser)).toBeUndefined();
  expect(await valueOf(replicas[0], 'show hot_standby_feedback')).toBe('off');
});

it('gives the login all tables, also later ones, and no writes, verifiers or physical connections', async () => {
  await run(primary, admin, MAJOR < 16 ? `select holdfast.create_user('analyst', 'secret')` : 'create role analyst');
  const wanted = { publications: [{ database: 'app', name: 'changes' }], slots: slot('first').slots };
  for (const _ of ['once', 'again']) expect(await capture.enable(job(), [cdc], wanted)).toEqual({});
  [primary, ...replicas] = [primary, ...replicas].map((node) => ({ ...node, capturesChanges: true })) as [EngineNode, EngineNode, EngineNode];
  expect(await capture.read(primary, superuser)).toMatchObject(wanted);

  await run(
    primary,
    app,
    'create schema later; create table later.t (id int primary key); insert into later.t values (7); alter table later.t enable row level security',
  );
  await run(primary, admin, 'create database other');
  await run(primary, admin, 'create schema o; create table o.t as select 8 as id', 'other');
  expect(await run(primary, cdc, 'select * from s.keyless, later.t')).toEqual([1, 7]);
  expect(await run(primary, cdc, 'select * from o.t', 'other')).toEqual([8]);
  for (const sql of ['delete from t', 'select * from pg_authid', `select pg_read_file('PG_VERSION')`])
    await expect(run(primary, cdc, sql)).rejects.toThrow('permission denied');
  await expect(run(primary, cdc, `select pg_drop_replication_slot('cdc_2')`)).rejects.toThrow('is active');
  await expect(promisify(execFile)('psql', [`${urlOf(primary)}?replication=true`, '-c', 'IDENTIFY_SYSTEM'])).rejects.toThrow(
    'no pg_hba.conf entry for replication',
  );
  await expect(engine.configure(primary, { parameters: { max_slot_wal_keep_size: '-1' } }, credentials)).rejects.toThrow('would fill the disk');
});

it('lets the administrator drop a role that is older than the login', async () => {
  // Before version 15 every role can create tables, and so has default privileges.
  if (MAJOR < 15) await run(primary, admin, 'drop owned by analyst');
  await run(primary, admin, MAJOR < 16 ? `select holdfast.drop_user('analyst')` : 'drop role analyst');
  expect(await valueOf(primary, `select to_regrole('analyst')`)).toBeNull();
});

it('stops a server that refuses the login', async () => {
  await engine.stop(replicas[1], { ...credentials, superuser: { ...superuser, password: 'wrong' } }, PATIENCE_MS).finally(async () => {
    await engine.start(replicas[1], credentials);
    await engine.waitUntilCaughtUp(replicas[1], primary, credentials, never());
  });
  expect(await valueOf(replicas[1], 'select pg_is_in_recovery()')).toBe(true);
});

it('does not let the login into a restored cluster', async () => {
  const restored = await scene.installed('cdc-restored');
  await scene.restore(restored, await scene.take(primary), { credentials });
  await engine.startAsPrimary(restored, credentials);
  await expect(run(restored, cdc, 'select 1')).rejects.toThrow('password authentication failed');
  await scene.remove(restored);
});

it('creates nothing once its attempt is given up', async () => {
  const late = { publications: [{ database: 'app', name: 'late' }], slots: slot('late').slots };
  await expect(capture.enable({ ...job(), replicas: [], signal: AbortSignal.abort() }, [cdc], late)).rejects.toThrow('aborted');
  expect(JSON.stringify(await capture.read(primary, superuser))).not.toContain('late');
});

it('drops a slot that an interrupted attempt is still creating', async () => {
  const count = (rows: string): Promise<unknown> => valueOf(primary, `select count(*)::int from ${rows}`);
  const sleeping = `pg_stat_activity where wait_event = 'PgSleep'`;
  const unfinished = `pg_replication_slots where slot_name = 'unfinished'`;
  const writing = Promise.allSettled([run(primary, app, 'select pg_current_xact_id(), pg_sleep(120)')]);
  await holdsSoon(async () => expect(await count(sleeping)).toBe(1));
  const creating = Promise.allSettled([run(primary, superuser, `select pg_create_logical_replication_slot('unfinished', 'pgoutput')`)]);
  await holdsSoon(async () => expect(await count(unfinished)).toBe(1));
  await capture.drop(job(), slot('unfinished'));
  await valueOf(primary, `select pg_cancel_backend(pid) from ${sleeping}`);
  await Promise.all([writing, creating]);
  expect(await count(unfinished)).toBe(0);
});

it('streams to the alternate login of a rotation, ends its sessions, and counts no consumer as a replica', async () => {
  const next = { user: 'holdfast_cdc_alt', password: 'next-secret' };
  await engine.passwords.set(primary, cdc.user, [next, cdc], credentials);
  const consumer = await LogicalConsumer.start(urlOf(primary, next), 'first', '--no-loop');
  await insert(1);
  await receives(consumer, 1);
  expect(await engine.health(primary, credentials)).toMatchObject({ replicas: [{ name: 'cdc-2' }, { name: 'cdc-3' }] });
  await engine.passwords.endSessions(primary, cdc.user, credentials);
  expect(await statusOf('first')).toMatchObject({ isActive: false });
  await consumer.stop();
  await capture.drop(job(), slot('first'));
  await capture.drop(job(), slot('cdc_2'));
  expect([await statusOf('first'), await harness.reservationsOn(primary)]).toEqual([undefined, expect.arrayContaining(['cdc_2'])]);
});

withCopies('marks the slot of a tool, and holds its changes back while a replica is away, but not for ever', async () => {
  const consumer = await LogicalConsumer.start(urlOf(primary), 'tool', '--create-slot');
  await holdsSoon(async () =>
    expect(await statusOf('tool')).toMatchObject({ isActive: true, problem: expect.stringContaining('without the failover option') }),
  );
  await survives('tool');
  await insert(2);
  await receives(consumer, 2);

  await engine.halt(replicas[1]);
  await insert(3);
  const waiting = `select count(*)::int from pg_stat_activity where wait_event = 'WaitForStandbyConfirmation'`;
  await holdsSoon(async () => expect(await valueOf(primary, waiting)).toBe(1));
  await tend();
  expect([await awaited(), consumer.inserted('t').has(3)]).toEqual(['cdc_2,cdc_3', false]);
  await receives(consumer, 3);
  expect(await awaited()).toBe('cdc_2');
  await engine.start(replicas[1], credentials);
  await soon(async () => expect(await awaited()).toBe('cdc_2,cdc_3'));
  await consumer.stop();
});

withCopies('switches over past a stalled consumer, and back once the former primary has a copy', async () => {
  const stalled = await LogicalConsumer.start(urlOf(primary), 'tool');
  await soon(async () => expect(await statusOf('tool')).toMatchObject({ isActive: true, survivesFailover: true }));
  stalled.signal('SIGSTOP');
  await run(primary, app, `insert into t select id, repeat('x', 100000) from generate_series(100, 400) as id`);
  await holdsSoon(async () => expect(await valueOf(primary, `select count(*)::int from pg_stat_activity where wait_event = 'WalSenderWriteData'`)).toBe(1));
  expect(await engine.slots.lostBySwitchover(primary, replicas[0], credentials)).toEqual([]);
  // A shutdown that waited for the consumer would take its wal_sender_timeout.
  await engine.fence(primary, credentials, 30_000);
  await engine.unfence(primary, credentials);
  await Promise.all(replicas.map((node) => engine.waitUntilCaughtUp(node, primary, credentials, never())));
  await promoteFirstReplica();
  await stalled.stop();
  expect(await awaited()).toBe('cdc_1,cdc_3');

  await insert(4);
  expect(await engine.slots.lostBySwitchover(primary, replicas[0], credentials)).toEqual([expect.stringContaining('tool: cdc-1 has no usable copy yet')]);
  expect(await tend('tool')).toMatchObject({ whyUnprotected: expect.stringContaining('cdc-1'), readyOn: ['cdc-3'] });
  const consumer = await LogicalConsumer.start(urlOf(primary), 'tool');
  await survives('tool');
  expect([100, 400, 4].filter((id) => !consumer.inserted('t').has(id))).toEqual([]);
  await consumer.stop();
  await insert(5);
  await promoteFirstReplica();
  const back = await LogicalConsumer.start(urlOf(primary), 'tool');
  await receives(back, 5);
  await survives('tool');
  await back.stop();
});

withCopies('leaves no awaited replicas on a former primary', async () => {
  await soon(async () => expect(await Promise.all(replicas.map((node) => valueOf(node, 'show synchronized_standby_slots')))).toEqual(['', '']));
});

it('reports a slot that a promotion has lost, also when its tool creates it again at once', async () => {
  for (const name of ['gone', 'renewed', 'dropped']) await run(primary, cdc, `select pg_create_logical_replication_slot('${name}', 'pgoutput')`);
  const reason = HAS_COPIES ? 'without the failover option' : 'exists only on the primary';
  expect(await statusOf('gone')).toMatchObject({ survivesFailover: false, problem: expect.stringContaining(reason) });
  if (HAS_COPIES) await engine.configure(replicas[0], { parameters: { hot_standby_feedback: 'off' } }, credentials);
  await tend();
  await run(primary, cdc, `select pg_drop_replication_slot('dropped')`);
  expect((await engine.slots.lostBySwitchover(primary, replicas[0], credentials)).map((text) => text.split(':')[0])).toEqual(
    expect.arrayContaining(['gone', 'renewed']),
  );
  await promoteFirstReplica();
  await engine.configure(primary, { parameters: { hot_standby_feedback: null } }, credentials);
  await run(primary, cdc, `select pg_create_logical_replication_slot('renewed', 'pgoutput')`);

  expect(await tend('gone')).toMatchObject({ whyLost: expect.stringContaining('lost when the primary changed') });
  expect(await tend('renewed')).toMatchObject({ whyLost: expect.stringContaining('is new and lacks') });
  expect(await statusOf('dropped')).toBeUndefined();
  await capture.drop(job(), { publications: [], slots: ['gone', 'renewed', 'tool'].flatMap((name) => slot(name).slots) });
  expect((await capture.read(primary, superuser)).slots).toEqual([]);
});

it('reports an abandoned slot, which loses its WAL at the limit on every node', async () => {
  const nodes = [primary, ...replicas];
  for (const node of nodes) await engine.configure(node, { parameters: { max_slot_wal_keep_size: '64MB' } }, credentials);
  await capture.enable(job(), [cdc], slot('abandoned'));
  await run(primary, superuser, `update public.holdfast_capture_slots set used_at = now() - interval '2 days'`, 'postgres');
  expect(await tend('abandoned')).toMatchObject({ unusedSince: expect.any(String), retainedPercent: 0 });
  const needed = String(await valueOf(primary, `select pg_walfile_name(restart_lsn) from pg_replication_slots where slot_name = 'abandoned'`));
  const writeSegments = async (count: number): Promise<void> => {
    for (let at = 0; at < count; at += 1) await run(primary, superuser, `select pg_logical_emit_message(true, 'test', 'x'); select pg_switch_wal()`);
  };
  await writeSegments(3);
  expect((await tend('abandoned'))?.retainedPercent).toBeGreaterThanOrEqual(50);
  // wal_keep_size keeps 16 segments anyway.
  await writeSegments(18);
  await soon(async () => {
    for (const node of nodes) await run(node, superuser, 'checkpoint');
    expect(await tend('abandoned')).toMatchObject({ whyLost: expect.stringContaining('invalidated'), retainedPercent: 0 });
    for (const node of nodes) expect(await valueOf(node, `select count(*)::int from pg_ls_waldir() where name = '${needed}'`)).toBe(0);
  });
  expect(await capture.whyNot(job(), slot('abandoned'))).toContain('Drop it first');
});

withCopies('stops awaiting a replica that is removed, and promotes a replica whose primary is frozen', async () => {
  await capture.enable(job(), [cdc], slot('last'));
  const consumer = await LogicalConsumer.start(urlOf(primary), 'last');
  await survives('last');
  const [successor, removed] = replicas;
  await engine.halt(removed);
  await engine.releaseReplica(primary, removed.name, credentials);
  expect(await awaited()).toBe(successor.name.replace('-', '_'));
  await consumer.stop();
  await insert(6);
  await engine.waitUntilCaughtUp(successor, primary, credentials, never());

  const thaw = await harness.freeze(primary);
  try {
    await run(successor, superuser, 'select pg_reload_conf()');
    await engine.promote(successor, credentials);
  } finally {
    await thaw();
  }
  await engine.halt(primary);
  await engine.rejoinAsReplica(primary, successor, credentials, never());
  [primary, replicas] = [successor, [primary, removed]];
  await receives(await LogicalConsumer.start(urlOf(primary), 'last'), 6);
  await survives('last');
});

it('leaves no login, slot, publication or setting when it is disabled', async () => {
  for (const _ of ['once', 'again']) await capture.disable(job(), { publications: [{ database: 'app', name: 'changes' }], slots: [] });
  expect(await capture.read(primary, superuser)).toEqual(NOTHING);
  expect(await valueOf(primary, `select count(*)::int from pg_roles where rolname ~ '^holdfast_cdc'`)).toBe(0);
  const left = `select (select count(*)::int from pg_replication_slots where slot_type = 'logical'), current_setting('hot_standby_feedback')`;
  expect(await run(replicas[0], superuser, left)).toEqual([0, 'off']);
  if (HAS_COPIES) expect(await awaited()).toBe('');
});

it('is disabled also on data from before it was enabled, as in a restore in place', async () => {
  await capture.enable(job(), [cdc], NOTHING);
  await run(primary, superuser, 'drop table public.holdfast_capture_slots', 'postgres');
  await capture.disable(job(), NOTHING);
  expect(await valueOf(replicas[0], 'show hot_standby_feedback')).toBe('off');
});
