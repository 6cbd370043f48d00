import { fork, type ChildProcess } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { backupsStream } from '@holdfast/domain';
import { PostgresEventStore } from '@holdfast/infra/event-store-postgres';
import { WORKER_NODE_OPTIONS } from '@holdfast/infra/processes';
import { WatchedScene } from '../contracts/failover/watcher.scene.js';
import { startEventStoreServer } from '../support/event-store-server.js';
import { freePorts } from '../support/free-ports.js';
import { using, type BenchContext, type Benchmark } from './benchmark.js';
import type { Figure } from './figures.js';
import { CLUSTERS, monthOfBackups, NAMES_PER_CLUSTER, ROLES } from './fleet-keepers.js';

export const fleet: Benchmark = {
  name: 'fleet',
  measures: `the delay and memory of a worker's watcher and backup keepers with ${CLUSTERS} simulated clusters, each with ${NAMES_PER_CLUSTER} names in its log archive.`,
  run: async (context) => {
    const ports = await freePorts(2);
    const nodes = fork(new URL('simulated-nodes.ts', import.meta.url), ports.map(String));
    try {
      await once(nodes, 'message', { signal: AbortSignal.timeout(60_000) });
      return await using(
        startEventStoreServer,
        (server) => server.stop(),
        ({ url }) => withFleet(url, ports, context),
      );
    } finally {
      nodes.kill();
    }
  },
};

const withFleet = async (url: string, [primaryPort = 0, replicaPort = 0]: readonly number[], context: BenchContext): Promise<Figure[]> => {
  const store = PostgresEventStore.connect(url);
  await store.migrate();
  const machine = { address: '127.0.0.1' };
  const nodes = ROLES.map((role, at) => ({ role, server: { name: `pg-${at}`, port: role === 'primary' ? primaryPort : replicaPort, machine } }));
  const [events, meta] = [monthOfBackups(), { actor: 'system:bench', correlationId: 'bench' }];
  for (let at = 0; at < CLUSTERS; at++) {
    const scene = new WatchedScene(store, { engine: 'postgresql', mode: 'primary-replica' }, nodes);
    await scene.deploy();
    const facts = events.map((event) => ({ id: randomUUID(), ...event, schemaVersion: 1, meta }));
    await store.append(backupsStream(scene.clusterId), 'no-stream', facts);
  }
  await store.close();
  // Without the condition, the packages are the compiled ones that a worker runs.
  const execArgv = [...process.execArgv.filter((option) => !option.startsWith('--conditions')), ...WORKER_NODE_OPTIONS];
  const start = async (): Promise<ChildProcess> =>
    fork(new URL('fleet-worker.ts', import.meta.url), { execArgv, env: { ...process.env, HOLDFAST_EVENT_STORE_URL: url } });
  return using(
    start,
    async (worker) => worker.kill(),
    (worker) => figuresOf(worker, context),
  );
};

const figuresOf = (worker: ChildProcess, { say }: BenchContext): Promise<Figure[]> =>
  new Promise((resolve, reject) => {
    worker.on('message', (message: string | Figure[]) => (typeof message === 'string' ? say(message) : resolve(message)));
    worker.once('close', (code) => reject(new Error(`The worker exited with ${code} before it had measured.`)));
  });
