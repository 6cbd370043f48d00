// HOLDFAST_TEST_ENGINES: postgresql, mariadb or mysql.
import { createHash } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import type { ClusterNode } from '@holdfast/domain';
import { createConnection } from 'mysql2/promise';
import { localCrashes } from '../chaos/crashes.js';
import { run } from '../support/backups.js';
import { clientUrl } from '../support/client-url.js';
import { eventually, TestApi } from '../support/api-client.js';
import { connectTo } from '../support/pooled-clients.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster } from '../support/truth.js';

const LIMIT_MS = 400_000;
jest.setTimeout(LIMIT_MS);

const engine = process.env['HOLDFAST_TEST_ENGINES'] ?? 'postgresql';
const isPostgresql = engine === 'postgresql';
const version = { postgresql: '18', mariadb: '11.8', mysql: '8.4' }[engine];
const folder = mkdtempSync(join(tmpdir(), 'schema-'));
let stack: TestStack;

const connect = async () => {
  const url = clientUrl((await stack.api.get('/clusters/shop/credentials')).body);
  if (isPostgresql) {
    const client = await connectTo(url);
    return { query: async (text: string): Promise<unknown[]> => (await client.query(text)).rows, end: () => client.end() };
  }
  const ssl = { ca: readFileSync(new URL(url).searchParams.get('ssl-ca') ?? '') };
  const client = await createConnection({ uri: url.split('?')[0], ssl });
  return { query: async (text: string) => (await client.query(text))[0] as unknown[], end: () => client.end() };
};

const sql = async (text: string): Promise<unknown[]> => {
  const client = await connect();
  return client.query(text).finally(client.end);
};

/** Holds a lock on the table until it is ended. */
const reading = async (table: string) => {
  const client = await connect();
  for (const text of ['begin', `select count(*) from ${table}`]) await client.query(text);
  return client;
};

const rehearse = (text: string, ...more: string[]) => {
  writeFileSync(join(folder, 'change.sql'), text);
  return stack.cli('schema', 'rehearse', 'shop', '--sql-file', join(folder, 'change.sql'), '--wait', ...more);
};
const rehearsed = async (text: string): Promise<void> =>
  expect(await rehearse(text)).toMatchObject({ exitCode: 0, stderr: expect.not.stringContaining('single point') });
const report = async () => (await stack.api.get('/clusters/shop/schema/rehearsal')).body;
const states = async (): Promise<string> => (await report())['statements'].map(({ state }: { state: string }) => state).join();
const apply = (input: object = {}): Promise<string> => stack.api.accepted('POST', '/clusters/shop/schema/changes', { confirm: 'shop', ...input });
const outcomeOf = async (id: string): Promise<string> => {
  const state = await stack.ended(id, LIMIT_MS);
  return (await stack.api.get(`/operations/${id}`)).body['problem']?.code ?? state;
};
const runs = async (): Promise<unknown> => Object.values((await sql('select n from runs'))[0] as object)[0];
const reached = (expected: string): Promise<unknown> => eventually(expected, 120_000, async () => (await states()) === expected || undefined);
const COUNT = 'update runs set n = n + 1';
const slowly = (seconds: number): string => (isPostgresql ? `pg_sleep(${seconds})` : `sleep(${seconds})`);

beforeAll(async () => {
  stack = await TestStack.start();
  // With this much memory, MySQL has its performance schema.
  await stack.deploy('shop', { engine, version, nodes: 3, replication: 'sync', supportLevel: 3, preview: true, plan: 'SMALL-1C-2G' });
  if (engine === 'mariadb') {
    await run(stack, 'clusters configure shop --set performance_schema=ON --wait');
    await run(stack, 'clusters reboot shop --wait');
  }
  await sql('create table orders (id int primary key, total int, note varchar(20))');
  await sql(`insert into orders values ${Array.from({ length: 2000 }, (_, id) => `(${id}, ${id}, 'private ${id}')`).join()}`);
  for (const text of ['create table runs (id int primary key, n int)', 'insert into runs values (1, 0)']) await sql(text);
  for (const text of ['select note from orders where id = 5', 'select id from orders where total = 5']) await sql(text);
  await run(stack, 'backups configure shop local');
});
afterAll(async () => {
  rmSync(folder, { recursive: true });
  await stack.stop();
});

it('refuses a command of the client, and has nothing to apply', async () => {
  expect(await rehearse('select 1;\n\\i other.sql')).toMatchObject({ exitCode: 1, stderr: expect.stringContaining('Line 2 of the file is a command') });
  expect((await stack.api.get('/clusters')).body['items']).toMatchObject([{ name: 'shop' }]);
  expect((await stack.cli('schema', 'apply', 'shop', '--confirm', 'shop')).stderr).toContain('No rehearsed file');
});

it('refuses a statement whose answer would fill the worker', async () => {
  expect((await rehearse(`select repeat('x', 1000000) from orders`)).stderr).toContain('Line 1 returns more than 64 MiB');
});

it('reports a statement that fails on the copy, and shows its data only to those who may see it', async () => {
  expect(await rehearse(`${COUNT};\nalter table orders ${isPostgresql ? 'alter note type int using note::int' : 'modify note int'};`)).toMatchObject({
    exitCode: 1,
  });
  expect(await report()).toMatchObject({ state: 'failed', failure: { line: 2, message: expect.stringContaining('private 0') } });
  const token = (await stack.cli('tokens', 'create', 'reader', '--permission', 'query.read')).stdout.trim();
  const seen = await new TestApi(stack.configuration.api.url, token).get('/clusters/shop/schema/rehearsal');
  expect(JSON.stringify(seen.body)).toMatch(/^(?!.*(?:private|n \+ 1)).*"failure":\{"line":2/);
  expect(JSON.stringify((await stack.store.readAll({ after: '', limit: 10_000 })).facts)).not.toContain('private 0');
  expect([(await stack.cli('schema', 'apply', 'shop', '--confirm', 'shop')).stderr, await runs()]).toEqual([
    expect.stringContaining('failed in the rehearsal'),
    0,
  ]);
});

it('shows times, locks, rewrites and changed queries, waits for locks, and goes on where it has stopped', async () => {
  const ofEngine = isPostgresql
    ? [
        'alter table orders alter total type bigint;',
        'create index concurrently by_total on orders (total);',
        `create function one() returns text as $$ begin return 'a;b'; end $$ language plpgsql;`,
      ]
    : [
        'alter table orders modify total bigint;',
        'create index by_total on orders (total);',
        `DELIMITER //\ncreate procedure one() begin do 'a;b'; end//\nDELIMITER ;`,
      ];
  const setting = isPostgresql ? 'set lock_timeout = 0;' : 'set lock_wait_timeout = 9999;';
  await rehearsed(`\uFEFF${[setting, `begin; ${COUNT}; commit;`, ...ofEngine, 'alter table orders drop column note;'].join('\r\n')}`);
  const [, counting, rewriting, indexing] = (await report())['statements'];
  expect([counting.changedRows, rewriting.rewrites, indexing.rewrites]).toEqual([1, [expect.stringMatching(/\.orders$/)], []]);
  expect(rewriting.locks).toEqual([{ table: rewriting.rewrites[0], mode: expect.any(String), blocks: isPostgresql ? 'reads-and-writes' : 'writes' }]);
  const plan = (await run(stack, 'schema apply shop --plan-only')).replaceAll(/\s+/g, ' ');
  for (const part of [/SHA-256/, /rewrites \w+\.orders/, /will fail/, /gets the plan “[^”]*by_total/]) expect(plan).toMatch(part);
  expect(await runs()).toBe(0);

  const reader = await reading('orders');
  expect(await outcomeOf(await apply({ lockTimeoutMs: 100, retryForMs: 0 }))).toBe('lock-timeout');
  expect(await states()).toBe('applied,applied,pending,pending,pending,pending');
  const turn = async (): Promise<number> => (await readCluster(stack, 'shop')).schemaChanges?.progress?.turn ?? 0;
  const [before, id] = [await turn(), await apply({ lockTimeoutMs: 100 })];
  await eventually('two more attempts', 120_000, async () => (await turn()) >= before + 4 || undefined);
  expect(await sql('select total from orders where id = 7')).toEqual([{ total: 7 }]);
  await reader.end();
  expect([await outcomeOf(id), await runs(), (await report())['state']]).toEqual(['succeeded', 1, 'applied']);
  await expect(sql('select note from orders')).rejects.toThrow(/note/);

  const told = JSON.stringify((await stack.api.get(`/operations/${id}`)).body);
  const [, latest, point = ''] = /backups restore shop (--\S+ \S+) --name.*?whole file, use (--\S+ [\w:.-]+)/.exec(told) ?? [];
  expect([latest, point]).toEqual([expect.stringMatching(/^--/), expect.not.stringContaining(latest)]);
  await run(stack, `backups restore shop ${point} --name before --nodes 1 --no-backups --wait`);
  const statement = 'select note, concat(n) from orders, runs where orders.id = 7';
  expect((await stack.api.post('/clusters/before/statements', { statement })).body['rows']).toEqual([['private 7', '0']]);
  await run(stack, 'clusters delete before --confirm before --wait');
});

it('refuses a schema that has changed since, and runs no statement twice for a killed worker or a lost primary', async () => {
  const slow = (seconds: number): string => `begin; ${COUNT}; select ${slowly(seconds)}; commit;`;
  await rehearsed([`${COUNT};`, slow(3), 'alter table orders add column state int;', slow(6), `${COUNT};`].join('\n'));
  await sql('create table stray (id int primary key)');
  expect([await outcomeOf(await apply()), await runs()]).toEqual(['schema-changed', 1]);
  await sql('drop table stray');

  const sleeping = (seconds: number) => async (): Promise<true | undefined> => {
    const texts = isPostgresql ? 'select query from pg_stat_activity' : 'select info from information_schema.processlist';
    return JSON.stringify(await sql(texts)).includes(slowly(seconds)) || undefined;
  };
  const id = await apply();
  await eventually('the first slow statement', 120_000, sleeping(3));
  await stack.kill('worker');
  await stack.startPart('worker');
  await eventually('the second slow statement', 120_000, sleeping(6));
  const primary = (await readCluster(stack, 'shop')).nodes.find(({ role }) => role === 'primary')!;
  const bringBack = await localCrashes(stack).machine(primary);
  // The step or the watcher notices it first.
  expect(await outcomeOf(id)).toMatch(/^(?:primary-lost|cancelled)$/);
  const settled = (what: string, holds: (node: ClusterNode) => boolean) =>
    eventually(what, 120_000, async () => {
      const { nodes, busyWith } = await readCluster(stack, 'shop');
      return (busyWith === undefined && nodes.some(holds)) || undefined;
    });
  await settled('a failover', (node) => node.role === 'primary' && node.id !== primary.id);
  await bringBack();
  await settled('the former primary is back', (node) => node.id === primary.id && node.status === 'active');
  expect(await runs()).toBe(3);
  expect([await outcomeOf(await apply()), await runs()]).toEqual(['succeeded', 5]);
});

it('asks a person about a statement that commits by itself, and about nothing that the schema tells', async () => {
  const body = `begin ${COUNT}; commit; ${isPostgresql ? 'perform' : 'do'} ${slowly(4)}; end`;
  const procedure = isPostgresql
    ? `create procedure slow() as $$ ${body} $$ language plpgsql;`
    : `DELIMITER //\ncreate procedure slow() ${body}//\nDELIMITER ;`;
  await rehearsed([procedure, `create index ${isPostgresql ? 'concurrently' : ''} by_state on orders (state);`, 'call slow();', `${COUNT};`].join('\n'));
  const writer = await reading('orders');
  await writer.query('update orders set total = 0 where id = 1');
  const id = await apply({ lockTimeoutMs: 120_000 });
  const texts = isPostgresql ? `select query from pg_stat_activity where wait_event_type = 'Lock'` : 'select info from information_schema.processlist';
  await eventually('the index waits', 120_000, async () => JSON.stringify(await sql(texts)).includes('by_state') || undefined);
  await stack.kill('worker');
  await writer.end();
  await stack.startPart('worker');
  await reached('applied,applied,in-doubt,pending');
  await eventually('the procedure has committed', 60_000, async () => (await runs()) === 6 || undefined);
  await stack.kill('worker');
  await stack.startPart('worker');
  expect([await outcomeOf(id), await outcomeOf(await apply())]).toEqual(['statement-in-doubt', 'statement-in-doubt']);
  expect([await outcomeOf(await apply({ inDoubt: 'applied' })), await runs()]).toEqual(['succeeded', 7]);
});

it('runs as another user and with rotated credentials, and does not go on without the session that the file needs', async () => {
  await run(stack, 'credentials rotate shop --wait');
  await run(stack, 'users create shop clerk --wait');
  await run(stack, 'databases create shop my-books --owner clerk --wait');
  const ledger = `create table ledger (id int primary key, n int); insert into ledger values (1, 1); alter table ledger ${isPostgresql ? 'alter n type' : 'modify n'} bigint`;
  expect(await rehearse(ledger, '--user', 'clerk', '--database', 'my-books')).toMatchObject({ exitCode: 0 });
  expect((await report())['statements'][2].rewrites).toEqual([expect.stringMatching(/\.ledger$/)]);
  expect(await outcomeOf(await apply())).toBe('succeeded');
  const asClerk = { user: 'clerk', database: 'my-books', statement: 'select count(*) from ledger' };
  await eventually('the console answers', 60_000, async () => (await stack.api.post('/clusters/shop/statements', asClerk)).body['rows']);

  await rehearsed('create temporary table work (id int);\nalter table orders add column late int;');
  // As a comparison of rows leaves it.
  if (isPostgresql) await sql('create schema holdfast_rows_0 create table table_1 (id int)');
  const reader = await reading('orders');
  expect(await outcomeOf(await apply({ lockTimeoutMs: 100, retryForMs: 0 }))).toBe('lock-timeout');
  await reader.end();
  expect(await outcomeOf(await apply())).toBe('session-lost');
});

it('does what the engine’s client would do with the file', async () => {
  await sql('create table notes (id int primary key, note varchar(20))');
  const swap = `begin isolation level repeatable read; set transaction read write; lock table notes;
    create table notes2 (like notes including all); insert into notes2 select * from notes; drop table notes; alter table notes2 rename to notes; commit;`;
  const prepared = `set @v = 'x'; update notes set id = 9 where note = @v; prepare s from 'alter table notes add more int'; execute s;`;
  const file = `\uFEFF${isPostgresql ? swap : prepared}\r\ninsert into notes (id, note) values (1, 'a\rb');`;
  await rehearsed(file);
  expect((await report())['sha256']).toBe(createHash('sha256').update(file).digest('hex'));
  const writer = await reading('notes');
  if (isPostgresql) await writer.query(`insert into notes values (2, 'late')`);
  const id = await apply({ lockTimeoutMs: isPostgresql ? 120_000 : 100 });
  const waits = async (): Promise<boolean> =>
    isPostgresql
      ? (await sql(`select from pg_locks where not granted`)).length > 0
      : ((await readCluster(stack, 'shop')).schemaChanges?.progress?.turn ?? 0) >= 9;
  await eventually('it waits for the writer', 120_000, async () => (await waits()) || undefined);
  await writer.query('commit');
  await writer.end();
  expect(await outcomeOf(id)).toBe('succeeded');
  expect(await sql('select note from notes order by id')).toEqual([{ note: 'a\rb' }, ...(isPostgresql ? [{ note: 'late' }] : [])]);
});

it('does not try again what has blocked clients for long', async () => {
  await rehearsed(`begin; ${COUNT}; select ${slowly(3)}; update notes set note = 'new'; commit;`);
  expect(await run(stack, 'schema apply shop --plan-only')).toMatch(/Write pause +about 3/);
  const writer = await reading('notes');
  await writer.query(`update notes set note = 'held'`);
  expect(await outcomeOf(await apply({ lockTimeoutMs: 100 }))).toBe('lock-timeout');
  await writer.end();
  expect((await readCluster(stack, 'shop')).schemaChanges?.progress?.turn).toBeLessThanOrEqual(2);
});
