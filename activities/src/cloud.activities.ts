import { allTold, CloudRefused, CloudUnavailable, type Told } from '@holdfast/domain';
import type { CloudActivities, StepContext } from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';
import type { Certifier } from './lib/security/certifier.js';
import { updateAddresses } from './lib/machines/changed-addresses.js';
import { hasCloudAddress } from './lib/endpoints/cloud-address.js';
import { memberOf, type ClusterAccess } from './lib/cluster/cluster-access.js';
import { ConditionNotMet } from './lib/calls/failures.js';
import { forAll } from './lib/calls/poll.js';

const LOCATE_MS = 10_000;

export class CloudActivitiesOnProviders implements CloudActivities {
  constructor(
    private readonly clusters: ClusterAccess,
    private readonly certifier: Certifier,
  ) {}

  updateAddresses(context: StepContext): Promise<Told> {
    return updateAddresses(this.certifier, context, LOCATE_MS);
  }

  async reserveAddress(context: StepContext): Promise<void> {
    const { cluster, provider } = await this.clusters.open(context);
    const order = provider.reserveAddress?.(cluster.id);
    // A failover must not wait for the cloud. The undo also releases an address that arrives late.
    const address = await (cluster.status === 'running' ? Promise.race([order, Context.current().cancelled]) : order);
    if (address === undefined) throw new ConditionNotMet('address-not-supported', `Provider ${provider.name} has no floating addresses.`, undefined, true);
    await this.clusters.ledger.record(context, [{ type: 'EndpointChosen', data: { clusterId: cluster.id, onNodes: { ...cluster.endpointOnNodes, address } } }]);
  }

  async releaseAddress(context: StepContext): Promise<void> {
    const open = await this.clusters.open(context);
    if (!hasCloudAddress(open)) await open.provider.releaseAddress?.(open.cluster.id);
  }

  async updateFirewall(context: StepContext): Promise<Told> {
    const { cluster, provider } = await this.clusters.openProvider(context);
    return provider.updateFirewall?.(cluster.id);
  }

  async checkSpread(context: StepContext, nodeIds: readonly string[]): Promise<Told> {
    const { cluster, provider } = await this.clusters.open(context);
    const notices = await forAll(nodeIds, async (id) => {
      const { name } = memberOf(cluster, id);
      try {
        const others = ((await provider.neighbours?.(id)) ?? []).join(', ');
        return others ? `${name} shares a physical host with ${others}, so they can fail together. Add a node, then remove one of them.` : undefined;
      } catch (error) {
        if (!(error instanceof CloudRefused || error instanceof CloudUnavailable)) throw error;
        return `It is unknown whether ${name} shares a physical host with another node. ${error.message}`;
      }
    });
    return allTold(...notices);
  }
}
