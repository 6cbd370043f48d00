import { primaryOf, topologyOf } from '@holdfast/domain';
import type { StepContext, TuningActivities } from '@holdfast/workflows/contracts';
import { claimedNode, type ClusterAccess } from './lib/cluster/cluster-access.js';
import { partOf } from './lib/cluster/engine-drivers.js';
import { whilePrimaryLives } from './lib/failover/lost-node.js';

export class TuningActivitiesOnDriver implements TuningActivities {
  constructor(private readonly clusters: ClusterAccess) {}

  async applyTuning(context: StepContext, nodeId: string): Promise<{ readonly restartNeeded: readonly string[] }> {
    const open = await this.clusters.open(context);
    const credentials = await this.clusters.credentials(context);
    const apply = async (): Promise<readonly string[]> => partOf(open, 'tuning').apply(await claimedNode(open, nodeId), credentials);
    const primary = topologyOf(open.cluster).hasOnePrimary ? primaryOf(open.cluster) : undefined;
    // Also for a replica: one that is still flushing refuses connections, and retries would delay the failover.
    return { restartNeeded: await (primary === undefined ? apply() : whilePrimaryLives(open, primary.id, credentials, apply)) };
  }
}
