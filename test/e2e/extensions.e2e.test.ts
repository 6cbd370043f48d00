// Extensions through the command line, on Debian 12's PostgreSQL 15: its sources have PostGIS and pg_cron, and lack pgvector.
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { servingPrimaryOf } from '@holdfast/domain';
import { run } from '../support/backups.js';
import { clientUrl } from '../support/client-url.js';
import { queryOnce } from '../support/pooled-clients.js';
import { TestStack } from '../support/test-stack.js';
import { onNode, readCluster, serversSayWhatFactsSay, stepStarted } from '../support/truth.js';

const NAME = 'extended';
const PATIENCE_MS = 300_000;
jest.setTimeout(PATIENCE_MS);

let stack: TestStack;

const asOwner = async (sql: string): Promise<unknown> => queryOnce(clientUrl((await stack.api.get(`/clusters/${NAME}/credentials`)).body, 'readWrite'), sql);
const statuses = async (): Promise<Record<string, string>> => {
  const { items } = JSON.parse((await stack.cli('clusters', 'extensions', 'list', NAME, '--json')).stdout) as {
    items: { name: string; status: string; version?: string }[];
  };
  return Object.fromEntries(items.map((item) => [item.name, `${item.status} ${item.version ?? ''}`.trim()]));
};
/** What each server says to a query with one column `it`. */
const onEach = async (sql: string): Promise<unknown[]> => {
  const cluster = await readCluster(stack, NAME);
  return Promise.all(cluster.nodes.map((node) => onNode(stack, cluster, node, async (client) => (await client.query<{ it: unknown }>(sql)).rows[0]?.it)));
};
const PRELOADED = `select current_setting('shared_preload_libraries') as it`;

beforeAll(async () => {
  stack = await TestStack.start();
  await run(stack, `clusters deploy ${NAME} --engine postgresql --version 15 --nodes 2 --extension auto_explain --yes --wait`);
}, PATIENCE_MS);
afterAll(() => stack.stop(), PATIENCE_MS);

it('refuses an unknown name, and a parameter of an extension that is not added', async () => {
  expect((await stack.cli('clusters', 'extensions', 'add', NAME, 'postgres_gis', '--yes')).stderr).toContain('postgres_gis is not among the extensions');
  expect((await stack.cli('clusters', 'configure', NAME, '--set', 'cron.log_run=off', '--yes')).stderr).toContain('extensions add');
});

it('changes nothing if a node cannot get one of the extensions', async () => {
  const before = await statuses();
  const { exitCode, stdout, stderr } = await stack.cli('clusters', 'extensions', 'add', NAME, 'pg_cron', 'pgvector', '--yes', '--wait');
  expect([exitCode === 0, stdout + stderr]).toEqual([false, expect.stringContaining('software-not-available')]);
  expect(await statuses()).toEqual(before);
  expect(before).toMatchObject({ auto_explain: 'added 15', pg_cron: 'available' });
  expect(await onEach(PRELOADED)).toEqual(Array(2).fill('pg_stat_statements,auto_explain'));
});

it('takes a preloaded extension back if the switchover is refused', async () => {
  await asOwner('create unlogged table scratch as select 1');
  const id = await stack.api.accepted('POST', `/clusters/${NAME}/extensions`, { extensions: ['pg_cron'] });
  expect(await stack.ended(id, PATIENCE_MS)).toBe('failed');
  expect((await statuses())['pg_cron']).toBe('available');
  expect(await onEach(PRELOADED)).toEqual(Array(2).fill('pg_stat_statements,auto_explain'));
  await asOwner('drop table scratch');
});

it('adds them with one switchover, although the worker is killed half way', async () => {
  const former = servingPrimaryOf(await readCluster(stack, NAME));
  const id = await stack.api.accepted('POST', `/clusters/${NAME}/extensions`, { extensions: ['postgis', 'pg_cron'] });
  await stepStarted(stack, id, 'preload-extensions', PATIENCE_MS);
  await stack.kill('worker');
  await stack.startPart('worker');
  await stack.succeeded(id);
  await serversSayWhatFactsSay(stack, NAME);
  expect(servingPrimaryOf(await readCluster(stack, NAME)).id).not.toBe(former.id);
  expect(await onEach(PRELOADED)).toEqual(Array(2).fill('pg_stat_statements,auto_explain,pg_cron'));
  expect(await statuses()).toMatchObject({ postgis: expect.stringMatching(/^added 3\./), pg_cron: expect.stringMatching(/^added 1\./) });
  await asOwner('create extension postgis; create extension pg_cron; create table places as select st_point(1, 2) as place');
  await run(stack, `clusters configure ${NAME} --set auto_explain.log_min_duration=1s --yes --wait`);
});
