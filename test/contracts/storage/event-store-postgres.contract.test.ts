import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { EventStoreUnavailable, PositionLost } from '@holdfast/domain';
import { createPool, findOpenWriter, PostgresEventStore } from '@holdfast/infra/event-store-postgres';
import type { Pool } from 'pg';
import { eventually } from '../../support/api-client.js';
import { startEventStoreServer, type EventStoreServer } from '../../support/event-store-server.js';
import { eventStoreContract, fact, placeOfNow } from './event-store.contract.js';

const WAIT_MS = 30_000;

eventStoreContract('PostgreSQL', async () => {
  const server = await startEventStoreServer();
  const store = PostgresEventStore.connect(server.url);
  await store.migrate();
  return {
    store,
    another: async () => PostgresEventStore.connect(server.url),
    restart: async () => {
      await server.kill();
      await server.start();
    },
    close: async () => {
      await store.close();
      await server.stop();
    },
  };
});

describe('what only PostgreSQL shows', () => {
  let server: EventStoreServer;
  let store: PostgresEventStore;

  beforeAll(async () => {
    server = await startEventStoreServer();
    store = PostgresEventStore.connect(server.url, { upcasters: { Renamed: [(data) => ({ ...data, two: true }), (data) => ({ ...data, three: true })] } });
    await Promise.all([store.migrate(), store.migrate()]);
  }, 120_000);
  afterAll(async () => {
    await store.close();
    await server.stop();
  });

  /** Types of the facts after a place, once there are so many: a hint that is on its way holds them back for a moment. */
  const typesAfter = async (after: string, count: number): Promise<string[] | undefined> => {
    const { facts } = await store.readAll({ after, limit: 10 });
    return facts.length < count ? undefined : facts.map((found) => found.type);
  };

  it('hides no fact behind one of a higher place that was committed first', async () => {
    const after = await placeOfNow(store);
    const insert = `insert into event_store.events (stream, version, event_id, type, schema_version, data, meta) values ($1, 0, $2, $3, 1, '{}', '{}')`;
    const [early, late] = [await store.pool.connect(), await store.pool.connect()];
    try {
      await early.query('begin');
      await early.query('select pg_current_xact_id()');
      await late.query('begin');
      // The transaction that began later writes first and commits last: lower row, higher transaction.
      await late.query(insert, [`late-${randomUUID()}`, randomUUID(), 'Late']);
      await early.query(insert, [`early-${randomUUID()}`, randomUUID(), 'Early']);
      await early.query('commit');
      const first = await store.readAll({ after, limit: 10 });
      await late.query('commit');
      const rest = await eventually('the rest is read', WAIT_MS, () => typesAfter(first.next, 2 - first.facts.length));
      expect([...first.facts.map((found) => found.type), ...rest].sort()).toEqual(['Early', 'Late']);
    } finally {
      early.release();
      late.release();
    }
  });

  it('waits for an open transaction of a lower place', async () => {
    const after = await placeOfNow(store);
    const open = await store.pool.connect();
    try {
      await open.query('begin');
      await open.query('select pg_current_xact_id()');
      await store.append(`s-${randomUUID()}`, 'no-stream', [fact('Later')]);
      expect((await store.readAll({ after, limit: 10 })).facts).toEqual([]);
      await open.query('rollback');
      expect(await eventually('it is read', WAIT_MS, () => typesAfter(after, 1))).toEqual(['Later']);
    } finally {
      open.release();
    }
  });

  describe('beside another database of the same server', () => {
    let other: Pool;
    /** A hint of the store's own is open for a moment. */
    const nobodyWrites = (): Promise<true> => eventually('nobody is named', WAIT_MS, async () => ((await findOpenWriter(store.pool, 0)) === undefined ? true : undefined));
    beforeAll(async () => {
      await store.pool.query('create database other');
      await store.pool.query('alter system set max_prepared_transactions = 4');
      await server.kill();
      await server.start();
      await eventually('the store is back', WAIT_MS, () => store.head());
      const url = new URL(server.url);
      url.pathname = '/other';
      other = createPool(url.href);
    }, 60_000);
    afterAll(() => other.end());

    it('waits for no transaction of that one, be it open or prepared', async () => {
      const [open, prepared] = [await other.connect(), await other.connect()];
      for (const session of [open, prepared]) await session.query('begin; select pg_current_xact_id()');
      await prepared.query(`prepare transaction 'forgotten'`);
      const after = await placeOfNow(store);
      await store.append(`s-${randomUUID()}`, 'no-stream', [fact('Later')]);
      expect(await eventually('it is read', WAIT_MS, () => typesAfter(after, 1))).toEqual(['Later']);
      expect(await store.head() > after).toBe(true);
      await nobodyWrites();
      await prepared.query(`rollback prepared 'forgotten'`);
      await open.query('rollback');
      for (const session of [open, prepared]) session.release();
    });

    it('misses nothing while both are written to', async () => {
      const after = await placeOfNow(store);
      const [stop, seen, total] = [new AbortController(), [] as string[], 8 * 60];
      const elsewhere = Array.from({ length: 4 }, async () => {
        while (!stop.signal.aborted) await other.query('select pg_current_xact_id()');
      });
      const reading = (async () => {
        for await (const { facts } of store.subscribe({ after, signal: stop.signal, batchSize: 20, types: ['Wanted'] })) {
          seen.push(...facts.map(({ id }) => id));
          if (seen.length >= total) return;
        }
      })();
      const written = await Promise.all(
        Array.from({ length: 8 }, async () => {
          const facts = Array.from({ length: 60 }, () => fact('Wanted'));
          for (const each of facts) await store.append(`s-${randomUUID()}`, 'no-stream', [each]);
          return facts.map(({ id }) => id);
        }),
      );
      await reading;
      stop.abort();
      await Promise.all(elsewhere);
      expect([...seen].sort()).toEqual(written.flat().sort());
    }, 60_000);

    it('names the transaction of its own database that holds readers back, and how to end it', async () => {
      const session = await store.pool.connect();
      await session.query(`begin; select pg_current_xact_id(); prepare transaction 'half done'`);
      session.release();
      await placeOfNow(store);
      const found = await eventually('it is named', WAIT_MS, async () => {
        const writer = await findOpenWriter(store.pool, 0);
        return writer?.what.startsWith('prepared') === true ? writer : undefined;
      });
      expect(found.what).toMatch(/^prepared transaction 'half done' of user \w+$/);
      await store.pool.query(found.end);
      await nobodyWrites();
    });
  });

  it('lifts old facts to the newest schema', async () => {
    const stream = `s-${randomUUID()}`;
    await store.append(stream, 'no-stream', [fact('Renamed', { one: true }), { ...fact('Renamed', { two: 'new' }), schemaVersion: 3 }]);
    const [old, recent] = await store.readStream(stream);
    expect(old).toMatchObject({ schemaVersion: 3, data: { one: true, two: true, three: true } });
    expect(recent).toMatchObject({ schemaVersion: 3, data: { two: 'new' } });
  });

  it('lets nobody change a fact', async () => {
    await store.append(`s-${randomUUID()}`, 'no-stream', [fact('Kept')]);
    for (const sql of [`update event_store.events set type = 'x'`, 'delete from event_store.events', 'truncate event_store.events']) {
      await expect(store.pool.query(sql)).rejects.toThrow('never changed');
    }
  });

  it('uses no kept state whose last fact is not in the stream, as after a restore', async () => {
    const fold = { name: 'types', shape: 1, initial: [], evolve: (types: string[], { type }: { type: string }) => [...types, type] };
    const stream = `s-${randomUUID()}`;
    const append = (type: string): Promise<unknown> => store.append(stream, 'any', Array.from({ length: 300 }, () => fact(type)));
    await append('Lost');
    await store.readState(stream, fold);
    await store.pool.query('alter table event_store.events disable trigger never_changed');
    await store.pool.query('delete from event_store.events where stream = $1', [stream]);
    await store.pool.query('alter table event_store.events enable trigger never_changed');
    expect(await store.readState(stream, fold)).toBeUndefined();
    await append('Restored');
    const another = PostgresEventStore.connect(server.url);
    for (const reader of [store, another]) expect(new Set((await reader.readState(stream, fold))?.state)).toEqual(new Set(['Restored']));
    await another.close();
  });

  it('tells followers that what they have seen is gone, as after a restore, so that they begin anew', async () => {
    const before = await placeOfNow(store);
    const lost = await placeOfNow(store);
    const following = (async () => {
      for await (const _ of store.subscribe({ after: before, signal: new AbortController().signal })) void _;
    })();
    const told = expect(following).rejects.toThrow(PositionLost);
    await eventually('it was read', WAIT_MS, async () => ((await store.head()) >= lost ? true : undefined));
    await store.pool.query(`alter table event_store.events disable trigger never_changed; delete from event_store.events where type = 'Now'; alter table event_store.events enable trigger never_changed`);
    await told;
    await expect(store.readAll({ after: lost, limit: 1 })).rejects.toThrow(PositionLost);
    expect(await store.readAll({ after: await store.head(), limit: 1 })).toMatchObject({ facts: [] });
  });

  it('says what to check when the password is wrong, without telling it', async () => {
    const url = new URL(server.url);
    url.password = 'HFCANARYwrong';
    const other = PostgresEventStore.connect(url.href);
    const failure = await other.append('s', 'any', [fact('A')]).catch((error: unknown) => error);
    await other.close();
    expect(failure).toBeInstanceOf(EventStoreUnavailable);
    expect(String(failure)).toContain('HOLDFAST_EVENT_STORE_URL');
    expect(String(failure)).not.toContain('HFCANARY');
  });

  it('says that it is away while its server is', async () => {
    const gone = PostgresEventStore.connect('postgresql://x:y@127.0.0.1:9/none');
    await expect(gone.readStream('s')).rejects.toThrow(EventStoreUnavailable);
    await gone.close();
  });
});
