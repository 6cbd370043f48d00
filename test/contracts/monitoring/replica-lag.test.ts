// The read-only address and health on real servers, with a real endpoint and watcher: replicas that do not apply, and cancels.
// HOLDFAST_TEST_ENGINES names some of: postgresql, valkey, mariadb, mysql, galera, group-replication.
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { PostgresEventStore } from '@holdfast/infra/event-store-postgres';
import { byName } from '../../support/by-name.js';
import { startEventStoreServer, type EventStoreServer } from '../../support/event-store-server.js';
import { localHarness, type LocalHarness } from '../machines/machine.local-harness.js';
import { mysqlCases, replicatedCases, startGroup, startReplicated } from './replica-lag.mysql.js';
import { postgresqlCases, startPostgresql } from './replica-lag.postgresql.js';
import { redisCases, startValkey } from './replica-lag.redis.js';
import { LagScene, LIMIT_MS, type Servers } from './replica-lag.scene.js';

const SETUP_MS = 400_000;
jest.setTimeout(240_000);

interface Engine {
  readonly name: string;
  start(local: LocalHarness): Promise<Servers>;
  cases(sceneOf: () => LagScene, localOf: () => LocalHarness): void;
}

const ENGINES: readonly Engine[] = [
  { name: 'postgresql', start: startPostgresql, cases: postgresqlCases },
  { name: 'valkey', start: startValkey, cases: redisCases },
  ...(['mariadb', 'mysql'] as const).map((name): Engine => ({
    name,
    start: (local) => startReplicated(name, local),
    cases: (sceneOf, localOf) => {
      mysqlCases(sceneOf);
      replicatedCases(name, sceneOf, localOf);
    },
  })),
  { name: 'galera', start: (local) => startGroup('mariadb', local), cases: mysqlCases },
  { name: 'group-replication', start: (local) => startGroup('mysql', local), cases: mysqlCases },
];

let server: EventStoreServer;
let store: PostgresEventStore;
beforeAll(async () => {
  server = await startEventStoreServer();
  store = PostgresEventStore.connect(server.url);
  await store.migrate();
}, SETUP_MS);
afterAll(async () => {
  await store.close();
  await server.stop();
});

describe.each(byName(ENGINES, process.env['HOLDFAST_TEST_ENGINES'] ?? 'postgresql,valkey,mariadb'))('the read-only address of $name', ({ start, cases }) => {
  let local: LocalHarness;
  let scene: LagScene;
  beforeAll(async () => {
    local = await localHarness();
    scene = await LagScene.open(store, local, await start(local));
  }, SETUP_MS);
  afterAll(async () => {
    await scene?.close();
    await scene?.watched.append({ type: 'ClusterStopped', data: { clusterId: scene.watched.clusterId } });
    await local.destroy();
  }, SETUP_MS);

  it('spreads readers, and finds no lag beside a primary that is idle for longer than the limit', async () => {
    const [, ...readers] = scene.servers.nodes;
    await scene.write();
    await scene.watched.isWhole();
    await delay(2 * LIMIT_MS);
    await scene.readersGoTo(...readers);
    expect((await Promise.all(readers.map((node) => scene.watched.told(node)))).flat()).not.toContain('NodeUnhealthy lagging');
  });

  cases(
    () => scene,
    () => local,
  );
});
