// What must hold on three real servers while the primary changes. The tests build on each other.
import { jest } from '@jest/globals';
import type { EngineNode } from '@holdfast/domain';
import { holdsSoon } from '../../../support/holds-soon.js';
import { POSTGRESQL_CREDENTIALS as credentials } from './engine-postgresql.harness.js';
import { never, PATIENCE_MS } from '../engine.harness.js';
import { app, engine, OrdinaryScene, run, superuser } from './postgresql-ordinary.scene.js';

jest.setTimeout(180_000);

const scene = new OrdinaryScene();
const TIMING = `select current_setting('wal_retrieve_retry_interval'), current_setting('wal_receiver_timeout')`;
let [first, second, third] = [] as unknown as [EngineNode, EngineNode, EngineNode];

const sql = (node: EngineNode, text: string) => run(node, superuser, text);
const captureJob = () => ({ primary: first, replicas: [second, third], credentials, signal: never() });

beforeAll(async () => {
  await scene.open();
  first = await scene.primary('roles-1');
  await run(first, app, 'create table t (id serial primary key)');
  [second, third] = await Promise.all([scene.replica('roles-2', first), scene.replica('roles-3', first)]);
});
afterAll(() => scene.close());

it('paces the subscriptions of a primary by the defaults, and only replicas faster', async () => {
  for (const node of [first, second]) await engine.configure(node, {}, credentials);
  expect(await sql(first, TIMING)).toEqual(['5s', '1min']);
  for (const node of [second, third]) expect(await sql(node, TIMING)).toEqual(['100ms', '5s']);
});

it('publishes no table whose replica identity has a generated column', async () => {
  await run(
    first,
    app,
    `create table whole (id int, twice int generated always as (id * 2) stored); alter table whole replica identity full;
     create table keyed (id int, twice int generated always as (id * 2) stored primary key);
     create table fine (id int primary key, twice int generated always as (id * 2) stored)`,
  );
  const why = await engine.changeCapture.whyNot(captureJob(), { publications: [{ database: 'app', name: 'changes' }], slots: [] });
  expect(String(why)).toContain('generated column: public.keyed, public.whole.');
});

it('reports a consumer that has read further than the promoted replica', async () => {
  const tending = engine.slots.begin(0);
  const slots = ['ahead', 'behind'].map((name) => ({ name, database: 'app', plugin: 'test_decoding' }));
  const consume = (name: string) => sql(first, `select count(*) from pg_logical_slot_get_changes('${name}', null, null)`);
  const tend = () => tending.tend({ primary: first, replicas: [second, third] }, superuser);
  await engine.changeCapture.enable(captureJob(), [{ user: 'holdfast_cdc', password: 'capture-secret' }], { publications: [], slots });
  await holdsSoon(async () => {
    await sql(first, 'select pg_log_standby_snapshot()');
    for (const { name } of slots) await consume(name);
    await sql(second, 'select pg_reload_conf()');
    expect((await tend())?.map(({ readyOn }) => readyOn.includes(second.name))).toEqual([true, true]);
  }, PATIENCE_MS);
  await sql(second, `select pg_create_physical_replication_slot('mine', true)`);
  await engine.reserveReplica(second, third.name, credentials);
  for (const node of [third, second]) await engine.halt(node);
  await holdsSoon(async () => expect(await tend().then(() => sql(first, 'show synchronized_standby_slots'))).toEqual(['']));
  await run(first, app, 'insert into t default values');
  await consume('ahead');
  await tend();
  await engine.halt(first);
  await engine.start(second, credentials);
  await engine.promote({ ...second, capturesChanges: true }, credentials);
  const awaited = await sql(second, 'show synchronized_standby_slots');
  const readings = await tending.tend({ primary: second, replicas: [] }, superuser);
  expect([awaited, ...readings!.map(({ whyLost }) => whyLost)]).toEqual([['roles_3'], expect.stringContaining('may skip'), undefined]);
});

it('gives a promoted replica the defaults, and names a physical slot of a user before a switchover', async () => {
  await engine.followUpstream(third, second, credentials);
  await engine.waitUntilCaughtUp(third, second, credentials, never());
  expect([await sql(second, TIMING), await engine.slots.lostBySwitchover(second, third, credentials)]).toEqual([
    ['5s', '1min'],
    expect.arrayContaining([expect.stringMatching(/^mine: /)]),
  ]);
});

it('names the data with the lost writes after a second failover has interrupted a rejoin', async () => {
  const machine = Object.create(first.machine, {
    ensureService: {
      value: (spec: Parameters<EngineNode['machine']['ensureService']>[0]) =>
        spec.name === 'postgresql' ? Promise.reject(new Error('Interrupted.')) : first.machine.ensureService(spec),
    },
  }) as EngineNode['machine'];
  await expect(engine.rejoinAsReplica({ ...first, machine }, second, credentials, never())).rejects.toThrow('Interrupted.');
  const { stdout: folder } = await first.machine.run({ argv: ['ls', 'kept'], timeoutMs: PATIENCE_MS });
  await engine.halt(second);
  await engine.promote(third, credentials);
  expect(await engine.rejoinAsReplica(first, third, credentials, never())).toMatchObject({ kept: { path: expect.stringContaining(folder.trim()) } });
});

it('turns off a stuck summarizer without the control plane', async () => {
  await engine.halt(first);
  for (const setting of ['summarize_wal = on', `max_slot_wal_keep_size = '16MB'`]) await sql(third, `alter system set ${setting}`);
  await sql(third, 'select pg_reload_conf()');
  let pid: unknown;
  await holdsSoon(async () => {
    [pid] = (await sql(third, `select summarizer_pid from pg_get_wal_summarizer_state() where pending_lsn > '0/0'`)) ?? [];
    expect(pid).toEqual(expect.any(Number));
  });
  await engine.backups.guard?.(third, credentials);
  process.kill(Number(pid), 'SIGSTOP');
  try {
    for (let count = 0; count < 4; count += 1) await sql(third, 'select pg_switch_wal(); checkpoint');
    await sql(third, `alter system set max_wal_size = '32MB'`);
    await sql(third, 'select pg_reload_conf()');
    await holdsSoon(async () => expect(await sql(third, 'show summarize_wal')).toEqual(['off']), 30_000);
  } finally {
    process.kill(Number(pid), 'SIGCONT');
  }
});
