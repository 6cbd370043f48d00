// The client library against the real API, through a network that fails. The facts that a worker would record are written by the tests.
import { inspect } from 'node:util';
import { afterAll, afterEach, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { HoldfastClient, type EventOptions, type Schemas } from '@holdfast/client';
import { holdsSoon } from '../../support/holds-soon.js';
import type { ApiHarness } from '../api/api.harness.js';
import { problem, StubApi, type StubAnswer } from './cli.stub-api.js';
import { ClientScene, clusterNamed, collect, failureOf } from './client.scene.js';
import { WindowScene } from '../api/windows.scene.js';

const windows = new WindowScene();
let api: ApiHarness;
let scene: ClientScene;
let holdfast: HoldfastClient;

beforeAll(async () => {
  await windows.open();
  api = windows.api;
  scene = await ClientScene.open(api);
  holdfast = scene.client();
}, 180_000);
afterEach(async () => {
  scene.relay.recover();
  await scene.start();
  // Replaces the connections that were reset.
  await holdfast.GET('/healthz');
});
afterAll(async () => {
  await scene.close();
  await windows.close();
}, 60_000);

const deploy = async (name: string): Promise<Schemas['AcceptedOperation']> => {
  const reply = await api.post('/clusters', clusterNamed(name).body);
  expect(reply.status).toBe(202);
  return reply.body;
};
const operationOf = async (name: string): Promise<string> => (await api.get(`/facts/${name}`)).body.items[1].data.operationId;
const called = (callback: jest.Mock, times = 1): Promise<void> => holdsSoon(async () => expect(callback.mock.calls.length).toBeGreaterThanOrEqual(times));

describe('a request', () => {
  it('returns the body, and sends parameters and headers', async () => {
    const { operation } = await holdfast.POST('/v1/clusters', clusterNamed('plain'));
    await api.facts.deployed(operation.cluster.id);
    const params = { path: { cluster: 'plain' } };
    expect(await holdfast.GET('/v1/clusters/{cluster}', { params })).toMatchObject({ id: operation.cluster.id, status: 'running' });
    const stale = holdfast.PUT('/v1/clusters/{cluster}/settings', { params, body: { autoFailover: false }, headers: { 'If-Match': '"stale"' } });
    expect(await failureOf(stale)).toMatchObject({ status: 412, outcome: undefined });
    expect(await failureOf(scene.client({ project: 'nowhere' }).GET('/v1/clusters/{cluster}', { params }))).toMatchObject({ status: 404 });
  });

  it('that is refused throws the problem document', async () => {
    const error = await failureOf(holdfast.request('POST', '/v1/clusters', { body: { name: 'odd', engine: 'postgresql', nods: 1 } }));
    expect(error).toMatchObject({ name: 'HoldfastError', status: 400, code: 'malformed-request', message: error.problem.detail, outcome: undefined });
    expect(error.problem).toMatchObject({ correlationId: expect.any(String), errors: expect.arrayContaining([expect.objectContaining({ field: 'nods' })]) });
  });

  it('that cannot be sent is refused at once, and shows no secret', async () => {
    const errors = [
      await failureOf(holdfast.DELETE('/v1/clusters/{cluster}/nodes/{node}', { params: { path: { cluster: 'plain', node: '..' } } })),
      await failureOf(scene.client({ token: 'secret\nword' }).POST('/v1/clusters', clusterNamed('never'))),
      await failureOf((async () => new HoldfastClient({ url: 'http://ana:secret@127.0.0.1' }))()),
      await failureOf((async () => new HoldfastClient({ url: '127.0.0.1:7400' }))()),
    ];
    for (const error of errors) expect(error).toMatchObject({ code: 'malformed-request', status: undefined, outcome: undefined });
    expect(inspect(errors, { depth: 9 })).not.toMatch(/secret\b(?!.*\.ts)/);
    expect(inspect(holdfast, { depth: 9 })).not.toContain(api.token);
  });

  it('ends at its time limit, or with the reason of its signal', async () => {
    scene.relay.fallSilent();
    const late = await failureOf(holdfast.GET('/v1/clusters', { timeoutMs: 200, retryMs: 0 }));
    expect(late).toMatchObject({ code: 'api-unreachable', message: expect.stringContaining('no answer within 0.2 s'), outcome: undefined });
    const signal = AbortSignal.timeout(100);
    expect(await holdfast.GET('/v1/clusters', { signal }).catch((reason: unknown) => reason)).toBe(signal.reason);
  });

  it('waits for an API that is starting, unless `retryMs` is 0', async () => {
    await scene.stop();
    const direct = scene.client({ url: scene.url });
    const refused = await failureOf(direct.POST('/v1/clusters', { ...clusterNamed('early'), retryMs: 0 }));
    expect(refused).toMatchObject({ code: 'api-unreachable', message: expect.stringContaining('connection refused'), outcome: undefined });
    const both = Promise.all([direct.GET('/v1/session'), direct.POST('/v1/clusters', clusterNamed('early'))]);
    await scene.start();
    expect(await both).toMatchObject([{ actor: 'token:admin' }, { operation: { id: await both.then(() => operationOf('early')) } }]);
  });
});

describe('a change whose response is lost', () => {
  it('starts its operation once', async () => {
    const { lost } = await scene.loseResponse();
    const accepted = holdfast.POST('/v1/clusters', clusterNamed('once'));
    await lost;
    const count = await api.factCount();
    scene.relay.recover();
    expect([(await accepted).operation.id, await api.factCount()]).toEqual([await operationOf('once'), count]);
  });

  it('gets its first response from an API that has restarted', async () => {
    const { lost } = await scene.loseResponse();
    const created = holdfast.POST('/v1/projects', { body: { name: 'restarted' } });
    await lost;
    await scene.stop();
    await scene.start();
    scene.relay.recover();
    expect(await created).toMatchObject({ name: 'restarted' });
    expect(await failureOf(holdfast.POST('/v1/projects', { body: { name: 'restarted' } }))).toMatchObject({ status: 409 });
  });

  it('is unknown while the network stays down, and its key settles it later', async () => {
    await scene.loseResponse();
    const { outcome, idempotencyKey, message } = await failureOf(holdfast.POST('/v1/clusters', { ...clusterNamed('doubt'), retryMs: 0 }));
    expect([outcome, message]).toEqual(['unknown', expect.stringContaining('may have been made')]);
    scene.relay.recover();
    expect((await holdfast.POST('/v1/clusters', { ...clusterNamed('doubt'), idempotencyKey })).operation.id).toBe(await operationOf('doubt'));
  });

  it('is unknown when it is aborted, but not when it was aborted before', async () => {
    const [stop, { lost }] = [new AbortController(), await scene.loseResponse()];
    const request = { ...clusterNamed('aborted'), signal: stop.signal, idempotencyKey: 'mine' };
    const failure = failureOf(holdfast.POST('/v1/clusters', request));
    await lost;
    stop.abort();
    expect(await failure).toMatchObject({ code: 'aborted', outcome: 'unknown', idempotencyKey: 'mine' });
    expect(await holdfast.POST('/v1/clusters', request).catch((reason: unknown) => reason)).toBe(stop.signal.reason);
  });
});

describe('long responses', () => {
  it('are read page by page, also when the connection is cut in between', async () => {
    await api.facts.deployed((await deploy('paged')).operation.cluster.id);
    const versions: number[] = [];
    for await (const { version } of holdfast.list('/v1/facts/{stream}', { params: { path: { stream: 'paged' }, query: { limit: '3' } } })) {
      versions.push(version);
      if (version === 2) scene.relay.cut();
    }
    expect(versions).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
  });

  it('are downloaded as they are', async () => {
    const { position } = await deploy('exported');
    await api.getSeen(`/audit?minPosition=${position}`);
    const chunks = await collect(holdfast.download('/v1/audit/export', { params: { query: { format: 'csv', cluster: 'exported' } } }));
    expect(Buffer.concat(chunks).toString()).toBe((await api.get('/audit/export?format=csv&cluster=exported')).body);
    expect(Buffer.concat(chunks).toString()).toContain('ClusterRequested');
  });
});

describe('waiting for an operation', () => {
  const taken = { code: 'port-taken', message: 'Port 5432 is taken.' };

  it('reports its steps, and goes on while the API restarts', async () => {
    const accepted = await deploy('waited');
    const about = { operationId: accepted.operation.id, clusterId: accepted.operation.cluster.id };
    const [onChange, onDisconnect] = [jest.fn(), jest.fn()];
    const ended = holdfast.waitFor(accepted, { onChange, onDisconnect });
    await called(onChange);
    await api.facts.journal(about.operationId, { type: 'StepStarted', data: { ...about, step: 'reserve-nodes', attempt: 1 } });
    await called(onChange, 2);
    await scene.stop();
    await called(onDisconnect);
    await api.facts.deployed(about.clusterId);
    await scene.start();
    expect(await ended).toMatchObject({ id: about.operationId, state: 'succeeded' });
    expect(onChange.mock.calls).toMatchObject([[{ state: 'accepted' }], [{ state: 'running' }], [{ state: 'succeeded' }]]);
  });

  it.each([
    ['failed', /^deploy-cluster of failed failed.*start-primary.*Port 5432/],
    ['undone', /^deploy-cluster of undone was undone.*terminated/],
    ['stuck', /^deploy-cluster of stuck is stuck.*start-primary.*Port 5432.*retry, abort/],
  ])('throws when it ends as %s', async (state, message) => {
    const { id: operationId, cluster, kind } = (await deploy(state)).operation;
    const failure = failureOf(holdfast.waitFor(operationId));
    const [about, step] = [{ operationId, clusterId: cluster.id }, 'start-primary'];
    const end = { ...about, kind, durationMs: 7 };
    if (state === 'failed') await api.facts.append(cluster.id, { type: 'OperationFailed', data: { ...end, step, problem: taken, undone: [] } });
    else if (state === 'undone') await api.facts.append(cluster.id, { type: 'OperationUndone', data: { ...end, step, cause: 'terminated', undone: [] } });
    else
      await api.facts.journal(operationId, { type: 'OperationStuck', data: { ...about, step, undoing: false, problem: taken, answers: ['retry', 'abort'] } });
    expect(await failure).toMatchObject({ code: `operation-${state}`, message: expect.stringMatching(message), operation: { id: operationId, state } });
  });

  it('ends at its time limit, at its signal, and for an unknown id', async () => {
    const accepted = await deploy('endless');
    expect(await failureOf(holdfast.waitFor(accepted, { timeoutMs: 300 }))).toMatchObject({
      code: 'wait-timeout',
      problem: { operationId: accepted.operation.id },
    });
    const stop = new AbortController();
    await expect(holdfast.waitFor(accepted, { signal: stop.signal, onChange: () => stop.abort('enough') })).rejects.toBe('enough');
    expect(await failureOf(holdfast.waitFor('nothing'))).toMatchObject({ status: 404 });
  });
});

describe('the stream of events', () => {
  /** Collects the names of new clusters until that of `last`. */
  const namesUntil = async (last: string, options: EventOptions): Promise<unknown[]> => {
    const names = [];
    for await (const event of holdfast.events({ ...options, query: { types: 'ClusterRequested', ...options.query } })) {
      if (event.kind === 'fact') names.push(event.data.data['name']);
      if (names.includes(last)) break;
    }
    return names;
  };
  /** Returns once a new stream would start after the deployment. */
  const deployed = async (name: string): Promise<string> => {
    const { position } = await deploy(name);
    await holdsSoon(async () => expect((await api.store.head()) >= position).toBe(true));
    return position;
  };

  it('misses and repeats nothing when it is cut before its first event, cut later, and the API restarts', async () => {
    const [onConnect, onDisconnect] = [jest.fn(), jest.fn()];
    await deployed('cut-0');
    const names = namesUntil('cut-4', { onConnect, onDisconnect });
    await called(onConnect);
    await scene.stop();
    await deployed('cut-1');
    await scene.start();
    await called(onConnect, 2);
    await deployed('cut-2');
    scene.relay.cut();
    await deployed('cut-3');
    await called(onConnect, 3);
    await deployed('cut-4');
    expect(await names).toEqual(['cut-1', 'cut-2', 'cut-3', 'cut-4']);
    expect(onDisconnect).toHaveBeenCalledWith(expect.objectContaining({ code: 'api-unreachable' }));
  });

  it('is whole when it is cut in the middle of a backlog', async () => {
    const after = await deployed('backlog');
    const wanted = Array.from({ length: 40 }, (_, index) => `backlog-${index}`);
    for (const name of wanted) await deploy(name);
    const cut = scene.relay.failWhen((bytes) => bytes > 4_000);
    const names = namesUntil('backlog-39', { query: { after } });
    await cut;
    scene.relay.recover();
    expect(await names).toEqual(wanted);
  });

  it('starts at the beginning after the empty position', async () => {
    const stop = new AbortController();
    const first = await holdfast.events({ query: { after: '' }, signal: stop.signal }).next();
    stop.abort();
    expect(first.value).toMatchObject({ kind: 'fact', name: 'TokenCreated', data: { version: 0, data: { name: 'admin' } } });
  });

  it('notices a connection that has fallen silent', async () => {
    const [onConnect, onDisconnect] = [jest.fn(), jest.fn((_: unknown) => scene.relay.recover())];
    const names = namesUntil('unheard', { query: { after: await deployed('heard') }, onConnect, onDisconnect });
    await called(onConnect);
    scene.relay.fallSilent();
    await deploy('unheard');
    expect(await names).toEqual(['unheard']);
    expect(onDisconnect).toHaveBeenCalledWith(expect.objectContaining({ message: expect.stringContaining('no answer within 20 s') }));
  });

  it('ends with its signal, and throws once its token is revoked', async () => {
    const stop = new AbortController();
    expect(await collect(holdfast.events({ query: { stream: 'cluster-none' }, signal: stop.signal, onConnect: () => stop.abort() }))).toEqual([]);
    const [{ id, token }, onConnect] = [await api.newToken(), jest.fn()];
    const failure = failureOf(collect(scene.client({ token }).events({ onConnect })));
    await called(onConnect);
    await holdfast.DELETE('/v1/tokens/{token}', { params: { path: { token: id } } });
    expect(await failure).toMatchObject({ status: 401 });
  });
});

describe('responses of a busy API or a proxy', () => {
  const stub = new StubApi();
  const client = (): HoldfastClient => new HoldfastClient({ url: stub.url });
  const busy = (status: number, seconds: string): StubAnswer => ({ ...problem(status, 'busy', 'Later.'), headers: { 'retry-after': seconds } });
  beforeAll(() => stub.open());
  afterEach(() => void stub.seen.splice(0));
  afterAll(() => stub.close());

  it.each([429, 503])('%s is repeated with the same key, not before Retry-After', async (status) => {
    const times: number[] = [];
    stub.on('POST /v1/projects', () => (times.push(performance.now()) === 1 ? busy(status, '1') : { status: 201, body: { name: 'shop' } }));
    expect(await client().POST('/v1/projects', { body: { name: 'shop' } })).toEqual({ name: 'shop' });
    expect(times[1]! - times[0]!).toBeGreaterThan(900);
    expect(stub.seen.map(({ headers }) => headers['idempotency-key'])).toEqual([expect.any(String), stub.seen[0]?.headers['idempotency-key']]);
  });

  it('is thrown when it asks to wait for longer than `retryMs`', async () => {
    stub.on('GET /v1/clusters', busy(429, '3600'));
    expect([await failureOf(client().GET('/v1/clusters')), stub.seen.length]).toMatchObject([{ status: 429, retryAfterMs: 3_600_000 }, 1]);
  });

  it('a redirect is not followed, since a change would become a read', async () => {
    stub.on('POST /v1/clusters', { status: 301, headers: { location: '/v1/clusters' } });
    expect([await failureOf(client().POST('/v1/clusters', clusterNamed('shop'))), stub.seen.length]).toMatchObject([
      { code: 'unexpected-answer', status: 301 },
      1,
    ]);
  });

  it.each(['/v1/session', '/v1/device-logins/token'])('POST %s is repeated only if it has certainly done nothing', async (path) => {
    stub.on(`POST ${path}`, () => (stub.seen.length === 1 ? busy(429, '0') : { broken: true }));
    const failure = await failureOf(client().request('POST', path, { body: {}, retryMs: 3_000 }));
    expect([failure.code, stub.seen.length]).toEqual(['api-unreachable', 2]);
  });

  it('only changes have a key, also that of a cluster named plans', async () => {
    for (const route of ['POST /v1/plans', 'POST /v1/comparisons', 'GET /v1/clusters', 'DELETE /v1/clusters/plans']) {
      const [method = '', path = ''] = route.split(' ');
      stub.on(route, {});
      await client().request(method, path, { idempotencyKey: 'mine' });
    }
    expect(stub.seen.map(({ headers }) => headers['idempotency-key'])).toEqual([undefined, undefined, undefined, 'mine']);
  });
});

// Last, because it sets the clock of the event store.
describe('waiting for a scheduled operation', () => {
  it('lasts until it has run in its window, or was cancelled', async () => {
    await windows.begin();
    const client = scene.client({ project: windows.project });
    const path = { cluster: 'shop' };
    const schedule = () => client.POST('/v1/clusters/{cluster}/stop', { params: { path }, body: { confirm: 'shop', inWindow: true } });

    const first = await schedule();
    expect((await failureOf(client.waitFor(first, { timeoutMs: 300 }))).message).toContain('still scheduled');
    const cancelled = failureOf(client.waitFor(first));
    await client.POST('/v1/clusters/{cluster}/schedule/{operation}/cancel', { params: { path: { ...path, operation: first.operation.id } }, body: {} });
    expect(await cancelled).toMatchObject({ code: 'operation-not-started', message: expect.stringContaining('was cancelled') });

    const second = await schedule();
    const ended = client.waitFor(second);
    await windows.inWindow();
    await api.facts.succeeded(windows.clusterId);
    expect(await ended).toMatchObject({ id: second.operation.id, state: 'succeeded' });
  });
});
