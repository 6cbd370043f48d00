import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { EventFeed, eventStream } from '@holdfast/api';
import { eventually } from '../../support/api-client.js';
import { ApiHarness, expectProblem } from './api.harness.js';
import { SseReader } from '../../support/sse-reader.js';

let api: ApiHarness;
let url: string;
beforeAll(async () => {
  api = await ApiHarness.open();
  await api.app.listen({ host: '127.0.0.1', port: 0 });
  url = await api.app.getUrl();
}, 60_000);
afterAll(() => api.close());

const deploy = async (name: string): Promise<{ id: string; position: string }> => {
  const { operation, position } = (await api.post('/clusters', { name, engine: 'postgresql', version: '18', nodes: 1 })).body;
  return { id: operation.cluster.id, position };
};
const follow = (query = '', headers: Record<string, string> = {}): Promise<SseReader> =>
  SseReader.open(`${url}/v1/events${query}`, { authorization: `Bearer ${api.token}`, ...headers });
const bearer = ({ token }: { token: string }) => ({ authorization: `Bearer ${token}` });

describe('the stream of facts', () => {
  it('tells each new fact with its position as the id', async () => {
    const reader = await follow();
    const { id, position } = await deploy('live');
    const events = await reader.take(2);
    expect(events.map((event) => event.type)).toEqual(['ClusterRequested', 'OperationAccepted']);
    expect(events[1]?.id).toBe(position);
    expect(JSON.parse(events[0]?.data ?? '')).toMatchObject({ stream: `cluster-${id}`, version: 0, data: { name: 'live' }, meta: { actor: 'token:admin' } });
    await reader.close();
  });

  it('goes on after Last-Event-ID, with nothing missed and nothing twice', async () => {
    const first = await follow();
    await deploy('before');
    const [seen] = await first.take(1);
    await first.close();
    await deploy('meanwhile');
    const second = await follow('', { 'last-event-id': seen?.id ?? '' });
    await deploy('after');
    const missed = await second.take(5);
    await second.close();
    expect(missed.map((event) => event.type)).toEqual(['OperationAccepted', 'ClusterRequested', 'OperationAccepted', 'ClusterRequested', 'OperationAccepted']);
    expect(missed.map((event) => event.id)).toEqual(missed.map((event) => event.id).sort());
  });

  it('goes on with what is new after the event store was restored to an earlier state', async () => {
    const { position } = await deploy('lost');
    await eventually('it is settled', 30_000, async () => ((await api.store.head()) >= position ? true : undefined));
    const beyond = `f${position.slice(1)}`;
    const reader = await follow('?types=ClusterRequested', { 'last-event-id': beyond });
    // The stream is open before it has read anything.
    let isOver = false;
    const taken = reader.take(1).finally(() => (isOver = true));
    for (let count = 1; !isOver; count += 1) await deploy(`restored-${count}`);
    expect(JSON.parse((await taken)[0]?.data ?? '').data.name).toMatch(/^restored-/);
    await reader.close();
  });

  it('holds only the stream and the types that were asked for', async () => {
    const other = await deploy('other');
    const reader = await follow(`?stream=cluster-${other.id}&types=SettingsChanged`);
    const beginnings = await follow('?stream=cluster-*&types=ClusterRequested');
    await deploy('unrelated');
    await api.facts.deployed(other.id);
    await api.request('PUT', `/clusters/${other.id}/settings`, { terminationProtection: true });
    expect((await reader.take(1)).map((event) => event.type)).toEqual(['SettingsChanged']);
    expect(JSON.parse((await beginnings.take(1))[0]?.data ?? '').data.name).toBe('unrelated');
    await Promise.all([reader.close(), beginnings.close()]);
  });

  it('of 500 facts comes whole to ten watchers at once', async () => {
    const { position } = await deploy('many');
    const facts = Array.from({ length: 500 }, (_, index) => ({ type: 'SettingsChanged' as const, data: { clusterId: 'x', terminationProtection: index % 2 === 0 } }));
    const readers = await Promise.all(Array.from({ length: 10 }, () => follow('?stream=cluster-x', { 'last-event-id': position })));
    for (let at = 0; at < facts.length; at += 50) await api.facts.append('x', ...facts.slice(at, at + 50));
    for (const events of await Promise.all(readers.map((reader) => reader.take(500)))) {
      expect(events.map((event) => JSON.parse(event.data).version)).toEqual(Array.from({ length: 500 }, (_, version) => version));
    }
    await Promise.all(readers.map((reader) => reader.close()));
  });

  it('outlives the event store’s server: what came afterwards is told', async () => {
    const reader = await follow('?types=ClusterRequested');
    await api.server.kill();
    await api.server.start();
    const { id } = await deploy('risen');
    expect(JSON.parse((await reader.take(1))[0]?.data ?? '').data.clusterId).toBe(id);
    await reader.close();
  }, 60_000);

  it('ends at once for a token that is revoked, though nothing else happens', async () => {
    const { id, token } = await api.newToken();
    const reader = await follow('', { authorization: `Bearer ${token}` });
    const ended = expect(reader.take(1)).rejects.toThrow('The stream ended.');
    await api.tokens.revoke(id, { actor: 'system:test', correlationId: 'test' });
    await ended;
  });

  it('holds only what the token may read', async () => {
    const reader = await follow('', bearer(await api.newToken({ permissions: ['cluster.read'] })));
    const auditor = await follow('', bearer(await api.newToken({ permissions: ['cluster.read', 'token.read', 'audit.read'] })));
    const { id } = await deploy('watched');
    const other = await api.newToken();
    // Where they stood in earlier versions.
    await api.facts.append(id, { type: 'CredentialsRevealed', data: { clusterId: id } } as never);
    await api.facts.journal('watched', { type: 'PointOfNoReturnPassed', data: { clusterId: id, operationId: 'watched', step: 'x' } });
    await api.facts.append(id, { type: 'SettingsChanged', data: { clusterId: id, terminationProtection: true } });
    expect((await reader.take(3)).map(({ type }) => type)).toEqual(['ClusterRequested', 'OperationAccepted', 'SettingsChanged']);
    const audited = (await auditor.take(5)).map(({ type, data }) => [type, JSON.parse(data).stream]);
    expect(audited).toEqual([['ClusterRequested', `cluster-${id}`], ['OperationAccepted', `cluster-${id}`], ['TokenCreated', `token-${other.id}`], ['CredentialsRevealed', `cluster-${id}`], ['SettingsChanged', `cluster-${id}`]]);
    await Promise.all([reader.close(), auditor.close()]);
  });

  it('has the statements of the console only with query.text, as have the audit and the list of a stream', async () => {
    api.project();
    const { id } = await deploy('queried');
    const permissions = ['cluster.read', 'audit.read', 'audit.export'];
    const tokens = [await api.newToken({ permissions }), await api.newToken({ permissions: [...permissions, 'query.text'] })].map(bearer);
    const readers = await Promise.all(tokens.map((headers) => follow('?types=StatementSubmitted', headers)));
    const data = { clusterId: id, nodeId: 'n', user: 'reports', database: 'app', mayWrite: false, statement: 'select salary' };
    const submitted = { id: randomUUID(), type: 'StatementSubmitted', schemaVersion: 1, data, meta: { actor: 'test', correlationId: 'test' } };
    const { position } = await api.store.append(`credentials-${id}`, 'any', [submitted]);
    const paths = [`facts/credentials-${id}`, ...['audit?', 'audit/export?format=csv&'].map((path) => `${path}cluster=${id}&minPosition=${position}`)];
    for (const [at, headers] of tokens.entries()) {
      const answers = await Promise.all(paths.map(async (path) => (await fetch(`${url}/v1/${path}`, { headers })).text()));
      const texts = [...answers, JSON.stringify(await readers[at]?.take(1))];
      expect(texts.map((text) => [text.includes('reports'), text.includes('salary')])).toEqual(Array(4).fill([true, at === 1]));
    }
    await Promise.all(readers.map((reader) => reader.close()));
  });

  it('of one stream is refused to a token that may not read it, and so is a type that does not exist', async () => {
    const headers = bearer(await api.newToken({ permissions: ['cluster.read'] }));
    expectProblem(await api.get('/events?stream=host-10.0.0.1-22', headers), 403, 'forbidden');
    expectProblem(await api.get('/events?types=ClusterRequestd', headers), 400, 'malformed-request');
  });

  it('gives a sign of life while nothing happens, which moves the place to go on from', async () => {
    const { position } = await deploy('quiet');
    const gone = new AbortController();
    const feed = new EventFeed(api.store);
    const events = eventStream(api.store, feed, { after: position, types: ['NothingOfThis'] }, { signal: gone.signal, isStillValid: async () => true, maySee: () => true }, 50);
    expect((await events.next()).value).toBe(`retry: 1000\nid: ${position}\n\n`);
    expect((await events.next()).value).toMatch(/^: heartbeat\n/);
    const { position: later } = await deploy('louder');
    await eventually('the heartbeat moves on', 30_000, async () => (String((await events.next()).value).includes(`id: ${later}`) ? true : undefined));
    gone.abort();
    await feed.close();
  });

  it('gives a sign of life while only facts flow that it does not tell', async () => {
    const { id, position } = await deploy('noisy');
    const gone = new AbortController();
    const feed = new EventFeed(api.store);
    const watcher = { signal: gone.signal, isStillValid: async () => true, maySee: () => true };
    const events = eventStream(api.store, feed, { after: position, types: ['NothingOfThis'] }, watcher, 2000);
    await events.next();
    let told: unknown;
    const next = events.next().then(({ value }) => (told = value));
    try {
      await eventually('a heartbeat among the facts', 20_000, async () => {
        await api.facts.append(id, { type: 'SettingsChanged', data: { clusterId: id, terminationProtection: true } });
        return told;
      });
      expect(told).toMatch(/^: heartbeat\nid: /);
    } finally {
      gone.abort();
      await Promise.all([next, feed.close()]);
    }
  }, 60_000);

  it('ends when the API stops', async () => {
    const reader = await follow();
    await api.app.close();
    await expect(reader.take(1)).rejects.toThrow();
  });
});
