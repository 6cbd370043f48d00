import { endpointMachineId, machineIdsOf } from '../cluster/node-identity.js';
import type { ClusterEvent } from '../cluster/cluster.events.js';
import { foldCluster } from '../cluster/cluster.state.js';
import { accept, refuse, type Decision } from '../kernel/decision.js';
import type { RecordedFact } from '../kernel/fact.js';
import type { MachineListing } from '../ports/provider.js';

/**
 * What happens to a machine that a provider has and that no cluster's facts name, in stream `machine-{id}`. Such a machine was made after the
 * backup from which the event store was restored, and may hold a live database: only a person decides about it.
 */
export type MachineEvent =
  | { type: 'UnknownMachineFound'; data: UnknownMachine }
  /** It stays as it is, and is no longer reported. */
  | { type: 'MachineKept'; data: { machineId: string } }
  /** It is stopped, and removed with its data after its time in quarantine. */
  | { type: 'MachineReleased'; data: { machineId: string } };

export interface UnknownMachine {
  readonly machineId: string;
  readonly provider: string;
  readonly clusterId: string;
  readonly name: string;
  readonly address: string;
  /** RFC 3339, UTC. */
  readonly createdAt: string;
}

/** `absent`: no unknown machine with this id was ever found. */
export type MachineRecord = { readonly status: 'absent' } | (UnknownMachine & { readonly status: 'unknown' | 'kept' | 'released' });

export const MACHINE_STREAM_PREFIX = 'machine-';
export const machineStream = (machineId: string): string => `${MACHINE_STREAM_PREFIX}${machineId}`;

/** Unknown types, of a newer version, change nothing. */
export const foldMachine = (events: Iterable<MachineEvent>): MachineRecord => {
  let record: MachineRecord = { status: 'absent' };
  for (const event of events) record = evolve(record, event);
  return record;
};

const evolve = (record: MachineRecord, event: MachineEvent): MachineRecord => {
  if (event.type === 'UnknownMachineFound') return { ...event.data, status: 'unknown' };
  if (record.status === 'absent') return record;
  if (event.type === 'MachineKept') return { ...record, status: 'kept' };
  return event.type === 'MachineReleased' ? { ...record, status: 'released' } : record;
};

export type MachineRefusalCode = 'unknown-machine';

/** A person's answer about an unknown machine. It may be changed until the machine is removed. */
export const decideAnswerMachine = (machineId: string, record: MachineRecord, answer: 'keep' | 'release'): Decision<MachineEvent, MachineRefusalCode> => {
  if (record.status === 'absent') return refuse('not-found', 'unknown-machine', `There is no unknown machine ${machineId}; holdfast machines list shows them.`);
  const [status, type] = answer === 'keep' ? (['kept', 'MachineKept'] as const) : (['released', 'MachineReleased'] as const);
  return record.status === status ? accept() : accept<MachineEvent>({ type, data: { machineId } });
};

/**
 * Ownership of a machine. `in-use`: it belongs to a cluster, or an operation is creating or removing it. `released`: its cluster or a user
 * has released it. `unknown`: no fact names it. `kept`: unknown, and a user has decided to keep it.
 */
export type MachineStanding = 'in-use' | 'released' | 'unknown' | 'kept';

/** Creation times come from other clocks than the event store's. */
const CLOCK_DIFFERENCE_MS = 10 * 60_000;

/**
 * Judges a machine by the facts of its cluster and its own. Read them after the machine was listed: a node is reserved before its machine is made.
 *
 * @param ofCluster the stream of the cluster that the machine belongs to, which may be empty
 * @param ofMachine the machine's own stream
 */
export const standingOf = (machine: MachineListing, ofCluster: readonly RecordedFact[], ofMachine: readonly RecordedFact[]): MachineStanding => {
  const events = ofCluster as unknown as readonly ClusterEvent[];
  const cluster = foldCluster(events);
  if (machineIdsOf(cluster).includes(machine.machineId)) return 'in-use';
  // A server that was unreachable when its cluster was handed to its owner still has Holdfast's marker.
  if (cluster.status === 'deleted' && cluster.released?.some(({ id }) => id === machine.machineId) === true) return 'kept';
  const namings = ofCluster.filter((fact) => machineNamedBy(fact as unknown as ClusterEvent) === machine.machineId);
  if (namings.some((naming) => isOrderedIn(machine, naming))) return 'released';
  const { status } = foldMachine(ofMachine as unknown as readonly MachineEvent[]);
  return status === 'absent' ? 'unknown' : status;
};

const machineNamedBy = ({ type, data }: ClusterEvent): string | undefined =>
  type === 'NodeReserved' ? data.nodeId : type === 'ClusterRequested' ? endpointMachineId(data.clusterId) : undefined;

/**
 * Node ids are sequential, so they are reused after the event store is restored from a backup. The machine must therefore come from the operation
 * that reserved the node. A machine without an operation label must not be older than the reservation.
 */
const isOrderedIn = ({ operationId, createdAt }: MachineListing, { at, meta }: RecordedFact): boolean =>
  operationId === undefined ? Date.parse(createdAt) >= Date.parse(at) - CLOCK_DIFFERENCE_MS : operationId === meta.correlationId;
