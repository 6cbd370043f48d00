// Each case breaks the world or the control plane on purpose, to show that an invariant notices.
import { LOGINS, primaryOf, replicasOf, secretReference } from '@holdfast/domain';
import { playCase, type Played } from './case.js';
import { requireNoLostWrite } from './checks/at-rest.js';
import { plantedInEngines } from './engines/planted.js';
import { Faults } from './faults.js';
import { Operator } from './operator.js';
import { loginsOn } from './replicated/common.js';
import { positionOf } from './replicated/replication.js';
import { addStandby, cut, SOURCES, WEST } from './scenes/standbys.js';
import { SHOP, type Simulation } from './simulation.js';
import { TRUNCATED } from './world/data.js';
import type { Server } from './world/server.js';

const primary = (simulation: Simulation): Server => simulation.server(primaryOf(simulation.cluster())!);

/** Lets a method of a port report success without doing anything. */
const skip = ({ ports }: Simulation, method: string): void =>
  void ports.interceptors.add(({ name }, proceed) => (name === method ? Promise.resolve() : proceed()));

const cutOffPrimary = async (simulation: Simulation): Promise<void> => {
  const { host } = primary(simulation);
  Object.assign(host, { isCutOff: true, struckAt: Date.now() });
  await simulation.pass(30_000);
  host.isCutOff = false;
};

const dropRows = ({ world }: Simulation): void => {
  const change = { id: world.nextId(), key: TRUNCATED };
  for (const { server } of world.hosts.values()) server?.commit(change);
};

const PLANTS: Readonly<Record<string, (simulation: Simulation) => unknown>> = {
  nothing: cutOffPrimary,
  'lease-not-enforced': (simulation) => {
    primary(simulation).host.lease = undefined;
    return cutOffPrimary(simulation);
  },
  'commits-not-confirmed': (simulation) => {
    primary(simulation).sync = { required: 0, among: [] };
    simulation.client.write(simulation.cluster());
    return cutOffPrimary(simulation);
  },
  'replicated-rows-dropped': async (simulation) => {
    await simulation.run('set-replication', { to: 'async' });
    simulation.client.forget(simulation.cluster().id, () => true);
    await simulation.pass(3_000);
    primary(simulation).host.struckAt = Date.now();
    primary(simulation).commit({ id: simulation.world.nextId(), key: TRUNCATED });
  },
  'rows-dropped-while-stopped': (simulation) => simulation.run('stop-cluster').then(() => dropRows(simulation)),
  'machine-kept': (simulation) => {
    simulation.wiring.drivers.providers['docker']!.quarantine = async () => undefined;
    skip(simulation, 'provider.destroy');
    return simulation.run('remove-node', { node: replicasOf(simulation.cluster())[0]!.name });
  },
  'secret-kept': async (simulation) => {
    await simulation.run('delete-cluster', { noBackup: true });
    await simulation.secrets.ensure(secretReference(simulation.cluster().id, 'superuser'));
  },
  'journal-hangs': (simulation) => {
    simulation.ports.interceptors.add(() => new Promise(() => undefined));
    return simulation.api.request('renew-certificates', {}, SHOP);
  },
  'routing-ignored': (simulation) => {
    skip(simulation, 'endpoint.route');
    return simulation.run('add-node');
  },
  'password-not-revoked': async (simulation) => {
    await simulation.run('rotate-credentials');
    await simulation.run('retire-credentials');
    const [server, { user }] = [primary(simulation), LOGINS.application];
    server.logins.set(user, [{ user, password: 'revoked' }, loginsOn(server, user)![0]]);
  },
  'primary-read-only': (simulation) => primary(simulation).closedBy.add('a test'),
};

const OF_SITES: typeof PLANTS = {
  'standby-promoted': async (simulation) => {
    await addStandby(simulation);
    simulation.server(primaryOf(simulation.cluster(WEST))!).role = 'primary';
  },
  'site-not-fenced': async (simulation) => {
    await addStandby(simulation);
    simulation.ports.interceptors.add(({ name }, proceed) => (name === 'server.fence' ? Promise.resolve(positionOf(primary(simulation))) : proceed()));
    await simulation.run('switch-site', {}, WEST);
  },
  'standby-not-caught-up': async (simulation) => {
    await addStandby(simulation);
    skip(simulation, 'server.waitForPosition');
    simulation.store.listeners.add(({ type }) => {
      if (type !== 'SiteHeld') return;
      for (const { data } of simulation.world.serversOf(simulation.cluster(WEST).id)) data!.catchUpWith = () => undefined;
      simulation.client.write(simulation.cluster());
    });
    await simulation.run('switch-site', {}, WEST);
    requireNoLostWrite(simulation);
  },
  'loss-understated': async (simulation) => {
    await addStandby(simulation);
    cut(simulation, SHOP, 'site');
    await simulation.pass(10_000);
    for (const { data } of simulation.world.serversOf(simulation.cluster(WEST).id)) data!.log.splice(-20);
    await simulation.run('switch-site', { force: true }, WEST);
    requireNoLostWrite(simulation);
  },
};

export async function* planted(): AsyncGenerator<Played> {
  for (const [name, plant] of Object.entries({ ...PLANTS, ...OF_SITES })) {
    yield await playCase(name, name, async (simulation) => {
      await simulation.deploy(name in OF_SITES ? SOURCES.sync : { replication: 'sync' });
      await simulation.pass(3_000);
      await plant(simulation);
      const ending = await new Operator(simulation, new Faults(simulation, simulation.random)).settle();
      requireNoLostWrite(simulation);
      return ending;
    });
  }
  yield* plantedInEngines();
}
