import { randomUUID } from 'node:crypto';
import { CLUSTER_FOLD, clusterStream, type ClusterEvent, type EndpointOnNodes, type ExistingCluster } from '@holdfast/domain';
import type { ApiHarness } from '../api/api.harness.js';

/** A cluster of three whose endpoint is on its nodes, as facts. Node N has the address 127.77.0.N, and node 1 is the primary. */
export class ClusterOnNodes {
  private constructor(
    private readonly api: ApiHarness,
    readonly id: string,
    readonly nodes: readonly { readonly id: string; readonly name: string }[],
    private readonly onNodes: EndpointOnNodes,
  ) {}

  /** Node 2 holds the address and grants the leases. */
  static async deploy(api: ApiHarness, name: string, onNodes: EndpointOnNodes, engine = 'postgresql'): Promise<ClusterOnNodes> {
    const { status, body } = await api.post('/clusters', { name, engine, nodes: 3 }, { 'idempotency-key': randomUUID() });
    if (status !== 202) throw new Error(JSON.stringify(body));
    const clusterId = body.operation.cluster.id;
    const cluster = new ClusterOnNodes(api, clusterId, (await api.facts.deployed(clusterId)).nodes, onNodes);
    await cluster.append({ type: 'EndpointChosen', data: { clusterId, onNodes } }, ...cluster.moving(2, 'EndpointProvisioned'));
    return cluster;
  }

  /** The former holder is not closed. */
  moveTo(ordinal: number): Promise<void> {
    return this.append(...this.moving(ordinal, 'EndpointMoved'));
  }

  append(...events: ClusterEvent[]): Promise<void> {
    return this.api.facts.append(this.id, ...events);
  }

  async state(): Promise<ExistingCluster> {
    return (await this.api.store.readState(clusterStream(this.id), CLUSTER_FOLD))?.state as ExistingCluster;
  }

  private moving(ordinal: number, type: 'EndpointProvisioned' | 'EndpointMoved'): ClusterEvent[] {
    const [primaryId = '', ...readOnlyNodeIds] = this.nodes.map(({ id }) => id);
    const [clusterId, machineId, { address }] = [this.id, String(this.nodes[ordinal - 1]?.id), this.onNodes];
    const place =
      address === undefined
        ? { address: `127.77.0.${ordinal}`, readWritePort: 15432, readOnlyPort: 15433 }
        : { address, isMoving: true as const, readWritePort: 5432, readOnlyPort: 5433 };
    return [
      { type, data: { clusterId, machineId, ...place } },
      { type: 'EndpointRouted', data: { clusterId, readWriteNodeId: primaryId, readOnlyNodeIds, leasedNodeId: primaryId, grantorId: machineId } },
    ];
  }
}
