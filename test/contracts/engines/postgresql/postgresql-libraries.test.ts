// Libraries that are not part of PostgreSQL's build, on real servers.
import { expect, it, jest } from '@jest/globals';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { BackupScene } from '../../backups/backups-engines.scene.js';
import { POSTGRESQL_CREDENTIALS as credentials } from './engine-postgresql.harness.js';
import { join, never, PATIENCE_MS } from '../engine.harness.js';
import { app, engine, run, superuser } from './postgresql-ordinary.scene.js';

jest.setTimeout(900_000);

const inScene = async (version, work) => {
  const scene = new BackupScene(engine, version, [5432], credentials);
  await scene.open();
  await work(scene).finally(() => scene.close());
};

it('finds indexes that another ICU library has sorted, on a primary and a replica', () =>
  inScene('18', async (scene) => {
    const [primary, replica] = [await scene.installed('sorted-1'), await scene.installed('sorted-2')];
    await engine.startAsPrimary(primary, credentials);
    await join({ engine, credentials }, replica, primary);
    const foundAfter = async (sql) => {
      await run(primary, superuser, sql);
      await engine.waitUntilCaughtUp(replica, primary, credentials, never());
      return (await Promise.all([primary, replica].map(async (node) => ENGINE_DRIVERS['postgresql'][0].disk.checkData(node, credentials.superuser)))).flat();
    };
    await run(primary, app, `create collation german (provider = icu, locale = 'de', version = '1')`);
    expect(await foundAfter('create table public.towns (id text primary key, name text collate public.german)')).toEqual([]);
    const found = await foundAfter('create index by_name on public.towns (name)');
    expect(found).toEqual([expect.stringMatching(/public.by_name in app.*REINDEX/), expect.stringMatching(/public.by_name in app.*replace it/)]);
    expect(await foundAfter(found[0].replace(/.*: /, ''))).toEqual([]);
  }));

it('upgrades in place to 18 with an added PostGIS', () =>
  inScene('17', async (scene) => {
    const node = { ...(await scene.installed('maps-1')), extensions: ['postgis'] };
    const job = { node, from: '17', to: '18', credentials, signal: never() };
    const read = () => run(node, app, 'select round(st_x(st_transform(place, 3857)))::int from places');
    await engine.install(node);
    await engine.startAsPrimary(node, credentials);
    await run(node, app, 'create extension postgis_raster cascade; create table places as select st_point(1, 2, 4326) as place');
    await engine.inPlace.prepare(job);
    expect([(await engine.inPlace.check(job)).risks, await read()]).toEqual([[], [111_319]]);
    await engine.stop(node, credentials, PATIENCE_MS);
    await engine.inPlace.convert(job);
    await engine.inPlace.commit(job);
    await engine.start({ ...node, engineVersion: '18' }, credentials);
    expect([await engine.inPlace.finish(job), await read()]).toEqual([[], [111_319]]);
  }));
