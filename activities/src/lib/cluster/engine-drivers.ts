import {
  topologyOf,
  type DriverParts,
  type EngineAndMode,
  type EngineRegistry,
  type ModeDriver,
  type ReplicatedEngine,
  type ServerPorts,
  type Topology,
} from '@holdfast/domain';
import { Refused } from '../calls/failures.js';

/** A cluster with the driver of its mode. */
interface Driven {
  readonly cluster: EngineAndMode;
  readonly engine: ModeDriver;
}

const notBuilt = (what: string): Refused => new Refused({ code: 'engine-not-built', detail: `This worker has no driver for ${what}.` });

export const findDriver = (engines: EngineRegistry, cluster: EngineAndMode): ModeDriver | undefined =>
  engines[cluster.engine]?.find(({ topology }) => topology === topologyOf(cluster).name);

/** Throws Refused with `engine-not-built`. */
export const driverFor = (engines: EngineRegistry, cluster: EngineAndMode): ModeDriver => {
  const driver = findDriver(engines, cluster);
  if (driver === undefined) throw notBuilt(engines[cluster.engine] === undefined ? cluster.engine : `${cluster.engine} in mode ${cluster.mode}`);
  return driver;
};

/** Returns the port of a topology, for an activity of that topology. Throws Refused if the cluster has another. */
export const serverAs = <Name extends Topology>({ cluster, engine }: Driven, topology: Name): ServerPorts[Name] => {
  if (engine.topology !== topology) throw notBuilt(`the topology ${topology} of ${cluster.engine} in mode ${cluster.mode}`);
  return engine.server as ServerPorts[Name];
};

export const replicated = (open: Driven): ReplicatedEngine => serverAs(open, 'primary-replica');

/** Throws Refused if the engine lacks the part in this mode. */
export const partOf = <Part extends keyof DriverParts>({ cluster, engine }: Driven, part: Part): NonNullable<ModeDriver[Part]> => {
  const found = engine[part];
  if (found === undefined) throw notBuilt(`${part} of ${cluster.engine} in mode ${cluster.mode}`);
  return found;
};
