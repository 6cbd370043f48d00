import { canonicalEndpointChoice } from '@holdfast/domain';
import type { OperationPlanner, PlannedOperation } from './accept-operation.js';
import { checkEndpoint, type EndpointCheckParts } from './endpoint-checks.js';

/** Returns a planner that also refuses an address or DNS name that cannot be had, which only other clusters and the hosts can tell. */
export const withEndpointChecks = (Planner: typeof OperationPlanner, parts: EndpointCheckParts): typeof OperationPlanner =>
  class extends Planner {
    override async plan(...order: Parameters<OperationPlanner['plan']>): Promise<PlannedOperation> {
      const planned = await super.plan(...order);
      const { request, cluster, plan } = planned;
      const hostIds = (plan.hosts ?? []).map(({ hostId }) => hostId);
      const existing = cluster.status === 'absent' || cluster.status === 'deleted' ? undefined : cluster;
      await checkEndpoint(parts, canonicalEndpointChoice(request.input), { project: order[2].project, cluster: existing, hostIds });
      return planned;
    }
  };
