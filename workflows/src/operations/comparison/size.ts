// The size of the machines. On a cloud, `plan` and `disk` are minimums, so that neither a grown disk nor a new price list is a difference.
import { bytesInWords, dataAtRiskOfResize, findNode, findPlan, hasSeparateDisk, HOST_PLAN, planFaults } from '@holdfast/domain';
import type { CloudMachine, ClusterNode, ExistingCluster, NodeResize } from '@holdfast/domain';
import { readSize } from '@holdfast/domain/grammar';
import { specOf } from '@holdfast/engines/specs';
import { resizeCluster } from '../clusters/resize-cluster.js';
import type { ClusterDocument } from './document.js';
import { defined, withCluster, wrong, type Aspect, type Finding, type Outcome, type Step } from './findings.js';

export const GIB = 1024 ** 3;

export const size: Aspect = (wanted, { cluster }) => {
  const { plan = '' } = wanted;
  const [fault] = plan === '' ? [] : planFaults('plan', plan, cluster.provider);
  if (fault !== undefined) return [{ refusal: fault, isFinal: true }];
  if (cluster.cloud !== undefined) return onCloud(wanted, cluster);
  const field = (['size', 'disk'] as const).find((name) => wanted[name] !== undefined);
  if (field !== undefined) return [wrong(field, 'provider-not-a-cloud', `${field} applies only to clouds, and ${cluster.name} is on ${cluster.provider}.`)];
  return plan === '' || cluster.nodes.every((node) => node.plan === plan) ? [] : [{ step: resizing(wanted, cluster, 'plan', { plan }) }];
};

const resizesIn = (cluster: ExistingCluster, { resized = [] }: Outcome): NodeResize[] =>
  resized.map(({ id, plan, cloud }) => ({ node: findNode(cluster, id) as ClusterNode, to: { plan, ...(cloud && { cloud }) } }));

/** A resize gives all nodes the cheapest size of a plan, also those that have more. */
const refuseLowering = (wanted: ClusterDocument, field: string, resizes: readonly NodeResize[]): Finding | undefined => {
  const lowered = resizes.find(
    ({ node: { cloud: from }, to: { cloud: to } }) => from && to && (to.cpuCount < from.cpuCount || to.memoryBytes < from.memoryBytes),
  );
  if (lowered === undefined || wanted.size !== undefined) return undefined;
  const { node, to } = lowered;
  const why = `A node is below the ${field}, but a resize changes all nodes, and would lower ${node.name} from ${node.cloud?.size} to ${to.cloud?.size}.`;
  return wrong(field, 'nodes-differ', `${why} Give the size that all nodes should have, or replace the smaller nodes with ./holdfast nodes add and remove.`);
};

const resizing = (wanted: ClusterDocument, cluster: ExistingCluster, field: string, input: Readonly<Record<string, string | undefined>>): Step => ({
  key: `size:${[wanted.plan, wanted.size, wanted.disk].filter(Boolean).join(',')}`,
  field,
  summary: `Resize the nodes to ${[input['size'] ?? input['plan'], input['disk'] && `a disk of ${input['disk']}`].filter(Boolean).join(' with ')}.`,
  call: { operation: resizeCluster, input: defined(input) },
  maySwitchOver: true,
  review: (planned) => {
    const resizes = resizesIn(cluster, planned);
    const dataLoss = resizes.map((resize) => dataAtRiskOfResize(specOf(cluster.engine), cluster, resize)).find(Boolean);
    return refuseLowering(wanted, field, resizes) ?? (dataLoss === undefined ? undefined : { dataLoss });
  },
  after: (state, { resized = [] }) =>
    withCluster(state, {
      nodes: state.cluster.nodes.map((node) => resized.find(({ id }) => id === node.id) ?? node),
      ...(state.cluster.cloud === undefined && { plan: input['plan'] }),
    }),
});

const onCloud = (wanted: ClusterDocument, cluster: ExistingCluster): Finding[] => {
  const machines = cluster.nodes.flatMap(({ cloud }) => cloud ?? []);
  const least = wanted.plan === HOST_PLAN ? undefined : findPlan(wanted.plan ?? '');
  const diskBytes = readSize(wanted.disk ?? '0', GIB).value ?? 0;
  const differs = {
    size: machines.some((machine) => machine.size !== (wanted.size?.toLowerCase() ?? machine.size)),
    plan: machines.some(({ cpuCount, memoryBytes }) => least !== undefined && (cpuCount < least.cpuCount || memoryBytes < least.memoryBytes)),
    disk: machines.some((machine) => machine.diskBytes < diskBytes),
  };
  const field = (['size', 'plan', 'disk'] as const).find((name) => differs[name]);
  if (field === undefined) return surplusNotes(wanted, machines, diskBytes);
  const isSeparate = machines.every(hasSeparateDisk);
  const largestGib = Math.ceil(Math.max(...machines.map((machine) => machine.diskBytes)) / GIB);
  if (isSeparate && differs.disk && largestGib > Math.ceil(diskBytes / GIB)) {
    const why = `A disk of ${cluster.name} has less than ${wanted.disk} and another has ${largestGib}GB, but a resize gives all the same, and none can shrink.`;
    return [wrong('disk', 'nodes-differ', `${why} To grow all for good, write disk: ${largestGib}GB. To keep them as they are, leave out disk.`)];
  }
  // Without a disk, each node keeps its own, or gets that of the plan if that is larger.
  const isUniform = machines.every((machine) => machine.diskBytes === largestGib * GIB);
  const kept = differs.plan && isUniform && wanted.disk !== undefined ? `${largestGib}GB` : undefined;
  const input = { size: wanted.size, plan: differs.plan ? wanted.plan : undefined, disk: differs.disk || !isSeparate ? wanted.disk : kept };
  const explain: Step['explain'] = ({ code }) => {
    if (code !== 'new-nodes-required' && code !== 'disk-too-small' && code !== 'no-replacement-here') return undefined;
    const smaller = `The machines of ${cluster.name} have larger disks than those that the document asks for, and a disk cannot shrink.`;
    // Where the disk comes with the size, automatic growth has changed the size.
    if (!differs.plan && !differs.disk && (cluster.diskLimitBytes ?? 0) > 0) return { note: `${smaller} They grow automatically, and stay as they are.` };
    return wrong(field, 'new-nodes-required', `${smaller} A document never replaces nodes: see --new-nodes of ./holdfast clusters resize.`);
  };
  return [{ step: { ...resizing(wanted, cluster, field, input), explain } }];
};

/** Somebody who lowers a minimum may expect smaller machines. */
const surplusNotes = (wanted: ClusterDocument, machines: readonly CloudMachine[], diskBytes: number): Finding[] => {
  const larger = machines.find((machine) => diskBytes > 0 && hasSeparateDisk(machine) && machine.diskBytes >= diskBytes + GIB);
  const least = wanted.size === undefined ? findPlan(wanted.plan ?? '') : undefined;
  const ample = least && machines.find(({ cpuCount, memoryBytes }) => cpuCount > least.cpuCount && memoryBytes > least.memoryBytes);
  return [
    ...(larger ? [{ note: `A disk has ${bytesInWords(larger.diskBytes)}, more than ${wanted.disk}. Disks never shrink.` }] : []),
    ...(ample ? [{ note: `On a cloud the plan is a minimum, and size ${ample.size} has more than ${wanted.plan}. For other machines, give size.` }] : []),
  ];
};
