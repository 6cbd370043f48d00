// What a cluster's page says first: whether clients can write, and what a failover could lose.
import {
  byTopology,
  healthOfNode,
  isUnfenced,
  lostEndpoint,
  peerReportInWords,
  peersModeOf,
  standbyStatusOf,
  topologyOf,
  worstPeerReport,
  writerOf,
  type ClusterNode,
  type ClusterReadings,
  type ExistingCluster,
  type NodeCondition,
  type Standby,
} from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { z } from 'zod';

const detail = z.string().meta({ description: 'Why, in sentences. Their wording may change.' });

export const safetyView = z
  .object({
    writes: z.object({ state: z.enum(['yes', 'some-shards', 'no', 'unknown']), detail }).meta({
      description: 'Whether clients can write, by the last health checks. A running operation can also pause writes: see `writes` of its steps.',
    }),
    failoverLoss: z.object({ state: z.enum(['nothing', 'recent-writes', 'no-copy', 'unknown']), detail }).meta({
      description:
        'Which acknowledged writes would be lost with a primary or member now, or with a standby’s source. `no-copy`: no other node has current data.',
    }),
  })
  .meta({ id: 'ClusterSafety' });
type Safety = z.infer<typeof safetyView>;
type Writes = Safety['writes'];
type Loss = Safety['failoverLoss'];

const UNWATCHED = 'No worker is running, so the nodes are not being checked.';

export const viewSafety = (cluster: ExistingCluster, seen: ClusterReadings): Safety => ({
  writes: writesOf(cluster, seen),
  failoverLoss: lossOf(cluster, seen),
});

const conditionOf = (node: ClusterNode, seen: ClusterReadings): NodeCondition => healthOfNode(node, seen)?.condition ?? 'unknown';
const isWorking = (node: ClusterNode, seen: ClusterReadings): boolean => node.status === 'active' && ['healthy', 'lagging'].includes(conditionOf(node, seen));
const isUndecided = (node: ClusterNode, seen: ClusterReadings): boolean => node.status === 'active' && conditionOf(node, seen) === 'unknown';

const primariesOf = (cluster: ExistingCluster): ClusterNode[] => cluster.nodes.filter(({ role }) => role === topologyOf(cluster).roles.primary);

/** Nodes that are still being created have no data yet. */
const replicasOf = ({ nodes }: ExistingCluster, primary: ClusterNode): ClusterNode[] =>
  nodes.filter(({ id, shard, status }) => id !== primary.id && shard === primary.shard && (status === 'active' || status === 'fenced'));

const writesOf = (cluster: ExistingCluster, seen: ClusterReadings): Writes => {
  if (cluster.status !== 'running') return { state: 'no', detail: `The cluster is ${cluster.status === 'deploying' ? 'being deployed' : cluster.status}.` };
  if (cluster.standby !== undefined) return writesOfStandby(cluster, cluster.standby, seen);
  if (cluster.migration?.isLeftClosed === true) return { state: 'no', detail: 'The migration’s cut-over did not finish opening the cluster.' };
  if (writerOf(cluster) === 'source') return { state: 'no', detail: 'Writes go to the source of the migration until the cut-over.' };
  if (seen.lostAt !== undefined) return { state: 'unknown', detail: UNWATCHED };
  if (cluster.heldBy !== undefined) return { state: 'unknown', detail: 'A switch of sites is ending the writes here.' };
  const ofNodes = byTopology(cluster, {
    'primary-replica': () => writesOfPrimary(cluster, primariesOf(cluster)[0], seen),
    group: () => writesOfGroup(cluster, seen),
    slots: () => writesOfShards(cluster, seen),
    peers: () => writesOfPeers(cluster, seen),
  })();
  return ofNodes.state === 'no' ? ofNodes : (endpointObstacle(cluster, seen) ?? ofNodes);
};

const writesOfStandby = (cluster: ExistingCluster, { sourceName, former }: Standby, seen: ClusterReadings): Writes => {
  if (seen.lostAt === undefined && isUnfenced(cluster, seen.nodes)) {
    return { state: 'unknown', detail: `A server still accepts writes, although ${sourceName} has taken them over. Such writes are lost.` };
  }
  const unseen = former === undefined ? '' : ' If its former primary runs where Holdfast cannot reach it, clients there may still write.';
  return { state: 'no', detail: `It is a standby, and serves only reads. Writes go to ${sourceName}.${unseen}` };
};

const endpointObstacle = (cluster: ExistingCluster, seen: ClusterReadings): Writes | undefined => {
  const { endpoint } = cluster;
  const { hasEndpoint, hasOnePrimary } = topologyOf(cluster);
  if (!hasEndpoint) return undefined;
  if (endpoint === undefined) return { state: 'no', detail: 'The cluster has no endpoint.' };
  if (lostEndpoint(cluster, seen.nodes) !== undefined) return { state: 'no', detail: 'A machine that the endpoint depends on is unreachable.' };
  if (hasOnePrimary && endpoint.readWriteNodeId === undefined)
    return { state: 'no', detail: 'The read-write address routes to no node. New connections wait.' };
  if (endpoint.isPending === true) return { state: 'unknown', detail: 'The endpoint missed a routing change, so clients may not reach the primary.' };
  return undefined;
};

const FAULTS: Readonly<Partial<Record<NodeCondition, string>>> = {
  unreachable: 'is unreachable',
  closed: 'refuses clients after an unclean shutdown',
  'wrong-role': 'is read-only',
  'not-serving': 'is not serving clients',
};

const writesOfPrimary = (cluster: ExistingCluster, primary: ClusterNode | undefined, seen: ClusterReadings): Writes => {
  if (primary === undefined) return { state: 'no', detail: 'The cluster has no primary.' };
  const subject = `The primary ${primary.name}`;
  if (primary.status === 'fenced') return { state: 'no', detail: `${subject} is fenced, and no replica has been promoted yet.` };
  const fault = FAULTS[conditionOf(primary, seen)];
  if (fault !== undefined) return { state: 'no', detail: `${subject} ${fault}.` };
  if (!isWorking(primary, seen)) return { state: 'unknown', detail: `${subject} has no current health check.` };
  const reading = seen.nodes.find(({ nodeId }) => nodeId === primary.id);
  if (reading?.isDemoted === true) return { state: 'unknown', detail: `${primary.name} is no longer the primary of its shard; the change is being recorded.` };
  if (reading?.disk?.fullness === 'full') return { state: 'unknown', detail: `The disk of ${primary.name} is full, so writes may fail or wait.` };
  const replicas = replicasOf(cluster, primary);
  if (cluster.replication === 'sync' && cluster.unconfirmed !== true && replicas.length > 0 && !replicas.some((node) => isWorking(node, seen))) {
    const state = replicas.some((node) => isUndecided(node, seen)) ? 'unknown' : 'no';
    return { state, detail: `Synchronous replication needs a replica, and none is known to replicate from ${primary.name}.` };
  }
  return { state: 'yes', detail: `${subject} accepts writes${reading?.isDiskShort === true ? ', but its disk is nearly full' : ''}.` };
};

const writesOfGroup = ({ nodes }: ExistingCluster, seen: ClusterReadings): Writes => {
  const writable = nodes.filter((node) => isWorking(node, seen) && node.drained !== true);
  if (writable.length > 0) return { state: 'yes', detail: `${writable.length} of ${nodes.length} members accept writes.` };
  if (nodes.some((node) => isUndecided(node, seen))) return { state: 'unknown', detail: 'No member is known to accept writes.' };
  return { state: 'no', detail: 'No member accepts writes. The group needs a majority of its members.' };
};

const keepsCopies = ({ engine, mode }: ExistingCluster): boolean => peersModeOf(specOf(engine), mode)?.keepsCopies === true;

const writesOfPeers = (cluster: ExistingCluster, seen: ClusterReadings): Writes => {
  const members = cluster.nodes.filter(({ status }) => status === 'active');
  const serving = members.filter((node) => isWorking(node, seen) && healthOfNode(node, seen)?.peer !== undefined);
  const report = worstPeerReport(cluster, seen.nodes);
  const told = [`${serving.length} of ${members.length} nodes serve clients.`, ...(report ? [peerReportInWords(report)] : [])].join(' ');
  const isKnown = !members.some((node) => isUndecided(node, seen));
  if (serving.length === 0) return { state: isKnown ? 'no' : 'unknown', detail: told };
  if (!keepsCopies(cluster) && serving.length < members.length) return { state: isKnown ? 'some-shards' : 'unknown', detail: told };
  if (report?.data === 'unavailable') return { state: 'no', detail: `Some or all writes fail. ${told}` };
  if (seen.nodes.some(({ disk }) => disk?.fullness === 'full')) return { state: 'unknown', detail: `A disk is full, so writes may fail. ${told}` };
  return { state: 'yes', detail: told };
};

const writesOfShards = (cluster: ExistingCluster, seen: ClusterReadings): Writes => {
  // A shard that is being added or removed has no keys.
  const serving = primariesOf(cluster).filter(({ status, slots }) => (status === 'active' || status === 'fenced') && slots !== 0);
  const shards = serving.map((primary) => writesOfPrimary(cluster, primary, seen));
  const [failing, unknown] = [shards.filter(({ state }) => state === 'no'), shards.find(({ state }) => state === 'unknown')];
  // With a shard lost, the others count as not serving. They still accept writes to their own keys while they are a majority.
  const lost = serving.filter((primary) => conditionOf(primary, seen) === 'unreachable');
  const left = serving.filter((primary) => conditionOf(primary, seen) === 'not-serving' || isWorking(primary, seen));
  if (lost.length > 0 && left.length > serving.length / 2) {
    return {
      state: 'some-shards',
      detail: `Keys of ${lost.length} of ${shards.length} shards cannot be written. The primary ${lost[0]?.name} is unreachable.`,
    };
  }
  if (failing.length === shards.length) return { state: 'no', detail: 'No shard accepts writes.' };
  if (failing.length > 0) return { state: 'some-shards', detail: `${failing.length} of ${shards.length} shards refuse writes. ${failing[0]?.detail}` };
  return unknown ?? { state: 'yes', detail: `All ${shards.length} shards accept writes.` };
};

const BACKUP_ONLY = 'If its disk is lost, only what was backed up can be restored.';
/** The worst first. */
const LOSSES: readonly Loss['state'][] = ['no-copy', 'unknown', 'recent-writes', 'nothing'];

const UNDECIDED: Loss = { state: 'unknown', detail: 'The cluster is not running.' };

const lossOf = (cluster: ExistingCluster, seen: ClusterReadings): Loss => {
  if (cluster.status !== 'running') return UNDECIDED;
  const loss = standbyStatusOf(cluster, seen, new Date())?.loss;
  if (loss !== undefined) return { state: loss.state === 'unknown' ? 'unknown' : 'recent-writes', detail: `A standby has no failover. ${loss.detail}` };
  return byTopology(cluster, { 'primary-replica': lossOfPrimaries, group: lossOfGroup, slots: lossOfPrimaries, peers: lossOfPeers })(cluster, seen);
};

const lossOfPrimaries = (cluster: ExistingCluster, seen: ClusterReadings): Loss => {
  const losses = primariesOf(cluster).flatMap((primary) => (primary.slots === 0 ? [] : lossOfPrimary(cluster, primary, seen)));
  return losses.toSorted((one, other) => LOSSES.indexOf(one.state) - LOSSES.indexOf(other.state))[0] ?? UNDECIDED;
};

/** Never `nothing`: clients choose how many copies their data has, and how many of them a write waits for. */
const lossOfPeers = (cluster: ExistingCluster, seen: ClusterReadings): Loss => {
  if (!keepsCopies(cluster)) return { state: 'no-copy', detail: `No other node has a copy of a node’s data. ${BACKUP_ONLY}` };
  if (seen.lostAt !== undefined) return { state: 'unknown', detail: UNWATCHED };
  const report = worstPeerReport(cluster, seen.nodes);
  if (report === undefined) return { state: 'unknown', detail: 'No node reports on the copies of the data.' };
  if (report.data !== 'complete') return { state: 'unknown', detail: `Some data lacks a copy already. ${peerReportInWords(report)}` };
  return { state: 'recent-writes', detail: `${specOf(cluster.engine).traits.peers?.safeWrites} Other writes could be lost.` };
};

const lossOfGroup = ({ nodes }: ExistingCluster, seen: ClusterReadings): Loss => {
  if (seen.lostAt !== undefined) return { state: 'unknown', detail: UNWATCHED };
  const working = nodes.filter((node) => isWorking(node, seen));
  if (working.length > 1) return { state: 'nothing', detail: 'Members agree on each commit, so it survives while a majority of them does.' };
  if (working.length === 0 || nodes.some((node) => isUndecided(node, seen))) return { state: 'unknown', detail: 'No two members are known to be in sync.' };
  return { state: 'no-copy', detail: `Only ${working[0]?.name} is in the group. ${BACKUP_ONLY}` };
};

const lossOfPrimary = (cluster: ExistingCluster, primary: ClusterNode, seen: ClusterReadings): Loss => {
  const replicas = replicasOf(cluster, primary);
  const instead = cluster.standbys === undefined ? BACKUP_ONLY : 'If it is lost, force a switch to a standby, which may lack the latest writes.';
  if (replicas.length === 0) return { state: 'no-copy', detail: `${primary.name} has no replica. ${instead}` };
  if (seen.lostAt !== undefined) return { state: 'unknown', detail: UNWATCHED };
  if (!isWorking(primary, seen)) return { state: 'unknown', detail: `The replicas cannot be compared with the primary ${primary.name} now.` };
  const sound = replicas.filter(({ differs }) => differs === undefined);
  if (!sound.some((node) => isWorking(node, seen))) {
    if (sound.some((node) => isUndecided(node, seen))) return { state: 'unknown', detail: 'The replicas have no current health check.' };
    return { state: 'no-copy', detail: `No replica is in sync with ${primary.name}. A failover would lose the writes that they have missed.` };
  }
  if (cluster.hasSoleCopy === true) return { state: 'recent-writes', detail: 'No replica has caught up since the primary changed.' };
  if (cluster.replication !== 'sync')
    return { state: 'recent-writes', detail: 'Replication is asynchronous: writes that no replica has received yet would be lost.' };
  if (cluster.unconfirmed === true) return { state: 'recent-writes', detail: 'Synchronous replication is suspended: no replica acknowledges commits.' };
  const { syncCommitSurvivesFailover, failoverCaveat = '' } = specOf(cluster.engine).traits;
  if (!syncCommitSurvivesFailover) {
    return { state: 'recent-writes', detail: 'With this engine, the server acknowledges a write before a replica has it.' };
  }
  return { state: 'nothing', detail: `Replication is synchronous: a replica has each commit before it is acknowledged. ${failoverCaveat}`.trim() };
};
