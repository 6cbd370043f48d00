// On a busy computer a new connection takes seconds, while a statement on an open one is still quick. A real PostgreSQL behind a slow address.
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import type { EngineCredentials, EngineNode, ReplicatedEngine } from '@holdfast/domain';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { findDriver } from '@holdfast/activities';
import { eventually } from '../../support/api-client.js';
import { startForwarder, type Forwarder } from '../../support/database-servers.js';
import { startEventStoreServer, type EventStoreServer } from '../../support/event-store-server.js';

const LIMIT_MS = 120_000;
const engine = findDriver(ENGINE_DRIVERS, { engine: 'postgresql', mode: 'primary-replica' })?.server as ReplicatedEngine;

let server: EventStoreServer;
let address: Forwarder;
let node: EngineNode;
let credentials: EngineCredentials;

beforeAll(async () => {
  server = await startEventStoreServer();
  const { port, username: user, password } = new URL(server.url);
  address = await startForwarder(Number(port));
  node = { name: 'pg-1', port: address.port, machine: { address: '127.0.0.1' } } as EngineNode;
  credentials = { superuser: { user, password } } as EngineCredentials;
}, LIMIT_MS);
afterAll(async () => {
  address.close();
  await server.stop();
}, LIMIT_MS);

describe('a server that is slow to accept connections', () => {
  it(
    "is found healthy by a new watcher's first check",
    async () => {
      address.delayMs = 1_000;
      const probe = engine.probe(node, credentials.superuser);
      expect(await probe.look().finally(() => probe.close())).toMatchObject({ reachable: true });
    },
    LIMIT_MS,
  );

  it(
    'is found by a later check, if it is slower than the first may wait',
    async () => {
      address.delayMs = 3_200;
      const probe = engine.probe(node, credentials.superuser);
      expect(await probe.look()).toEqual({ reachable: false, problem: expect.stringContaining(`pg-1: it does not answer on 127.0.0.1:${address.port}`) });
      await eventually('it answers', 30_000, async () => (await probe.look()).reachable || undefined).finally(() => probe.close());
    },
    LIMIT_MS,
  );

  it(
    'answers a step that has time to wait, before that calls it lost',
    async () => {
      address.delayMs = 2_500;
      expect(await engine.health(node, credentials)).toMatchObject({ reachable: false });
      expect(await engine.health(node, credentials, 10_000)).toMatchObject({ reachable: true, role: 'primary' });
    },
    LIMIT_MS,
  );
});
