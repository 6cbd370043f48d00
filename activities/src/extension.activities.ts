import type { ExtensionActivities, StepContext } from '@holdfast/workflows/contracts';
import { claimedNode, engineNode, type ClusterAccess } from './lib/cluster/cluster-access.js';
import { partOf } from './lib/cluster/engine-drivers.js';

export class ExtensionActivitiesOnDriver implements ExtensionActivities {
  constructor(private readonly clusters: ClusterAccess) {}

  async downloadExtensions(context: StepContext, nodeId: string, names: readonly string[]): Promise<void> {
    const open = await this.clusters.open(context);
    await partOf(open, 'extensions').download(await engineNode(open, nodeId), names);
  }

  async installExtensions(context: StepContext, nodeId: string, names: readonly string[]): Promise<{ notice: string } | undefined> {
    const open = await this.clusters.open(context);
    const notice = await partOf(open, 'extensions').install(await engineNode(open, nodeId), names, await this.clusters.credentials(context));
    return notice === undefined ? undefined : { notice };
  }

  async applyExtensions(context: StepContext, nodeId: string): Promise<{ notice?: string }> {
    const open = await this.clusters.open(context);
    try {
      const notice = await partOf(open, 'extensions').apply(await claimedNode(open, nodeId), await this.clusters.credentials(context));
      return notice === undefined ? {} : { notice };
    } catch (error) {
      // If the step is then skipped, the primary, which comes last, has missed the change too.
      await this.clusters.ledger.requestRepair(context, 'a node may have missed a change of the extensions');
      throw error;
    }
  }
}
