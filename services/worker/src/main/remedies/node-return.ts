import { ADDITION, HOUR_MS, isNodeOwed, portsOfNode, scopeOfAddition } from '@holdfast/domain';
import type { ExistingCluster, NodeReading, Offer, OperationRequest, Provider } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { planOperation } from '@holdfast/workflows/operations';
import type { Logger } from 'pino';
import { Remedy } from './remedy.js';

export const RETURN_REASON = 'A server that was borrowed for a restore or an upgrade is free again.';

interface ReturnParts {
  readonly providers?: Readonly<Partial<Record<string, Provider>>>;
  readonly logger: Pick<Logger, 'warn'>;
}

/** Must ask `isNodeOwed` again of the state that it appends to: the followed state may be from before an addition. */
type Accept = (clusterId: string, request: OperationRequest, offer: Offer) => Promise<unknown>;

/** The pause lets a user who has cancelled an addition start a roll-back. */
const newRemedy = (): Remedy => new Remedy(ADDITION, neededAddition, { min: 60_000, max: HOUR_MS });

/** Adds a node to one cluster for each borrowed server that is free again. */
export class NodeReturn {
  private remedy = newRemedy();
  private nodeIds = '';
  /** An addition was requested, and no operation has been seen since. */
  private isRequested = false;

  constructor(
    private readonly parts: ReturnParts,
    private readonly accept: Accept,
  ) {}

  /** Never throws. The cluster's health reports a node that does not return, whatever the cause. */
  async beginIfDue(cluster: ExistingCluster, readings: readonly NodeReading[], now: Date): Promise<void> {
    const nodeIds = cluster.nodes.map(({ id }) => id).join();
    // No pause follows an addition that has succeeded, or a swap.
    if (cluster.busyWith === undefined && nodeIds !== this.nodeIds) [this.remedy, this.nodeIds] = [newRemedy(), nodeIds];
    if (cluster.busyWith !== undefined) {
      // Nor one that another operation has kept from starting.
      if (this.isRequested && cluster.busyWith.kind !== ADDITION) this.remedy = newRemedy();
      this.isRequested = false;
    }
    const input = this.remedy.due(cluster, readings, now);
    if (input === undefined) return;
    this.remedy.begun(now);
    this.isRequested = true;
    await this.begin(cluster, { kind: ADDITION, input }).catch((err: unknown) =>
      this.parts.logger.warn({ err, clusterId: cluster.id }, 'No node can be added on a borrowed server now; retrying.'),
    );
  }

  /** Unlike a replacement, it does not begin without a host: waiting for one would keep the lock from a roll-back. */
  private async begin(cluster: ExistingCluster, request: OperationRequest): Promise<void> {
    const [{ id: clusterId, generation, provider, mode }, spec] = [cluster, specOf(cluster.engine)];
    const machines = await this.parts.providers?.[provider]?.supply?.(portsOfNode(spec, mode), scopeOfAddition(spec, cluster, {}));
    const offer = { engineVersions: [], ...(machines && { machines }) };
    const planned = planOperation(cluster, request, { clusterId, generation, offer });
    if (!planned.planned) throw new Error(planned.refusal.detail);
    await this.accept(clusterId, request, offer);
  }
}

/** A lost replica is no obstacle: after a failover, the cluster needs the new one most. */
const neededAddition = (cluster: ExistingCluster, readings: readonly NodeReading[]): object | undefined => {
  if (!isNodeOwed(cluster)) return undefined;
  const sources = cluster.nodes.filter(({ role }) => role !== 'replica');
  const areHealthy = sources.every(({ id }) => readings.some(({ nodeId, condition }) => nodeId === id && condition === 'healthy'));
  const { plan } = sources[0] ?? cluster;
  return areHealthy ? { ...(plan !== cluster.plan && { plan }) } : undefined;
};
