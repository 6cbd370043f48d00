// Commits that have become visible on a real server whose synchronous standby is away.
import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { EventStoreUnavailable, type NewFact } from '@holdfast/domain';
import { PostgresEventStore } from '@holdfast/infra/event-store-postgres';
import { eventually } from '../../support/api-client.js';
import { startEventStoreServer, type EventStoreServer } from '../../support/event-store-server.js';

jest.setTimeout(120_000);

const PATIENCE_MS = 30_000;
const WAITING = "from pg_stat_activity where wait_event = 'SyncRep'";

let server: EventStoreServer;
let plain: PostgresEventStore;
let acting: PostgresEventStore;

beforeAll(async () => {
  server = await startEventStoreServer();
  plain = PostgresEventStore.connect(server.url);
  acting = PostgresEventStore.connect(server.url, { readsReplicated: true });
  await plain.migrate();
});
afterAll(async () => {
  await requireStandby('');
  await Promise.all([plain.close(), acting.close()]);
  await server.stop();
});

const requireStandby = async (name: string): Promise<void> => {
  await plain.pool.query(`alter system set synchronous_standby_names = '${name}'`);
  await plain.pool.query('select pg_reload_conf()');
  // It is the checkpointer that makes commits wait.
  await plain.pool.query('checkpoint');
};

/** Reports whether the work waits for a standby instead of ending. */
const waits = (work: Promise<unknown>): Promise<string> => {
  let end: string | undefined;
  void Promise.allSettled([work]).then(() => (end = 'has ended'));
  return eventually('it waits or ends', PATIENCE_MS, async () => end ?? ((await plain.pool.query(`select ${WAITING}`)).rows[0] && 'waits'));
};

const COUNT = { name: 'count', shape: 1, initial: 0, evolve: (count: number) => count + 1 };

it.each<[string, string, (fact: NewFact) => Promise<unknown>]>([
  ['a repeated append', 'pg_terminate_backend', (fact) => plain.append(fact.id, 'no-stream', [fact])],
  ['a repeated append', 'pg_cancel_backend', (fact) => plain.append(fact.id, 'no-stream', [fact])],
  ['a worker’s read of the stream', 'pg_terminate_backend', ({ id }) => acting.readStream(id)],
  ['a worker’s read of the state', 'pg_terminate_backend', ({ id }) => acting.readState(id, COUNT)],
  ['a worker’s read of the operation', 'pg_terminate_backend', ({ id }) => acting.readOperationBounds(id)],
])('%s waits for a standby after %s', async (_, interrupt, use) => {
  const id = randomUUID();
  const fact = { id, type: 'OperationAccepted', schemaVersion: 1, data: { operationId: id }, meta: { actor: 'test', correlationId: 'test' } };
  await requireStandby('away');
  const first = plain.append(id, 'no-stream', [fact]);
  expect(await waits(first)).toBe('waits');
  await plain.pool.query(`select ${interrupt}(pid) ${WAITING}`);
  await expect(first).rejects.toThrow(EventStoreUnavailable);
  expect(await plain.readStream(id)).toHaveLength(1);

  const using = use(fact);
  expect(await waits(using)).toBe('waits');
  await requireStandby('');
  expect(await using).toBeDefined();
});
