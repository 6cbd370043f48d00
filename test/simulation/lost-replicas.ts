// Stories of a primary that holds the address and has two grantors.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { clusterStream, grantorsOf, primaryOf } from '@holdfast/domain';
import { REPLICATED_CLUSTERS } from './scenes/replicated.js';
import type { Fields } from './scenes/scene.js';
import { SHOP, type Simulation } from './simulation.js';
import type { Server } from './world/server.js';

type Story = (simulation: Simulation, primary: Server, second: Server, third: Server) => Promise<unknown>;

const sync = REPLICATED_CLUSTERS.following;
const async = { ...sync, replication: 'async' };

const grantors = (simulation: Simulation): string[] => grantorsOf(simulation.cluster()).map(({ name }) => name);

const writesThroughout = async (simulation: Simulation, ms: number): Promise<void> => {
  for (const end = Date.now() + ms; Date.now() < end; await simulation.pass(100)) assert.ok(simulation.client.write(simulation.cluster()), 'A write failed.');
};

const losesEachReplica = async (simulation: Simulation, replicas: readonly Server[], grantorsMeanwhile: number): Promise<void> => {
  for (const { host } of replicas) {
    host.hasPower = false;
    await writesThroughout(simulation, 15_000);
    assert.equal(grantors(simulation).length, grantorsMeanwhile);
    host.boot();
    await writesThroughout(simulation, 15_000);
    assert.equal(grantors(simulation).length, 2);
  }
};

const failsOver: Story = async (simulation, { host }) => {
  host.hasPower = false;
  await simulation.until(() => simulation.client.write(simulation.cluster()), 6_000);
};

const exclude = async (simulation: Simulation, { host }: Server): Promise<void> => {
  host.isCutOff = true;
  await simulation.pass(45_000);
  assert.equal(simulation.cluster().nodes.find(({ id }) => id === host.id)?.quorum, 'excluded');
};

/** The third node is back, unseen, for one write that the second does not get. Then it is lost with the primary. */
const losesPrimaryAfterGlimpse: Story = async (simulation, primary, second, third) => {
  [second.host.isCutOff, third.host.isCutOff] = [true, false];
  const isAcknowledged = simulation.client.write(simulation.cluster());
  [primary.host.isCutOff, second.host.isCutOff, third.host.isCutOff] = [true, false, true];
  await simulation.pass(45_000);
  assert.equal(primaryOf(simulation.cluster())?.name, isAcknowledged ? primary.name : second.name);
};

/** Neither the watcher nor an operator who accepts no loss replaces the primary. */
const refusesToLoseCommits = async (simulation: Simulation, primary: Server): Promise<void> => {
  await simulation.pass(60_000);
  await simulation.until(() => simulation.cluster().busyWith === undefined, 120_000);
  await Promise.allSettled([simulation.run('fail-over-cluster', { primaryIsOff: true })]);
  assert.equal(primaryOf(simulation.cluster())?.name, primary.name);
  assert.ok(simulation.store.all.some(({ type, data }) => type === 'FailoverRefused' && (data as { code: string }).code === 'data-at-risk'));
};

const QUORUM: Readonly<Record<string, Story>> = {
  'lets-last-replica-take-over': failsOver,
  'ignores-unseen-return': losesPrimaryAfterGlimpse,
  'is-doubted-after-repair': async (simulation, ...servers) => {
    await simulation.run('repair-cluster');
    await losesPrimaryAfterGlimpse(simulation, ...servers);
  },
  'keeps-commits-of-broken-replica': async (simulation, primary, second, third) => {
    second.upstream = undefined;
    await simulation.pass(6_000);
    primary.host.hasPower = false;
    await simulation.pass(10_000);
    third.host.isCutOff = false;
    await refusesToLoseCommits(simulation, primary);
    await simulation.run('fail-over-cluster', { primaryIsOff: true, allowDataLoss: true });
    assert.equal(primaryOf(simulation.cluster())?.name, second.name);
  },
  'keeps-commits-of-lost-successor': async (simulation, _, second, third) => {
    [third.host.hasPower, third.host.isCutOff] = [false, false];
    simulation.store.listeners.add(({ type }) => void (type === 'NodePromoted' && (second.host.hasPower = false)));
    await simulation.api.request('promote-node', { node: second.name }, SHOP);
    await simulation.until(() => !second.host.hasPower);
    await simulation.pass(10_000);
    third.host.boot();
    await refusesToLoseCommits(simulation, second);
  },
  'admits-returned-replica': async (simulation, _, second, third) => {
    third.host.isCutOff = false;
    await writesThroughout(simulation, 10_000);
    second.host.hasPower = false;
    await writesThroughout(simulation, 60_000);
  },
  'admits-before-reboot': async (simulation, _, second, third) => {
    third.host.isCutOff = false;
    await Promise.all([simulation.run('reboot-node', { node: second.name }), writesThroughout(simulation, 30_000)]);
  },
};

const afterExclusion =
  (story: Story): Story =>
  (simulation, ...servers) =>
    exclude(simulation, servers[2]).then(() => story(simulation, ...servers));

export const LOST_REPLICAS: Readonly<Record<string, readonly [cluster: Fields, story: Story]>> = {
  ...Object.fromEntries(Object.entries(QUORUM).map(([name, story]) => [`quorum-${name}`, [sync, afterExclusion(story)]])),
  'grantors-lost-without-worker': [
    sync,
    (simulation, _, ...replicas) => {
      simulation.temporal.pollers[0]!.process.pausedUntil = Infinity;
      return losesEachReplica(simulation, replicas, 2);
    },
  ],
  'grantors-lost-in-maintenance': [
    sync,
    async (simulation, _, ...replicas) => {
      const clusterId = simulation.cluster().id;
      const data = { clusterId, subjectId: clusterId, until: new Date(Date.now() + 3_600_000).toISOString() };
      const meta = { actor: 'token:admin', correlationId: 'maintenance' };
      await simulation.store.append(clusterStream(clusterId), 'any', [{ id: randomUUID(), type: 'MaintenanceBegan', schemaVersion: 1, meta, data }]);
      await losesEachReplica(simulation, replicas, 1);
    },
  ],
  'grantors-lost-among-four-nodes': [{ ...sync, nodes: 4 }, (simulation, _, ...replicas) => losesEachReplica(simulation, replicas, 2)],
  'grantors-lost-together': [
    async,
    async (simulation, _, ...replicas) => {
      for (const { host } of replicas) host.hasPower = false;
      await simulation.pass(10_000);
      await writesThroughout(simulation, 5_000);
    },
  ],
  'grantors-lose-primary': [sync, failsOver],
  'grantor-lost-before-primary': [
    async,
    async (simulation, primary, second, third) => {
      second.host.hasPower = false;
      await writesThroughout(simulation, 10_000);
      await failsOver(simulation, primary, second, third);
    },
  ],
  'grantor-lost-with-primary': [
    async,
    async (simulation, primary, _, third) => {
      for (const { host } of [primary, third]) host.hasPower = false;
      await simulation.pass(60_000);
      assert.equal(primaryOf(simulation.cluster())?.name, primary.name);
      third.host.boot();
      await simulation.until(() => simulation.client.write(simulation.cluster()), 30_000);
    },
  ],
  'grantor-lost-in-long-operation': [
    async,
    async (simulation, _, second, third) => {
      let isCopied = false;
      simulation.ports.interceptors.add(async ({ name, signal }, proceed) => {
        if (name === 'server.cloneFrom') await simulation.world.until(() => isCopied, Infinity, signal);
        return proceed();
      });
      const id = await simulation.api.request('add-node', {}, SHOP);
      await simulation.pass(30_000);
      third.host.hasPower = false;
      await writesThroughout(simulation, 60_000);
      assert.equal(simulation.cluster().busyWith?.operationId, id);
      third.host.boot();
      // Until the watcher has seen it again, the new node would rightly take its place.
      await writesThroughout(simulation, 5_000);
      isCopied = true;
      await writesThroughout(simulation, 60_000);
      assert.deepEqual(grantors(simulation), [second.name, third.name]);
    },
  ],
};
