// Backups, proofs, inspections, comparisons and dumps of unusual data. HOLDFAST_TEST_BACKUPS chooses the server: see postgresql-ordinary.scene.ts.
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import type { EngineNode, ServerBackup } from '@holdfast/domain';
import { TEST_TIMEOUT_MS } from './engine-postgresql.context.js';
import { POSTGRESQL_CREDENTIALS as credentials } from './engine-postgresql.harness.js';
import { never, PATIENCE_MS } from '../engine.harness.js';
import { admin, app, engine, INSPECTION_PORT, MAJOR, OrdinaryScene, run, superuser } from './postgresql-ordinary.scene.js';

jest.setTimeout(TEST_TIMEOUT_MS);

const scene = new OrdinaryScene();
let primary: EngineNode;
let replica: EngineNode;
let backup: ServerBackup;

const ODD = `host=x "a'b\\ é`;
const encoded = (encoding: string): string => `template template0 encoding '${encoding}' locale 'C' ${MAJOR >= 15 ? 'locale_provider libc' : ''}`;
const execute = (bytes: string): string => `do $$ begin execute E'${bytes}'; end $$`;
const ONE_ROW = 'create table t as select 1 as id';
const SETTINGS = ['statement_timeout = 1', 'search_path = nowhere', 'default_transaction_read_only = on', 'exit_on_error = on', 'quote_all_identifiers = on'];

/** Each database with its options, its contents, and what is set afterwards. */
const DATABASES: readonly (readonly [name: string, options: string, contents: string, ...alterations: string[]])[] = [
  [
    'ascii',
    encoded('SQL_ASCII'),
    String.raw`create table t as select E'caf\351.txt' as name;
      ${execute(String.raw`create table "caf\351" as select 1; create unlogged table "th\351" as select 1`)}`,
  ],
  ['windows', encoded('WIN1252'), String.raw`create table "größe" as select E'\201' as undefined_character`],
  [ODD, '', `create table "a ""b"".c\n\\d $1" as select 1 as t`],
  ['huge', '', `create table t as select convert_to(repeat(repeat('x', 1000), 540000), 'UTF8') as file`],
  ['closed', '', ONE_ROW, 'allow_connections false'],
  ['limited', '', ONE_ROW, 'connection limit 0'],
  ['configured', '', ONE_ROW, ...[...SETTINGS, ...(MAJOR >= 17 ? ['transaction_timeout = 1'] : [])].map((setting) => `set ${setting}`)],
];

const KINDS = `
  create table forced as select 'hidden' as word; alter table forced enable row level security, force row level security;
  create materialized view filled as select 'viewed' as word; create materialized view unfilled as select 1 with no data;
  create table parted (id int) partition by list (id); create table part partition of parted default; insert into parted values (1);
  create table shapes as select '{}'::json as j, point(1, 2) as p; create table bare (); insert into bare default values;
  select lo_from_bytea(0, 'large')`;

beforeAll(async () => {
  await scene.open();
  primary = await scene.primary('any-data-1');
  await run(primary, app, KINDS);
  for (const [name, options, contents, ...alterations] of DATABASES) {
    const quoted = `"${name.replaceAll('"', '""')}"`;
    await run(primary, admin, `create database ${quoted} ${options}`);
    await run(primary, admin, contents, name);
    for (const alteration of alterations) await run(primary, admin, `alter database ${quoted} ${alteration}`);
  }
  // Clients with UTF-8 can enter neither of these two.
  await run(primary, admin, `create database mule ${encoded('MULE_INTERNAL')}`);
  await run(primary, admin, 'create database "déjà"', 'windows');
  replica = await scene.replica('any-data-2', primary);
});
afterAll(() => scene.close());

/** Changes a word in a relation's file on a node that is stopped. */
const replaceIn = async (node: EngineNode, path: unknown, word: string): Promise<void> => {
  await node.machine.run({ argv: ['perl', '-0777', '-pi', '-e', `s/${word}/${word.toUpperCase()}/`, `pgdata/${String(path)}`], timeoutMs: PATIENCE_MS });
};

it('proves a backup of every database', async () => {
  backup = await scene.take(primary);
  expect(await scene.verify(primary, backup)).toContain(`in ${DATABASES.length + 5} databases`);
});

it('restores them as they were', async () => {
  const node = await scene.installed('any-data-3');
  await scene.restore(node, backup, { credentials });
  await engine.startAsPrimary(node, credentials);
  const databases = `select string_agg(concat(md5(datname), datallowconn, datconnlimit), ' ' order by oid) from pg_database`;
  expect(await run(node, superuser, databases)).toEqual(await run(primary, superuser, databases));
  expect(await run(node, superuser, `select encode(convert_to(name, 'SQL_ASCII'), 'hex') from t`, 'ascii')).toEqual(['636166e92e747874']);
  await scene.remove(node);
});

it('reconfigures the server, and names the unlogged table that a switchover would empty', async () => {
  await engine.configure(primary, {}, credentials);
  expect(await engine.tablesLostBySwitchover(primary, credentials)).toEqual([{ name: 'ascii.public.th\uFFFD', bytes: 8192 }]);
});

it('dumps rows behind forced row security as the administrator', async () => {
  const { machine } = primary;
  const { binDirectory } = await machine.ensureSoftware('postgresql', String(MAJOR));
  const argv = [`${binDirectory}/pg_dump`, '-h', machine.address, '-U', admin.user, 'app'] as const;
  expect((await machine.run({ argv, env: { PGPASSWORD: admin.password }, timeoutMs: PATIENCE_MS })).stdout).toContain('hidden');
});

it('compares the rows, and names what it cannot reach', async () => {
  expect(await engine.compareRows(replica, primary, credentials, never())).toEqual({
    different: [],
    skipped: [
      'ascii.public."caf\uFFFD" (its name is not valid UTF-8)',
      'closed (it allows no connections)',
      'd\uFFFDj\uFFFD (its name is not valid UTF-8)',
      'huge.public.t (a row is larger than 1 GB as text)',
      'limited (its connection limit is reached)',
      'mule (its encoding cannot be converted to UTF-8)',
    ],
  });
  await run(primary, admin, 'drop database huge');
});

it('finds damage behind row security, in a materialized view and in a large object', async () => {
  const paths = await run(
    primary,
    superuser,
    `checkpoint; select ${['forced', 'filled', 'pg_largeobject'].map((name) => `pg_relation_filepath('${name}')`).join()}`,
  );
  await engine.waitUntilCaughtUp(replica, primary, credentials, never());
  await engine.stop(replica, credentials, PATIENCE_MS);
  for (const [at, word] of ['hidden', 'viewed', 'large'].entries()) await replaceIn(replica, paths?.[at], word);
  await engine.start(replica, credentials);
  expect((await engine.compareRows(replica, primary, credentials, never())).different).toEqual([
    'app.pg_catalog.pg_largeobject',
    'app.public.filled',
    'app.public.forced',
  ]);
});

it('serves an inspection of them', async () => {
  await engine.stop(replica, credentials, PATIENCE_MS);
  const kept = { path: replica.machine.dataDirectory, contents: 'data', keptUntil: '' } as const;
  await engine.startInspection({ node: replica, kept, port: INSPECTION_PORT, credentials, signal: never() });
  for (const database of [ODD, 'closed', 'limited'])
    expect(await run({ ...replica, port: INSPECTION_PORT }, admin, 'select current_database()', database)).toEqual([database]);
  await scene.remove(replica);
});

it('names the database and the table in which a proof fails', async () => {
  await run(primary, app, `create materialized view notes as select string_agg(md5(n::text), '') as note from generate_series(1, 1000) as n`);
  const [toast] = (await run(primary, superuser, `select reltoastrelid::regclass::text from pg_class where relname = 'notes'`)) ?? [];
  await run(primary, superuser, `update pg_class set relkind = 'r' where oid = '${String(toast)}'::regclass`);
  await run(primary, superuser, `delete from ${String(toast)}; update pg_class set relkind = 't' where oid = '${String(toast)}'::regclass`);
  const outcome = await scene.verify(primary, await scene.take(primary)).catch(String);
  expect(outcome).toMatch(/^BackupDamaged[^]*chunk number.*table public\.notes of database app/);
});
