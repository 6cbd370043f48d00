// The servers and zones of machines. Only the streams of hosts and of clouds' holdings have them.
import {
  hasAddress,
  HOLDINGS_FOLD,
  HOLDINGS_STREAM_PREFIX,
  holdingsStream,
  HOST_FOLD,
  HOST_STREAM_PREFIX,
  machinesOf,
  traitsOfProvider,
  wantedOrder,
  type ClusterShape,
  type ControlPlaneMember,
  type EventStore,
  type Holdings,
  type Place,
  type PlacedCluster,
  type RegisteredHost,
} from '@holdfast/domain';

const present = (...names: readonly (string | undefined)[]): string[] => names.filter((name) => name !== undefined);

export class MachinePlaces {
  private readonly hostOfMachine: ReadonlyMap<string, RegisteredHost>;

  private constructor(
    private readonly hosts: readonly RegisteredHost[],
    private readonly holdings: ReadonlyMap<string, Holdings>,
  ) {
    this.hostOfMachine = new Map(hosts.flatMap((host) => (host.assignment === undefined ? [] : [[host.assignment.machineId, host] as const])));
  }

  /** Reads only what these clusters need. */
  static async read(store: Pick<EventStore, 'readStates'>, clusters: readonly ClusterShape[]): Promise<MachinePlaces> {
    const traits = clusters.map(({ provider }) => traitsOfProvider(provider));
    const streams = new Set(clusters.map(({ id }) => holdingsStream(id)));
    const [hosts, holdings] = await Promise.all([
      traits.some(({ hasHosts }) => hasHosts) ? store.readStates(HOST_STREAM_PREFIX, HOST_FOLD) : undefined,
      traits.some(({ isCloud }) => isCloud)
        ? store.readStates(HOLDINGS_STREAM_PREFIX, HOLDINGS_FOLD, (stream) => streams.has(stream))
        : new Map<string, Holdings>(),
    ]);
    const registered = [...(hosts?.values() ?? [])].filter((host) => host.status === 'registered');
    return new MachinePlaces(registered, holdings);
  }

  ofCluster(cluster: ClusterShape): Map<string, Place> {
    return new Map(
      machinesOf(cluster).map(({ id, name, address }) => {
        const host = this.hostOfMachine.get(id);
        return [id, { server: present(name, id, address, host?.id, host?.address), zone: this.zonesOf(cluster, id) }];
      }),
    );
  }

  /** On a cloud, a region is lost with its zones, and is itself the zone if it has none. */
  zonesOf({ id }: ClusterShape, machineId: string): string[] {
    const holdings = this.holdings.get(holdingsStream(id));
    const order = holdings && wantedOrder(holdings, machineId);
    return order === undefined ? present(this.hostOfMachine.get(machineId)?.zone) : present(order.request?.zone, order.region);
  }

  /** @param shown the clusters whose nodes' names stand for their servers. Another project may have a node of the same name. */
  ofMember({ address }: ControlPlaneMember, shown: ReadonlyMap<string, PlacedCluster>): Place {
    const host = this.hosts.find((each) => hasAddress(each, address));
    const { clusterId = '', machineId = '' } = { ...host?.assignment };
    return { server: [...(shown.get(clusterId)?.places.get(machineId)?.server ?? []), address], zone: present(host?.zone) };
  }
}
