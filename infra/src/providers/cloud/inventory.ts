import { CLUSTER_LABEL, isWanted, type Cloud, type CloudResource, type EventStore, type Holdings, type Secrets } from '@holdfast/domain';
import { HoldingsLedger } from './holdings-ledger.js';
import { installationLabels, ORDER_LABEL } from './labels.js';

export interface JudgedResource extends CloudResource {
  readonly clusterId?: string;
  readonly standing: 'in-use' | 'quarantined' | 'unknown';
}

const standingIn = (holdings: Holdings | undefined, { kind, id, labels }: CloudResource): JudgedResource['standing'] => {
  const orders = holdings?.orders.filter(isWanted) ?? [];
  if (kind === 'address' && holdings?.address !== undefined && holdings.address.id !== id) return 'unknown';
  if (kind !== 'server') return orders.length > 0 ? 'in-use' : 'unknown';
  const order = orders.find(({ server, orderId }) => (server === undefined ? orderId === labels[ORDER_LABEL] : server.id === id));
  if (order === undefined) return 'unknown';
  return order.quarantinedAt === undefined ? 'in-use' : 'quarantined';
};

/** Compares what an account holds with the facts. Changes nothing. */
export class CloudInventory {
  private readonly ledger: HoldingsLedger;

  constructor(
    store: EventStore,
    private readonly secrets: Secrets,
  ) {
    this.ledger = new HoldingsLedger(store);
  }

  /** The ids of the clusters that have something in the account, also deleted ones that are not cleaned up yet. */
  async clustersUsing(accountId: string): Promise<string[]> {
    return [...(await this.ledger.readAll())].filter(([, { places }]) => places.some((place) => place.accountId === accountId)).map(([id]) => id);
  }

  /** Whether this driver finds what was created with the account. True if nothing was. */
  async isSameAccount(accountId: string, cloud: Cloud): Promise<boolean> {
    const holdings = [...(await this.ledger.readAll()).values()];
    const all = holdings.flatMap(({ orders }) => orders);
    const orders = all.filter((order) => order.accountId === accountId && order.status !== 'deleted' && order.request !== undefined);
    for (const { request, server } of orders) {
      if ((request && (await cloud.hasFirewall(request.site.firewall))) || (server && (await cloud.getServer(server)))) return true;
    }
    if (orders.length > 0) return false;
    // An address that is left of a deleted cluster would be billed unseen.
    const left = holdings.filter(({ address, places }) => address !== undefined && places.some((place) => place.accountId === accountId));
    return left.length === 0 || (await cloud.findResources(undefined, await installationLabels(this.secrets))).length > 0;
  }

  /** All that has this installation's labels. The facts are read afterwards, since they are written first. */
  async resources(cloud: Cloud): Promise<JudgedResource[]> {
    const found = await cloud.findResources(undefined, await installationLabels(this.secrets));
    const all = await this.ledger.readAll();
    const isSharedInUse = [...all.values()].some(({ orders }) => orders.some(isWanted)) || found.some(({ kind }) => kind === 'server');
    return found.map((resource) => {
      // Anybody can change a label, so a recorded id comes first.
      const recorded = [...all].find(([, { address, orders }]) =>
        [address, ...orders.map(({ server }) => server)].some((known) => known?.kind === resource.kind && known.id === resource.id),
      );
      const clusterId = recorded?.[0] ?? resource.labels[CLUSTER_LABEL];
      if (clusterId !== undefined) return { ...resource, clusterId, standing: standingIn(all.get(clusterId), resource) };
      return { ...resource, standing: isSharedInUse && (resource.kind === 'network' || resource.kind === 'tag') ? 'in-use' : 'unknown' };
    });
  }
}
