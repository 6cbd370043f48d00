// Faults of KurrentDB. They are made by the test server, so these tests never use HOLDFAST_TEST_KURRENTDB.
import { randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { EventStoreUnavailable, POSITION_START, PositionLost, VersionConflict, type EventStore } from '@holdfast/domain';
import { X509Issuer } from '@holdfast/infra/certificates';
import { ConfigurationError } from '@holdfast/infra/configuration';
import { within } from '@holdfast/infra/networks';
import { openStorage, type Storage } from '@holdfast/infra/storage';
import { eventually } from '../../support/api-client.js';
import { startEventStoreServer, type EventStoreServer } from '../../support/event-store-server.js';
import { commitTimeout, KurrentDbCluster, type KurrentDbNode } from '../../support/kurrentdb-server.js';
import { fact } from './event-store.contract.js';

const WAIT_MS = 30_000;
const STREAM = 'cluster-1';

let database: EventStoreServer;
let cluster: KurrentDbCluster;
let store: EventStore;
const opened: Storage[] = [];

const open = (eventStoreUrl: string, queryTimeoutMs = WAIT_MS): Storage => {
  const storage = openStorage({ eventStoreUrl, databaseUrl: database.url }, { queryTimeoutMs });
  opened.push(storage);
  return storage;
};
const leader = (): KurrentDbNode => cluster.leader as KurrentDbNode;
const typesIn = async (from = store): Promise<string[]> => (await from.readAll({ after: POSITION_START, limit: 100 })).facts.map(({ type }) => type);
/** As the server has them, whatever the index says. */
const typesOnServer = (): string[] => cluster.log.stream(`holdfast.${STREAM}`).map(({ type }) => type);
const failureOf = (work: Promise<unknown>): Promise<unknown> => work.then(() => undefined, (error: unknown) => error);

beforeAll(async () => {
  database = await startEventStoreServer();
  await open(database.url).migrate();
}, 120_000);
beforeEach(async () => {
  cluster = await KurrentDbCluster.start({ nodes: 3 });
  const storage = open(cluster.url);
  await storage.pool.query('update event_store.binding set store_id = null');
  ({ store } = storage);
});
afterEach(async () => {
  jest.restoreAllMocks();
  await Promise.all(opened.splice(0).map((storage) => storage.close()));
  await cluster.stop();
});
afterAll(() => database.stop());

describe('an append is stored once and reported as new', () => {
  it.each([
    ['the leader changes before it is committed', (): ReturnType<typeof commitTimeout> => (cluster.elect(), commitTimeout())],
    ['the leader changes after it is committed', (commit: () => void) => (commit(), cluster.elect(), commitTimeout())],
    ['the leader dies after it is committed', (commit: () => void) => void (commit(), void leader().kill(), cluster.log.emptyCache(), cluster.elect())],
    ['its answer is lost', (commit: () => void) => void (commit(), cluster.log.emptyCache(), leader().cutConnections())],
  ])('when %s', async (_, fault) => {
    await store.append(STREAM, 'no-stream', [fact('A')]);
    cluster.duringNextAppend = fault;
    const result = await store.append(STREAM, 'any', [fact('B'), fact('C')]);
    expect(cluster.duringNextAppend).toBeUndefined();
    expect(result).toEqual({ version: 2, position: await store.head(), deduplicated: false });
    expect(typesOnServer()).toEqual(['A', 'B', 'C']);
  });

  it('when it meets an election', async () => {
    await store.append(STREAM, 'no-stream', [fact('A')]);
    cluster.duringNextAppend = () => {
      cluster.leader = undefined;
      setTimeout(() => (cluster.leader = cluster.nodes[2]), 300);
      return commitTimeout();
    };
    expect(await store.append(STREAM, 0, [fact('B')])).toMatchObject({ version: 1, deduplicated: false });
  });
});

it('an append whose leader hangs fails, and its repeat is recognised although the stream has grown and the server has restarted', async () => {
  const impatient = open(cluster.url, 2_000).store;
  await eventually('the store answers', WAIT_MS, () => impatient.head());
  const facts = [fact('A')];
  cluster.duringNextAppend = (commit) => void (commit(), (leader().hangs = true), cluster.elect());
  await expect(impatient.append(STREAM, 'any', facts)).rejects.toThrow(EventStoreUnavailable);
  const later = fact('B');
  await eventually('the new leader is found', WAIT_MS, () => impatient.append(STREAM, 'any', [later]));
  await cluster.restart();
  expect(await eventually('it is repeated', WAIT_MS, () => impatient.append(STREAM, 'any', facts))).toMatchObject({ version: 0, deduplicated: true });
  expect(typesOnServer()).toEqual(['A', 'B']);
});

it('a subscription that is cut again and again continues without a gap or a repeat', async () => {
  const stop = new AbortController();
  const [seen, written]: [string[], string[]] = [[], []];
  const reading = (async () => {
    for await (const { facts } of open(cluster.url).store.subscribe({ after: POSITION_START, signal: stop.signal, batchSize: 2, types: ['Wanted'] })) seen.push(...facts.map(({ id }) => id));
  })();
  for (let round = 0; round < 4; round += 1) {
    await eventually('it is subscribed', WAIT_MS, async () => leader().subscriptions > 0 || undefined);
    const facts = [fact('Wanted'), fact('Wanted'), fact('Wanted')];
    await store.append(STREAM, 'any', [...facts, fact('Other')]);
    leader().cutConnections();
    if (round % 2 === 1) cluster.elect();
    const meanwhile = fact('Wanted');
    await store.append(`other-${round}`, 'any', [meanwhile]);
    written.push(...[...facts, meanwhile].map(({ id }) => id));
  }
  await eventually('the last fact arrives', WAIT_MS, async () => seen.at(-1) === written.at(-1) || undefined);
  stop.abort();
  await reading;
  expect(seen).toEqual(written);
  await eventually('no subscription is left', WAIT_MS, async () => cluster.nodes.every(({ subscriptions }) => subscriptions === 0) || undefined);
});

describe('a node that is behind', () => {
  it.each(['esdb', 'esdb+discover'])('is not read, although the %s URL names only that node', async (scheme) => {
    const follower = cluster.nodes[1] as KurrentDbNode;
    await store.append(STREAM, 'no-stream', [fact('A')]);
    follower.replicatedUpTo = cluster.log.end;
    await store.append(STREAM, 0, [fact('B')]);
    expect(await open(`${scheme}://${follower.address}?tls=false`).store.readStream(STREAM)).toHaveLength(2);
  });

  it('and believes that it leads is not taken for a restored store', async () => {
    await store.append(STREAM, 'no-stream', [fact('A')]);
    Object.assign(leader(), { believesItLeads: true, replicatedUpTo: cluster.log.end });
    cluster.elect();
    const { position } = await open(`esdb://${leader().address}?tls=false`).store.append(STREAM, 0, [fact('B')]);
    expect(await store.readAll({ after: position, limit: 1 })).toEqual({ facts: [], next: position });
  });
});

describe('the index', () => {
  it.each([false, true])('follows a restore of the server, after which other events have the same offsets (before version 24: %s)', async (isBeforeVersion24) => {
    Object.assign(leader(), { isBeforeVersion24 });
    const kept = await store.append(STREAM, 'no-stream', [fact('A')]);
    const [backup, lost] = [cluster.log.end, fact('B')];
    const { position } = await store.append(STREAM, 0, [lost]);
    cluster.log.restore(backup);
    cluster.log.note('orders-1', 'OrderPlaced', JSON.stringify({ text: 'x'.repeat(2_000) }));
    await expect(store.readAll({ after: position, limit: 1 })).rejects.toThrow(PositionLost);
    expect(await store.head()).toBe(kept.position);
    expect(await store.append(STREAM, 0, [lost])).toMatchObject({ version: 1, deduplicated: false });
  });

  it('follows a restore of an old server that has lost only events of others', async () => {
    leader().isBeforeVersion24 = true;
    const { position } = await store.append(STREAM, 'no-stream', [fact('A')]);
    const backup = cluster.log.end;
    for (const type of ['One', 'Two']) cluster.log.note('other', type, '{}');
    await store.head();
    cluster.log.restore(backup);
    cluster.log.note('other', 'Large', JSON.stringify({ text: 'x'.repeat(2_000) }));
    expect(await store.head()).toBe(position);
  });

  it.each([
    ['of-all', false],
    ['every', false],
    ['of-all', true],
  ] as const)('is kept, and nothing is written, while reads fail (%s, before version 24: %s)', async (failingReads, isBeforeVersion24) => {
    const { position } = await store.append(STREAM, 'no-stream', [fact('A')]);
    const indexes = async (): Promise<unknown[]> => (await open(cluster.url).pool.query('select id from kurrentdb.indexes order by id')).rows;
    const [before, { end }] = [await indexes(), cluster.log];
    Object.assign(leader(), { failingReads, isBeforeVersion24 });
    for (const failure of [await failureOf(store.head()), await failureOf(store.head())]) {
      expect(failure).toBeInstanceOf(EventStoreUnavailable);
      expect(String(failure)).toContain('Check its log and its disk');
    }
    expect([await indexes(), cluster.log.end]).toEqual([before, end]);
    leader().failingReads = 'none';
    expect(await store.head()).toBe(position);
  });

  it('survives a scavenge and its own loss, and leaves out the events of others', async () => {
    const facts = [fact('A')];
    const first = await store.append(STREAM, 'no-stream', facts);
    for (let count = 0; count < 1_200; count += 1) cluster.log.note(count % 2 === 0 ? STREAM : `$$holdfast.${STREAM}`, 'Foreign', '{}');
    await store.head();
    cluster.log.scavenge();
    await store.append(STREAM, 0, [fact('B')]);
    await open(cluster.url).pool.query('delete from kurrentdb.indexes');
    expect(await store.append(STREAM, 'any', facts)).toEqual({ ...first, deduplicated: true });
    expect([await typesIn(), await store.listStreams('')]).toEqual([['A', 'B'], [STREAM]]);
  });

  it('gets past events of others that do not arrive within one time limit', async () => {
    await store.append(STREAM, 'no-stream', [fact('A')]);
    for (let count = 0; count < 150; count += 1) cluster.log.note('other', 'Large', '{}');
    cluster.log.note(`holdfast.${STREAM}`, 'B', '{}');
    leader().eventMs = 20;
    const { store: hasty } = open(cluster.url, 2_500);
    expect(await hasty.head()).toBe(await store.head());
    await store.append(STREAM, 1, [fact('C')]);
  });

  it('gives up a query whose server is silent, also without queryTimeoutMs, and goes on with another connection', async () => {
    const worker = openStorage({ eventStoreUrl: cluster.url, databaseUrl: `${database.url}?application_name=silent` });
    opened.push(worker);
    await worker.store.append(STREAM, 'no-stream', [fact('A')]);
    const { rows } = await open(cluster.url).pool.query("select pid from pg_stat_activity where application_name = 'silent'");
    expect(rows).toHaveLength(1);
    // The limit is more than half a minute, which the test does not wait for.
    const realTimeout = setTimeout;
    jest.spyOn(globalThis, 'setTimeout').mockImplementation(((run: () => void, ms = 0) => realTimeout(run, ms > WAIT_MS ? 2_000 : ms)));
    process.kill(rows[0].pid, 'SIGSTOP');
    try {
      const hung = failureOf(worker.store.head());
      expect(await within(WAIT_MS / 2, hung)).toBeInstanceOf(EventStoreUnavailable);
      jest.restoreAllMocks();
      await within(WAIT_MS / 2, worker.store.append(STREAM, 0, [fact('B')]));
    } finally {
      process.kill(rows[0].pid, 'SIGCONT');
    }
  });
});

describe('an append behind one that is not committed yet', () => {
  beforeEach(async () => {
    await store.append(STREAM, 'no-stream', [fact('A')]);
    leader().replicatedUpTo = cluster.log.end;
    cluster.log.note(`holdfast.${STREAM}`, 'B', '{}');
  });

  it('waits for it, with pauses, and conflicts only if it expects a version', async () => {
    const [node, before] = [leader(), leader().appends];
    setTimeout(() => (node.replicatedUpTo = Infinity), 2_000);
    const [any, exact] = await Promise.all([store.append(STREAM, 'any', [fact('C')]), failureOf(store.append(STREAM, 0, [fact('D')]))]);
    expect(exact).toBeInstanceOf(VersionConflict);
    expect([any.version, typesOnServer()]).toEqual([2, ['A', 'B', 'C']]);
    expect(node.appends - before).toBeLessThan(60);
  });

  it('reports an unavailable store if it is never committed', async () => {
    const failure = await failureOf(open(cluster.url, 2_000).store.append(STREAM, 'any', [fact('C')]));
    expect(failure).toBeInstanceOf(EventStoreUnavailable);
    expect(String(failure)).toContain('has not committed an earlier append');
  });
});

describe('a stream that somebody has', () => {
  const FATES = [['deleted', Infinity], ['let expire', 1]] as const;

  it.each(FATES)('%s is not taken for an empty one', async (_, truncatedBefore) => {
    await store.append(STREAM, 'no-stream', [fact('A')]);
    cluster.log.truncatedBefore.set(`holdfast.${STREAM}`, truncatedBefore);
    await expect(store.readStream(STREAM)).rejects.toThrow(`event 0 of stream holdfast.${STREAM}`);
    expect([await store.readStream(STREAM, { fromVersion: 1 }), await store.readStream('cluster-2')]).toEqual([[], []]);
  });

  it('deleted permanently is named', async () => {
    await store.append(STREAM, 'no-stream', [fact('A')]);
    cluster.log.tombstoned.add(`holdfast.${STREAM}`);
    for (const failure of [await failureOf(store.readStream(STREAM)), await failureOf(store.append(STREAM, 0, [fact('B')]))]) {
      expect(failure).toBeInstanceOf(EventStoreUnavailable);
      expect(String(failure)).toContain(`permanently deleted stream holdfast.${STREAM}`);
    }
  });

  it.each(FATES)('%s is named if it holds the identity, which returns with its event', async (_, truncatedBefore) => {
    await store.append(STREAM, 'no-stream', [fact('A')]);
    cluster.log.truncatedBefore.set('holdfast:identity', truncatedBefore);
    const { store: fresh } = open(cluster.url, 2_000);
    await expect(within(WAIT_MS / 2, fresh.head())).rejects.toThrow('event 0 of stream holdfast:identity');
    cluster.log.truncatedBefore.clear();
    expect(await typesIn(fresh)).toEqual(['A']);
  });
});

it('an append that is too large is refused with the name of the setting', async () => {
  await expect(store.append(STREAM, 'any', [fact('A', { text: 'x'.repeat(1_100_000) })])).rejects.toThrow('MaxAppendSize');
});

it('with TLS, a wrong certificate, host name or password is named as such, without the password', async () => {
  const [issuer, folder, password] = [new X509Issuer(), mkdtempSync(join(tmpdir(), 'holdfast-kurrentdb-')), randomUUID()];
  const validity = { issuedAt: new Date(), expiresAt: new Date(Date.now() + 3_600_000) };
  const [right, wrong] = await Promise.all([issuer.makeAuthority({ name: 'right', ...validity }), issuer.makeAuthority({ name: 'wrong', ...validity })]);
  for (const [name, { certificate }] of Object.entries({ right, wrong })) writeFileSync(join(folder, name), certificate);
  const secure = async (address: string): Promise<KurrentDbCluster> =>
    KurrentDbCluster.start({ secure: { ...(await issuer.issue(right, { name: 'node', addresses: [address], ...validity })), login: `admin:${password}%40` } });
  const [server, misnamed] = [await secure('localhost'), await secure('other.example.org')];
  const trusting = (authority: string, { url } = server): string => `${url}&tlsCAFile=${join(folder, authority)}`;
  try {
    for (const [url, says] of [
      [trusting('wrong'), 'has a certificate that is not accepted'],
      [trusting('wrong').replace('esdb:', 'esdb+discover:'), 'has a certificate that is not accepted'],
      [trusting('right', misnamed), 'has a certificate that is not accepted'],
      [trusting('right').replace('%40', 'x'), 'refuses the user'],
    ] as const) {
      const failure = await failureOf(open(url).store.append(STREAM, 'any', [fact('A')]));
      expect(failure).toBeInstanceOf(EventStoreUnavailable);
      expect(String(failure)).toContain(says);
      expect(String(failure)).not.toContain(password);
    }
    const { store: trusted } = open(trusting('right'));
    await trusted.append(STREAM, 'any', [fact('B')]);
    expect(await typesIn(trusted)).toEqual(['B']);
  } finally {
    await Promise.all([server.stop(), misnamed.stop()]);
    rmSync(folder, { recursive: true });
  }
});

it.each(['host:port', 'host?tls=maybe', 'host?nodePreference=follower', 'host?streamPrefix=a-b', 'host?tlsCAFile=missing'])('the URL esdb://…@%s is refused without its password', (rest) => {
  const opening = (): Storage => open(`esdb://admin:hunter2@${rest}`);
  expect(opening).toThrow(ConfigurationError);
  expect(opening).not.toThrow('hunter2');
});

it('a value in the URL cannot add an option, for which the client would print the password', () => {
  const warn = jest.spyOn(console, 'warn').mockReturnValue();
  open('esdb://admin:hunter2@host?connectionName=a%26b=c');
  expect(warn).not.toHaveBeenCalled();
});
