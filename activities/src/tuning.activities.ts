import type { StepContext, TuningActivities } from '@holdfast/workflows/contracts';
import { claimedNode, type ClusterAccess } from './lib/cluster-access.js';
import { partOf } from './lib/engine-drivers.js';

export class TuningActivitiesOnDriver implements TuningActivities {
  constructor(private readonly clusters: ClusterAccess) {}

  async applyTuning(context: StepContext, nodeId: string): Promise<{ readonly restartNeeded: readonly string[] }> {
    const open = await this.clusters.open(context);
    return { restartNeeded: await partOf(open, 'tuning').apply(await claimedNode(open, nodeId), await this.clusters.credentials(context)) };
  }
}
