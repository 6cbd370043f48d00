// The number of nodes and shards, and their replication. A document names no node, so a failover or a replaced node is no difference.
import { ADDITION, hasPeers, hasShardOnEachNode, modeOfPeers, peersFaults, RESIZE, shardPrimariesOf, topologyOf } from '@holdfast/domain';
import type { ClusterNode, ExistingCluster, Fault } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { addNode } from '../add-node.js';
import { removeNode } from '../remove-node.js';
import { setReplication } from '../set-replication.js';
import type { ClusterDocument } from './document.js';
import { withCluster, withPlannedNodes, type Aspect, type Finding, type Step, type Surroundings } from './findings.js';

type Target = { readonly nodes: number } | { readonly shards: number; readonly replicas: number | undefined } | { readonly fault: Fault };

const shardsOf = (cluster: ExistingCluster): number[] => shardPrimariesOf(cluster).map(({ shard }) => Number(shard));
const replicasIn = ({ nodes }: ExistingCluster, shard: number): ClusterNode[] => nodes.filter((node) => node.shard === shard && node.role === 'shard-replica');

const targetOf = (wanted: ClusterDocument, cluster: ExistingCluster): Target => {
  if (topologyOf(cluster).hasShards) return shardedTarget(wanted, cluster);
  const { shards, replicasPerShard, nodes = shards ?? cluster.nodes.length } = wanted;
  const hasShardOnEach = hasShardOnEachNode(cluster) && (shards ?? nodes) === nodes && (replicasPerShard ?? 0) === 0;
  const field = hasShardOnEach ? undefined : (['shards', 'replicasPerShard'] as const).find((name) => wanted[name] !== undefined);
  if (field !== undefined) {
    return { fault: { field, code: 'shards-not-in-mode', detail: `Holdfast places no shards or replicas of shards in ${cluster.name}. Give only nodes.` } };
  }
  // Nodes are added one at a time, so only this check keeps a cluster from ending with a number that it may only pass through.
  const isNew = hasPeers(cluster) && nodes !== cluster.nodes.length;
  const [fault] = isNew ? peersFaults(specOf(cluster.engine), { engine: cluster.engine, mode: modeOfPeers(cluster, nodes), nodes }) : [];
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
    if (count <= target.nodes) yield adding(`nodes:${count}`, fieldOf(wanted, 'nodes'), `Add a node, which makes ${count}.`);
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

export const removedNodes: Aspect = function* (wanted, { cluster }, surroundings) {
  const target = targetOf(wanted, cluster);
  if ('fault' in target) return;
  const steps = 'nodes' in target ? surplusNode(wanted, cluster, target.nodes, surroundings) : surplusOfShards(wanted, cluster, target, surroundings);
  // While these replace a node, the old one and the new one are both there.
  const isReplacing = [ADDITION, RESIZE].includes(cluster.busyWith?.kind ?? '');
  if (isReplacing && steps.length > 0) return yield { note: `Cluster ${cluster.name} has more nodes than wanted while ${cluster.busyWith?.kind} runs.` };
  for (const step of steps) yield { step };
};

const surplusNode = (wanted: ClusterDocument, { nodes }: ExistingCluster, count: number, surroundings: Surroundings): Step[] => {
  if (nodes.length <= count) return [];
  const candidates = nodes.filter(({ role }) => role !== 'primary');
  return [removal(`nodes:${nodes.length - 1}`, fieldOf(wanted, 'nodes'), candidates, surroundings)];
};

const surplusOfShards = (wanted: ClusterDocument, cluster: ExistingCluster, target: Extract<Target, { shards: number }>, around: Surroundings): Step[] => {
  const primaries = shardPrimariesOf(cluster);
  const ofShards = primaries
    .slice(target.shards)
    .slice(-1)
    .map(({ id, shard }): Step => ({
      key: `shards:${primaries.length - 1}`,
      field: fieldOf(wanted, 'shards'),
      summary: `Move the data of shard ${shard} to the others, and remove it.`,
      call: { operation: removeNode, nodeId: id, input: { wholeShard: true } },
      destroys: `the nodes of shard ${shard}, after their data has moved`,
      after: withPlannedNodes,
    }));
  const ofReplicas = primaries.slice(0, target.shards).flatMap(({ shard }) => {
    const replicas = replicasIn(cluster, Number(shard));
    if (replicas.length <= (target.replicas ?? Infinity)) return [];
    return [removal(`shard:${shard}:replicas:${replicas.length - 1}`, fieldOf(wanted, 'replicasPerShard'), replicas, around)];
  });
  return [...ofShards, ...ofReplicas];
};

/** Removes a node that does not serve if there is one, and otherwise the newest. */
const removal = (key: string, field: string, candidates: readonly ClusterNode[], { unhealthyIds = [] }: Surroundings): Step => {
  const unfit = candidates.findLast(({ id, status, differs }) => status !== 'active' || differs !== undefined || unhealthyIds.includes(id));
  const { id, name } = unfit ?? candidates.reduce((newest, node) => (node.ordinal > newest.ordinal ? node : newest));
  return {
    ...{ key, field, summary: `Remove the node ${name}.` },
    call: { operation: removeNode, nodeId: id, input: {} },
    destroys: `the node ${name} with its copy of the data`,
    warnings: unfit === undefined ? [] : [`${name} is chosen because it is not healthy. If its machine is lost, see ./holdfast nodes remove --help.`],
    after: withPlannedNodes,
  };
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
