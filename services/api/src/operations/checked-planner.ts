import { canonicalEndpointChoice, REBOOTING, whyNotSpared, type ControlPlaneMembers } from '@holdfast/domain';
import type { ApiDependencies } from '../api-dependencies.js';
import { unavailable } from '../problems/problem.js';
import type { OperationPlanner, PlannedOperation } from './accept-operation.js';
import { checkEndpoint, refusal, type EndpointCheckParts } from './endpoint-checks.js';

/** Returns a planner that also refuses what only other clusters, the hosts and the members can tell, such as an address that cannot be had. */
export const withEndpointChecks = (
  Planner: typeof OperationPlanner,
  parts: EndpointCheckParts & Pick<ApiDependencies, 'controlPlane'>,
): typeof OperationPlanner =>
  class extends Planner {
    override async plan(...order: Parameters<OperationPlanner['plan']>): Promise<PlannedOperation> {
      const planned = await super.plan(...order);
      const { request, cluster, plan } = planned;
      const hostIds = (plan.hosts ?? []).map(({ hostId }) => hostId);
      const existing = cluster.status === 'absent' || cluster.status === 'deleted' ? undefined : cluster;
      if (parts.controlPlane !== undefined) await checkMembers(parts.controlPlane, planned);
      await checkEndpoint(parts, canonicalEndpointChoice(request.input), { project: order[2].project, cluster: existing, hostIds });
      return planned;
    }
  };

/** A reboot is refused as unavailable, so that a scheduled one is tried again: the other member may only be rebooting too. */
const checkMembers = async (controlPlane: ControlPlaneMembers, { request: { kind, input }, context }: PlannedOperation): Promise<void> => {
  const { address } = canonicalEndpointChoice(input);
  if (controlPlane.addresses().some((member) => member.address === address)) {
    throw refusal('address', 'address-in-use', `The address ${address} belongs to a server that runs Holdfast. Choose a spare one.`);
  }
  if (!REBOOTING.includes(kind)) return;
  const [members, { nodeId }] = [await controlPlane.look(), input as { readonly nodeId?: string }];
  const rebooted = members.filter(({ machine }) => machine?.cluster.id === context.clusterId && (nodeId ?? machine.id) === machine.id);
  const why = rebooted.map((member) => whyNotSpared(members, member)).find(Boolean);
  if (why !== undefined) throw unavailable('control-plane-at-risk', why);
};
