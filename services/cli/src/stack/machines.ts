import { existsSync } from 'node:fs';
import type { MachineListing, MachineStanding, Provider } from '@holdfast/domain';
import { PACKAGE_RECIPES } from '@holdfast/engines/packages';
import { readConfiguration } from '@holdfast/infra/configuration';
import type { DockerProvider } from '@holdfast/infra/providers/docker';
import type { LocalProvider } from '@holdfast/infra/providers/local';
import type { StackPlaces } from './stack-places.js';

const DOCKER_SOCKET = '/var/run/docker.sock';

/**
 * Returns the providers whose machines run on this computer; remote servers are started and stopped by their owners. A provider is loaded
 * only if it can have machines: most installations have no Docker, and its client takes longer to load than `up` to run.
 */
const providersOf = async ({ configuration, tools }: StackPlaces): Promise<readonly (LocalProvider | DockerProvider)[]> => {
  const providers: (LocalProvider | DockerProvider)[] = [];
  if (existsSync(configuration.machinesDirectory)) {
    const [{ LocalProvider: Local }, { unprivilegedUser }] = await Promise.all([import('@holdfast/infra/providers/local'), import('@holdfast/infra/toolchain')]);
    const runAs = unprivilegedUser();
    const folders = { rootDirectory: configuration.machinesDirectory, toolsDirectory: tools };
    providers.push(new Local({ ...folders, recipes: PACKAGE_RECIPES, ...(runAs === undefined ? {} : { runAs }) }));
  }
  if (process.env['DOCKER_HOST'] !== undefined || existsSync(DOCKER_SOCKET)) {
    const { DockerProvider: Docker } = await import('@holdfast/infra/providers/docker');
    providers.push(new Docker({ recipes: PACKAGE_RECIPES, installation: configuration.installation }));
  }
  return providers;
};

/** Runs `work` for each available provider and sums the results. */
const everywhere = async (places: StackPlaces, work: (provider: LocalProvider | DockerProvider) => Promise<number>): Promise<number> => {
  let sum = 0;
  for (const provider of await providersOf(places)) {
    try {
      sum += await work(provider);
    } catch (problem) {
      // A socket without a daemon.
      if (!(problem instanceof Error && problem.name === 'DockerUnavailable')) throw problem;
    }
  }
  return sum;
};

/** Starts the machines, for example after a reboot. Returns their number. */
export const startMachines = (places: StackPlaces): Promise<number> =>
  everywhere(places, async (provider) => {
    await provider.startAll();
    return presentIn(await provider.list()).length;
  });

/** Stops the machines as a shutdown of the computer would: `startMachines` starts them again. Returns their number. */
export const stopMachines = (places: StackPlaces): Promise<number> =>
  everywhere(places, async (provider) => {
    await provider.stopAll();
    return presentIn(await provider.list()).length;
  });

/** Removes every machine with its data, including quarantined ones. Returns their number. */
export const destroyMachines = (places: StackPlaces): Promise<number> =>
  everywhere(places, async (provider) => {
    const machines = await provider.list();
    for (const { machineId } of machines) await provider.destroy(machineId);
    return machines.length;
  });

/** Returns the local directories that hold machine data. Docker's is included only if it has machines. */
export const machineFolders = async (places: StackPlaces): Promise<readonly string[]> => {
  const folders: string[] = [places.configuration.machinesDirectory];
  await everywhere(places, async (provider) => {
    if ('dataFolder' in provider && (await provider.list()).length > 0) folders.push(await provider.dataFolder());
    return 0;
  });
  return folders;
};

const listMachines = async (places: StackPlaces): Promise<readonly MachineListing[]> => {
  const machines: MachineListing[] = [];
  await everywhere(places, async (provider) => machines.push(...(await provider.list())));
  return machines;
};

export interface OrphanMachine extends MachineListing {
  readonly standing: MachineStanding;
}

/** Machines that no cluster has, and those in quarantine. Throws EventStoreUnavailable. */
export const findOrphanMachines = async (places: StackPlaces): Promise<{ known: number; orphans: readonly OrphanMachine[] }> => {
  const machines = [...(await listMachines(places)), ...(await listOwnHosts(places))];
  const [{ openStorage }, { readStandings }] = await Promise.all([import('@holdfast/infra/storage'), import('@holdfast/infra/providers')]);
  const storage = openStorage(readConfiguration(places.env, places.repository), { maxConnections: 1 });
  try {
    const standings = await readStandings(storage.store, machines);
    const judged = machines.map((machine) => ({ ...machine, standing: standings.get(machine.machineId) ?? 'unknown' }));
    const orphans = judged.filter(({ standing, state }) => state === 'quarantined' || standing === 'released' || standing === 'unknown');
    return { known: machines.length - orphans.length, orphans };
  } finally {
    await storage.close();
  }
};

const presentIn = (machines: readonly MachineListing[]): readonly MachineListing[] => machines.filter(({ state }) => state === 'present');

const ACTOR = { actor: 'system:cli', correlationId: 'ssh' };
/** Short timeouts, because a user is waiting. */
const LIMITS = { connectMs: 5_000, keepAliveMs: 5_000, keepAliveCountMax: 2, idleMs: 10_000 };

/** Runs `work` with the SSH provider. Needs the event store. Throws EventStoreUnavailable. */
const onOwnHosts = async <T>({ env, repository }: StackPlaces, work: (provider: Provider) => Promise<T>): Promise<T> => {
  // Reread the configuration: the event store's password may have just been created.
  const configuration = readConfiguration(env, repository);
  const [{ openStorage }, { EventStoreHostRegistry }, { SshProvider: Ssh }, { MasterKeys, PostgresSecrets }, { inEpoch }] = await Promise.all([
    import('@holdfast/infra/storage'),
    import('@holdfast/infra/hosts'),
    import('@holdfast/infra/providers/ssh'),
    import('@holdfast/infra/secrets'),
    import('@holdfast/infra/providers'),
  ]);
  const keys = await MasterKeys.load(configuration);
  const storage = openStorage(configuration, { maxConnections: 2 });
  const { store, pool } = storage;
  const secrets = new PostgresSecrets(pool, keys);
  const provider = new Ssh({ recipes: PACKAGE_RECIPES, registry: new EventStoreHostRegistry(store, secrets, ACTOR), limits: LIMITS });
  try {
    return await work(inEpoch(provider, store));
  } finally {
    await provider.close();
    await storage.close();
  }
};

/** Lists the machines on SSH hosts. If a host is down, its entry comes from the facts. */
const listOwnHosts = (places: StackPlaces): Promise<readonly MachineListing[]> => onOwnHosts(places, (provider) => provider.list());

/** The result of releasing the SSH hosts that were in use. */
export interface HostsGivenBack {
  readonly given: number;
  /** Hosts that could not be cleaned up, with the reason. */
  readonly kept: readonly { readonly address: string; readonly machineId: string; readonly reason: string }[];
}

/** Destroys the machines on all SSH hosts, including quarantined ones. This is impossible once the facts and keys are deleted. */
export const giveHostsBack = (places: StackPlaces): Promise<HostsGivenBack> =>
  onOwnHosts(places, async (provider) => {
    const machines = await provider.list();
    const kept = await Promise.all(
      machines.map(async ({ machineId, address }) => {
        try {
          await provider.destroy(machineId);
          return [];
        } catch (error) {
          return [{ address, machineId, reason: error instanceof Error ? error.message : String(error) }];
        }
      }),
    );
    return { given: machines.length - kept.flat().length, kept: kept.flat() };
  });
