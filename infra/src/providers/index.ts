import { clusterIdOfMachine, clusterStream, machineStream, standingOf, type Clock, type EventStore, type MachineListing, type MachineStanding, type Provider } from '@holdfast/domain';

export interface ReaperOptions {
  /** Judges machines by the facts; called after they were listed. When it throws, nothing is touched. See `readStandings`. */
  readonly readStandings: (machines: readonly MachineListing[]) => Promise<ReadonlyMap<string, MachineStanding>>;
  readonly clock: Clock;
  /** Younger machines are not touched: an activity that is late may be making them. Default 30 minutes. */
  readonly ageMinMs?: number;
  /** Time in quarantine after which a machine is removed with its data. Default 72 hours. */
  readonly graceMs?: number;
}

const AGE_MIN_MS = 30 * 60_000;
const GRACE_MS = 72 * 60 * 60_000;

/** What one look found and did. Each machine is in at most one list. */
export interface ReaperReport {
  /** Released; stopped and set aside now. */
  readonly quarantined: readonly MachineListing[];
  /** Released; removed with their data now. */
  readonly removed: readonly MachineListing[];
  /** Released and in quarantine, to be removed when their time has come. */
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
  const machines = await provider.list();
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
  // A machine that is half made may not tell its cluster yet.
  const clusterIdOf = ({ machineId, clusterId }: MachineListing): string => (clusterId === '' ? clusterIdOfMachine(machineId) : clusterId);
  for (const clusterId of new Set(machines.map(clusterIdOf))) {
    const ofCluster = await store.readStream(clusterStream(clusterId));
    for (const machine of machines.filter((candidate) => clusterIdOf(candidate) === clusterId)) standings.set(machine.machineId, standingOf(machine, ofCluster, await store.readStream(machineStream(machine.machineId))));
  }
  return standings;
};
