import { findProvider, type EventStore, type ExistingCluster, type RegisteredHost } from '@holdfast/domain';
import { HostLedger } from '@holdfast/infra/hosts';
import { MachineHosts } from '@holdfast/infra/providers/ssh';
import { Inject, Injectable } from '@nestjs/common';
import { EVENT_STORE } from '../api-dependencies.js';
import type { NodeView } from '../views/cluster.view.js';

/** Adds to the views of nodes where they run now. Only the hosts' streams say that. */
@Injectable()
export class NodeHosts {
  private readonly hosts: MachineHosts;

  constructor(@Inject(EVENT_STORE) store: EventStore) {
    const ledger = new HostLedger(store);
    const find = async (hostId: string): Promise<RegisteredHost | undefined> => {
      const { host } = await ledger.load(hostId);
      return host.status === 'registered' ? host : undefined;
    };
    this.hosts = new MachineHosts({ find, list: () => ledger.registered() });
  }

  async addTo(node: NodeView, { provider, status }: ExistingCluster): Promise<NodeView> {
    // A search for a node without a host would read all hosts.
    if (findProvider(provider)?.hasHosts !== true || status === 'deleted' || node.address === undefined) return node;
    const host = await this.hosts.find(node.id);
    return host === undefined ? node : { ...node, host: host.id, ...(host.zone !== undefined && { zone: host.zone }) };
  }
}
