import { existsSync } from 'node:fs';
import type { MachineListing, MachineStanding, Provider } from '@holdfast/domain';
import { loadOrCreateKeyFile, readConfiguration } from '@holdfast/infra/configuration';
import type { DockerProvider } from '@holdfast/infra/providers/docker';
import type { LocalProvider } from '@holdfast/infra/providers/local';
import type { StackPlaces } from './stack-places.js';

const DOCKER_SOCKET = '/var/run/docker.sock';

/**
 * The providers whose machines are of this computer. What runs on servers of others is theirs to start and stop. Each is loaded
 * only where it can have machines: most installations have no Docker, and its client takes longer to load than `up` to run.
 */
const providersOf = async ({ configuration, tools }: StackPlaces): Promise<readonly (LocalProvider | DockerProvider)[]> => {
  const providers: (LocalProvider | DockerProvider)[] = [];
  if (existsSync(configuration.machinesDirectory)) {
    const [{ LocalProvider: Local }, { unprivilegedUser }] = await Promise.all([import('@holdfast/infra/providers/local'), import('@holdfast/infra/toolchain')]);
    const runAs = unprivilegedUser();
    providers.push(new Local({ rootDirectory: configuration.machinesDirectory, toolsDirectory: tools, ...(runAs === undefined ? {} : { runAs }) }));
  }
  if (process.env['DOCKER_HOST'] !== undefined || existsSync(DOCKER_SOCKET)) {
    const { DockerProvider: Docker } = await import('@holdfast/infra/providers/docker');
    providers.push(new Docker({ installation: configuration.installation }));
  }
  return providers;
};

/** The sum of what the work answers for each provider that is there. */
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

/** Lets clusters run again after the computer was started. Answers how many machines there are. */
export const startMachines = (places: StackPlaces): Promise<number> =>
  everywhere(places, async (provider) => {
    await provider.startAll();
    return presentIn(await provider.list()).length;
  });

/** Stops the machines as a shutdown of the computer would: `startMachines` starts them again. Answers how many there are. */
export const stopMachines = (places: StackPlaces): Promise<number> =>
  everywhere(places, async (provider) => {
    await provider.stopAll();
    return presentIn(await provider.list()).length;
  });

/** Removes every machine with its data, also those in quarantine. Answers how many there were. */
export const destroyMachines = (places: StackPlaces): Promise<number> =>
  everywhere(places, async (provider) => {
    const machines = await provider.list();
    for (const { machineId } of machines) await provider.destroy(machineId);
    return machines.length;
  });

/** Folders of this computer that hold machines' data: Docker's only where it has some. */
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
  const [{ PostgresEventStore }, { readStandings }] = await Promise.all([import('@holdfast/infra/event-store-postgres'), import('@holdfast/infra/providers')]);
  const store = PostgresEventStore.connect(readConfiguration(places.env, places.repository).eventStoreUrl, { maxConnections: 1 });
  try {
    const standings = await readStandings(store, machines);
    const judged = machines.map((machine) => ({ ...machine, standing: standings.get(machine.machineId) ?? 'unknown' }));
    const orphans = judged.filter(({ standing, state }) => state === 'quarantined' || standing === 'released' || standing === 'unknown');
    return { known: machines.length - orphans.length, orphans };
  } finally {
    await store.close();
  }
};

const presentIn = (machines: readonly MachineListing[]): readonly MachineListing[] => machines.filter(({ state }) => state === 'present');

const ACTOR = { actor: 'system:cli', correlationId: 'ssh' };
/** Somebody waits; a host that is down is told as such. */
const LIMITS = { connectMs: 5_000, keepAliveMs: 5_000, keepAliveCountMax: 2, idleMs: 10_000 };

/** With the provider of servers that were brought. Needs the event store. Throws EventStoreUnavailable. */
const onOwnHosts = async <T>({ env, repository }: StackPlaces, work: (provider: Provider) => Promise<T>): Promise<T> => {
  // Read again: the event store may have got its password only now.
  const { eventStoreUrl, keys } = readConfiguration(env, repository);
  const [{ PostgresEventStore }, { EventStoreHostRegistry }, { SshProvider: Ssh }, { PostgresSecrets }, { inEpoch }] = await Promise.all([
    import('@holdfast/infra/event-store-postgres'),
    import('@holdfast/infra/hosts'),
    import('@holdfast/infra/providers/ssh'),
    import('@holdfast/infra/secrets'),
    import('@holdfast/infra/providers'),
  ]);
  const store = PostgresEventStore.connect(eventStoreUrl, { maxConnections: 2 });
  const secrets = new PostgresSecrets(store.pool, loadOrCreateKeyFile(keys.secrets));
  const provider = new Ssh({ registry: new EventStoreHostRegistry(store, secrets, ACTOR), limits: LIMITS });
  try {
    return await work(inEpoch(provider, store));
  } finally {
    await provider.close();
    await store.close();
  }
};

/** Machines on servers that were brought; one whose server is down is told from the facts. */
const listOwnHosts = (places: StackPlaces): Promise<readonly MachineListing[]> => onOwnHosts(places, (provider) => provider.list());

/** What became of the servers that served. */
export interface HostsGivenBack {
  readonly given: number;
  /** Those that keep what is on them, with why. */
  readonly kept: readonly { readonly address: string; readonly machineId: string; readonly reason: string }[];
}

/** Takes everything of ours from every server that serves, also from those in quarantine: nobody could once the facts and keys are gone. */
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
