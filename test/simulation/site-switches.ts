// Stories of switches that compete, or that lose a site half-way. The invariants of checks/sites.ts hold throughout.
import assert from 'node:assert/strict';
import { sourceVersionOf } from '@holdfast/activities';
import { authorityReference, primaryOf, replicasOf, storedPasswordReference } from '@holdfast/domain';
import { requireNoLostWrite } from './checks/at-rest.js';
import { orRefusal } from './control-plane/api.js';
import { addRepository, backupProven } from './engines/scenes/building.js';
import { Faults } from './faults.js';
import { OUTSIDE } from './kernel/scheduler.js';
import { Operator } from './operator.js';
import type { Fields } from './scenes/scene.js';
import { addStandby, cut, SOURCES, WEST } from './scenes/standbys.js';
import { SHOP, type Simulation } from './simulation.js';

export type Story = (simulation: Simulation) => Promise<unknown>;

const EAST = 'east';
export const FORCE = { force: true };

/** Returns the name of the site that has the writes once all is at rest. */
export const settle = async (simulation: Simulation): Promise<string | undefined> => {
  await new Operator(simulation, new Faults(simulation, simulation.random)).settle();
  requireNoLostWrite(simulation);
  return [...simulation.clusters.values()].find(({ standby }) => standby === undefined)?.name;
};

export const serves = (simulation: Simulation, name: string): boolean => simulation.client.write(simulation.cluster(name));

/** Requests a switch, and returns its id once it has made this call and `act` has run. @param call a name, or `step/name` */
export const switchUntil = async (simulation: Simulation, call: string, act: () => void, fields: Fields = {}): Promise<string> => {
  const { ports } = simulation;
  ports.interceptors.add(({ name, step }, proceed) => {
    if (![name, `${step.step}/${name}`].includes(call)) return proceed();
    ports.interceptors.clear();
    OUTSIDE.run(act);
    return proceed();
  });
  const id = await simulation.api.request('switch-site', fields, WEST);
  await simulation.until(() => ports.interceptors.size === 0);
  return id;
};

const twoTakeOver =
  (fields: Fields): Story =>
  async (simulation) => {
    for (const name of [WEST, EAST]) await addStandby(simulation, { name });
    if (fields === FORCE) {
      setTimeout(cut(simulation, SHOP, 'site'), 60_000);
      await simulation.pass(10_000);
    }
    const ids = await Promise.all([WEST, EAST].map((name) => simulation.api.request('switch-site', fields, name)));
    const writer = await settle(simulation);
    assert.deepEqual(
      ids.map((id) => simulation.outcomeOf(id)),
      [WEST, EAST].map((name) => (name === writer ? 'succeeded' : 'failed')),
    );
    assert.notEqual(writer, SHOP);
  };

const cutAt =
  (call: string, name: string, what: Parameters<typeof cut>[2], writer: string): Story =>
  async (simulation) => {
    await addStandby(simulation);
    await switchUntil(simulation, call, () => void setTimeout(cut(simulation, name, what), 120_000));
    // A site that Holdfast reaches must not wait for the other.
    if (what === 'link' || name !== writer) await simulation.until(() => serves(simulation, writer), 30_000);
    await simulation.pass(120_000);
    assert.equal(await settle(simulation), writer);
  };

const forcedBackAt =
  (call: string): Story =>
  async (simulation) => {
    await addStandby(simulation);
    await switchUntil(simulation, call, () => void setTimeout(cut(simulation, WEST, 'site'), 120_000));
    await simulation.pass(20_000);
    await simulation.until(() => simulation.cluster().busyWith === undefined, 30_000);
    const acknowledged = simulation.client.acknowledged(simulation.cluster().id);
    await simulation.run('switch-site', FORCE, SHOP);
    assert.ok(serves(simulation, SHOP));
    simulation.client.expect(simulation.cluster().id, acknowledged);
    await simulation.pass(120_000);
    assert.equal(await settle(simulation), SHOP);
  };

/** The seed chooses the call. Whichever site has the writes in the end, the outcome says so. */
const cutIn =
  (step: string, name: string, what: Parameters<typeof cut>[2]): Story =>
  async (simulation) => {
    await addStandby(simulation);
    const { ports, random } = simulation;
    let hasBegun = false;
    ports.interceptors.add((call, proceed) => {
      hasBegun ||= call.step.step === step;
      if (!hasBegun || (call.step.step === step && !random.chance(0.15))) return proceed();
      ports.interceptors.clear();
      OUTSIDE.run(() => setTimeout(cut(simulation, name, what), 120_000));
      return proceed();
    });
    const id = await simulation.api.request('switch-site', {}, WEST);
    await simulation.until(() => ports.interceptors.size === 0);
    if (what === 'link') await simulation.until(() => serves(simulation, SHOP) || serves(simulation, WEST), 30_000);
    await simulation.pass(120_000);
    assert.equal(await settle(simulation), simulation.outcomeOf(id) === 'succeeded' ? WEST : SHOP, simulation.explain(id));
  };

const refusals: Story = async (simulation) => {
  const codeOf = async (kind: string, fields: Fields, name = SHOP): Promise<string> => {
    const answer = await orRefusal(simulation.api.request(kind, fields, name));
    return typeof answer === 'string' ? 'accepted' : answer.code;
  };
  await addRepository(simulation, true);
  await backupProven(simulation);
  assert.equal(await codeOf('create-standby', { name: SHOP }), 'standby-of-itself');
  assert.equal(await codeOf('create-standby', { name: WEST, version: '18' }), 'standby-of-another-version');
  await addStandby(simulation);
  assert.equal(await codeOf('create-standby', { name: EAST }, WEST), 'cluster-is-standby');
  assert.equal(await codeOf('switch-site', FORCE, WEST), 'source-serves');
  assert.equal(await codeOf('switch-site', FORCE), 'not-a-standby');
  for (const [kind, fields] of Object.entries({ 'upgrade-cluster': { version: '18' }, 'restore-in-place': {}, 'delete-cluster': {} })) {
    assert.equal(await codeOf(kind, fields), 'has-standby', kind);
  }
  assert.equal(await settle(simulation), SHOP);
  await simulation.run('switch-site', {}, WEST);
  assert.equal(await codeOf('delete-cluster', { noBackup: true }, WEST), 'has-standby');
  assert.equal(await settle(simulation), WEST);
  await simulation.run('delete-cluster', { noBackup: true });
  await simulation.run('upgrade-cluster', { version: '18' }, WEST);
};

const configure = (simulation: Simulation, megabytes: number): Promise<unknown> => simulation.run('configure-cluster', { set: { work_mem: `${megabytes}MB` } });
const hasFollowed = (simulation: Simulation): boolean => simulation.cluster(WEST).standby?.followed === sourceVersionOf(simulation.cluster());

/** The switch has the standby's lock by then, so no repair can follow the change. Returns the switch's id. */
const switchWithChange = (simulation: Simulation, call: string, change: () => Promise<unknown>): Promise<string> => {
  const { ports } = simulation;
  const interceptor: Parameters<typeof ports.interceptors.add>[0] = async ({ name, step }, proceed) => {
    if (name !== call || step.step !== 'preflight') return proceed();
    ports.interceptors.delete(interceptor);
    await OUTSIDE.run(change);
    return proceed();
  };
  ports.interceptors.add(interceptor);
  return simulation.api.request('switch-site', {}, WEST);
};

const parameterChangesAt =
  (call: string, writer: string): Story =>
  async (simulation) => {
    await addStandby(simulation);
    const id = await switchWithChange(simulation, call, () => configure(simulation, 9));
    assert.equal(await settle(simulation), writer, simulation.explain(id));
    for (const name of [SHOP, WEST]) assert.deepEqual(simulation.cluster(name).parameters, { work_mem: '9MB' });
  };

/** The last of the operations replaces the secret. The switch must not bring the former one back. */
const secretChanges =
  (operations: readonly string[], referenceIn: (clusterId: string) => string): Story =>
  async (simulation) => {
    const secretOf = (name: string): Promise<string> => simulation.secrets.get(referenceIn(simulation.cluster(name).id));
    await addStandby(simulation);
    const secrets = [await secretOf(SHOP)];
    const id = await switchWithChange(simulation, 'server.health', async () => {
      for (const operation of operations) await simulation.run(operation);
      secrets.push(await secretOf(SHOP));
    });
    assert.equal(await settle(simulation), WEST, simulation.explain(id));
    assert.notEqual(secrets[1], secrets[0]);
    for (const name of [SHOP, WEST]) assert.equal(await secretOf(name), secrets[1], name);
  };

/** A copy may take days, and the preflight has minutes. */
const copyIsLeftToRepair: Story = async (simulation) => {
  await addStandby(simulation);
  const copiedIn: string[] = [];
  simulation.ports.interceptors.add(({ name, step }, proceed) => {
    if (name === 'server.rejoinAsReplica') copiedIn.push(step.step);
    return proceed();
  });
  const id = await switchWithChange(simulation, 'server.health', async () => {
    await configure(simulation, 9);
    simulation.server(replicasOf(simulation.cluster(WEST))[0]!).host.files.set('condemned', '');
  });
  assert.equal(await settle(simulation), SHOP, simulation.explain(id));
  assert.match(simulation.explain(id), /must be repaired first/);
  assert.ok(copiedIn.length > 0 && !copiedIn.includes('preflight'), `It was copied in [${copiedIn.join()}].`);
  await simulation.run('switch-site', {}, WEST);
  assert.equal(await settle(simulation), WEST);
};

/** No repair finds the standby up to date, and yet none has failed. */
const followsEachChange: Story = async (simulation) => {
  await addStandby(simulation);
  const { ports } = simulation;
  let left = 6;
  ports.interceptors.add(async ({ name, step }, proceed) => {
    if (step.step === 'open-endpoint' && name === 'endpoint.route' && left > 0) await OUTSIDE.run(() => configure(simulation, left--));
    return proceed();
  });
  await configure(simulation, 9);
  for (const count of [5, 4, 3, 2, 1, 0]) await simulation.until(() => left <= count, 8_000);
  await simulation.until(() => hasFollowed(simulation), 8_000);
};

/** What a node lacks in order to connect may be that very change, such as a new CA. */
const changeWhileConnecting: Story = async (simulation) => {
  await addStandby(simulation);
  const mend = cut(simulation, WEST, 'link');
  await simulation.until(() => simulation.cluster(WEST).busyWith !== undefined, 30_000);
  const { operationId } = simulation.cluster(WEST).busyWith!;
  await simulation.pass(2_000);
  await configure(simulation, 9);
  await simulation.until(() => simulation.cluster(WEST).busyWith?.operationId !== operationId, 10_000);
  mend();
  assert.equal(await settle(simulation), SHOP);
  assert.ok(hasFollowed(simulation));
};

const { sync, async } = SOURCES;

const STEPS = ['preflight', 'fence-source', 'take-over', 'promote', 'move-name', 'publish', 'adopt-logins'];
const CUTS = { link: [WEST, 'link'], standby: [WEST, 'site'], source: [SHOP, 'site'] } as const;
const CUTS_IN_STEPS = STEPS.flatMap((step, at) =>
  Object.entries(CUTS).map(([title, [name, what]]) => [`site-${title}-cut-in-${step}`, [at % 2 === 0 ? sync : async, cutIn(step, name, what)]] as const),
);

export const SITE_SWITCHES: Readonly<Record<string, readonly [cluster: Fields, story: Story]>> = {
  ...Object.fromEntries(CUTS_IN_STEPS),
  'site-refusals': [{ ...sync, version: '17' }, refusals],
  'site-follows-failover': [
    sync,
    async (simulation) => {
      await addStandby(simulation);
      const former = simulation.server(primaryOf(simulation.cluster())!);
      Object.assign(former.host, { hasPower: false, struckAt: Date.now() });
      const upstreams = (): unknown[] => simulation.cluster(WEST).nodes.map((node) => simulation.server(node).upstream);
      await simulation.until(() => !upstreams().includes(former), 60_000);
      await simulation.until(() => simulation.open.size === 0, 120_000);
      await simulation.run('switch-site', {}, WEST);
      former.host.boot();
      assert.equal(await settle(simulation), WEST);
    },
  ],
  'site-switch-after-change': [sync, parameterChangesAt('server.health', WEST)],
  'site-switch-after-new-passwords': [sync, secretChanges(['rotate-passwords'], (id) => storedPasswordReference(id, 'superuser'))],
  'site-switch-after-new-ca': [sync, secretChanges(['rotate-ca', 'retire-ca'], authorityReference)],
  'site-switch-leaves-copy-to-repair': [sync, copyIsLeftToRepair],
  'site-change-before-hold': [sync, parameterChangesAt('server.prepareSwitchover', SHOP)],
  'site-follows-each-change': [sync, followsEachChange],
  'site-change-while-connecting': [sync, changeWhileConnecting],
  'site-two-standbys-switch': [sync, twoTakeOver({})],
  'site-two-standbys-force': [async, twoTakeOver(FORCE)],
  'site-both-told-to-take-over': [
    sync,
    async (simulation) => {
      await addStandby(simulation);
      const { api } = simulation;
      setTimeout(cut(simulation, WEST, 'link'), 60_000);
      await simulation.pass(10_000);
      const id = await api.request('switch-site', FORCE, WEST);
      // The source refuses until it has become a standby, and then takes the writes back at once.
      while (typeof (await orRefusal(api.request('switch-site', FORCE, SHOP))) !== 'string') await simulation.pass(5);
      await simulation.pass(60_000);
      assert.equal(await settle(simulation), SHOP, simulation.explain(id));
    },
  ],
  'site-link-cut-at-fence': [sync, cutAt('server.fence', WEST, 'link', SHOP)],
  'site-standby-cut-at-fence': [sync, cutAt('server.fence', WEST, 'site', SHOP)],
  'site-source-cut-at-fence': [sync, cutAt('server.fence', SHOP, 'site', SHOP)],
  'site-source-cut-after-fence': [async, cutAt('server.waitForPosition', SHOP, 'site', WEST)],
  'site-link-cut-at-promotion': [sync, cutAt('server.promote', WEST, 'link', WEST)],
  'site-standby-cut-at-promotion': [async, cutAt('server.promote', WEST, 'site', WEST)],
  'site-forced-back-before-promotion': [sync, forcedBackAt('server.promote')],
  'site-forced-back-before-routing': [async, forcedBackAt('promote/endpoint.route')],
  'site-worker-dies-in-pause': [
    sync,
    async (simulation) => {
      await addStandby(simulation);
      await switchUntil(simulation, 'server.waitForPosition', () => void (simulation.temporal.pollers[0]!.process.pausedUntil = Infinity));
      simulation.addWorker();
      await simulation.until(() => serves(simulation, SHOP) || serves(simulation, WEST), 15_000);
      await settle(simulation);
    },
  ],
  'site-temporal-stalls-in-pause': [
    sync,
    async (simulation) => {
      await addStandby(simulation);
      await switchUntil(simulation, 'server.fence', () => void (simulation.temporal.isStalled = true));
      await simulation.pass(1_000);
      await simulation.until(() => serves(simulation, SHOP) || serves(simulation, WEST), 20_000);
      simulation.temporal.isStalled = false;
      await settle(simulation);
    },
  ],
  'site-is-fenced-on-return': [
    // The model destroys an endpoint's machine that is replaced, even out of reach.
    { ...async, endpoint: 'nodes' },
    async (simulation) => {
      await addStandby(simulation);
      const former = simulation.server(primaryOf(simulation.cluster())!);
      const bringBack = cut(simulation, SHOP, 'site');
      await simulation.pass(10_000);
      await simulation.run('switch-site', FORCE, WEST);
      await simulation.pass(600_000);
      assert.ok(serves(simulation, SHOP) && serves(simulation, WEST));
      bringBack();
      await simulation.until(() => !former.takesWrites, 10_000);
      assert.equal(await settle(simulation), WEST);
      assert.ok(
        simulation.cluster().nodes.some(({ id, kept }) => id === former.host.id && kept !== undefined),
        'Its lost writes were not preserved.',
      );
    },
  ],
  'site-source-lost-after-failover': [
    async,
    async (simulation) => {
      await addStandby(simulation);
      // The standby has rows that the source's own replicas lack, and then follows a successor without them.
      for (const { id, role } of simulation.cluster().nodes) simulation.server({ id }).host.isCutOff = role === 'replica';
      await simulation.pass(1_000);
      const primary = simulation.server(primaryOf(simulation.cluster())!);
      primary.hasCrashed = true;
      for (const host of simulation.world.hostsOf(simulation.cluster().id)) Object.assign(host, { isCutOff: false, struckAt: Date.now() });
      await simulation.until(() => serves(simulation, SHOP), 60_000);
      await simulation.pass(2_000);
      setTimeout(cut(simulation, SHOP, 'power'), 60_000);
      await simulation.pass(10_000);
      await simulation.until(() => simulation.cluster(WEST).busyWith === undefined, 30_000);
      await simulation.run('switch-site', FORCE, WEST);
      await simulation.pass(60_000);
      assert.equal(await settle(simulation), WEST);
    },
  ],
};
