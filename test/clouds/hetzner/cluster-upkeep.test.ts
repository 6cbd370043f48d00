// What cluster.contract.ts and the journeys leave out. HOLDFAST_TEST_UPKEEP chooses among PARTS, which share one deployment.
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { appendFileSync } from 'node:fs';
import { holderOf, servingPrimaryOf } from '@holdfast/domain';
import { acknowledges } from '../../support/acknowledges.js';
import { provenBackups } from '../../support/backups.js';
import { startForeignPostgresql, type ForeignPostgresql } from '../../support/foreign-postgresql.js';
import { holdsSoon } from '../../support/holds-soon.js';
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
const PARTS: Record<string, () => void> = { migration, restore, machines };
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
