// HOLDFAST_TEST_ENGINES: postgresql (default) or mariadb. The tests follow one mistake, in order.
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { servingPrimaryOf, type ClusterNode } from '@holdfast/domain';
import { signalNode } from '../chaos/crashes.js';
import { TestApi } from '../support/api-client.js';
import { backupsOf, provenBackups, run } from '../support/backups.js';
import { holdsSoon } from '../support/holds-soon.js';
import { SecretSearch } from '../support/secret-search.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster } from '../support/truth.js';

const engine = process.env['HOLDFAST_TEST_ENGINES'] ?? 'postgresql';
const isPostgresql = engine === 'postgresql';
const SOON_MS = 240_000;
const ROWS = 200;
const VALUE = 'only-for-its-owner';
let stack: TestStack;
let search: SecretSearch;
let before: string;
let old: ClusterNode;

jest.setTimeout(600_000);

const psql = async (sql: string, cluster = 'shop'): Promise<string> => {
  const { exitCode, stdout, stderr } = await stack.cli('psql', cluster, '--', isPostgresql ? '-Atc' : '-Ne', sql);
  if (exitCode !== 0) throw new Error(stderr);
  return stdout.trim();
};
const count = async (): Promise<number> => Number(await psql('select count(*) from orders'));
/** In MariaDB the application cannot see them. */
const hasStage = async (cluster: string): Promise<boolean> =>
  (await (isPostgresql ? psql('select nspname from pg_namespace', cluster) : run(stack, `databases list ${cluster} --json`))).includes('holdfast_rows_');
const tokenWith = async (name: string, permissions: readonly string[]): Promise<TestApi> =>
  new TestApi(stack.configuration.api.url, String((await stack.api.request('POST', '/tokens', { name, permissions })).body['token']));

/** Makes a restore last long enough to be interrupted. */
const SLOW_TRIGGER = isPostgresql
  ? `create function slow() returns trigger language plpgsql as 'begin perform pg_sleep(0.05); return new; end';
     create trigger slow before insert on orders for each row execute function slow()`
  : 'create trigger slow before insert on orders for each row set @slept = sleep(0.05)';

beforeAll(async () => {
  stack = await TestStack.start();
  search = await SecretSearch.start(stack);
  await stack.deploy('shop', { engine, version: isPostgresql ? '18' : '10.11', supportLevel: 2, nodes: 3, replication: 'sync' });
  await psql(`create table orders (id int primary key, note text); create table keyless (id int);
    insert into orders values ${Array.from({ length: ROWS }, (_, id) => `(${id}, concat('only-for', '-its-owner'))`).join()}; ${SLOW_TRIGGER}`);
  await run(stack, 'backups configure shop local');
  await run(stack, `backups schedule shop local --every 1d --at ${new Date(Date.now() - 3_600_000).toISOString().slice(11, 16)}`);
  before = String((await provenBackups(stack, 'shop', 1)).items[0]?.at);
  await holdsSoon(async () => expect(Date.now()).toBeGreaterThan(Date.parse(before) + 1_000));
  await psql(`delete from orders; insert into orders values (0, 'again')`);
});
afterAll(() => {
  search.stop();
  return stack.stop();
});

it('refuses a time outside the retention, and a restore without a comparison', async () => {
  await expect(run(stack, 'rows compare shop --table orders --at 2020-01-01T00:00:00Z')).rejects.toThrow('Nearest restorable time: 20');
  await expect(run(stack, 'rows restore shop')).rejects.toThrow('No tables of shop are compared');
});

it('refuses a table without a key, and keeps the copy for the next try', async () => {
  await expect(run(stack, `rows compare shop --table keyless --at ${before} --wait`)).rejects.toThrow('no primary key');
  expect([(await stack.api.get('/clusters/shop/rows')).body, (await backupsOf(stack, 'shop')).inspection?.at]).toEqual([{}, before]);
});

it('shows the rows only to a user who may see data', async () => {
  expect(await run(stack, 'rows compare shop --table orders --wait')).toContain(`${ROWS - 1} rows missing, 0 changed in the period, 1 in conflict`);
  expect(await run(stack, 'rows show shop')).toContain(`conflict  id="0"  was note="${VALUE}", is note="again"`);
  for (const permission of ['query.text', 'credentials.administrator']) {
    const curious = await tokenWith(permission.replace('.', '-'), ['backup.read', 'rows.compare', permission]);
    const [table] = (await curious.get('/clusters/shop/rows')).body['comparison'].tables;
    expect([table.counts.conflict, table.samples]).toEqual([1, undefined]);
    expect((await curious.request('POST', '/clusters/shop/rows/restore', {})).status).toBe(403);
  }
});

it('restores every row once although the primary freezes in the middle', async () => {
  expect(await run(stack, 'rows restore shop --plan-only')).toMatch(/leaves 1 row in conflict[^]*Triggers of \S*orders/);
  old = servingPrimaryOf(await readCluster(stack, 'shop'));
  const operation = await stack.api.accepted('POST', '/clusters/shop/rows/restore', {});
  await holdsSoon(async () => expect(await count()).toBeGreaterThan(1), SOON_MS);
  const server = isPostgresql ? /postgres/ : /mariadbd/;
  await signalNode(stack, old, 'SIGSTOP', server);
  expect((await stack.api.get('/clusters/shop/rows')).body['comparison'].state).toBe('restoring');
  await stack.succeeded(operation);
  expect(servingPrimaryOf(await readCluster(stack, 'shop')).id).not.toBe(old.id);
  expect([await count(), await psql('select note from orders where id = 0')]).toEqual([ROWS, 'again']);
});

it('is undone on the new primary, and must be discarded before it is replaced', async () => {
  await expect(run(stack, 'rows compare shop --table orders')).rejects.toThrow('would end the undo');
  await psql(`update orders set note = 'edited' where id = 1`);
  expect(await run(stack, 'rows undo shop --wait')).toContain('Restored rows that stay: 1.');
  expect(await count()).toBe(2);
});

// MariaDB preserves data only if the crash happened to leave a transaction that no replica has. Its contract covers that.
if (isPostgresql) {
  it('gives rows back from the former primary', async () => {
    await holdsSoon(async () => {
      await run(stack, 'clusters repair shop --wait');
      await run(stack, `nodes inspect ${old.name} --wait`);
    }, SOON_MS);
    await psql('delete from orders where id = 0');
    await run(stack, `rows compare shop --table orders --node ${old.name} --wait`);
    await run(stack, 'rows restore shop --wait');
    expect(await psql('select note from orders where id < 2 order by id')).toBe('again\nedited');
  });
}

it('keeps the rows that were set aside out of cluster files and clones', async () => {
  expect(await run(stack, 'clusters export shop')).not.toContain('holdfast_rows');
  expect(await run(stack, 'clusters clone shop --name copy --nodes 2 --wait')).not.toContain('set aside');
  expect([await hasStage('shop'), await hasStage('copy')]).toEqual([true, false]);
  await run(stack, 'rows discard copy --wait');
});

it('has put no value into an event, a history or a log, and leaves nothing once it is discarded', async () => {
  await run(stack, 'rows discard shop --wait');
  expect(await hasStage('shop')).toBe(false);
  expect(await search.find([['a value', VALUE]], `${stack.places.home}/log`)).toEqual([]);
});
