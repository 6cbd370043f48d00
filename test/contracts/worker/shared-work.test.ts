// How processes divide keys through advisory locks, on real PostgreSQL.
import { once } from 'node:events';
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import { PostgresEventStore, whileLocked, whileSharing } from '@holdfast/infra/event-store-postgres';
import { eventually } from '../../support/api-client.js';
import { startEventStoreServer, type EventStoreServer } from '../../support/event-store-server.js';

const LOCK = 0x74657374;
const KEYS = Array.from({ length: 600 }, (_, at) => `cluster-${at}`);
const PATIENCE_MS = 30_000;
jest.setTimeout(90_000);

let server: EventStoreServer, store: PostgresEventStore;
const members: Member[] = [];
let hadTwoOwners = false;

class Member {
  busy: string[] = [];
  readonly done: Promise<boolean>;
  private isOurs: (key: string) => boolean = () => false;
  private readonly ending = new AbortController();

  constructor() {
    members.push(this);
    this.done = whileSharing(store.pool, LOCK, {
      busyKeys: () => this.busy,
      run: async (isOurs, lost) => {
        this.isOurs = isOurs;
        const ended = AbortSignal.any([lost, this.ending.signal]);
        if (!ended.aborted) await once(ended, 'abort');
      },
    });
  }

  get keys(): string[] {
    return this.ending.signal.aborted ? [] : KEYS.filter(this.isOurs);
  }

  leave(): Promise<boolean> {
    this.ending.abort();
    return this.done;
  }
}

/** Waits until every key has an owner and `holds`. */
const settled = (what: string, holds: () => boolean): Promise<true> =>
  eventually(what, PATIENCE_MS, async () => {
    const owned = members.flatMap(({ keys }) => keys);
    hadTwoOwners ||= new Set(owned).size < owned.length;
    return (owned.length === KEYS.length && holds()) || undefined;
  });

beforeAll(async () => {
  server = await startEventStoreServer();
  store = PostgresEventStore.connect(server.url);
});
afterEach(async () => {
  expect(hadTwoOwners).toBe(false);
  await Promise.all(members.splice(0).map((member) => member.leave()));
  const locks = "select from pg_locks where locktype = 'advisory'";
  await eventually('the locks are free', PATIENCE_MS, async () => (await store.pool.query(locks)).rowCount === 0 || undefined);
});
afterAll(async () => {
  await store.close();
  await server.stop();
});

it('gives each a share as they come, and passes it on when they go', async () => {
  const first = new Member();
  await settled('the first has all', () => true);
  const others = [new Member(), new Member()];
  await settled('each has about a third', () => members.every(({ keys }) => keys.length > KEYS.length / 5));
  await first.leave();
  await settled('two have about half', () => others.every(({ keys }) => keys.length > KEYS.length * 0.4));
});

it('hands over no key that is being worked on', async () => {
  const first = new Member();
  await settled('the first has all', () => true);
  first.busy = KEYS.slice(0, 8);
  const second = new Member();
  await settled('the second has about half', () => second.keys.length > KEYS.length * 0.4);
  expect(first.keys).toEqual(expect.arrayContaining(first.busy));
});

it('gives up all keys when its session is lost', async () => {
  const first = new Member();
  await settled('the first has all', () => true);
  await store.pool.query("select pg_terminate_backend(pid) from pg_locks where locktype = 'advisory' and objsubid = 1");
  await first.done;
  expect(first.keys).toEqual([]);
});

it('never runs beside a worker of an older release, which takes the whole lock', async () => {
  await whileLocked(store.pool, LOCK, async () => expect(await new Member().done).toBe(false));
  await eventually(
    'the older one is gone',
    PATIENCE_MS,
    async () => (await store.pool.query("select from pg_locks where locktype = 'advisory'")).rowCount === 0 || undefined,
  );
  new Member();
  await settled('the newer one has all', () => true);
  expect(await whileLocked(store.pool, LOCK, async () => undefined)).toBe(false);
});
