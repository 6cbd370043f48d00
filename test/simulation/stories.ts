// Situations that no sweep reaches. Each throws if Holdfast does the wrong thing.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { clusterStream, CONTROL_PLANE_STREAM, primaryOf, type NodeReading } from '@holdfast/domain';
import { ServerDidNotStart } from '../../engines/src/kit/node-errors.js';
import { BORROWED_SERVERS } from './borrowed-servers.js';
import { playCase, type Played } from './case.js';
import { GIVEN_ROWS } from './given-rows.js';
import { GROUP_ARCHIVES } from './group-archives.js';
import { LOST_REPLICAS } from './lost-replicas.js';
import { PRIORITIES } from './priorities.js';
import { receive } from './replicated/replication.js';
import { REPLICATED_CLUSTERS } from './scenes/replicated.js';
import type { Fields } from './scenes/scene.js';
import { SHOP, type Simulation } from './simulation.js';
import { SITE_LOSSES } from './site-losses.js';
import { SITE_SWITCHES } from './site-switches.js';
import { UNFINISHED_WORK } from './unfinished-work.js';
import { WAITS } from './waits.js';
import { WHAT_IF } from './what-if.js';
import type { Server } from './world/server.js';

type Story = (simulation: Simulation, primary: Server, second: Server, third: Server) => Promise<unknown>;

const { sync, floating } = REPLICATED_CLUSTERS;

const record = (simulation: Simulation, type: string, fields: object, stream?: string): Promise<unknown> => {
  const clusterId = simulation.cluster().id;
  const meta = { actor: 'token:admin', correlationId: type };
  return simulation.store.append(stream ?? clusterStream(clusterId), 'any', [
    { id: randomUUID(), type, schemaVersion: 1, meta, data: { clusterId, ...fields } },
  ]);
};

const readingOf = async (simulation: Simulation, { host }: Server): Promise<NodeReading | undefined> =>
  (await simulation.readings.kept(simulation.cluster().id)).find(({ nodeId }) => nodeId === host.id);

const primaryAfter = async (simulation: Simulation, ms: number): Promise<string> => simulation.pass(ms).then(() => primaryOf(simulation.cluster())!.name);

const STORIES: Readonly<Record<string, readonly [cluster: Fields, story: Story]>> = {
  'new-watcher-keeps-loss-limit': [
    { replication: 'async' },
    async (simulation, primary, ...replicas) => {
      await record(simulation, 'SettingsChanged', { maxLossBytes: 8 });
      for (const { data } of replicas) data!.catchUpWith = () => undefined;
      await simulation.pass(5_000);
      simulation.temporal.pollers[0]!.process.pausedUntil = Infinity;
      primary.hasCrashed = true;
      simulation.addWorker();
      assert.equal(await primaryAfter(simulation, 60_000), primary.name);
    },
  ],
  ...UNFINISHED_WORK,
  ...WAITS,
  ...GROUP_ARCHIVES,
  ...BORROWED_SERVERS,
  ...LOST_REPLICAS,
  ...PRIORITIES,
  ...SITE_SWITCHES,
  ...SITE_LOSSES,
  ...WHAT_IF,
  ...GIVEN_ROWS,
  'larger-replica-takes-over': [
    floating,
    async (simulation, primary, second) => {
      // The holder, which would otherwise come last.
      second.host.request = { ...second.host.request, memoryBytes: 4 * second.host.request.memoryBytes };
      await simulation.run('retune-cluster');
      simulation.client.idle.add(simulation.cluster().id);
      await simulation.pass(5_000);
      primary.hasCrashed = true;
      assert.equal(await primaryAfter(simulation, 30_000), second.name);
    },
  ],
  'holder-lacks-address': [
    floating,
    async (simulation, _, { host }) => {
      assert.ok(host.movingAddress);
      host.movingAddress = undefined;
      await simulation.until(() => host.movingAddress !== undefined, 30_000);
    },
  ],
  'holder-lost-in-maintenance': [
    floating,
    async (simulation, _, { host }) => {
      await record(simulation, 'MaintenanceBegan', { subjectId: simulation.cluster().id, until: new Date(Date.now() + 3_600_000).toISOString() });
      host.hasPower = false;
      await simulation.until(() => simulation.client.write(simulation.cluster()), 30_000);
    },
  ],
  'holder-lost-after-recovery': [
    floating,
    async (simulation, _, { host }) => {
      const clusterId = simulation.cluster().id;
      await record(simulation, 'MaintenanceBegan', { subjectId: clusterId, until: new Date(Date.now() + 3_600_000).toISOString() });
      await record(simulation, 'ControlPlaneRecovered', { differences: [{ clusterId }] }, CONTROL_PLANE_STREAM);
      host.hasPower = false;
      await simulation.pass(30_000);
      assert.equal(simulation.cluster().endpoint?.machineId, host.id);
    },
  ],
  'worker-dies-in-switchover': [
    sync,
    async (simulation, primary, second) => {
      await simulation.api.request('promote-node', { node: second.name }, SHOP);
      while (primary.isRunning) await simulation.pass(5);
      simulation.temporal.pollers[0]!.process.pausedUntil = Infinity;
      simulation.addWorker();
      await simulation.until(() => simulation.client.write(simulation.cluster()), 15_000);
    },
  ],
  'dead-server-is-removed': [
    floating,
    async (simulation, _, __, { host, name }) => {
      host.hasPower = false;
      await simulation.pass(10_000);
      await simulation.run('remove-node', { node: name, lost: true });
    },
  ],
  'server-does-not-start': [
    { replication: 'async' },
    async (simulation, _, second) => {
      const fail = (): Promise<never> => Promise.reject(new ServerDidNotStart(second.name, 'its settings are invalid.'));
      simulation.ports.interceptors.add(({ name }, proceed) => (name === 'server.start' ? simulation.pass(60_000).then(fail) : proceed()));
      const id = await simulation.api.request('reboot-node', { node: second.name }, SHOP);
      await simulation.pass(70_000);
      assert.match(simulation.explain(id), /its settings are invalid/);
      assert.equal((await readingOf(simulation, second))?.condition, 'unreachable');
    },
  ],
  'stray-primary-is-not-chosen': [
    sync,
    async (simulation, primary, second) => {
      Object.assign(second, { role: 'primary', upstream: undefined });
      await simulation.pass(10_000);
      primary.hasCrashed = true;
      assert.notEqual(await primaryAfter(simulation, 30_000), second.name);
    },
  ],
  'stray-primary-beside-read-only-one': [
    { replication: 'async' },
    async (simulation, primary, second) => {
      const subjectId = simulation.cluster().id;
      await record(simulation, 'MaintenanceBegan', { subjectId, until: new Date(Date.now() + 600_000).toISOString() });
      Object.assign(second, { role: 'primary', upstream: undefined });
      await simulation.pass(10_000);
      primary.role = 'replica';
      await simulation.pass(10_000);
      const id = await simulation.api.request('fail-over-cluster', {}, SHOP);
      await simulation.pass(30_000);
      assert.match(simulation.explain(id), /was promoted before/);
      assert.equal(primaryOf(simulation.cluster())?.name, primary.name);
      primary.role = 'primary';
      await record(simulation, 'MaintenanceEnded', { subjectId });
    },
  ],
  'unrecorded-switchover-is-adopted': [
    { replication: 'async' },
    async (simulation, primary, second, third) => {
      const subjectId = simulation.cluster().id;
      await record(simulation, 'MaintenanceBegan', { subjectId, until: new Date(Date.now() + 600_000).toISOString() });
      receive(second);
      Object.assign(second, { role: 'primary', upstream: undefined });
      for (const replica of [primary, third]) {
        Object.assign(replica, { role: 'replica', upstream: second });
        second.reservations.add(replica.name);
      }
      // The former primary restarts, so its new role is seen last.
      primary.stop();
      await simulation.pass(5_000);
      primary.start();
      await simulation.pass(10_000);
      // The watcher sees the fence before the replicas are compared.
      simulation.ports.interceptors.add(({ name }, proceed) => (name === 'server.halt' ? proceed().finally(() => simulation.pass(5_000)) : proceed()));
      await simulation.run('fail-over-cluster');
      assert.equal(primaryOf(simulation.cluster())?.name, second.name);
      await record(simulation, 'MaintenanceEnded', { subjectId });
    },
  ],
  'late-promotion-is-repaired': [
    sync,
    async (simulation, _, second) => {
      const { ports, temporal, api } = simulation;
      const id = await api.request('promote-node', { node: second.name }, SHOP);
      ports.interceptors.add(({ name }, proceed) => {
        if (name !== 'server.promote') return proceed();
        ports.interceptors.clear();
        temporal.pollers[0]!.process.pausedUntil = Date.now() + 60_000;
        return proceed();
      });
      await simulation.until(() => ports.interceptors.size === 0);
      simulation.addWorker();
      await api.answer(id, 'cancel');
      await simulation.until(() => second.role === 'primary');
      await simulation.until(() => second.role === 'replica', 10_000);
    },
  ],
  'request-after-loss-makes-way': [
    sync,
    async (simulation, primary) => {
      primary.hasCrashed = true;
      await simulation.pass(2_000);
      await simulation.api.request('promote-node', { node: `${SHOP}-2` }, SHOP);
      assert.notEqual(await primaryAfter(simulation, 15_000), primary.name);
    },
  ],
};

/** Plays those whose names match. */
export async function* stories(pattern: string, seed: string): AsyncGenerator<Played> {
  for (const [name, [cluster, story]] of Object.entries(STORIES).filter(([each]) => new RegExp(`^(${pattern})$`).test(`story/${each}`))) {
    yield await playCase(`story/${name}@${seed}`, `${seed}/${name}`, async (simulation) => {
      await simulation.deploy(cluster);
      await simulation.pass(3_000);
      await story(simulation, ...(simulation.cluster().nodes.map((node) => simulation.server(node)) as [Server, Server, Server]));
      return 'as-expected';
    });
  }
}
