import { randomUUID } from 'node:crypto';
import {
  chooseGrown,
  CLUSTER_FOLD,
  clusterStream,
  HOST_PLAN,
  mayGrowNow,
  nodesToGrow,
  operationIdOf,
  primaryOf,
  projectOfCluster,
  RESIZE,
  scheduleOf,
  type CloudCatalogue,
  type CloudMachine,
  type EventStore,
  type ExistingCluster,
  type NodeReading,
  type OperationRequest,
} from '@holdfast/domain';
import { reserveCost } from '@holdfast/infra/cloud-accounts';
import { planOperation } from '@holdfast/workflows/operations';
import type { Logger } from 'pino';
import { Remedy } from './remedy.js';

export interface GrowthParts {
  readonly store: EventStore;
  readonly catalogue?: Pick<CloudCatalogue, 'offer'>;
  readonly logger: Pick<Logger, 'warn'>;
}

type Accept = (clusterId: string, request: OperationRequest, reason: string, operationId: string) => Promise<unknown>;

/** Requests a resize for the disks of one cluster that the disk watch finds due to grow. */
export class DiskGrowth {
  private readonly remedy = new Remedy(RESIZE, (cluster, readings) => nodesToGrow(cluster, readings)[0], { min: 2 * 60_000, max: 60 * 60_000 });

  constructor(
    private readonly parts: GrowthParts,
    private readonly actor: string,
    private readonly accept: Accept,
  ) {}

  /** Never throws. The alert `disk-limit` reports a disk that does not grow, whatever the cause. */
  async beginIfDue(cluster: ExistingCluster, readings: readonly NodeReading[], now: Date): Promise<void> {
    if (this.remedy.due(cluster, readings, now) === undefined || !mayGrowNow(cluster, readings, scheduleOf(cluster).window, now)) return;
    this.remedy.begun(now);
    await this.begin(cluster.id, readings).catch((err: unknown) => this.parts.logger.warn({ err, clusterId: cluster.id }, 'Disks cannot grow now; retrying.'));
  }

  private async begin(clusterId: string, readings: readonly NodeReading[]): Promise<void> {
    const { store, catalogue } = this.parts;
    // The followed state may be from before a resize.
    const cluster = (await store.readState(clusterStream(clusterId), CLUSTER_FOLD))?.state;
    if (cluster?.status !== 'running' || cluster.busyWith !== undefined || catalogue === undefined) return;
    const { cloudAccountId: accountId = '', diskLimitBytes = 0, generation } = cluster;
    const successors: Record<string, CloudMachine> = {};
    for (const { id, cloud } of nodesToGrow(cluster, readings)) {
      const grown = chooseGrown(await catalogue.offer(accountId, cloud.region), cloud, diskLimitBytes);
      if (grown !== undefined) successors[id] = grown;
    }
    if (Object.keys(successors).length === 0) throw new Error('The cloud offers no larger disk within the limit.');
    const machine = successors[String((primaryOf(cluster) ?? cluster.nodes[0])?.id)] ?? cluster.cloud?.machine;
    const request = { kind: RESIZE, input: { plan: HOST_PLAN, cloudOrder: { accountId, machine, successors, warnings: [] } } };
    const context = { clusterId, generation, offer: { engineVersions: [] } };
    const planned = planOperation(cluster, request, context);
    if (!planned.planned) throw new Error(planned.refusal.detail);
    const operationId = operationIdOf(RESIZE, cluster.name, randomUUID());
    const meta = { actor: this.actor, correlationId: operationId };
    const refusal = await reserveCost(store, projectOfCluster(cluster), { cluster, request, context, plan: planned.plan }, operationId, meta);
    if (refusal !== undefined) throw new Error(refusal.detail);
    await this.accept(clusterId, request, 'A disk is filling up, and may grow automatically.', operationId);
  }
}
