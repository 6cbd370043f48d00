import { HOLDINGS_FOLD, holdingsStream, traitsOfProvider, wantedOrder, type EventStore, type ExistingCluster, type RegisteredHost } from '@holdfast/domain';
import { HostLedger } from '@holdfast/infra/hosts';
import { MachineHosts } from '@holdfast/infra/providers/ssh';
import { Inject, Injectable } from '@nestjs/common';
import { EVENT_STORE } from '../api-dependencies.js';
import type { NodeView } from '../views/cluster.view.js';

/** Adds to the views of nodes where they run now. Only the hosts' streams say that. */
@Injectable()
export class NodeHosts {
  private readonly hosts: MachineHosts;

  constructor(@Inject(EVENT_STORE) private readonly store: EventStore) {
    const ledger = new HostLedger(store);
    const find = async (hostId: string): Promise<RegisteredHost | undefined> => {
      const { host } = await ledger.load(hostId);
      return host.status === 'registered' ? host : undefined;
    };
    this.hosts = new MachineHosts({ find, list: () => ledger.registered() });
  }

  /** The zones of the nodes' hosts or cloud machines, by node id. */
  async zonesOf({ id, provider, cloud, nodes }: ExistingCluster): Promise<Record<string, string | undefined>> {
    const holdings = cloud && (await this.store.readState(holdingsStream(id), HOLDINGS_FOLD))?.state;
    const zones: Record<string, string | undefined> = {};
    for (const node of nodes) {
      if (holdings !== undefined) zones[node.id] = wantedOrder(holdings, node.id)?.request?.zone;
      else if (traitsOfProvider(provider).hasHosts) zones[node.id] = (await this.hosts.find(node.id))?.zone;
    }
    return zones;
  }

  async addTo(node: NodeView, { provider, status }: ExistingCluster): Promise<NodeView> {
    // A search for a node without a host would read all hosts.
    if (!traitsOfProvider(provider).hasHosts || status === 'deleted' || node.address === undefined) return node;
    const host = await this.hosts.find(node.id);
    return host === undefined ? node : { ...node, host: host.id, ...(host.zone !== undefined && { zone: host.zone }) };
  }
}
