// Holdfast's own database loses its primary, and a real replica is promoted. The tests build on each other.
import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { EventStoreUnavailable, POSITION_START, type NewFact } from '@holdfast/domain';
import { forLibpq, openStorage, whileLocked, type Storage } from '@holdfast/infra/storage';
import { locatePostgres } from '@holdfast/infra/toolchain';
import { checkDatabaseReplication } from '../../../services/cli/src/system/doctor-database.js';
import { eventually } from '../../support/api-client.js';
import { startDatabaseServers, startForwarder, type DatabaseServers, type Forwarder } from '../../support/database-servers.js';
import { toolsDirectory } from '../../support/event-store-server.js';

const PATIENCE_MS = 60_000;
const LIMIT_MS = 200_000;
const LOCK = 4711;
const TAKEN_OVER = 'another server has become the primary';

let servers: DatabaseServers;
let address: Forwarder;
const opened: Storage[] = [];

const open = (url: string): Storage => {
  opened.push(openStorage({ eventStoreUrl: url, databaseUrl: url }));
  return opened.at(-1) as Storage;
};
const at = (port: number | undefined): string => servers.url.replace(/@.*\//, `@127.0.0.1:${port}/`);
const fact = (): NewFact => ({ id: randomUUID(), type: 'Written', schemaVersion: 1, data: {}, meta: { actor: 'test', correlationId: 'test' } });
const outcomeOf = (work: Promise<unknown>): Promise<string> => work.then(() => 'answered', String);

/** Appends, and repeats what was not acknowledged, as every writer of Holdfast does. */
const write = async ({ store }: Storage, stream: string): Promise<string> => {
  const written = fact();
  await eventually('the event is appended', PATIENCE_MS, () => store.append(stream, 'any', [written]));
  return written.id;
};

beforeAll(async () => {
  servers = await startDatabaseServers(4);
  address = await startForwarder(servers.relays[0]?.port ?? 0);
  await servers.addReplica();
}, LIMIT_MS);
afterAll(async () => {
  address.close();
  await servers.stop();
  await Promise.all(opened.map((storage) => storage.close()));
}, LIMIT_MS);

describe('a busy server', () => {
  it(
    'may take seconds to accept a connection',
    async () => {
      address.delayMs = 3_000;
      const asked = await outcomeOf(open(at(address.port)).pool.query('select 1'));
      address.delayMs = 0;
      expect(asked).toBe('answered');
    },
    LIMIT_MS,
  );

  it(
    'keeps a connection whose statement is slow, and a caller may wait for it',
    async () => {
      const { pool } = open(at(address.port));
      const slow = Array.from({ length: 17 }, (_, index) => outcomeOf(pool.query('select pg_sleep($1)', [index < 16 ? 4 : 0])));
      expect(new Set(await Promise.all(slow))).toEqual(new Set(['answered']));
    },
    LIMIT_MS,
  );
});

describe('doctor', () => {
  it(
    'says whether commits wait for a replica',
    async () => {
      const verdictsWith = async (options: string): Promise<string[]> =>
        (await checkDatabaseReplication(open(`${at(address.port)}?options=${encodeURIComponent(options)}`))).map(({ verdict }) => verdict);
      expect([await verdictsWith('-c synchronous_commit=on'), await verdictsWith('-c synchronous_commit=local')]).toEqual([['good'], ['note']]);
    },
    LIMIT_MS,
  );
});

describe('several hosts in the URL', () => {
  it(
    'lead to the primary, past a replica and hosts that are down',
    async () => {
      await open(servers.url).migrate();
      expect(await servers.ask('select from event_store.identity')).toHaveLength(1);
      // A relay accepts connections for a server that is down, which libpq takes for a fault of that server.
      const { url, password } = forLibpq(servers.url.replace(/@[^,]*,[^,]*,/, '@'));
      expect(url).not.toContain(password);
      const psql = join(locatePostgres(toolsDirectory()) ?? '', 'psql');
      const { stdout } = await promisify(execFile)(psql, ['-XAtc', 'select pg_is_in_recovery()', url], { env: { PGPASSWORD: password } });
      expect(stdout).toBe('f\n');
    },
    LIMIT_MS,
  );

  it(
    'say of each host why it is not used, and never the password',
    async () => {
      const [primary, replica, down] = servers.relays.map(({ port }) => `127.0.0.1:${port}`);
      const problem: unknown = await open(servers.url.replace(`,${primary}`, ''))
        .store.head()
        .catch((error: unknown) => error);
      expect(problem).toBeInstanceOf(EventStoreUnavailable);
      for (const part of [`${replica}: it is a replica`, `${down}: `]) expect(String(problem)).toContain(part);
      expect(String(problem)).not.toContain(forLibpq(servers.url).password);
      await expect(open(servers.url.replace(/:[^:]*@/, ':wrong@')).store.head()).rejects.toThrow('refuses the user, password or database');
    },
    LIMIT_MS,
  );

  it.each(['falls silent', 'is killed'] as const)(
    'when the primary %s, no event is lost, a subscriber goes on, and a lock moves',
    async (how) => {
      if (how === 'is killed') await servers.addReplica();
      const [storage, stream, ending] = [open(servers.url), `test-${randomUUID()}`, new AbortController()];
      const [written, read]: [string[], string[]] = [[], []];
      const reading = (async () => {
        for await (const { facts } of storage.store.subscribe({ after: POSITION_START, streamPrefix: stream, signal: ending.signal })) {
          read.push(...facts.map(({ id }) => id));
        }
      })();
      let isWriting = true;
      const writing = (async () => {
        while (isWriting) written.push(await write(storage, stream));
      })();
      let isLocked = false;
      const locked = whileLocked(storage.pool, LOCK, async (lost) => {
        isLocked = true;
        await once(lost, 'abort');
      });
      await eventually('it writes, reads and holds the lock', PATIENCE_MS, async () => (read.length > 20 && isLocked) || undefined);
      const hanging = outcomeOf(storage.pool.query('select pg_sleep(25)'));

      await servers.losePrimary(how);
      await servers.promote();
      const before = written.length;
      await eventually('it writes again', PATIENCE_MS, async () => written.length > before + 20 || undefined);
      isWriting = false;
      await writing;
      await eventually('the subscriber has all', PATIENCE_MS, async () => read.length >= written.length || undefined);
      ending.abort();
      await reading;

      expect(read).toEqual(written);
      const stored = await servers.ask(`select event_id from event_store.events where stream = '${stream}' order by version`);
      expect(stored.map((row) => row['event_id'])).toEqual(written);
      expect(await hanging).toMatch(how === 'falls silent' ? TAKEN_OVER : /connection|ECONNRESET/i);
      expect([await locked, await whileLocked(open(servers.url).pool, LOCK, async () => undefined)]).toEqual([true, true]);
    },
    LIMIT_MS,
  );

  it(
    'a former primary that is back is not used, although it answers first',
    async () => {
      const [former, , present] = servers.relays;
      former?.recover();
      [address.to, address.delayMs] = [present?.port ?? 0, 200];
      const { pool } = open(at(former?.port).replace(/(?<=@.*)\//, `,127.0.0.1:${address.port}/`));
      const { port } = (await servers.ask('select inet_server_port() as port'))[0] ?? {};
      await eventually(
        'the present primary answers',
        PATIENCE_MS,
        async () => (await pool.query('select where inet_server_port() = $1', [port])).rows[0] as object,
      );
      address.close();
      await eventually(
        'only the former one answers',
        PATIENCE_MS,
        async () => (await outcomeOf(pool.query('select 1'))).match('it is a former primary') ?? undefined,
      );
      await expect(pool.query('select 1')).rejects.toThrow('no connection to a primary');
    },
    LIMIT_MS,
  );
});

describe('one address that moves', () => {
  it(
    'connections that hang at the former primary are closed as soon as the new one answers',
    async () => {
      await servers.addReplica();
      address = await startForwarder(servers.relays[2]?.port ?? 0);
      const storage = open(at(address.port));
      const written = await write(storage, 'test-moved');
      await servers.losePrimary('falls silent');
      const hanging = outcomeOf(storage.pool.query('select 1'));
      await servers.promote();
      address.to = servers.relays[3]?.port ?? 0;
      expect(await hanging).toContain(TAKEN_OVER);
      expect((await storage.store.readStream('test-moved')).map(({ id }) => id)).toEqual([written]);
    },
    LIMIT_MS,
  );
});
