import {
  CLUSTER_FOLD,
  clusterStream,
  decideEndReservation,
  decideReserveHost,
  HostRefused,
  hostStream,
  ipAddressOf,
  keepsServer,
  VersionConflict,
  type EventStore,
  type FactMetadata,
  type HostReservation,
  type NewFact,
  type OperationAcceptedData,
  type PlannedHost,
  type RegisteredHost,
} from '@holdfast/domain';
import pLimit from 'p-limit';
import { HostLedger } from './host-ledger.js';

/** A process that reserved hosts and has not accepted its operation within this time has died. */
const ACCEPTANCE_MS = 60_000;

/** Another operation took a host after the plan was made. A new plan will name other hosts. */
export class HostTaken extends VersionConflict {
  constructor(hostId: string) {
    super(hostStream(hostId), 'any');
    this.message = `Another operation has taken host ${hostId}.`;
  }
}

/** A reservation holds while its operation runs, so nothing has to end it. */
export const isReservationHeld = async (store: EventStore, { operationId, reservedAt }: HostReservation): Promise<boolean> => {
  const bounds = await store.readOperationBounds(operationId);
  return bounds.length === 0 ? (await store.now()).getTime() - Date.parse(reservedAt) < ACCEPTANCE_MS : bounds.length === 1;
};

/** A borrowed server is kept from one operation to the next. That follows from its cluster's state, so nothing has to end it either. */
export const withKeeper = async (store: EventStore, host: RegisteredHost): Promise<RegisteredHost> => {
  if (host.assignment !== undefined || host.formerClusterId === undefined) return host;
  const cluster = (await store.readState(clusterStream(host.formerClusterId), CLUSTER_FOLD))?.state ?? CLUSTER_FOLD.initial;
  return cluster.status !== 'absent' && keepsServer(cluster, ipAddressOf(host)) ? { ...host, keptFor: cluster.id } : host;
};

/** One at a time in a process: two operations that each got some of their hosts would both have to plan again. */
const inTurn = pLimit(1);

/**
 * Reserves the hosts that an operation's plan names, and then accepts the operation. Throws HostTaken.
 * @param append appends `facts`, of which the last may be `OperationAccepted`
 */
export const withHostsReserved = <T>(store: EventStore, facts: readonly NewFact[], append: () => Promise<T>): Promise<T> => {
  const accepted = facts.find(({ type }) => type === 'OperationAccepted');
  const { operationId = '', plan } = (accepted?.data ?? {}) as Partial<OperationAcceptedData>;
  const hosts = plan?.hosts?.filter(({ isBorrowed }) => isBorrowed !== true);
  if (accepted === undefined || hosts === undefined) return append();
  const ledger = new HostLedger(store);
  const work = async (): Promise<T> => {
    try {
      for (const host of hosts) await reserve(store, ledger, host, operationId, accepted.meta);
      return await append();
    } catch (error) {
      // A repeat of the same request may have been accepted, and needs the hosts.
      if ((await store.readOperationBounds(operationId)).length > 0) throw error;
      for (const { hostId } of hosts) await ledger.change(hostId, (host) => decideEndReservation(host, operationId), accepted.meta);
      throw error;
    }
  };
  return inTurn(work);
};

const reserve = async (store: EventStore, ledger: HostLedger, { hostId }: PlannedHost, operationId: string, meta: FactMetadata): Promise<void> => {
  const { host } = await ledger.load(hostId);
  const former = host.status === 'registered' ? host.reservation : undefined;
  const lapsedId = former === undefined || (await isReservationHeld(store, former)) ? undefined : former.operationId;
  const reservation = { operationId, reservedAt: (await store.now()).toISOString() };
  try {
    await ledger.change(hostId, (now) => decideReserveHost(now, reservation, lapsedId), meta);
  } catch (error) {
    throw error instanceof HostRefused ? new HostTaken(hostId) : error;
  }
};
