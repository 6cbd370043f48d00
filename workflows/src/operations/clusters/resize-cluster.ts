import {
  allTold,
  bytesInWords,
  changesAddresses,
  dataAtRiskOfResize,
  HOST_PLAN,
  lowersDisk,
  lowersMemory,
  planFaults,
  resizesOf,
  topologyOf,
  traitsOfProvider,
  whyHostIsTooSmall,
  whyTooLittleDisk,
  whyTooLittleMemory,
  withGrownDisk,
  writerOf,
  type ClusterNode,
  type ClusterShape,
  type NodeResize,
  type NodeSize,
  type Refusal,
  type ResizeOrder,
} from '@holdfast/domain';
import { specOf, traitsOf } from '@holdfast/engines/specs';
import { operation, type InputOf, type RunbookGiven, type RunbookSummary, type StepResult } from '../../lib/operation.js';
import { cloudFieldFault } from '../../lib/plan-costs.js';
import { conflict, invalid, namesOf } from '../../lib/plan-operation.js';
import { refusalOfEngine } from '../shared/peers-rules.js';
import { NEW_ADDRESSES, refuseReplacing, replaceNodes } from './resize-cluster.replacing.js';
import { checkRolling, refuseRolling, ROLLING_INPUT, rollNodes, type NodeWork } from '../shared/rolling/rolling-change.js';
import { isPrimary, type RollingScope } from '../shared/rolling/rolling-order.js';

const INPUT = {
  plan: { type: 'text', description: 'The new size. On a cloud: the cheapest machine type that fits it.', example: 'MEDIUM-2C-4G' },
  size: { type: 'text', description: 'Clouds: the new machine type.' },
  disk: { type: 'text', description: 'Clouds: the new disk size, such as 200GB or 1TB. Where the disk comes with the machine type, it is a minimum.' },
  newNodes: { type: 'flag', description: 'Replace the nodes, which a smaller disk requires. Also needs the permission `node.remove`.' },
  ...ROLLING_INPUT,
} as const;

type Input = InputOf<typeof INPUT> & ResizeOrder;
type Given = RunbookGiven<Input>;
type Asked = Pick<Given, 'cluster' | 'input'>;

const OTHER_HOSTS =
  'To move to other hosts, register them, run ./holdfast nodes add --host for each, promote a new node, and remove the old ones. ' +
  'After enlarging a host, run ./holdfast clusters retune.';

const ONE_BY_ONE =
  'is resized only on its present machines, whose disks cannot shrink. ' +
  'For other machines, add and remove nodes one at a time, or restore a backup with the new size.';

export const resizeCluster = operation<typeof INPUT, Input>({
  name: 'resize-cluster',
  summary: 'Gives every node another size or disk, and tunes the servers for it. The cluster keeps serving at its address.',
  route: 'POST /v1/clusters/{cluster}/resize',
  permission: 'cluster.resize',
  furtherPermission: ({ newNodes }) => (newNodes === true ? 'node.remove' : undefined),
  command: 'clusters resize <cluster>',
  examples: ['shop --plan LARGE-4C-8G --plan-only', 'shop --size m6i.xlarge --wait', 'shop --disk 500GB', 'shop --plan SMALL-1C-2G --new-nodes'],
  confirm: false,
  duringMigration: 'always',
  evenWhenStopped: true,
  measuresMachines: true,
  input: INPUT,
  refuse: ({ cluster, input }) => refuseInput({ cluster, input }) ?? refuseMisfit({ cluster, input }) ?? refuseNow({ cluster, input }),
  changes: ({ cluster, input }) => resizesOf(cluster, input).map(({ node, to }) => ({ name: node.name, from: inWords(node), to: inWords(to) })),
  runbook: (given) => {
    const { cluster, input, forwardStep } = given;
    const resizes = resizesOf(cluster, input);
    lowerLimits(given, resizes.filter(lowersMemory));
    const summary = replaces(given) ? replaceNodes(given, resizes) : changeInPlace(given, resizes);
    const { plan = cluster.plan, cloudOrder } = input;
    forwardStep('record-size', {
      title: 'Record the size that later nodes get.',
      deadline: '1m',
      do: ({ record }) => record({ type: 'ClusterResized', plan, ...(cloudOrder && { machine: cloudOrder.machine }) }),
    });
    if (!onlyGrowsDisks(given)) {
      const title = 'Apply the settings that follow from the sizes of all nodes.';
      forwardStep('settle-tuning', { title, nodes: cluster.nodes, deadline: '10m', do: ({ machines }) => machines.settleTuning(), skippable: 'by-watcher' });
    }
    const changes = resizes.map(({ node, to }) => ({ omitted: `${node.name}: ${inWords(node)} → ${inWords(to)}.` }));
    const evicted = resizes.map((resize) => dataAtRiskOfResize(specOf(cluster.engine), cluster, resize)).find(Boolean);
    return {
      nodesTouched: resizes.map(({ node }) => node),
      ...summary,
      whenLate: 'undo',
      dataAtRisk: evicted ?? summary.dataAtRisk ?? 'Nothing: no server is restarted.',
      warnings: [...(changes.length === 0 ? ['Every node has this size already.'] : changes), ...(summary.warnings ?? [])],
      undo: `Resize ${cluster.name} again${cluster.cloud ? '. A disk cannot shrink, so a smaller one needs new nodes' : ''}.`,
    };
  },
});

const inWords = ({ plan, cloud }: NodeSize): string => (cloud ? `${cloud.size} with a disk of ${bytesInWords(cloud.diskBytes)}` : plan);

const changesMachine = ({ node, to }: NodeResize): boolean => to.cloud === undefined || to.cloud.size !== node.cloud?.size;

const replaces = ({ cluster, input }: Asked): boolean => resizesOf(cluster, input).some((resize) => input.newNodes === true || lowersDisk(resize));

const onlyGrowsDisks = (asked: Asked): boolean => {
  const resizes = resizesOf(asked.cluster, asked.input);
  return resizes.length > 0 && !resizes.some(changesMachine) && !replaces(asked);
};

/** Undefined if no server has to stop. One that gets less memory always does, since a process may not give memory back. */
const rollingScope = ({ status, cloud, engine }: ClusterShape, resizes: readonly NodeResize[]): RollingScope | undefined => {
  const nodes = resizes.filter(changesMachine).map(({ node }) => node);
  const restarts = cloud !== undefined || traitsOf(engine).tuning?.needsRestart === true || resizes.some(lowersMemory);
  return status === 'running' && restarts && nodes.length > 0 ? { nodes, stops: cloud ? 'machine' : 'server' } : undefined;
};

const refuseInput = ({ cluster, input }: Asked): Refusal | undefined => {
  const { plan, size, disk, newNodes } = input;
  if ((plan ?? size ?? disk) === undefined) {
    return invalid({ field: 'plan', code: 'size-required', detail: `Give the new size with --plan${cluster.cloud ? ', --size or --disk' : ''}.` });
  }
  const fault = cloudFieldFault(cluster, input) ?? planFaults('plan', plan ?? cluster.plan, cluster.provider)[0];
  if (fault !== undefined) return invalid(fault);
  if (!traitsOfProvider(cluster.provider).hasHosts || (plan !== HOST_PLAN && newNodes !== true)) return undefined;
  return conflict('sized-by-host', `The nodes of ${cluster.name} stay on their hosts, and can only get a plan that fits these. ${OTHER_HOSTS}`);
};

const refuseMisfit = ({ cluster, input }: Asked): Refusal | undefined => {
  for (const resize of resizesOf(cluster, input)) {
    const host = whyHostIsTooSmall(resize, input);
    const [code, why] =
      Object.entries({
        'host-too-small': host && `${host} ${OTHER_HOSTS}`,
        'size-too-small': whyTooLittleMemory(specOf(cluster.engine), cluster, resize, input),
        'disk-too-small': cluster.status === 'running' ? whyTooLittleDisk(resize, input) : undefined,
      }).find(([, found]) => found !== undefined) ?? [];
    if (code !== undefined) return conflict(code, `${resize.node.name}: ${why}`);
  }
  return undefined;
};

const refuseNow = (asked: Asked): Refusal | undefined => {
  if (onlyGrowsDisks(asked)) return undefined;
  const { cluster, input } = asked;
  const [{ name }, resizes] = [cluster, resizesOf(cluster, input)];
  if (writerOf(cluster) !== undefined) return conflict('migration-running', `A resize would break the migration into ${name}. Finish or cancel that first.`);
  if ((cluster.aside ?? cluster.upgrade) !== undefined)
    return conflict('nodes-aside', `${name} has a second set of nodes. First accept its restore, or finish its upgrade.`);
  if (cluster.status === 'stopped' && (replaces(asked) || resizes.some(lowersMemory) || traitsOfProvider(cluster.provider).hasHosts)) {
    return conflict('cluster-stopped', `Cluster ${name} is stopped, so only its machines can be enlarged. First run ./holdfast clusters start ${name}.`);
  }
  if (replaces(asked) && topologyOf(cluster).dataPlacedBy === 'servers') return refusalOfEngine(cluster, 'no-replacement-here', ONE_BY_ONE);
  if (replaces(asked) && input.newNodes !== true) {
    return conflict('new-nodes-required', `The disks of ${name} would get smaller, and a disk cannot shrink. To replace the nodes, add --new-nodes.`);
  }
  if (replaces(asked)) return refuseReplacing(cluster, resizes);
  const scope = rollingScope(cluster, resizes);
  return scope && refuseRolling(asked, scope);
};

/** Replicas hold all that their primary does, so its limit must fall before any of them shrinks. */
const lowerLimits = ({ cluster, step }: Given, resizes: readonly NodeResize[]): void => {
  if (resizes.length === 0 || traitsOf(cluster.engine).dataFiles?.isInMemory !== true) return;
  step('lower-limits', {
    title: 'Check that the data fits the new size, and lower the memory limits.',
    nodes: cluster.nodes,
    deadline: '10m',
    do: async ({ machines }) => {
      for (const { node, to } of primariesLast(resizes).toReversed()) await machines.lowerLimits(node.id, to);
    },
    undo: { title: 'Restore the limits, as far as the nodes have room.', do: ({ machines }) => machines.settleTuning(), skippable: true },
  });
};

const primariesLast = (resizes: readonly NodeResize[]): NodeResize[] => resizes.toSorted((a, b) => Number(isPrimary(a.node)) - Number(isPrimary(b.node)));

const growDisks = ({ cluster, step }: Given, resizes: readonly NodeResize[]): void => {
  const grown = resizes.flatMap((resize) => {
    const cloud = withGrownDisk(resize);
    return cloud === undefined ? [] : [{ ...resize.node, cloud }];
  });
  if (grown.length === 0) return;
  step('grow-disks', {
    title: `Grow the disks of ${namesOf(grown).join(', ')} and their file systems, without a restart.`,
    // The watcher cancels no step that lists only the primary.
    nodes: cluster.nodes,
    deadline: '30m',
    do: async ({ machines, each }) => allTold(...(await each(grown, ({ id, cloud }) => machines.growDisk(id, cloud)))),
    noUndo: 'A disk cannot shrink.',
  });
};

const changeInPlace = (given: Given, resizes: readonly NodeResize[]): Partial<RunbookSummary> => {
  const { cluster, step } = given;
  const [scope, changed] = [rollingScope(cluster, resizes), primariesLast(resizes.filter(changesMachine))];
  if (scope) checkRolling(given, scope);
  growDisks(given, resizes);
  const sizeOf = ({ id }: ClusterNode): NodeSize => (resizes.find(({ node }) => node.id === id) as NodeResize).to;
  const resize: NodeWork = async ({ machines }, node) => {
    const told = await machines.resizeNode(node.id, sizeOf(node));
    return cluster.restricted === true && changesAddresses(cluster) ? allTold(told, (await machines.enforceAllowlist()).notice) : told;
  };
  const revert: NodeWork = ({ machines }, node) => {
    const { id, plan, tunedFor } = node;
    return cluster.cloud ? machines.recoverFromResize(id, sizeOf(node)) : machines.resizeNode(id, { plan, ...(tunedFor && { tunedFor }) });
  };
  const title = cluster.cloud ? 'Power the machine on, with its former size unless it has got the new one.' : 'Restore its former size.';
  const undo = { title, do: revert, powersOn: cluster.cloud !== undefined };
  const rolled = scope && rollNodes(given, { ...scope, verb: 'resize', deadline: cluster.cloud ? '24h' : '2h', whileStopped: resize, undo });
  for (const { node } of rolled ? [] : changed) {
    const done: StepResult<unknown> = step(`resize-node-${node.ordinal}`, {
      title: `Resize ${node.name}.`,
      // The watcher cancels no step that lists only the lost primary.
      nodes: cluster.nodes,
      deadline: cluster.cloud ? '24h' : '2m',
      do: (tools) => resize(tools, node),
      undo: { title, do: async (tools) => (done.hasEnded ? undefined : revert(tools, node)), skippable: true },
    });
  }
  const losesSeeds = changed.length > 0 && changesAddresses(cluster) && !topologyOf(cluster).hasEndpoint;
  return {
    ...rolled,
    resized: resizes.map(({ node, to }) => ({ ...node, ...to })),
    warnings: [...(rolled?.warnings ?? []), ...(losesSeeds ? [{ danger: NEW_ADDRESSES }] : [])],
  };
};
