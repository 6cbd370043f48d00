// The size of the machines. On a cloud, `plan` and `disk` are minimums, so that neither a grown disk nor a new price list is a difference.
import { bytesInWords, findPlan, hasSeparateDisk, HOST_PLAN, planFaults, type CloudMachine, type ExistingCluster } from '@holdfast/domain';
import { readSize } from '@holdfast/domain/grammar';
import { resizeCluster } from '../resize-cluster.js';
import type { ClusterDocument } from './document.js';
import { defined, withCluster, wrong, type Aspect, type Finding, type Step } from './findings.js';

export const GIB = 1024 ** 3;

export const size: Aspect = (wanted, { cluster }) => {
  const { plan = '' } = wanted;
  const [fault] = plan === '' ? [] : planFaults('plan', plan, cluster.provider);
  if (fault !== undefined) return [{ refusal: fault, isFinal: true }];
  if (cluster.cloud !== undefined) return onCloud(wanted, cluster);
  const field = (['size', 'disk'] as const).find((name) => wanted[name] !== undefined);
  if (field !== undefined) return [wrong(field, 'provider-not-a-cloud', `${field} applies only to clouds, and ${cluster.name} is on ${cluster.provider}.`)];
  return plan === '' || cluster.nodes.every((node) => node.plan === plan) ? [] : [{ step: resizing(wanted, 'plan', { plan }) }];
};

const resizing = (wanted: ClusterDocument, field: string, input: Readonly<Record<string, string | undefined>>): Step => ({
  key: `size:${[wanted.plan, wanted.size, wanted.disk].filter(Boolean).join(',')}`,
  field,
  summary: `Resize the nodes to ${[input['size'] ?? input['plan'], input['disk'] && `a disk of ${input['disk']}`].filter(Boolean).join(' with ')}.`,
  call: { operation: resizeCluster, input: defined(input) },
  maySwitchOver: true,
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
  // One size of disk is ordered for all nodes, and none may shrink.
  const largest = Math.max(...machines.map((machine) => machine.diskBytes));
  const disk = isSeparate && largest > diskBytes ? `${Math.ceil(largest / GIB)}GB` : wanted.disk;
  const input = { size: wanted.size, plan: differs.plan ? wanted.plan : undefined, disk: differs.disk || !isSeparate ? disk : undefined };
  const explain: Step['explain'] = ({ code }) => {
    if (code !== 'new-nodes-required' && code !== 'disk-too-small' && code !== 'no-replacement-here') return undefined;
    const smaller = `The machines of ${cluster.name} have larger disks than those that the document asks for, and a disk cannot shrink.`;
    // Where the disk comes with the size, automatic growth has changed the size.
    if (!differs.plan && !differs.disk && (cluster.diskLimitBytes ?? 0) > 0) return { note: `${smaller} They grow automatically, and stay as they are.` };
    return wrong(field, 'new-nodes-required', `${smaller} A document never replaces nodes: see --new-nodes of ./holdfast clusters resize.`);
  };
  return [{ step: { ...resizing(wanted, field, input), explain } }];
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
