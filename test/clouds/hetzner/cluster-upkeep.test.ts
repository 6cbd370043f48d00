// The operations that cluster.contract.ts leaves out. HOLDFAST_TEST_UPKEEP chooses among PARTS, which share one deployment.
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { appendFileSync } from 'node:fs';
import { holderOf, replicasOf, servingPrimaryOf } from '@holdfast/domain';
import { acknowledges } from '../../support/acknowledges.js';
import { backupsOf, provenBackups } from '../../support/backups.js';
import { clientUrl } from '../../support/client-url.js';
import { startForeignPostgresql, type ForeignPostgresql } from '../../support/foreign-postgresql.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { LogicalConsumer } from '../../support/logical-consumer.js';
import { MigrationScene } from '../../support/migration-scene.js';
import { queryOnce } from '../../support/pooled-clients.js';
import type { Shopper } from '../../support/shopper.js';
import { readCluster } from '../../support/truth.js';
import { expectBilled, underWrites } from '../cluster-checks.js';
import { CloudScene, NAME } from '../cluster.scene.js';

const CONFIRMED = { confirm: NAME };
const scene = new CloudScene('hetzner');

jest.setTimeout(900_000);

const post = (path: string, input?: object): Promise<void> => scene.operate('POST', path, input);
const get = async (path: string) => (await scene.stack.api.get(`/clusters/${NAME}${path}`)).body;
const facts = () => readCluster(scene.stack, NAME);
/** Returns the first column, as the application reads it with verified TLS. */
const sql = async (text: string, changes: Partial<URL> = {}): Promise<unknown[]> =>
  (await queryOnce(Object.assign(new URL(await scene.url()), changes).href, text)).map((row) => Object.values(row)[0]);

const backUp = async () => {
  const { items } = await provenBackups(scene.stack, NAME, 1);
  await post('/backups');
  return (await provenBackups(scene.stack, NAME, items.length + 1)).items.find(({ origin }) => origin === 'manual')!;
};

const migration = (): void => {
  let source: ForeignPostgresql;
  let moved: MigrationScene;
  let shopper: Shopper | undefined;
  const start = async (input: object = {}): Promise<void> => {
    await moved.configure({ host: scene.cloud.containers.gateway, method: 'live' });
    await moved.run('start', { ...(await moved.validate()), ...input });
  };

  beforeAll(async () => {
    source = await startForeignPostgresql({ version: '14', settings: [`listen_addresses = '127.0.0.1,${scene.cloud.containers.gateway}'`] });
    const rules = (await facts()).nodes.map(({ address }) => `host all all ${address}/32 scram-sha-256\n`);
    appendFileSync(String((await source.sql('show hba_file'))[0]?.['hba_file']), rules.join(''));
    await source.sql('select pg_reload_conf()');
    moved = new MigrationScene(scene.stack, NAME, source);
  });
  afterAll(async () => {
    await shopper?.stop();
    try {
      // What a failed test has left would block the other parts.
      await scene.stack.api.post(`${moved.route}/cancel`, { ...CONFIRMED, sourceIsGone: true, allowDataLoss: true });
    } finally {
      await source?.destroy();
    }
  });

  it('copies from a source that admits only the nodes’ public addresses, and leaves nothing there when it is cancelled', async () => {
    await start();
    await moved.run('cancel');
    expect(await source.leftovers()).toEqual([]);
  });

  it('forwards clients to the source, cuts over and rolls back without losing a write', async () => {
    await start({ forward: true });
    shopper = await moved.shop(1);
    for (const verb of ['compare', 'cut-over', 'roll-back', 'cut-over']) {
      await moved.run(verb);
      await acknowledges(shopper, 20);
    }
    await shopper.stop();
    const orders = await moved.orders();
    expect(shopper.faultsIn(orders)).toEqual({ lost: [], doubled: [] });
    await holdsSoon(async () => expect(await moved.ordersAt(source.root)).toEqual(orders));
    await moved.run('finish');
  });
};

const servers = (): void => {
  afterAll(() => LogicalConsumer.stopAll());

  it('creates and drops a database and a user', async () => {
    const user = { user: 'reports' };
    const login = async () => ({ username: 'reports', password: String((await get('/users/password?user=reports'))['password']), pathname: '/sales' });
    await post('/users', user);
    await post('/databases', { database: 'sales', owner: 'reports' });
    const former = await login();
    await post('/users/reset-password', user);
    const current = await login();
    expect(await sql('select current_database()', current)).toEqual(['sales']);
    await expect(sql('select 1', former)).rejects.toThrow('authentication failed');
    await post('/databases/drop', { database: 'sales', confirm: 'sales' });
    await expect(sql('select 1', current)).rejects.toThrow('does not exist');
    await post('/users/drop', { ...user, confirm: 'reports' });
    expect(await sql(`select 1 from pg_roles where rolname = 'reports'`)).toEqual([]);
  });

  it('streams changes to a consumer outside', async () => {
    const slots = () => sql(`select slot_name from pg_replication_slots where slot_type = 'logical'`);
    await post('/cdc/enable', { slots: ['feed', 'spare'], plugin: 'test_decoding' });
    const consumer = await LogicalConsumer.start(clientUrl(await get('/credentials?login=cdc')), 'feed');
    await sql('create table captured as select 7 as id');
    await holdsSoon(async () => expect([...consumer.inserted('captured')]).toEqual([7]));
    await consumer.stop();
    await post('/cdc/drop-slot', { ...CONFIRMED, slot: 'spare' });
    expect(await slots()).toEqual(['feed']);
    await post('/cdc/disable', CONFIRMED);
    expect(await slots()).toEqual([]);
  });

  it('inspects, verifies and deletes a backup', async () => {
    await sql('create table dropped as select 1');
    const { id: backup, at } = await backUp();
    await sql('drop table dropped');
    await post('/backups/inspect', { backup, at });
    const { host, port } = (await backupsOf(scene.stack, NAME)).inspection!;
    expect(await sql('table dropped', { host: `${host}:${port}` })).toEqual([1]);
    await post('/backups/end-inspection');
    await expect(sql('select 1', { host: `${host}:${port}` })).rejects.toThrow('ECONNREFUSED');
    await post('/backups/verify', { backup });
    await scene.operate('DELETE', '/backups', { ...CONFIRMED, backup });
    expect((await backupsOf(scene.stack, NAME)).items.map(({ id }) => id)).not.toContain(backup);
  });

  it('compares and resyncs its replica, and inspects the preserved data', async () => {
    await sql('create table preserved as select 1');
    await post('/resync', { ...CONFIRMED, rows: true, checkOnly: true });
    await post('/resync', { ...CONFIRMED, copy: true, allowNoReplica: true });
    await sql('drop table preserved');
    const { name, address } = replicasOf(await scene.whole())[0]!;
    await post(`/nodes/${name}/inspect`);
    const copy = { host: `${address}:${replicasOf(await facts())[0]?.inspectionPort}` };
    expect(await sql('table preserved', copy).finally(() => post(`/nodes/${name}/end-inspection`))).toEqual([1]);
    await expect(sql('select 1', copy)).rejects.toThrow('ECONNREFUSED');
  });

  it('takes its address and its pool off a drained node', async () => {
    await post('/enable-pool');
    const { name } = holderOf(await facts())!;
    await underWrites(scene, () => post(`/nodes/${name}/drain`, { graceMs: 1_000 }));
    expect(holderOf(await facts())?.name).not.toBe(name);
    await post(`/nodes/${name}/undrain`);
    await expectBilled(scene, 2);
    expect(await queryOnce(await scene.url('pooled'), 'select 1')).toHaveLength(1);
  });

  it('renews certificates, which are valid for the floating and the public addresses', async () => {
    const before = (await facts()).nodes.map(({ certificate }) => certificate);
    await post('/renew-certificates');
    for (const { address, certificate } of (await scene.whole()).nodes) {
      expect(before).not.toContainEqual(certificate);
      expect(await sql('select 1', { hostname: address! })).toEqual([1]);
    }
  });

  it('rotates and retires a password', async () => {
    const former = await scene.url();
    await post('/rotate-credentials');
    for (const url of [former, await scene.url(), await scene.url('pooled')]) expect(await queryOnce(url, 'select 1')).toHaveLength(1);
    await post('/retire-credentials');
    await expect(queryOnce(former, 'select 1')).rejects.toThrow(/authentication failed|not permitted to log in/);
  });

  it('is stopped and started on the same machines and address', async () => {
    const urls = [await scene.url(), await scene.url('pooled')];
    await post('/stop', CONFIRMED);
    await expectBilled(scene, 2);
    for (const { address } of (await facts()).nodes) expect(await scene.cloud.containers.inside(address!, 'ps', '-eo', 'comm')).not.toContain('postgres');
    await post('/start');
    await scene.whole();
    for (const url of urls) expect(await queryOnce(url, 'select 1')).toHaveLength(1);
  });

  it('gives up its pool', async () => {
    const pooled = await scene.url('pooled');
    await post('/disable-pool', CONFIRMED);
    await expect(queryOnce(pooled, 'select 1')).rejects.toThrow('ECONNREFUSED');
  });

  it('restarts for a parameter', async () => {
    await post('/configure', { set: { max_connections: '234' }, restart: true });
    await scene.whole();
    expect(await sql('show max_connections')).toEqual(['234']);
  });

  it('installs and preloads an extension', async () => {
    await underWrites(scene, () => post('/extensions', { extensions: ['pg_cron'] }));
    await sql('create extension if not exists pg_cron');
    expect(await sql('select count(*)::int from cron.job')).toEqual([0]);
  });

  it('is retuned', async () => {
    const before = await sql('select pg_postmaster_start_time()');
    await post('/retune', { restart: true });
    await scene.whole();
    expect(await sql('select pg_postmaster_start_time()')).not.toEqual(before);
  });
};

const restore = (): void => {
  it('keeps its address through a restore in place and a revert, and pays for both sets of nodes until that is accepted', async () => {
    const [{ host }, { id }] = [new URL(await scene.url()), servingPrimaryOf(await facts())];
    await sql('create table restored as select 1');
    const backup = (await backUp()).id;
    await sql('insert into restored values (2)');
    await post('/restore-in-place', { ...CONFIRMED, backup });
    expect(await sql('table restored', { host })).toEqual([1]);
    await expectBilled(scene, 4);
    await post('/restore-in-place/revert', CONFIRMED);
    expect(await sql('table restored', { host })).toEqual([1, 2]);
    await expectBilled(scene, 4);
    await post('/restore-in-place/accept', CONFIRMED);
    await expectBilled(scene, 2);
    expect(servingPrimaryOf(await scene.whole()).id).toBe(id);
  });
};

const machines = (): void => {
  it('gets a node in another region, moves its endpoint there, and removes that node', async () => {
    const region = scene.cloud.front.example.regionOfSameNetwork;
    await post('/nodes', { region });
    const { name, cloud } = (await scene.whole()).nodes[2]!;
    expect(cloud?.region).toBe(region);
    await underWrites(scene, () => post('/move-endpoint', { ...CONFIRMED, to: name }));
    expect(holderOf(await facts())?.name).toBe(name);
    await expectBilled(scene, 3);
    await underWrites(scene, () => scene.operate('DELETE', `/nodes/${name}`, { confirm: name }));
    await expectBilled(scene, 2);
  });

  it('costs nothing while it is deleted, and comes back with its last writes', async () => {
    await sql('create table undeleted as select 1');
    await scene.operate('DELETE', '', CONFIRMED);
    expect(await scene.cloud.front.held()).toEqual([]);
    await scene.succeeded(await scene.stack.api.accepted('POST', `/clusters/${NAME}/undelete`, {}));
    await scene.whole();
    expect(await sql('table undeleted')).toEqual([1]);
    await expectBilled(scene, 2);
  });
};

/** A migration needs an empty cluster, so it comes first. */
const PARTS: Record<string, () => void> = { migration, servers, restore, machines };
const CHOSEN = process.env['HOLDFAST_TEST_UPKEEP']?.split(' ') ?? Object.keys(PARTS);
// The PostgreSQL of Debian 12 is too old for a live migration.
if (CHOSEN.includes('migration')) process.env['HOLDFAST_TEST_SYSTEM'] ??= 'debian-13';

beforeAll(async () => {
  await scene.start();
  await scene.startBucket();
  await scene.succeeded(await scene.stack.api.accepted('POST', '/clusters', scene.deployment({ nodes: 2 })));
  await scene.whole();
});
afterAll(() => scene.stop());

describe.each(CHOSEN)('a cluster on hetzner: %s', (name) => {
  const tests = PARTS[name];
  if (tests === undefined) throw new Error(`Set HOLDFAST_TEST_UPKEEP to one of ${Object.keys(PARTS).join(', ')}.`);
  tests();
});

it('leaves nothing in the account', async () => {
  await scene.operate('DELETE', '', { ...CONFIRMED, noBackup: true });
  expect(await scene.cloud.front.held()).toEqual([]);
});
