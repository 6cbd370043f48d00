// The migrator on a real PostgreSQL: new and existing installations, many processes, older and newer programs, slow and failing migrations.
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { randomBytes, randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { ApiTokens } from '@holdfast/infra/access';
import { createPool, PostgresEventStore } from '@holdfast/infra/event-store-postgres';
import { checkTables, DatabaseTooNew, migrate, MIGRATIONS, type Migration } from '@holdfast/infra/migrations';
import { PostgresSecrets } from '@holdfast/infra/secrets';
import { advance, PROJECTIONS, rebuildProjections, runProjector } from '@holdfast/projector';
import type { Pool } from 'pg';
import { pino } from 'pino';
import { startEventStoreServer, type EventStoreServer } from '../../support/event-store-server.js';
import { eventually } from '../../support/api-client.js';
import { startRelay } from '../../support/tcp-relay.js';

const META = { actor: 'system:test', correlationId: 'migrations' };
let server: EventStoreServer;
const pools: Pool[] = [];

const connect = (url: string, queryTimeoutMs?: number): Pool => pools[pools.push(createPool(url, 8, queryTimeoutMs)) - 1] as Pool;
const emptyDatabase = async (queryTimeoutMs?: number): Promise<Pool> => {
  const name = `migrations_${pools.length}`;
  await connect(server.url).query(`create database ${name}`);
  return connect(Object.assign(new URL(server.url), { pathname: name }).href, queryTimeoutMs);
};
const plus = (sql: string, breaksOlderPrograms = false): Migration[] => [...MIGRATIONS, { sql, breaksOlderPrograms }];
const column = async (pool: Pool, text: string): Promise<unknown[]> => (await pool.query<unknown[]>({ text, rowMode: 'array' })).rows.flat();
const versions = (pool: Pool): Promise<unknown[]> => column(pool, 'select version from event_store_migrations order by 1');
const upTo = (version: number): number[] => Array.from({ length: version }, (_, index) => index + 1);
const shapeOf = (pool: Pool): Promise<unknown[]> =>
  column(pool, `select concat_ws(' ', table_schema, table_name, column_name, data_type, is_nullable) from information_schema.columns where table_schema !~ '^(pg_|information)'
    union all select indexdef from pg_indexes where schemaname !~ '^pg_' order by 1`);

beforeAll(async () => {
  server = await startEventStoreServer();
}, 120_000);
afterAll(async () => {
  await Promise.all(pools.map((pool) => pool.end()));
  await server.stop();
});

it('applies each migration once when many processes start at the same time', async () => {
  const pool = await emptyDatabase();
  await expect(checkTables(pool)).rejects.toThrow('not yet been migrated');
  await Promise.all(upTo(8).map(() => migrate(pool)));
  expect(await versions(pool)).toEqual(upTo(MIGRATIONS.length));
  await checkTables(pool);
});

it('takes over the tables that had no version, with their rows', async () => {
  const [pool, fresh] = [await emptyDatabase(), await emptyDatabase()];
  await Promise.all([migrate(pool, MIGRATIONS.slice(0, 5)), migrate(fresh)]);
  const [tokens, secrets] = [new ApiTokens(new PostgresEventStore(pool)), new PostgresSecrets(pool, randomBytes(32))];
  const [id, secret] = ['f'.repeat(16), 's'.repeat(43)];
  await pool.query("insert into access.api_tokens (id, actor, hash) values ('0', 'token:twin', sha256('')), ($1, 'token:twin-2', sha256($2))", [id, Buffer.from(secret)]);
  await new PostgresEventStore(pool).append('kept', 'any', [{ id: randomUUID(), type: 'Kept', schemaVersion: 1, data: {}, meta: META }]);
  const password = await secrets.ensure('password');
  // The oldest form of each table, in an installation that never sent a notification.
  await pool.query(`
    delete from event_store_migrations where version = 5; alter table event_store_migrations drop column breaks_older_programs;
    alter table secrets.secrets drop column next_wrapped_key, drop column next_ciphertext;
    alter table access.api_tokens drop column created_by, drop column content_hash, drop column repeat_salt;
    drop index access.api_tokens_actor; update access.api_tokens set actor = 'token:twin';
    drop schema notifications cascade; insert into dispatcher.checkpoint values (1, 'kept')`);
  await Promise.all([migrate(pool), migrate(pool)]);
  expect(await shapeOf(pool)).toEqual(await shapeOf(fresh));
  expect(await secrets.get('password')).toBe(password);
  expect(await tokens.authenticate(`hf_pat_${id}_${secret}`)).toEqual({ id, actor: `token:twin-${id}`, project: 'default' });
  expect(await column(pool, 'select position from dispatcher.checkpoint union all select count(*)::text from event_store.events')).toEqual(['kept', '1']);
});

it('lets an older program start after a compatible migration, and refuses it after another', async () => {
  const pool = await emptyDatabase();
  const compatible = plus('create table added (id int)');
  await migrate(pool, compatible);
  await migrate(pool);
  await checkTables(pool);
  await migrate(pool, [...compatible, { sql: 'drop table backups.readings', breaksOlderPrograms: true }]);
  await expect(new PostgresEventStore(pool).migrate()).rejects.toThrow(DatabaseTooNew);
  await expect(checkTables(pool)).rejects.toThrow(new RegExp(`version ${MIGRATIONS.length + 2};.*supports ${MIGRATIONS.length}\\..*newer`));
});

it('leaves read models of a newer program alone until somebody rebuilds them', async () => {
  const pool = await emptyDatabase();
  const store = new PostgresEventStore(pool);
  await migrate(pool);
  await pool.query('update read_models.generation set version = version + 1');
  await expect(runProjector(pool, store, pino({ enabled: false }), new AbortController().signal)).rejects.toThrow(DatabaseTooNew);
  for (const projection of PROJECTIONS) await expect(advance(pool, store, projection)).rejects.toThrow(DatabaseTooNew);
  await rebuildProjections(pool, store);
  for (const projection of PROJECTIONS) expect(await advance(pool, store, projection)).toBe('idle');
});

it("outlasts the API's time limit for queries, also while it waits for another process", async () => {
  const pool = await emptyDatabase(2_000);
  const slow = plus('select pg_sleep(2.5)');
  await Promise.all([migrate(pool, slow), migrate(pool, slow)]);
  expect(await versions(pool)).toEqual(upTo(slow.length));
});

it('leaves nothing of a migration that fails', async () => {
  const pool = await emptyDatabase();
  await expect(migrate(pool, plus('create table added (id int); select 1 / 0'))).rejects.toThrow('division by zero');
  expect(await versions(pool)).toEqual(upTo(MIGRATIONS.length));
  await migrate(pool, plus('create table added (id int)'));
});

it('lets processes start and read while a backup runs, and migrates after it', async () => {
  const pool = await emptyDatabase();
  await migrate(pool);
  const backup = await pool.connect();
  // The locks that pg_dump takes.
  await backup.query('begin; set local idle_in_transaction_session_timeout = 0; lock table secrets.secrets, access.api_tokens, event_store_migrations in access share mode');
  await migrate(pool);
  const migrating = migrate(pool, plus('alter table secrets.secrets add column added int'));
  await eventually('the migration waits', 30_000, async () => (await column(pool, `select 1 from pg_locks where relation = 'secrets.secrets'::regclass and not granted`))[0]);
  expect(await column(pool, 'select reference from secrets.secrets')).toEqual([]);
  backup.release(true);
  await migrating;
  expect(await column(pool, 'select added from secrets.secrets')).toEqual([]);
});

it('probes the connections of a pool with TCP keepalive', async () => {
  const [port] = await column(connect(server.url), 'select inet_client_port()');
  // Connections to other servers can have the same local port.
  const [local, remote] = [port, new URL(server.url).port].map((each) => Number(each).toString(16).toUpperCase().padStart(4, '0'));
  // The socket's timer: 02 for keepalive, and the hundredths of a second until it fires. See proc_net_tcp(5).
  const timer = new RegExp(`:${local} \\w+:${remote} 01 \\S+ 02:(\\w+)`);
  const left = await eventually('the keepalive timer runs', 5_000, async () => timer.exec(readFileSync('/proc/net/tcp', 'utf8'))?.[1]);
  expect(parseInt(left, 16)).toBeLessThanOrEqual(1_000);
});

it('gives up a query whose server has fallen silent behind a proxy', async () => {
  const relay = await startRelay(Number(new URL(server.url).port));
  const client = await connect(Object.assign(new URL(server.url), { port: relay.port }).href).connect();
  relay.fallSilent();
  jest.useFakeTimers({ doNotFake: ['nextTick', 'setImmediate'] });
  const answer = client.query('select 1').catch(String);
  jest.advanceTimersByTime(60_000);
  jest.useRealTimers();
  await relay.close();
  client.release(true);
  expect(await answer).toContain('Query read timeout');
});
