// Standbys and the archive of WAL: catching up from it without a new copy, and its end at a switch of sites.
import { jest } from '@jest/globals';
import type { EngineNode } from '@holdfast/domain';
import { holdsSoon } from '../../../support/holds-soon.js';
import { never, PATIENCE_MS } from '../engine.harness.js';
import { POSTGRESQL_CREDENTIALS as credentials } from './engine-postgresql.harness.js';
import { app, engine, OrdinaryScene, run, superuser } from './postgresql-ordinary.scene.js';

jest.setTimeout(240_000);

const scene = new OrdinaryScene();
beforeAll(() => scene.open());
afterAll(() => scene.close());

const archive = async (node: EngineNode) => engine.backups.log?.start(node, credentials, (await scene.job(node)).repository);

/** Writes a row into each of some segments, archives them, and lets the server drop them. */
const writeAndForget = async (source: EngineNode) => {
  for (let segment = 0; segment < 4; segment += 1) {
    await run(source, app, 'insert into t default values');
    await run(source, superuser, 'select pg_switch_wal()');
  }
  await engine.backups.log?.flush(source, credentials, never());
  await run(source, superuser, `alter system set wal_keep_size = 0`);
  await run(source, superuser, 'select pg_reload_conf()');
  for (let round = 0; round < 2; round += 1) await run(source, superuser, 'checkpoint');
};

it('catches up from the archive, also with a delay', async () => {
  const first = await scene.primary('here-1');
  await run(first, app, 'create table t (id serial primary key)');
  const second = await scene.replica('here-2', first);
  const standbys = [
    { ...(await scene.replica('there-1', first)), standby: {} },
    { ...(await scene.replica('late-1', first)), standby: { delayMs: 3_600_000 } },
  ];
  await Promise.all([first, second].map(archive));
  for (const node of standbys) await engine.halt(node).then(() => engine.releaseReplica(first, node.name, credentials));
  await writeAndForget(first);
  await engine.waitForPosition(second, await engine.fence(first, credentials, PATIENCE_MS), credentials, PATIENCE_MS);
  await engine.promote(second, credentials);
  await writeAndForget(second);

  for (const node of standbys) {
    const job = { ...(await scene.job(node)), source: second };
    expect(await engine.standby.follow(job)).toBe('lacks-log');
    await engine.standby.replayArchive?.(job);
    expect(await engine.standby.follow(job)).toBe('follows');
  }
  await run(second, app, 'insert into t default values');
  const [prompt, late] = standbys as [EngineNode, EngineNode];
  await holdsSoon(async () => expect(await run(prompt, app, 'select count(*) from t')).toEqual(['9']), PATIENCE_MS);
  expect(await run(late, app, 'select count(*) from t')).toEqual(['0']);
  await engine.standby.setReplay?.({ ...late, standby: {} }, credentials);
  await holdsSoon(async () => expect(await run(late, app, 'select count(*) from t')).toEqual(['9']), PATIENCE_MS);
});

it('holds no dead rows of the source back while it is delayed, and refuses a stop from before its copy', async () => {
  const source = await scene.primary('near-1');
  const parameters = { hot_standby_feedback: 'on' };
  await engine.configure(source, { parameters }, credentials);
  const stopAt = new Date().toISOString();
  await run(source, app, 'create table t (id serial primary key)');
  const node = { ...(await scene.replica('far-1', source)), standby: { delayMs: 3_600_000 } };
  expect(await engine.standby.setReplay?.({ ...node, standby: { stopAt } }, credentials)).toBe('too-late');
  const holdsRows = () => run(source, superuser, `select count(xmin) from pg_replication_slots`);
  await holdsSoon(async () => expect(await holdsRows()).toEqual(['1']), PATIENCE_MS);
  await engine.standby.setReplay?.(node, credentials);
  await engine.configure(node, { parameters }, credentials);
  expect(await run(node, superuser, 'show hot_standby_feedback')).toEqual(['off']);
  await holdsSoon(async () => expect(await holdsRows()).toEqual(['0']), PATIENCE_MS);
});

it('a site that gives up the writes archives its WAL up to the switch', async () => {
  const [former, log] = [await scene.primary('old-1'), engine.backups.log];
  await run(former, app, 'create table t (id serial primary key)');
  const successor = await scene.replica('new-1', former);
  await archive(former);
  const backup = await scene.take(former);
  await log?.flush(former, credentials, never());
  await run(former, app, 'insert into t default values');
  await run(former, superuser, 'select pg_switch_wal()');
  await run(former, app, 'insert into t default values');
  const beforeLast = new Date().toISOString();
  await run(former, superuser, 'select pg_sleep(0.02)');
  await run(former, app, 'insert into t default values');
  const afterLast = new Date().toISOString();
  await run(former, superuser, 'select pg_sleep(0.02)');
  await engine.waitForPosition(successor, await engine.fence(former, credentials, PATIENCE_MS), credentials, PATIENCE_MS);
  await engine.promote(successor, credentials);
  const promotedMs = Date.now();
  await run(successor, app, 'insert into t default values');

  expect(await engine.rejoinAsReplica({ ...former, standby: {} }, successor, credentials, never())).toMatchObject({ way: 'as-is' });
  expect(await log?.awaitRest?.(former, 60_000, never())).toBe(true);
  const untilMs = Date.parse(log?.restorableUntil(backup, await scene.store.repository.list('log/')) ?? '');
  expect(untilMs).toBeGreaterThanOrEqual(Date.parse(afterLast));
  expect(untilMs).toBeLessThanOrEqual(promotedMs);
  for (const [at, count] of [
    [beforeLast, '2'],
    [afterLast, '3'],
  ] as const) {
    const node = await scene.installed(`restored-${count}`);
    await scene.restore(node, backup, { at, credentials });
    await engine.startAsPrimary(node, credentials);
    expect(await run(node, app, 'select count(*) from t')).toEqual([count]);
  }
});
