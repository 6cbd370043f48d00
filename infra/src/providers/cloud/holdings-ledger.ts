import { randomUUID } from 'node:crypto';
import {
  CLUSTER_FOLD,
  clusterIdOfMachine,
  clusterStream,
  evolveHoldings,
  HOLDINGS_FOLD,
  HOLDINGS_STREAM_PREFIX,
  otherSitesAddressesOf,
  holdingsStream,
  isWanted,
  MachineGone,
  VersionConflict,
  type EventStore,
  type ExistingCluster,
  type Holdings,
  type HoldingsEvent,
  type MachineOrder,
} from '@holdfast/domain';

/** What every event about an order begins with. */
export const about = ({ clusterId, orderId, name }: MachineOrder): Pick<MachineOrder, 'clusterId' | 'orderId' | 'name'> => ({ clusterId, orderId, name });

/** The streams that record what each cluster has at its cloud. */
export class HoldingsLedger {
  constructor(private readonly store: EventStore) {}

  async read(clusterId: string): Promise<Holdings> {
    return (await this.store.readState(holdingsStream(clusterId), HOLDINGS_FOLD))?.state ?? HOLDINGS_FOLD.initial;
  }

  /** Who may connect to the cluster, from its own stream. */
  async readAccess(clusterId: string): Promise<Pick<ExistingCluster, 'allowlist' | 'private'>> {
    const cluster = (await this.store.readState(clusterStream(clusterId), CLUSTER_FOLD))?.state;
    if (cluster === undefined || cluster.status === 'absent') return {};
    return cluster.allowlist === undefined ? cluster : { ...cluster, allowlist: [...cluster.allowlist, ...otherSitesAddressesOf(cluster)] };
  }

  /** By cluster; only those that may still hold something. */
  async readAll(): Promise<Map<string, Holdings>> {
    const all = new Map<string, Holdings>();
    for (const stream of await this.store.listStreams(HOLDINGS_STREAM_PREFIX)) {
      const clusterId = stream.slice(HOLDINGS_STREAM_PREFIX.length);
      const holdings = await this.read(clusterId);
      if (holdings.orders.length + holdings.places.length > 0) all.set(clusterId, holdings);
    }
    return all;
  }

  /** Decides on the latest state, again after each conflict, and returns the state after that. */
  async change(clusterId: string, decide: (holdings: Holdings) => HoldingsEvent | undefined): Promise<Holdings> {
    const meta = { actor: 'system:provider', correlationId: clusterId };
    for (;;) {
      const known = await this.store.readState(holdingsStream(clusterId), HOLDINGS_FOLD);
      const before = known?.state ?? HOLDINGS_FOLD.initial;
      const event = decide(before);
      if (event === undefined) return before;
      try {
        await this.store.append(holdingsStream(clusterId), known?.last.version ?? 'no-stream', [{ id: randomUUID(), ...event, schemaVersion: 1, meta }]);
        return evolveHoldings(before, event);
      } catch (error) {
        if (!(error instanceof VersionConflict)) throw error;
      }
    }
  }

  /** As `change`, for one order. Throws MachineGone once that is given up. */
  async advance(order: MachineOrder, decide?: (now: MachineOrder, holdings: Holdings) => HoldingsEvent | undefined): Promise<MachineOrder> {
    const within = ({ orders }: Holdings): MachineOrder => {
      const now = orders.find(({ orderId }) => orderId === order.orderId);
      if (now === undefined || !isWanted(now)) throw new MachineGone(`The machine of ${order.name} was destroyed meanwhile.`);
      return now;
    };
    return within(await this.change(clusterIdOfMachine(order.machineId), (holdings) => decide?.(within(holdings), holdings)));
  }
}
