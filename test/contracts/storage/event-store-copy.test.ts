// Moving the facts between PostgreSQL and the test server of KurrentDB's protocol. e2e/kurrentdb moves a whole installation.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { POSITION_START, PositionLost, type EventStore, type Notifier, type RecordedFact } from '@holdfast/domain';
import { PostgresEventStore } from '@holdfast/infra/event-store-postgres';
import { openStorage, type Storage } from '@holdfast/infra/storage';
import { runProjector } from '@holdfast/projector';
import { pino } from 'pino';
import { SWITCH_LOCK } from '../../../infra/src/storage/bound-store.js';
import { Notifications } from '../../../services/worker/src/background/alerts/notifications.js';
import { eventually } from '../../support/api-client.js';
import { startEventStoreServer, type EventStoreServer } from '../../support/event-store-server.js';
import { KurrentDbCluster } from '../../support/kurrentdb-server.js';
import { REPOSITORY_ROOT } from '../../support/repository-root.js';
import { startRelay } from '../../support/tcp-relay.js';
import { fact } from './event-store.contract.js';

const WAIT_MS = 40_000;
const SWITCH = { switchOver: true };
const logger = pino({ level: 'silent' });

let database: EventStoreServer;
let cluster: KurrentDbCluster;
let first: Storage;
const opened: Storage[] = [];

const open = (eventStoreUrl: string, databaseUrl = database.url): Storage => {
  const storage = openStorage({ eventStoreUrl, databaseUrl });
  opened.push(storage);
  return storage;
};
const all = async (store: EventStore, after = POSITION_START): Promise<readonly RecordedFact[]> => (await store.readAll({ after, limit: 1_000 })).facts;
const unplaced = (facts: readonly RecordedFact[]): object[] => facts.map(({ position: _, ...rest }) => rest);
const emptyDatabase = async (name: string): Promise<string> => {
  await first.pool.query(`create database ${name}`);
  return database.url.replace(/holdfast$/, name);
};
/** Runs the service until the condition holds. */
const runUntil = async (service: (signal: AbortSignal) => Promise<void>, holds: () => Promise<unknown>): Promise<void> => {
  const stop = new AbortController();
  const running = service(stop.signal);
  await eventually('it holds', WAIT_MS, async () => (await holds(), true)).finally(() => (stop.abort(), running));
};

beforeEach(async () => {
  [database, cluster] = await Promise.all([startEventStoreServer(), KurrentDbCluster.start()]);
  first = open(database.url);
  await first.migrate();
  for (const stream of ['s-1', 's-2', 's-1']) await first.store.append(stream, 'any', [fact('A', { text: 'ä' }), { ...fact('B'), schemaVersion: 2, meta: { actor: 'a', reason: 'r', correlationId: 'c' } }]);
  await eventually('all can be read', WAIT_MS, async () => (await all(first.store)).length === 6 || undefined);
}, 120_000);
afterEach(async () => {
  await Promise.all(opened.splice(0).map((storage) => storage.close()));
  await Promise.all([database.stop(), cluster.stop()]);
});

describe('a copy', () => {
  it('keeps ids, versions, order, times and metadata, there and back, and earlier positions name the same facts', async () => {
    // More than one append to KurrentDB may hold.
    await first.store.append('large-1', 'any', Array.from({ length: 12 }, () => fact('Large', { text: 'x'.repeat(100_000) })));
    expect(await first.copyTo(cluster.url, { switchOver: false })).toEqual({ copied: 18, verified: 18, switched: false });
    await expect(open(cluster.url).store.head()).rejects.toThrow('does not belong');
    const original = await all(first.store);
    expect(await first.copyTo(cluster.url, SWITCH)).toEqual({ copied: 0, verified: 18, switched: true });
    expect(await first.copyTo(cluster.url, SWITCH)).toMatchObject({ copied: 0, switched: true });

    const second = open(cluster.url);
    await second.store.append('s-2', 1, [fact('There')]);
    const there = await all(second.store);
    expect(unplaced(there.slice(0, -1))).toEqual(unplaced(original));
    expect(await second.copyTo(database.url, SWITCH)).toEqual({ copied: 1, verified: 19, switched: true });

    const { store } = open(database.url);
    const back = await all(store);
    expect(unplaced(back)).toEqual(unplaced(there));
    const positions = [...original, ...there, ...back].map(({ position }) => position);
    expect(positions).toEqual([...new Set(positions)].sort());
    for (const earlier of [original, there]) expect(await all(store, earlier[15]?.position)).toEqual(back.slice(16));
    await expect(all(store, '0001000000000001-0000000000000001')).rejects.toThrow(PositionLost);
  });

  it('refuses a target with other facts and the source itself, and changes neither', async () => {
    const otherUrl = await emptyDatabase('other');
    const other = open(cluster.url, otherUrl);
    await other.migrate();
    await other.store.append('s-1', 'any', [fact('Foreign')]);
    await expect(first.copyTo(cluster.url, SWITCH)).rejects.toThrow(/target's events differ.*Foreign, version 0.*s-1/);
    await expect(first.copyTo(`${database.url}?application_name=same`, SWITCH)).rejects.toThrow('is the event store that is being copied');
    expect(await all(other.store)).toHaveLength(1);
    await first.store.append('s-3', 'any', [fact('StillHere')]);
  });

  it('does not switch to a target that returns something else than it was given', async () => {
    cluster.log.on('event', ({ stream, data }) => void (stream === 'holdfast.s-2' && data.length > 2 && data.set([0x54], 2)));
    await expect(first.copyTo(cluster.url, { switchOver: false })).rejects.toThrow(/copy differs.* A, version 0.*s-2/);
    await expect(first.copyTo(cluster.url, SWITCH)).rejects.toThrow('events differ');
  });

  it('by the command line is killed during the switch, leaves the source in use, and is resumed', async () => {
    const copy = (): ReturnType<typeof spawn> => {
      const env = { PATH: process.env['PATH'], HOLDFAST_DATABASE_URL: database.url, HOLDFAST_HOME: join(tmpdir(), 'no-such-home') };
      const child = spawn(process.execPath, [join(REPOSITORY_ROOT, 'services/cli/dist/main.js'), 'event-store', 'copy', '--to-file', '-', '--switch'], { env, stdio: ['pipe', 'pipe', 'inherit'] });
      child.stdin.end(`${cluster.url.replace('//', '//admin:hunter2@')}\n`);
      return child;
    };
    const gate = await first.pool.connect();
    await gate.query('select pg_advisory_lock_shared($1)', [SWITCH_LOCK]);
    const killed = copy();
    const direct = PostgresEventStore.connect(database.url);
    // A fact that arrives after the first pass has begun is copied in the second, under the lock.
    cluster.log.on('event', ({ type }) => void (type === 'Late' && killed.kill('SIGKILL')));
    await eventually('the copy has begun', WAIT_MS, async () => cluster.log.stream('holdfast.s-1')[0]);
    await direct.append('s-3', 'any', [fact('Late')]).finally(() => direct.close());
    gate.release(true);
    expect(await once(killed, 'exit')).toEqual([null, 'SIGKILL']);
    const after = fact('AfterTheKill');
    await eventually('the source takes facts', WAIT_MS, () => first.store.append('s-3', 'any', [after]));

    const output = (await copy().stdout?.toArray())?.join('');
    expect(output).toMatch(/1 events.*copied.* 8 events.*match/);
    expect(output).toContain(`HOLDFAST_EVENT_STORE_URL='${cluster.url.replace('//', '//admin:…@')}'`);
    expect(output).not.toMatch(new RegExp(`hunter2|${new URL(database.url).password}`));
  });
});

describe('a switch', () => {
  it('takes every fact that a forgotten process was told is stored, and then ends that process', async () => {
    const acknowledged: string[] = [];
    const forgotten = open(database.url);
    let isEnded = false;
    const writing = (async () => {
      while (!isEnded) {
        const next = fact('Forgotten');
        await forgotten.store.append('s-4', 'any', [next]).then(() => acknowledged.push(next.id), () => undefined);
        await new Promise((resolve) => setTimeout(resolve, 20));
      }
    })();
    await eventually('it writes', WAIT_MS, async () => acknowledged[0]);
    await first.copyTo(cluster.url, SWITCH).finally(() => (isEnded = true));
    await writing;
    expect((await forgotten.whenWrong()).message).toContain('HOLDFAST_EVENT_STORE_URL');
    await expect(forgotten.store.append('s-4', 'any', [fact('TooLate')])).rejects.toThrow('does not belong');
    await expect(forgotten.store.readStream('s-4')).rejects.toThrow('does not belong');
    const second = open(cluster.url);
    expect((await second.store.readStream('s-4')).map(({ id }) => id)).toEqual(expect.arrayContaining(acknowledged));
  });

  it('whose command is cut off frees the source, and is not made', async () => {
    const [otherUrl, relay] = [await emptyDatabase('other'), await startRelay(Number(new URL(database.url).port))];
    let passes = 0;
    // The second pass runs under the lock. Only the session that holds it needs the relay then.
    const progress = (): void => void ((passes += 1) === 2 && relay.fallSilent());
    const copy = open(database.url, Object.assign(new URL(database.url), { port: relay.port }).href).copyTo(otherUrl, { ...SWITCH, progress }).catch(String);
    try {
      await eventually('it is cut off', WAIT_MS, async () => passes === 2 || undefined);
      const after = fact('After');
      await expect(first.store.append('s-3', 'any', [after])).rejects.toThrow('being moved');
      await eventually('the source takes facts', WAIT_MS / 2, () => first.store.append('s-3', 'any', [after]));
    } finally {
      await relay.close();
    }
    expect(await copy).toContain('Run the command again');
    expect(await first.copyTo(otherUrl, SWITCH)).toMatchObject({ verified: 7, switched: true });
  });

  it('keeps its session in use while the target is slow', async () => {
    cluster.duringNextAppend = () => undefined;
    const copy = first.copyTo(cluster.url, SWITCH);
    await eventually('the target hangs', WAIT_MS, async () => cluster.duringNextAppend === undefined || undefined);
    const since = await first.store.now();
    const used = "select from pg_stat_activity join pg_locks using (pid) where locktype = 'advisory' and query = 'select 1' and query_start > $1";
    await eventually('the session is used', WAIT_MS, async () => (await first.pool.query(used, [since])).rows[0]);
    cluster.leader?.cutConnections();
    expect(await copy).toMatchObject({ switched: true });
  });

  it('to another PostgreSQL does not let that one be taken for the database', async () => {
    const [otherUrl, newUrl] = [await emptyDatabase('other'), await emptyDatabase('new')];
    await first.copyTo(otherUrl, SWITCH);
    expect(await open(otherUrl).store.readStream('s-1')).toHaveLength(4);
    await expect(open(otherUrl, otherUrl).store.head()).rejects.toThrow('does not belong');
    const withNewDatabase = open(otherUrl, newUrl);
    await withNewDatabase.migrate();
    await expect(eventually('its facts can be read', WAIT_MS, async () => (await open(otherUrl).store.head()) || undefined).then(() => withNewDatabase.store.head())).rejects.toThrow("Holdfast's database is new");
  });

  it('neither repeats nor loses a notification', async () => {
    const sent: string[] = [];
    const notifier: Notifier = { channel: 'webhook', reports: ['operations'], send: async ({ id }) => void sent.push(id) };
    const notifying = (storage: Storage) => (signal: AbortSignal) => new Notifications(storage, [notifier], { now: () => new Date() }, logger).run(signal);
    const ends = [1, 2, 3].map((n) => fact('OperationSucceeded', { operationId: `o-${n}`, clusterId: 'c', kind: 'add-node' }));
    const saved = async (): Promise<unknown> => (await first.pool.query('select position from notifications.checkpoints')).rows[0].position;
    await runUntil(notifying(first), saved);
    const { position } = await first.store.append('cluster-c', 'any', ends.slice(0, 1));
    await runUntil(notifying(first), async () => expect(await saved()).toBe(position));
    await first.store.append('cluster-c', 'any', ends.slice(1, 2));
    await first.copyTo(cluster.url, SWITCH);
    const second = open(cluster.url);
    await second.store.append('cluster-c', 'any', ends.slice(2));
    await runUntil(notifying(second), async () => expect(sent).toContain(ends[2]?.id));
    expect(sent).toEqual(ends.map(({ id }) => id));
  });

  it('has the read models rebuilt, as has a restore of KurrentDB alone', async () => {
    const projectedAll = ({ pool, store }: Storage): Promise<void> =>
      runUntil(
        (signal) => runProjector(pool, store, logger, signal),
        async () => expect((await pool.query('select fact from read_models.audit order by position')).rows.map((row) => row.fact)).toEqual(await all(store)),
      );
    await projectedAll(first);
    await first.copyTo(cluster.url, SWITCH);
    const [second, backup] = [open(cluster.url), cluster.log.end];
    await second.store.append('s-1', 'any', [fact('Lost')]);
    await projectedAll(second);
    cluster.log.restore(backup);
    await second.store.append('s-1', 'any', [fact('Instead')]);
    await projectedAll(second);
  });
});
