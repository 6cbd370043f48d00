import {
  borrowedHostsRefusal,
  endpointMachineId,
  HOST_PLAN,
  mixedReleasesRefusal,
  placeMachines,
  whyTooSmallToJoin,
  placementFaults,
  type ClusterShape,
  type Fault,
  type HostOffer,
  type MachineSupply,
  type OperationPlan,
  type PlacementOrder,
  type PlannedHost,
  type Refusal,
  type Warning,
} from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import type { RunbookSummary } from './operation.js';

/** The step of `makeNodes` that creates machines. */
const PROVISION = 'provision-machines';
const ROOM_UNKNOWN = 'A server has not reported its disk space in time. Check yourself that the data fits each of them.';

export type HostsOfPlan =
  | { readonly refusal: Refusal }
  | { readonly faults: readonly [Fault, ...Fault[]] }
  | { readonly addTo: (plan: OperationPlan) => OperationPlan; readonly warnings: readonly Warning[] };

/** Chooses the hosts of the machines that a runbook makes. Workflows do not read them: the activities find them in the accepted plan. */
export const planHosts = (cluster: ClusterShape, input: object, summary: RunbookSummary, machines: MachineSupply | undefined): HostsOfPlan => {
  const { makes = [], destroys = [], setsAside = [], makesEndpoint } = summary;
  const unchanged = { addTo: (plan: OperationPlan): OperationPlan => plan, warnings: [] };
  if (makes.length === 0) return unchanged;
  const order: PlacementOrder = {
    nodes: makes,
    endpointId: makesEndpoint === true ? endpointMachineId(cluster.id) : undefined,
    staying: cluster.nodes.filter(({ id }) => ![...destroys, ...setsAside].some((node) => node.id === id)),
    request: input,
    rules: cluster,
    ...(makes.some(({ plan }) => plan === HOST_PLAN) && { whyTooLittleMemory: (bytes: number) => whyTooSmallToJoin(specOf(cluster.engine), cluster, bytes) }),
  };
  const [fault, ...faults] = placementFaults(order, machines?.hosts !== undefined);
  if (fault !== undefined) return { faults: [fault, ...faults] };
  if (machines?.hosts === undefined) return unchanged;
  if (summary.borrows !== undefined) {
    const warnings = machines.hosts.borrowed?.length === cluster.nodes.length ? [] : [{ danger: ROOM_UNKNOWN }];
    return borrowedHostsRefusal(order, { ...machines, hosts: machines.hosts }) ?? withHosts(borrowedHosts(summary, machines.hosts), warnings);
  }
  // A node returns to the borrowed server, even if a larger host is free.
  const kept = machines.hosts.free
    .filter(({ isKept }) => isKept)
    .slice(0, makes.length)
    .map(({ id }) => id);
  const placed = placeMachines({ ...order, request: { hosts: kept, ...input } }, { ...machines, hosts: machines.hosts });
  if ('refusal' in placed) return placed;
  const { hosts, warnings } = placed;
  const ofNodes = hosts.filter(({ machineId }) => machineId !== order.endpointId).map(({ hostId }) => hostId);
  const { free } = machines.hosts;
  const onHosts = makes.flatMap((node, at) => free.filter(({ id }) => id === ofNodes[at]).map((host) => ({ ...node, host })));
  const refusal = mixedReleasesRefusal(specOf(cluster.engine), onHosts);
  if (refusal !== undefined) return { refusal };
  const ofHosts = free.flatMap(({ id, warning }) => (warning !== undefined && ofNodes.includes(id) ? { danger: `${id}: ${warning}` } : []));
  return withHosts(hosts, [...warnings, ...ofHosts]);
};

const borrowedHosts = ({ makes = [], borrows = [] }: RunbookSummary, { inUse }: HostOffer): PlannedHost[] =>
  makes.flatMap(({ id: machineId, name }, at) =>
    inUse.filter((host) => host.machineId === borrows[at]?.id).map(({ id, ...place }) => ({ ...place, machineId, name, hostId: id, isBorrowed: true })),
  );

const withHosts = (hosts: readonly PlannedHost[], warnings: readonly Warning[]): HostsOfPlan => {
  const title = `Use ${hosts.length === 1 ? 'the host' : 'the hosts'} ${hosts.map(describe).join(', ')}.`;
  return {
    addTo: (plan) => ({
      ...plan,
      hosts,
      steps: plan.steps.map((step) => (step.name === PROVISION ? { ...step, title } : step)),
    }),
    warnings,
  };
};

const describe = ({ name, hostId, zone }: PlannedHost): string => `${hostId}${zone === undefined ? '' : ` in zone ${zone}`} for ${name}`;
