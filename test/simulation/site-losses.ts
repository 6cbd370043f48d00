// Stories of nodes that are lost, or return late, around a switch of sites.
import assert from 'node:assert/strict';
import { primaryOf, replicasOf } from '@holdfast/domain';
import { Context } from '@temporalio/activity';
import type { Fields } from './scenes/scene.js';
import { addStandby, cut, SOURCES, WEST } from './scenes/standbys.js';
import { SHOP, type Simulation } from './simulation.js';
import { FORCE, serves, settle, switchUntil, type Story } from './site-switches.js';
import { Data } from './world/data.js';
import type { Server } from './world/server.js';

const LATE = 'late';
const { sync, async } = SOURCES;

const primaryAt = (simulation: Simulation, name: string): Server => simulation.server(primaryOf(simulation.cluster(name))!);

const runWhenFree = async (simulation: Simulation, kind: string, fields: Fields, name: string): Promise<unknown> => {
  await simulation.until(() => simulation.cluster(name).busyWith === undefined, 120_000);
  return simulation.run(kind, fields, name);
};

/** Forces a switch away from shop, of which all but the former primary then returns. */
const loseFormerPrimary = async (simulation: Simulation, what: 'power' | 'site'): Promise<Server> => {
  await addStandby(simulation);
  const former = primaryAt(simulation, SHOP);
  cut(simulation, SHOP, what);
  await simulation.pass(10_000);
  await simulation.run('switch-site', FORCE, WEST);
  await simulation.pass(5_000);
  for (const host of simulation.world.hostsOf(simulation.cluster().id).filter((each) => each !== former.host)) {
    if (what === 'power') host.boot();
    else Object.assign(host, { isApart: false, isCutOff: false });
  }
  return former;
};

/** Returns once a repair has begun a copy that takes ten minutes. */
const slowCopy = async (simulation: Simulation): Promise<void> => {
  const { interceptors } = simulation.ports;
  interceptors.add(async ({ name }, proceed) => {
    if (name !== 'server.rejoinAsReplica') return proceed();
    interceptors.clear();
    await simulation.world.spend(600_000, Context.current().cancellationSignal);
    return proceed();
  });
  await simulation.until(() => interceptors.size === 0, 120_000);
};

const stopAndSwitch = async (simulation: Simulation): Promise<void> => {
  await addStandby(simulation);
  await addStandby(simulation, { name: LATE, nodes: 1, delayMs: 60_000 });
  await simulation.run('configure-standby', { stopAt: new Date(Date.now() - 1_000).toISOString() }, LATE);
  await simulation.run('switch-site', {}, WEST);
};

const loseSuccessor =
  (fields: Fields, returns: boolean): Story =>
  async (simulation) => {
    await addStandby(simulation);
    if (fields === FORCE) {
      setTimeout(cut(simulation, SHOP, 'power'), 300_000);
      await simulation.pass(10_000);
    }
    const { host } = primaryAt(simulation, WEST);
    const id = await switchUntil(simulation, 'server.promote', () => void Object.assign(host, { hasPower: false, struckAt: Date.now() }), fields);
    await simulation.pass(120_000);
    if (returns) host.boot();
    else await simulation.run('fail-over-cluster', { primaryIsOff: true, allowDataLoss: true }, WEST);
    await simulation.until(() => serves(simulation, WEST) && !simulation.open.has(id), 300_000);
    assert.equal(simulation.outcomeOf(id), returns ? 'succeeded' : 'failed');
    if (!returns) host.boot();
    await simulation.pass(300_000);
    assert.equal(await settle(simulation), WEST);
  };

export const SITE_LOSSES: Readonly<Record<string, readonly [cluster: Fields, story: Story]>> = {
  'site-passes-over-stale-former-primary': [
    async,
    async (simulation) => {
      const former = await loseFormerPrimary(simulation, 'power');
      await simulation.pass(120_000);
      setTimeout(cut(simulation, WEST, 'power'), 120_000);
      former.host.boot();
      await simulation.pass(30_000);
      await simulation.run('switch-site', FORCE, SHOP);
      assert.notEqual(primaryAt(simulation, SHOP), former);
      await simulation.pass(120_000);
      assert.equal(await settle(simulation), SHOP);
    },
  ],
  'site-former-primary-takes-back': [
    async,
    async (simulation) => {
      await addStandby(simulation);
      const bringBack = cut(simulation, SHOP, 'power');
      await simulation.pass(10_000);
      await simulation.run('switch-site', FORCE, WEST);
      setTimeout(cut(simulation, WEST, 'power'), 180_000);
      bringBack();
      await simulation.pass(60_000);
      await simulation.run('switch-site', FORCE, SHOP);
      assert.ok(serves(simulation, SHOP));
      await simulation.pass(180_000);
      assert.equal(await settle(simulation), SHOP);
    },
  ],
  'site-former-primary-is-removed': [
    async,
    async (simulation) => {
      const former = await loseFormerPrimary(simulation, 'power');
      await simulation.pass(60_000);
      await runWhenFree(simulation, 'remove-node', { node: former.name, lost: true }, SHOP);
      await simulation.pass(30_000);
      assert.deepEqual(simulation.cluster(WEST).standbys?.[0]?.nodeNames.includes(former.name), false);
      await runWhenFree(simulation, 'switch-site', {}, SHOP);
      assert.ok(serves(simulation, SHOP));
    },
  ],
  'site-former-primary-returns-during-copy': [
    async,
    async (simulation) => {
      const former = await loseFormerPrimary(simulation, 'site');
      await slowCopy(simulation);
      Object.assign(former.host, { isApart: false, isCutOff: false });
      await simulation.until(() => !former.takesWrites, 20_000);
      await simulation.pass(600_000);
      assert.equal(await settle(simulation), WEST);
    },
  ],
  'site-forced-switch-ends-repair': [
    async,
    async (simulation) => {
      await addStandby(simulation);
      const second = simulation.server(simulation.cluster(WEST).nodes[1]!);
      simulation.ports.interceptors.add(({ name }, proceed) =>
        name === 'standby.follow' && second.upstream === undefined ? Promise.resolve('diverged') : proceed(),
      );
      second.upstream = undefined;
      await slowCopy(simulation);
      setTimeout(cut(simulation, SHOP, 'power'), 60_000);
      await simulation.pass(10_000);
      await simulation.run('switch-site', FORCE, WEST);
      assert.ok(serves(simulation, WEST));
    },
  ],
  'site-successor-is-lost': [sync, loseSuccessor({}, false)],
  'site-successor-is-lost-when-forced': [async, loseSuccessor(FORCE, false)],
  'site-successor-returns-late': [async, loseSuccessor({}, true)],
  'site-stopped-standby-is-detached': [
    async,
    async (simulation) => {
      await stopAndSwitch(simulation);
      await simulation.run('detach-standby', {}, LATE);
      assert.deepEqual(
        simulation.cluster(WEST).standbys?.map(({ name }) => name),
        [SHOP],
      );
    },
  ],
  'site-stopped-standby-takes-over': [
    async,
    async (simulation) => {
      await stopAndSwitch(simulation);
      await simulation.pass(30_000);
      await simulation.run('switch-site', FORCE, LATE);
      await simulation.pass(60_000);
      assert.equal(await settle(simulation), LATE);
    },
  ],
  'site-states-loss-of-dropped-log': [
    async,
    async (simulation) => {
      await addStandby(simulation, { nodes: 1, delayMs: 60_000 });
      const server = primaryAt(simulation, WEST);
      const applied = server.data!.log.length;
      await simulation.pass(20_000);
      setTimeout(cut(simulation, SHOP, 'power'), 60_000);
      await simulation.pass(5_000);
      // As MySQL does with its relay log at a restart.
      server.data = new Data(server.data!.log.slice(0, applied));
      await simulation.pass(5_000);
      await simulation.run('switch-site', FORCE, WEST);
      await simulation.pass(60_000);
      assert.equal(await settle(simulation), WEST);
    },
  ],
  'site-standby-admits-its-source': [
    async,
    async (simulation) => {
      const admits = (name: string, { host }: Server): boolean => primaryAt(simulation, name).host.firewall!.allowed.includes(host.address);
      await simulation.run('restrict-access', { allow: ['192.0.2.0/24'] });
      await addStandby(simulation);
      // The source gets another primary while the standby is busy, and so cannot be repaired.
      const [{ interceptors }, former] = [simulation.ports, primaryAt(simulation, SHOP)];
      interceptors.add(async ({ name }, proceed) => {
        if (name !== 'server.install') return proceed();
        interceptors.clear();
        await simulation.world.until(() => primaryAt(simulation, SHOP) !== former, Infinity);
        return proceed();
      });
      const id = await simulation.api.request('add-node', {}, WEST);
      await simulation.until(() => interceptors.size === 0);
      await runWhenFree(simulation, 'promote-node', { node: replicasOf(simulation.cluster())[0]!.name }, SHOP);
      await settle(simulation);
      assert.equal(simulation.outcomeOf(id), 'succeeded');
      assert.deepEqual([admits(WEST, former), admits(WEST, primaryAt(simulation, SHOP))], [false, true]);
      await simulation.run('detach-standby', {}, WEST);
      assert.ok(!admits(WEST, primaryAt(simulation, SHOP)));
    },
  ],
  'site-delayed-standby-holds-up-rotation': [
    async,
    async (simulation) => {
      await addStandby(simulation, { delayMs: 600_000 });
      await simulation.run('rotate-passwords');
      await assert.rejects(simulation.run('rotate-passwords'), /has not applied the last rotation/);
    },
  ],
};
