// The commands around secrets: tokens, and clients that get a cluster's password.
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { startEventStoreServer, toolsDirectory, type EventStoreServer } from '../../support/event-store-server.js';
import { problem, StubApi } from './cli.stub-api.js';

jest.setTimeout(120_000);

let api: StubApi;
beforeEach(async () => {
  api = new StubApi();
  await api.open();
});
afterEach(() => api.close());

const token = (name: string, more: object = {}) => ({ id: `id-of-${name}`, name, actor: `token:${name}`, createdAt: '2026-11-21T06:00:00.000Z', ...more });

describe('tokens', () => {
  it('are created with permissions and an end, and printed alone', async () => {
    api.on('POST /v1/tokens', { status: 201, body: { id: '1', token: 'hf_pat_new' } });
    const { code, out } = await api.holdfast(['tokens', 'create', 'ci', '--permission', 'cluster.read', 'operation.read', '--expires', '2999-01-31', '--reason', 'builds']);
    expect([code, out]).toEqual([0, 'hf_pat_new\n']);
    expect(api.seen[0]?.body).toEqual({ name: 'ci', permissions: ['cluster.read', 'operation.read'], expiresAt: '2999-01-31T00:00:00.000Z', reason: 'builds' });
    expect(api.seen[0]?.headers['idempotency-key']).toMatch(/^[0-9a-f-]{36}$/);
    expect((await api.holdfast(['tokens', 'create', 'ci', '--expires', 'soon'])).code).toBe(2);
  });

  it('are listed with their state', async () => {
    api.on('GET /v1/tokens', { body: { items: [token('ci', { permissions: ['cluster.read'], createdBy: 'token:admin', expiresAt: '2001-01-01T00:00:00.000Z' }), token('admin'), token('old', { revokedAt: '2026-11-22T06:00:00.000Z' })] } });
    const { out } = await api.holdfast(['tokens', 'list']);
    expect(out.split('\n').map((line) => line.split('\t').slice(0, 3))).toEqual([['ci', 'expired', 'cluster.read'], ['admin', 'valid', 'all'], ['old', 'revoked', 'all'], ['']]);
  });

  it('are rotated, and the successor is printed alone', async () => {
    api.on('POST /v1/tokens/ci/rotate', { status: 201, body: { id: '2', name: 'ci-2', token: 'hf_pat_next' } });
    const { code, out, err } = await api.holdfast(['tokens', 'rotate', 'ci', '--reason', 'yearly']);
    expect([code, out, err, api.seen[0]?.body]).toEqual([0, 'hf_pat_next\n', expect.stringMatching(/ci-2[^]*still valid/), { reason: 'yearly' }]);
  });

  it('are revoked by name, with a word on what they created', async () => {
    api.on('GET /v1/tokens', { body: { items: [token('spawn', { createdBy: 'token:ci' }), token('ci')] } });
    api.on('DELETE /v1/tokens/ci', { status: 204 });
    const { code, out, err } = await api.holdfast(['tokens', 'revoke', 'ci', '--reason', 'leaked']);
    expect([code, out]).toEqual([0, expect.stringContaining('ci is revoked')]);
    expect(err).toContain('still valid: spawn');
    expect(api.seen.at(-1)?.query.get('reason')).toBe('leaked');
    api.on('DELETE /v1/tokens/ci', problem(403, 'beyond-own-permissions', 'Token ci may do more than yours: all.'));
    expect((await api.holdfast(['tokens', 'revoke', 'ci'])).code).toBe(2);
  });
});

describe('clients of databases', () => {
  let server: EventStoreServer;
  beforeAll(async () => {
    server = await startEventStoreServer();
  });
  afterAll(() => server.stop());

  const credentials = (engine = 'postgresql') => {
    const { hostname: host, port, username: user, password, pathname } = new URL(server.url);
    const address = { host, port: Number(port), url: server.url };
    return { engine, version: '18', user, password: decodeURIComponent(password), database: pathname.slice(1), readWrite: address, readOnly: address };
  };
  const env = { HOLDFAST_TOOLS: toolsDirectory() };

  it('are started with the password, which does not stand in the list of processes', async () => {
    api.on('GET /v1/clusters/shop/credentials', { body: credentials() });
    // psql runs the second command in a shell that it starts itself.
    const { code, out, err } = await api.holdfast(['psql', 'shop', '--', '-At', '-c', 'select 6 * 7', '-c', String.raw`\! tr '\0' ' ' < /proc/$PPID/cmdline`], { env });
    expect([code, err]).toEqual([0, '']);
    expect(out).toMatch(/^42\n/);
    expect(out).toContain('--host=127.0.0.1');
    expect(out).not.toContain(credentials().password);
  });

  it('dump in the version of the server, so that it takes the dump back', async () => {
    api.on('GET /v1/clusters/shop/credentials', { body: credentials() });
    await api.holdfast(['psql', 'shop', '--', '-c', 'create table orders (id int primary key)', '-c', 'create schema holdfast'], { env });
    const { code, out } = await api.holdfast(['dump', 'shop', '--', '--schema-only'], { env });
    expect(code).toBe(0);
    expect(out).toMatch(/Dumped by pg_dump version 18/);
    expect(out).toContain('CREATE TABLE public.orders');
    expect(out).not.toContain('CREATE SCHEMA holdfast');
  });

  it('end with 1 when the program fails, and with 2 where there is none', async () => {
    api.on('GET /v1/clusters/shop/credentials', { body: credentials() });
    expect((await api.holdfast(['psql', 'shop', '--', '-c', 'select nothing'], { env })).code).toBe(1);
    api.on('GET /v1/clusters/cache/credentials', { body: credentials('valkey') });
    expect(await api.holdfast(['dump', 'cache'], { env })).toMatchObject({ code: 2, err: expect.stringContaining('no client that dumps') });
  });
});
