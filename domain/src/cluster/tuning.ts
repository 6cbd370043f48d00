// What each node's server is tuned for. See infra/src/providers/README.md.
import type { EngineSpec } from '../catalogue/engine-traits.js';
import { DEFAULT_PLAN, findPlan, HOST_PLAN, type CataloguePlan } from '../catalogue/providers.js';
import { memoryForServer, type MachineSize, type ServerSize, type TunedFor, type TunedSettings } from '../catalogue/tuning-spec.js';
import type { MachineMetrics } from '../ports/machine.js';
import type { ClusterNode, ClusterShape, ServerParameters } from './cluster.shape.js';
import { whyBelowLeastMemory } from './peers.rules.js';
import { topologyOf } from './topology.js';

type Sized = Pick<ClusterNode, 'plan' | 'tunedFor'>;
type Tuned = Pick<ClusterShape, 'engine' | 'mode' | 'nodes' | 'parameters'>;

/** Logs are sized from the disk. One that is nearly full counts as eight times its free space, so that they take at most half of that. */
export const machineSizeOf = ({ memoryTotalBytes, cpuCount, diskTotalBytes, diskFreeBytes }: MachineMetrics): MachineSize => ({
  memoryBytes: memoryTotalBytes,
  cpuCount,
  // Rounded, so that a plan made a moment later is the same.
  diskBytes: Math.min(Math.floor(diskTotalBytes / 2 ** 30) * 2 ** 30, 2 ** Math.floor(Math.log2(8 * diskFreeBytes))),
});

/** A node of the plan HOST has the default plan's size until its machine is measured, which is before its server first starts. */
const planOf = ({ plan }: Sized): CataloguePlan => findPlan(plan) ?? (findPlan(DEFAULT_PLAN) as CataloguePlan);

export const serverSizeOf = (node: Sized): ServerSize =>
  node.tunedFor === undefined
    ? { memoryBytes: planOf(node).memoryBytes }
    : { memoryBytes: memoryForServer(node.tunedFor.memoryBytes), tunedFor: node.tunedFor };

/** Holdfast's values on the node, without the parameters that users have set. */
export const tunedSettingsOf = ({ traits }: EngineSpec, cluster: Omit<Tuned, 'nodes'>, node: Sized): TunedSettings => ({
  ...traits.tuning?.settingsFor(serverSizeOf(node), topologyOf(cluster).name),
  ...traits.tuning?.followingFrom?.({ ...cluster.parameters }),
});

const valuesOn = (spec: EngineSpec, cluster: Tuned, node: Sized, parameters = cluster.parameters ?? {}): ServerParameters => ({
  ...tunedSettingsOf(spec, { ...cluster, parameters }, node),
  ...Object.fromEntries(Object.entries(parameters).filter(([, value]) => value !== null)),
});

const serving = ({ nodes }: Tuned): ClusterNode[] => nodes.filter(({ status }) => status === 'active' || status === 'fenced');

/** The tuning of a node that joins. Settings that must be equal on all nodes follow the nodes that serve, which do not change. */
const joining = (peers: readonly Sized[], machine: MachineSize): TunedFor => ({
  ...machine,
  leastMemoryBytes: Math.max(...peers.map((peer) => peer.tunedFor?.leastMemoryBytes ?? planOf(peer).memoryBytes)),
  mostCpuCount: Math.min(...peers.map((peer) => peer.tunedFor?.mostCpuCount ?? 1)),
});

const together = (machine: MachineSize, all: readonly MachineSize[]): TunedFor => ({
  ...machine,
  leastMemoryBytes: Math.min(...all.map(({ memoryBytes }) => memoryBytes)),
  mostCpuCount: Math.max(...all.map(({ cpuCount }) => cpuCount)),
});

/** @param newMachines of all nodes that are being made, this one included. They count only while no node serves. */
export const firstTuning = (cluster: Tuned, machine: MachineSize, newMachines: readonly MachineSize[]): TunedFor =>
  serving(cluster).length === 0 ? together(machine, newMachines) : joining(serving(cluster), machine);

/** Returns why a machine with this much memory cannot become a node of the plan HOST. */
export const whyTooSmallToJoin = (spec: EngineSpec, cluster: Tuned, memoryBytes: number): string | undefined => {
  const below = whyBelowLeastMemory(spec, memoryBytes);
  if (below !== undefined) return `${below} Use a larger host.`;
  const machine = { memoryBytes, cpuCount: 1, diskBytes: 0 };
  const node = { plan: HOST_PLAN, tunedFor: firstTuning(cluster, machine, [machine]) };
  const why = spec.traits.tuning?.whyTooLarge?.(valuesOn(spec, cluster, node), memoryBytes);
  return why && `${why} Use a larger host, or first set a lower value with ./holdfast clusters configure.`;
};

/** Returns why a node whose machine was measured cannot run with the changed parameters. A fault that the change does not touch is not reported. */
export const whyParametersDoNotFit = (spec: EngineSpec, cluster: Tuned, change: ServerParameters): string | undefined => {
  for (const node of cluster.nodes) {
    if (node.tunedFor === undefined) continue;
    const values = Object.entries(valuesOn(spec, cluster, node, { ...cluster.parameters, ...change })).filter(([name]) => name in change);
    const why = spec.traits.tuning?.whyTooLarge?.(Object.fromEntries(values), node.tunedFor.memoryBytes);
    if (why !== undefined) return `${node.name}: ${why} Set a lower value. If a machine has changed, first run ./holdfast clusters retune.`;
  }
  return undefined;
};

/** Returns what servers may delete when the parameters change. */
export const dataAtRiskOfParameters = (spec: EngineSpec, cluster: Tuned, change: ServerParameters): string | undefined =>
  cluster.nodes
    .map((node) => spec.traits.tuning?.dataAtRisk?.(valuesOn(spec, cluster, node), valuesOn(spec, cluster, node, { ...cluster.parameters, ...change })))
    .find(Boolean);

/** A new kernel changes the memory by some megabytes, which is no reason to restart a server. */
const isNear = (one: number, other: number): boolean => Math.abs(one - other) <= 0.05 * other;

const settled = (wanted: TunedFor, before: TunedFor | undefined): TunedFor => {
  const near = (name: keyof TunedFor): number => (before !== undefined && isNear(wanted[name], before[name]) ? before[name] : wanted[name]);
  return { ...wanted, memoryBytes: near('memoryBytes'), diskBytes: near('diskBytes'), leastMemoryBytes: near('leastMemoryBytes') };
};

export interface SettingChange {
  readonly name: string;
  readonly before: string;
  readonly after: string;
}

/** What retuning does to one node. */
export interface Retuning {
  readonly node: ClusterNode;
  readonly tunedFor: TunedFor;
  /** Without the parameters that users have set, which stay. */
  readonly changes: readonly SettingChange[];
  /** Why the machine cannot run with the parameters that users have set. */
  readonly misfit?: string;
  /** What its server may delete. */
  readonly dataAtRisk?: string | undefined;
}

/** @param machines by node id. A node that is missing keeps the size that it has. */
export const retuningOf = (spec: EngineSpec, cluster: Tuned, machines: Readonly<Record<string, MachineSize>>): Retuning[] => {
  const machineOf = (node: ClusterNode): MachineSize => {
    const { memoryBytes, cpuCount, diskBytes } = machines[node.id] ?? node.tunedFor ?? planOf(node);
    return { memoryBytes, cpuCount, diskBytes };
  };
  return cluster.nodes.map((node) => {
    const tunedFor = settled(together(machineOf(node), cluster.nodes.map(machineOf)), node.tunedFor);
    const [before, after] = [valuesOn(spec, cluster, node), valuesOn(spec, cluster, { plan: HOST_PLAN, tunedFor })];
    const changes = Object.keys(after)
      .filter((name) => before[name] !== after[name])
      .map((name) => ({ name, before: String(before[name]), after: String(after[name]) }));
    const misfit = spec.traits.tuning?.whyTooLarge?.(after, tunedFor.memoryBytes);
    return { node, tunedFor, changes, dataAtRisk: spec.traits.tuning?.dataAtRisk?.(before, after), ...(misfit !== undefined && { misfit }) };
  });
};

/** The node after `NodeTuned`. */
export const withTuning = ({ tunedFor: _, ...node }: ClusterNode, { plan, tunedFor }: Sized): ClusterNode => ({ ...node, plan, ...(tunedFor && { tunedFor }) });
