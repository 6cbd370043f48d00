import { guardDeletedClusters, type ActivityPorts } from '@holdfast/activities';
import type { ModeDriver } from '@holdfast/domain';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { commonParts } from '../replicated/common.js';
import { internalPasswords } from '../replicated/internal-passwords.js';
import { LAG_GAUGE, standbyDriver } from '../replicated/standby.js';
import { writeProber } from '../replicated/write-prober.js';
import type { Simulation } from '../simulation.js';
import { simulatedEndpoint, simulatedPool } from '../world/endpoint.js';
import { simulatedProvider } from '../world/provider.js';
import { SIGNATURE } from './api.js';
import { PLAIN_ACME, PLAIN_ISSUER } from './secrets.js';

const PROVIDERS = ['local', 'docker', 'ssh'];

/** Connects the activities and the watcher to the simulated world. */
export const wire = (simulation: Simulation): ActivityPorts => {
  const { ports, world, engines } = simulation;
  const { defaultFolder, readings, repositories } = engines.ports.backups;
  const drivers = Object.entries(ENGINE_DRIVERS).map(([engine, real]) => [engine, real.flatMap((driver) => modelOf(simulation, engine, driver))] as const);
  const store = ports.wrap('store', simulation.store);
  return {
    migrations: ports.wrap('readings', engines.ports.migrations),
    backups: {
      defaultFolder,
      readings: ports.wrap('readings', readings),
      repositories: { generateKey: () => repositories.generateKey(), open: (access) => ports.wrap('repository', repositories.open(access)) },
    },
    store,
    secrets: guardDeletedClusters(ports.wrap('secrets', simulation.secrets), store),
    watches: ports.wrap('readings', simulation.readings),
    certificates: PLAIN_ISSUER,
    clock: { now: () => new Date() },
    signatures: { isSigned: ({ signature }) => signature === SIGNATURE },
    whyNotSource: async () => undefined,
    drivers: {
      engines: Object.fromEntries(drivers),
      providers: Object.fromEntries(PROVIDERS.map((name) => [name, ports.wrap('provider', simulatedProvider(world, name))])),
      endpoint: ports.wrap('endpoint', simulatedEndpoint(world)),
      pool: ports.wrap('pool', simulatedPool(world)),
      acme: ports.wrap('acme', PLAIN_ACME),
    },
  };
};

/** Has no part that the real driver lacks. */
const modelOf = ({ ports, world, engines, topologies, clusters }: Simulation, engine: string, real: ModeDriver): ModeDriver[] => {
  const { topology, passwords } = real;
  const server = topologies[topology]?.driver(engine);
  if (server === undefined) return [];
  const own = {
    internalPasswords: internalPasswords(world, real.internalPasswords?.accept !== undefined),
    standby: standbyDriver(world),
    writeProber: writeProber(world),
  };
  const parts = Object.entries({ ...commonParts(world, passwords?.areReplicated ?? false), ...own, ...engines.parts(engine, topology), server })
    .filter(([name, part]) => part !== undefined && Reflect.get(real, name) !== undefined)
    .map(([name, part]) => [name, ports.wrap(name, part)]);
  // Only a standby's lag is modelled.
  const lag = (): unknown => ([...clusters.values()].some(({ standby }) => standby !== undefined) ? LAG_GAUGE : undefined);
  return [Object.defineProperty({ topology, ...Object.fromEntries(parts) } as ModeDriver, 'lag', { get: lag })];
};
