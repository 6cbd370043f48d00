import { setTimeout as delay } from 'node:timers/promises';
import {
  clusterIdOfMachine, clusterStream, ControlPlaneSuperseded, machineStream, standingOf, type Clock, type EventStore,
  type MachineListing, type MachineStanding, type Provider,
} from '@holdfast/domain';
import { askingCluster, readEpoch } from './cluster-epoch.js';

export { readEpoch };
export { listAvailable } from './incomplete-list.js';

export interface ReaperOptions {
  /** Judges machines by the facts; called after they were listed. When it throws, nothing is touched. See `readStandings`. */
  readonly readStandings: (machines: readonly MachineListing[]) => Promise<ReadonlyMap<string, MachineStanding>>;
  readonly clock: Clock;
  /** Younger machines are not touched: an activity that is late may be making them. Default 30 minutes. */
  readonly ageMinMs?: number;
  /** Time in quarantine after which a machine is removed with its data. Default 72 hours. */
  readonly graceMs?: number;
}

export const AGE_MIN_MS = 30 * 60_000;
export const GRACE_MS = 72 * 60 * 60_000;

/** The result of one reaper pass. Each machine is in at most one list. */
export interface ReaperReport {
  /** Released; stopped and set aside now. */
  readonly quarantined: readonly MachineListing[];
  /** Released; removed with their data now. */
  readonly removed: readonly MachineListing[];
  /** Released and in quarantine, to be removed after the grace period. */
  readonly waiting: readonly MachineListing[];
  /** No fact names them. They are never touched: a person decides. */
  readonly unknown: readonly MachineListing[];
  /** In quarantine although a cluster has them, or a person wants to keep them: a person must look. */
  readonly wanted: readonly MachineListing[];
  readonly failed: readonly { readonly machine: MachineListing; readonly error: unknown }[];
}

/**
 * Removes machines that were given up and not destroyed, such as when an activity was late. Only a machine that facts have named *and* released is
 * touched: it is stopped and set aside with its data, and removed after the grace time. One that fails does not keep the others from
 * being dealt with.
 */
export const reap = async (provider: Provider, options: ReaperOptions): Promise<ReaperReport> => {
  const now = options.clock.now().getTime();
  const machines = await (provider.sweep?.() ?? provider.list());
  const standings = await options.readStandings(machines);
  const having = (...wanted: readonly (MachineStanding | undefined)[]): readonly MachineListing[] => machines.filter(({ machineId }) => wanted.includes(standings.get(machineId)));
  const released = having('released');
  const isDue = (machine: MachineListing): boolean => hasWaited(machine, now, options.graceMs ?? GRACE_MS);
  const isOldEnough = ({ createdAt }: MachineListing): boolean => now - Date.parse(createdAt) >= (options.ageMinMs ?? AGE_MIN_MS);

  const failed: ReaperReport['failed'][number][] = [];
  const each = async (chosen: readonly MachineListing[], act: (machineId: string) => Promise<void>): Promise<MachineListing[]> => {
    const done: MachineListing[] = [];
    for (const machine of chosen) {
      try {
        await act(machine.machineId);
        done.push(machine);
      } catch (error) {
        failed.push({ machine, error });
      }
    }
    return done;
  };
  const setAside = released.filter(({ state }) => state === 'quarantined');
  return {
    quarantined: await each(released.filter((machine) => machine.state === 'present' && isOldEnough(machine)), (machineId) => provider.quarantine(machineId)),
    removed: await each(setAside.filter(isDue), (machineId) => provider.destroy(machineId)),
    waiting: setAside.filter((machine) => !isDue(machine)),
    unknown: having('unknown'),
    wanted: having('in-use', 'kept').filter(({ state }) => state === 'quarantined'),
    failed,
  };
};

/** A machine whose mark is missing or unreadable has not begun to wait. */
const hasWaited = ({ quarantinedAt }: MachineListing, now: number, graceMs: number): boolean => now - Date.parse(quarantinedAt ?? '') >= graceMs;

/** By machine id, from the event store. */
export const readStandings = async (store: EventStore, machines: readonly MachineListing[]): Promise<Map<string, MachineStanding>> => {
  const standings = new Map<string, MachineStanding>();
  // An incomplete machine may have no cluster label yet.
  const clusterIdOf = ({ machineId, clusterId }: MachineListing): string => (clusterId === '' ? clusterIdOfMachine(machineId) : clusterId);
  for (const clusterId of new Set(machines.map(clusterIdOf))) {
    const ofCluster = await store.readStream(clusterStream(clusterId));
    for (const machine of machines.filter((candidate) => clusterIdOf(candidate) === clusterId)) standings.set(machine.machineId, standingOf(machine, ofCluster, await store.readStream(machineStream(machine.machineId))));
  }
  return standings;
};

/** The provider with the control plane's epoch in every fencing token. Calls that carry no token ask the machine first, and throw ControlPlaneSuperseded. */
export const inEpoch = (provider: Provider, store: EventStore): Provider => {
  // Read once: no worker runs during a recovery.
  let epoch: number | undefined;
  const ownEpoch = async (): Promise<number> => (epoch ??= await readEpoch(store));
  const get: Provider['get'] = async (machineId, fencing) => provider.get(machineId, fencing?.fencingToken === undefined ? fencing : { epoch: await ownEpoch(), ...fencing });
  const ifOurs = async <R>(machineId: string, change: () => Promise<R>): Promise<R> => {
    await ownEpoch();
    const refusal = await presentEpoch({ get }, machineId);
    if (refusal !== undefined) throw refusal;
    return change();
  };
  return {
    name: provider.name,
    ...(provider.workerHost !== undefined && { workerHost: provider.workerHost }),
    ...(provider.supply && { supply: provider.supply.bind(provider) }),
    ...(provider.presence && { presence: provider.presence.bind(provider) }),
    ...(provider.neighbours && { neighbours: provider.neighbours.bind(provider) }),
    ...(provider.amongNetworksOf && { amongNetworksOf: provider.amongNetworksOf.bind(provider) }),
    ...(provider.zoneOf && { zoneOf: provider.zoneOf.bind(provider) }),
    ...(provider.locate && { locate: provider.locate.bind(provider) }),
    ...(provider.sweep && { sweep: provider.sweep.bind(provider) }),
    ...(provider.powerOff && { powerOff: (machineId) => ifOurs(machineId, async () => provider.powerOff?.(machineId)) }),
    ...(provider.resize && { resize: (machineId, size, signal) => ifOurs(machineId, async () => provider.resize?.(machineId, size, signal)) }),
    ...(provider.leaveFiles && { leaveFiles: provider.leaveFiles.bind(provider) }),
    ...(provider.handOver && { handOver: (machineId) => ifOurs(machineId, async () => provider.handOver?.(machineId)) }),
    ...(provider.rotateKeys && { rotateKeys: provider.rotateKeys.bind(provider) }),
    ...(provider.forget && { forget: provider.forget.bind(provider) }),
    ...askingCluster(provider, get, store),
    get,
    create: (request) => provider.create(request),
    list: (wanted) => provider.list(wanted),
    softwareVersions: (software) => provider.softwareVersions(software),
    destroy: (machineId, options) => (options?.isLost ? provider.destroy(machineId, options) : ifOurs(machineId, () => provider.destroy(machineId, options))),
    reboot: (machineId) => ifOurs(machineId, () => provider.reboot(machineId)),
    quarantine: (machineId) => ifOurs(machineId, () => provider.quarantine(machineId)),
  };
};

const EPOCH_ANSWER_MS = 10_000;

/**
 * Sends the lowest token of this epoch, which disturbs none of its operations, and which a machine of an earlier epoch records.
 * Returns the refusal of a machine of a later epoch. A broken or silent machine refuses nothing: it must stay possible to reboot or remove it.
 */
export const presentEpoch = (provider: Pick<Provider, 'get'>, machineId: string): Promise<ControlPlaneSuperseded | undefined> => {
  const asked = provider.get(machineId, { fencingToken: 0 }).then((machine) => machine.assertFencingToken());
  const refusal = asked.then(() => undefined, (error: unknown) => (error instanceof ControlPlaneSuperseded ? error : undefined));
  return Promise.race([refusal, delay(EPOCH_ANSWER_MS, undefined, { ref: false })]);
};
