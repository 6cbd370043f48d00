// Which nodes a resize changes, and whether they fit their new size.
import type { EngineSpec } from '../catalogue/engine-traits.js';
import { findPlan } from '../catalogue/providers.js';
import { bytesInWords, whyMemoryIsShort, type MachineSize } from '../catalogue/tuning-spec.js';
import type { CloudMachine, CloudOrder } from '../cloud/cloud-machine.js';
import type { ClusterNode, ClusterShape, ServerParameters } from '../cluster/cluster.shape.js';
import { ADDITION, RESIZE, type ExistingCluster } from '../cluster/cluster.state.js';
import { whyBelowLeastMemory } from '../cluster/peers.rules.js';
import { serverSizeOf, tunedSettingsOf } from '../cluster/tuning.js';
import type { MetricValues } from '../node/samples.js';

export type NodeSize = Pick<ClusterNode, 'plan' | 'cloud' | 'tunedFor'>;

/** All but `plan` is added by the API. Records are by node id. */
export interface ResizeOrder {
  readonly plan?: string;
  readonly cloudOrder?: CloudOrder;
  readonly machines?: Readonly<Record<string, MachineSize>>;
  readonly used?: Readonly<Record<string, Pick<MetricValues, 'memoryUsedBytes' | 'diskUsedBytes'>>>;
}

export interface NodeResize {
  readonly node: ClusterNode;
  readonly to: NodeSize;
}

/** A smaller disk must leave room for the log that is written during the copy. */
const DISK_HEADROOM = 1.25;
/** The kernel keeps some of a host's memory to itself. */
const VISIBLE_MEMORY_SHARE = 0.9;

export const memoryOfSize = (size: NodeSize): number => (size.cloud ?? size.tunedFor ?? serverSizeOf(size)).memoryBytes;
export const hasSeparateDisk = ({ charges }: CloudMachine): boolean => charges.some(({ kind }) => kind === 'disk');
export const lowersMemory = ({ node, to }: NodeResize): boolean => memoryOfSize(to) < memoryOfSize(node);
export const lowersDisk = ({ node, to }: NodeResize): boolean => Number(to.cloud?.diskBytes) < Number(node.cloud?.diskBytes);

/** Nodes that have the size already are left out, so a second run continues the first. */
export const resizesOf = (cluster: ClusterShape, { plan = cluster.plan, cloudOrder }: ResizeOrder): NodeResize[] =>
  cluster.nodes.flatMap((node) => {
    const cloud = cloudOrder?.successors?.[node.id] ?? node.cloud;
    const isSame = plan === node.plan && cloud?.size === node.cloud?.size && cloud?.diskBytes === node.cloud?.diskBytes;
    return isSame ? [] : [{ node, to: { plan, ...(cloud && { cloud }) } }];
  });

/** The node's present machine with its new disk, if that grows while the machine runs. */
export const withGrownDisk = ({ node: { cloud: from }, to: { cloud: to } }: NodeResize): CloudMachine | undefined =>
  from && to && hasSeparateDisk(to) && to.diskBytes > from.diskBytes
    ? { ...from, diskBytes: to.diskBytes, charges: [from.charges[0], ...to.charges.slice(1)] }
    : undefined;

/** A size whose limits on the data fit both the present machine and the new one. */
export const withLowerLimits = ({ node: { plan, tunedFor }, to }: NodeResize): NodeSize =>
  tunedFor === undefined ? to : { plan, tunedFor: { ...tunedFor, leastMemoryBytes: Math.min(tunedFor.leastMemoryBytes, memoryOfSize(to)) } };

const usersParameters = ({ parameters }: ClusterShape): ServerParameters =>
  Object.fromEntries(Object.entries({ ...parameters }).filter(([, value]) => value !== null));

/** Returns what the server may delete. */
export const dataAtRiskOfResize = (spec: EngineSpec, cluster: ClusterShape, resize: NodeResize): string | undefined => {
  const valuesOf = (size: NodeSize): ServerParameters => ({ ...tunedSettingsOf(spec, cluster, size), ...usersParameters(cluster) });
  return spec.traits.tuning?.dataAtRisk?.(valuesOf(resize.node), valuesOf(withLowerLimits(resize)));
};

export const whyTooLittleMemory = (spec: EngineSpec, cluster: ClusterShape, resize: NodeResize, { used }: ResizeOrder): string | undefined => {
  if (!lowersMemory(resize)) return undefined;
  const memoryBytes = memoryOfSize(resize.to);
  const below = whyBelowLeastMemory(spec, memoryBytes);
  if (below !== undefined) return `${below} Choose a larger size.`;
  const parameter = spec.traits.tuning?.whyTooLarge?.(usersParameters(cluster), memoryBytes);
  if (parameter !== undefined) return `${parameter} Choose a larger size, or first set a lower value with ./holdfast clusters configure ${cluster.name}.`;
  if (spec.traits.dataFiles?.isInMemory !== true || dataAtRiskOfResize(spec, cluster, resize) !== undefined) return undefined;
  // The server itself is asked before any machine is changed.
  const data = whyMemoryIsShort('Its data', Number(used?.[resize.node.id]?.memoryUsedBytes), memoryBytes, 1);
  return data && `${data} Choose a larger size, or delete data first.`;
};

export const whyTooLittleDisk = (resize: NodeResize, { used }: ResizeOrder): string | undefined => {
  if (!lowersDisk(resize)) return undefined;
  const [usedBytes, diskBytes] = [used?.[resize.node.id]?.diskUsedBytes, Number(resize.to.cloud?.diskBytes)];
  if (usedBytes === undefined) return 'Its disk has no recent measurement, so the data may not fit a smaller one. Try again when the node answers.';
  if (usedBytes * DISK_HEADROOM <= diskBytes) return undefined;
  const needed = `It uses ${bytesInWords(usedBytes)} and needs a disk of ${bytesInWords(usedBytes * DISK_HEADROOM)}`;
  return `${needed}, but would get ${bytesInWords(diskBytes)}. Choose a larger one, or delete data first.`;
};

export const whyHostIsTooSmall = ({ node, to }: NodeResize, { machines }: ResizeOrder): string | undefined => {
  const [has, needs] = [Number(machines?.[node.id]?.memoryBytes), Number(findPlan(to.plan)?.memoryBytes)];
  return has < needs * VISIBLE_MEMORY_SHARE ? `Its host has ${bytesInWords(has)} of memory, and ${to.plan} needs ${bytesInWords(needs)}.` : undefined;
};

/** Whether the running operation would remove this node only to undo its addition. */
export const isAddedByOperation = ({ busyWith }: Pick<ExistingCluster, 'busyWith'>, node: ClusterNode): boolean =>
  busyWith?.kind === ADDITION || (busyWith?.kind === RESIZE && node.supersededBy === undefined);
