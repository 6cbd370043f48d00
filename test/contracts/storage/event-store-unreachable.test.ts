// Two API processes of one installation. The network between one of them and the event store fails.
import { spawn, type ChildProcess } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { ApiTokens } from '@holdfast/infra/access';
import { openStorage } from '@holdfast/infra/storage';
import { eventually, TestApi } from '../../support/api-client.js';
import { startEventStoreServer } from '../../support/event-store-server.js';
import { freePorts } from '../../support/free-ports.js';
import { KurrentDbCluster } from '../../support/kurrentdb-server.js';
import { REPOSITORY_ROOT } from '../../support/repository-root.js';
import { startRelay, type TcpRelay } from '../../support/tcp-relay.js';

const WAIT_MS = 90_000;

describe.each(['PostgreSQL', 'KurrentDB'])('an API host that cannot reach %s', (kind) => {
  const children: ChildProcess[] = [];
  const cleanUps: (() => unknown)[] = [];
  let network: TcpRelay;
  let [connected, cutOff]: TestApi[] = [];

  const storeHealth = async (api: TestApi): Promise<{ status: number; ok?: boolean }> => {
    const response = await fetch(`${api.url}/readyz`);
    const { parts } = (await response.json()) as { parts: { name: string; ok: boolean }[] };
    return { status: response.status, ...parts.find(({ name }) => name === 'event-store') };
  };
  const reachesStore = (api: TestApi): Promise<true> => eventually('it reaches the event store', WAIT_MS, async () => (await storeHealth(api)).ok === true || undefined);

  beforeAll(async () => {
    const [database, cluster, home] = [await startEventStoreServer(), await KurrentDbCluster.start(), mkdtempSync(join(tmpdir(), 'holdfast-api-'))];
    const eventStoreUrl = kind === 'PostgreSQL' ? database.url : cluster.url;
    const storage = openStorage({ eventStoreUrl, databaseUrl: database.url });
    network = await startRelay(Number(new URL(eventStoreUrl).port));
    cleanUps.push(() => network.close(), () => storage.close(), () => cluster.stop(), () => database.stop(), () => rmSync(home, { recursive: true }));
    await storage.migrate();
    const { token } = (await new ApiTokens(storage).create({ name: 'admin' }, { actor: 'test', correlationId: 'test' })) as { token: string };
    const start = async (url: string): Promise<TestApi> => {
      const [port, nobody] = await freePorts(2);
      const settings = { HOLDFAST_EVENT_STORE_URL: url, HOLDFAST_DATABASE_URL: kind === 'PostgreSQL' ? url : database.url, HOLDFAST_API_PORT: String(port), HOLDFAST_TEMPORAL_PORT: String(nobody) };
      children.push(spawn(process.execPath, [join(REPOSITORY_ROOT, 'services/api/dist/main.js')], { env: { PATH: process.env['PATH'], HOLDFAST_HOME: home, ...settings }, stdio: ['ignore', 'ignore', 'inherit'] }));
      const api = new TestApi(`http://127.0.0.1:${port}`, token);
      await reachesStore(api);
      return api;
    };
    connected = await start(eventStoreUrl);
    cutOff = await start(eventStoreUrl.replace(`:${new URL(eventStoreUrl).port}`, `:${network.port}`));
  }, 240_000);
  afterAll(async () => {
    for (const child of children) child.kill('SIGKILL');
    for (const cleanUp of cleanUps) await cleanUp();
  });

  it('answers 503, is not ready, stays alive, and goes on when the network is back', async () => {
    const [one, other] = [connected, cutOff] as [TestApi, TestApi];
    const create = (api: TestApi, name: string): ReturnType<TestApi['post']> => api.post('/tokens', { name }, { 'idempotency-key': `key-of-${name}` });
    const created = (api: TestApi, name: string): Promise<boolean> => eventually(`${name} is created`, WAIT_MS, async () => (expect((await create(api, name)).status).toBe(201), true));
    network.fallSilent();
    const refused = await create(other, 'during');
    expect([refused.status, refused.body['code'], refused.headers.has('retry-after')]).toEqual([503, 'event-store-unavailable', true]);
    expect(await storeHealth(other)).toMatchObject({ status: 503, ok: false });
    expect((await fetch(`${other.url}/healthz`)).status).toBe(200);
    await created(one, 'elsewhere');
    expect(JSON.stringify((await one.get('/tokens')).body)).not.toContain('during');

    network.recover();
    await reachesStore(other);
    await created(other, 'during');
  }, 240_000);
});
