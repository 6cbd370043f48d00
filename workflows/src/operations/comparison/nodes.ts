// The number of nodes and shards, and their replication. A document names no node, so a failover or a replaced node is no difference.
import { ADDITION, hasShardOnEachNode, modeWithNodes, peersFaults, RESIZE, shardPrimariesOf, SYNC_REPLICAS_REQUIRED, topologyOf } from '@holdfast/domain';
import type { ClusterNode, ExistingCluster, Fault } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { addNode } from '../nodes/add-node.js';
import { removeNode } from '../nodes/remove-node.js';
import { isPrimary } from '../shared/rolling/rolling-order.js';
import { setReplication } from '../configuration/set-replication.js';
import type { ClusterDocument } from './document.js';
import { withCluster, withPlannedNodes, type Aspect, type Finding, type Step, type Surroundings } from './findings.js';

type Target = { readonly nodes: number } | { readonly shards: number; readonly replicas: number | undefined } | { readonly fault: Fault };

const shardsOf = (cluster: ExistingCluster): number[] => shardPrimariesOf(cluster).map(({ shard }) => Number(shard));
const replicasIn = ({ nodes }: ExistingCluster, shard: number): ClusterNode[] => nodes.filter((node) => node.shard === shard && node.role === 'shard-replica');

const targetOf = (wanted: ClusterDocument, cluster: ExistingCluster): Target => {
  if (topologyOf(cluster).hasShardPrimaries) return shardedTarget(wanted, cluster);
  const { shards, replicasPerShard, nodes = shards ?? cluster.nodes.length } = wanted;
  const hasShardOnEach = hasShardOnEachNode(cluster) && (shards ?? nodes) === nodes && (replicasPerShard ?? 0) === 0;
  const field = hasShardOnEach ? undefined : (['shards', 'replicasPerShard'] as const).find((name) => wanted[name] !== undefined);
  if (field !== undefined) {
    return { fault: { field, code: 'shards-not-in-mode', detail: `Holdfast places no shards or replicas of shards in ${cluster.name}. Give only nodes.` } };
  }
  // Nodes are added one at a time, so only this check keeps a cluster from ending with a number that it may only pass through.
  const isNew = nodes !== cluster.nodes.length;
  const [fault] = isNew ? peersFaults(specOf(cluster.engine), { engine: cluster.engine, mode: modeWithNodes(cluster, nodes), nodes }) : [];
  return fault === undefined ? { nodes } : { fault };
};

const shardedTarget = ({ nodes, shards, replicasPerShard }: ClusterDocument, cluster: ExistingCluster): Target => {
  const present = shardsOf(cluster).length;
  if (nodes === undefined) return { shards: shards ?? present, replicas: replicasPerShard };
  if (nodes === cluster.nodes.length && (shards ?? present) === present && replicasPerShard === undefined) return { shards: present, replicas: undefined };
  const replicas = replicasPerShard ?? (shards === undefined ? (cluster.replicasPerShard ?? 0) : nodes / shards - 1);
  const count = shards ?? nodes / (1 + replicas);
  if (Number.isInteger(count) && Number.isInteger(replicas) && count * (1 + replicas) === nodes) return { shards: count, replicas };
  const detail = `${nodes} nodes do not make equal shards in ${cluster.name}. Leave out nodes, and give shards and replicasPerShard.`;
  return { fault: { field: 'nodes', code: 'invalid-node-count', detail } };
};

const fieldOf = (wanted: ClusterDocument, preferred: 'nodes' | 'shards' | 'replicasPerShard'): string =>
  ([preferred, 'nodes', 'shards'] as const).find((field) => wanted[field] !== undefined) ?? preferred;

export const addedNodes: Aspect = function* (wanted, { cluster }) {
  const target = targetOf(wanted, cluster);
  if ('fault' in target) return yield { refusal: target.fault, isFinal: true };
  // A cluster whose nodes were all exchanged by hand still has its former plan as the default.
  const { plan } = wanted;
  const isUsual = plan !== cluster.plan && cluster.cloud === undefined && cluster.nodes.every((node) => node.plan === plan);
  const adding = (key: string, field: string, summary: string, input: object = {}): Finding => ({
    step: {
      ...{ key, field, summary },
      call: { operation: addNode, input: { ...input, ...(isUsual && { plan }) } },
      warnings: wanted.hosts === undefined ? [] : ['The field hosts applies only to the deployment: Holdfast chooses the host of a later node.'],
      after: withPlannedNodes,
    },
  });
  if ('nodes' in target) {
    const count = cluster.nodes.length + 1;
    // The watcher adds the nodes whose servers are borrowed.
    const isOwed = target.nodes <= (cluster.borrowing?.nodes ?? 0);
    if (count <= target.nodes && !isOwed) yield adding(`nodes:${count}`, fieldOf(wanted, 'nodes'), `Add a node, which makes ${count}.`);
    return;
  }
  const shards = shardsOf(cluster);
  for (const shard of shards.slice(0, target.shards)) {
    const count = replicasIn(cluster, shard).length + 1;
    if (count > (target.replicas ?? 0)) continue;
    yield adding(`shard:${shard}:replicas:${count}`, fieldOf(wanted, 'replicasPerShard'), `Add a replica to shard ${shard}, which makes ${count}.`, { shard });
  }
  const count = shards.length + 1;
  if (count <= target.shards) yield adding(`shards:${count}`, fieldOf(wanted, 'shards'), `Add a shard, which makes ${count}.`, { newShard: true });
};

/** `isSpare`: rolling restarts can do without the node. */
type Removal = { readonly step: Step; readonly isSpare: boolean };

const removalsOf = (wanted: ClusterDocument, cluster: ExistingCluster, around: Surroundings): Removal[] => {
  const target = targetOf(wanted, cluster);
  if ('fault' in target) return [];
  if (!('nodes' in target)) return surplusOfShards(wanted, cluster, target, around);
  return cluster.nodes.length > target.nodes ? [removal(fieldOf(wanted, 'nodes'), cluster, cluster.nodes, around)] : [];
};

/** While these operations replace a node, the old one and the new one are both there. */
const isReplacing = ({ busyWith }: ExistingCluster): boolean => [ADDITION, RESIZE].includes(busyWith?.kind ?? '');

export const removedSpareReplicas: Aspect = (wanted, { cluster }, around) =>
  isReplacing(cluster) ? [] : removalsOf(wanted, cluster, around).flatMap(({ step, isSpare }) => (isSpare ? [{ step }] : []));

export const removedNodes: Aspect = (wanted, { cluster }, around) => {
  const removals = removalsOf(wanted, cluster, around);
  if (isReplacing(cluster) && removals.length > 0)
    return [{ note: `Cluster ${cluster.name} has more nodes than wanted while ${cluster.busyWith?.kind} runs.` }];
  return removals.flatMap(({ step, isSpare }) => (isSpare ? [] : [{ step }]));
};

const surplusOfShards = (wanted: ClusterDocument, cluster: ExistingCluster, target: Extract<Target, { shards: number }>, around: Surroundings): Removal[] => {
  const primaries = shardPrimariesOf(cluster);
  const ofShards = primaries
    .slice(target.shards)
    .slice(-1)
    .map(({ id, shard }): Step => ({
      key: `remove-shard:${shard}`,
      field: fieldOf(wanted, 'shards'),
      summary: `Move the data of shard ${shard} to the others, and remove it.`,
      call: { operation: removeNode, nodeId: id, input: { wholeShard: true } },
      destroys: `the nodes of shard ${shard}, after their data has moved`,
      after: withPlannedNodes,
    }));
  const ofReplicas = primaries.slice(0, target.shards).flatMap(({ shard }) => {
    if (replicasIn(cluster, Number(shard)).length <= (target.replicas ?? Infinity)) return [];
    const copies = cluster.nodes.filter((node) => node.shard === shard);
    return [removal(fieldOf(wanted, 'replicasPerShard'), cluster, copies, around)];
  });
  return [...ofShards.map((step) => ({ step, isSpare: false })), ...ofReplicas];
};

/** Removes one of `nodes` that is no primary: an unhealthy one, or else a drained one. Among equals, the newest of the fullest zone. */
const removal = (field: string, cluster: ExistingCluster, nodes: readonly ClusterNode[], { unhealthyIds = [], zones = {} }: Surroundings): Removal => {
  const isUnfit = ({ id, status, differs }: ClusterNode): boolean => status !== 'active' || differs !== undefined || unhealthyIds.includes(id);
  const idleness = (node: ClusterNode): number => (isUnfit(node) ? 2 : Number(node.drained === true));
  const zoneOf = ({ id, cloud }: ClusterNode): string | undefined => zones[id] ?? cloud?.region;
  // A node without a zone adds nothing to the spread.
  const crowd = (node: ClusterNode): number => (zoneOf(node) === undefined ? nodes : nodes.filter((other) => zoneOf(other) === zoneOf(node))).length;
  const candidates = nodes.filter((node) => !isPrimary(node));
  const [chosen] = candidates.toSorted((a, b) => idleness(b) - idleness(a) || crowd(b) - crowd(a) || b.ordinal - a.ordinal) as [ClusterNode];
  const { id, name } = chosen;
  const step: Step = {
    ...{ key: `remove:${name}`, field, summary: `Remove the node ${name}.` },
    call: { operation: removeNode, nodeId: id, input: {} },
    destroys: `the node ${name} with its copy of the data`,
    warnings: isUnfit(chosen) ? [`${name} is chosen because it is not healthy. If its machine is lost, see ./holdfast nodes remove --help.`] : [],
    after: withPlannedNodes,
  };
  // One replica takes over, and others confirm its commits.
  const needed = 1 + (cluster.replication === 'sync' ? SYNC_REPLICAS_REQUIRED : 0);
  return { step, isSpare: nodes.some(isPrimary) && (isUnfit(chosen) || candidates.length > needed) };
};

export const replication: Aspect = ({ replication: to }, { cluster }) => {
  if (to === undefined || to === cluster.replication) return [];
  const step: Step = {
    key: `replication:${to}`,
    field: 'replication',
    summary: `Make replication ${to === 'sync' ? 'synchronous' : 'asynchronous'}.`,
    call: { operation: setReplication, input: { to } },
    after: (state) => withCluster(state, { replication: to }),
  };
  return [{ step }];
};
