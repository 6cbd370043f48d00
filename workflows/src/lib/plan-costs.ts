import {
  chargesOfCluster,
  chargesOfEndpoint,
  chargesOfNodes,
  costOf,
  DELETION,
  inMicroUsd,
  makesCluster,
  isRehearsal,
  type CloudChoice,
  type ClusterShape,
  type Fault,
  type OperationPlan,
} from '@holdfast/domain';
import type { RunbookSummary } from './operation.js';

/** Finds a field that only a cloud knows in a request for machines of another provider. */
export const cloudFieldFault = (cluster: ClusterShape, input: CloudChoice & { readonly region?: string }): Fault | undefined => {
  const { region = cluster.region } = input;
  const field = region === cluster.region ? (['account', 'size', 'disk'] as const).find((name) => input[name] !== undefined) : 'region';
  if (field === undefined || cluster.cloud !== undefined) return undefined;
  return { field, code: 'provider-not-a-cloud', detail: `--${field} applies only to clouds, and the provider is ${cluster.provider}. Leave it out.` };
};

/** Adds what a plan orders from a cloud, and what it changes in cost. Plans of other providers stay as they are. */
export const withCosts = (plan: OperationPlan, cluster: ClusterShape, { cloudOrder }: CloudChoice, summary: RunbookSummary): OperationPlan => {
  const { cloud, cloudAccountId: accountId } = cluster;
  if (cloud === undefined || accountId === undefined) return plan;
  const { resized = [], makesEndpoint, destroysEndpoint, stillBilled } = summary;
  const makes = [...(summary.makes ?? []), ...resized];
  const destroys = [...(summary.destroys ?? []), ...cluster.nodes.filter(({ id }) => resized.some((node) => node.id === id))];
  const inPlaceOfMachine = destroysEndpoint && !cluster.private ? chargesOfEndpoint({ ...cluster, endpointOnNodes: { isFromCloud: true } }) : [];
  const added = [...chargesOfNodes(makes), ...(makesCluster(plan.kind) && !isRehearsal(plan.kind) ? chargesOfEndpoint(cluster) : inPlaceOfMachine)];
  const removed = plan.kind === DELETION ? chargesOfCluster(cluster) : [...chargesOfNodes(destroys), ...(destroysEndpoint ? chargesOfEndpoint(cluster) : [])];
  const cost = costOf(cloud.machine.charges[0], added, removed);
  const machines = [...makes, ...(makesEndpoint ? [{ name: 'endpoint', cloud: cloud.endpointMachine }] : [])].flatMap(({ name, cloud: machine }) => {
    if (machine === undefined) return [];
    const { charges: _, ...ordered } = machine;
    return [{ name, accountId, ...ordered }];
  });
  const unpriced = cost.items.filter(({ price, count }) => price === undefined && count > 0).map(({ title }) => title);
  const warnings = [
    ...plan.warnings,
    ...(cloudOrder?.warnings ?? []),
    ...(unpriced.length === 0 ? [] : [`The cost is unknown, since the cloud gave no price for: ${unpriced.join(', ')}. They are billed all the same.`]),
    ...(stillBilled === undefined ? [] : [stillBilled]),
  ];
  return { ...plan, ...(machines.length > 0 && { machines }), cost, costChange: inMicroUsd(cost), warnings };
};
