import type { OperationAcceptedData } from '../cluster/cluster.events.js';
import type { ClusterNode } from '../cluster/cluster.shape.js';
import { RELEASE, statusWord, type ExistingCluster } from '../cluster/cluster.state.js';
import { byTopology } from '../cluster/topology.js';
import { writerOf } from '../migration/migration.state.js';
import type { OperationJournal, OperationPlan } from '../operation/operation.state.js';
import type { OwnHealth } from '../ports/engine.js';
import type { MachineMetrics } from '../ports/machine.js';
import type { MemberHealth, ShardNodeHealth } from '../ports/group-engines.js';
import type { NodeCondition, NodeFinding, NodeReading, PeerReading } from './node-reading.js';

export type { NodeCondition, NodeFinding, NodeReading };

export const NODE_CONDITIONS = [
  'healthy', 'closed', 'replication-broken', 'wrong-role', 'not-serving', 'unreachable', 'unknown', 'lagging',
] as const satisfies readonly NodeCondition[];

/** Changes of node health, in stream `health-{clusterId}`. In the cluster's stream, which is the lock, they would cause version conflicts for commands. */
export type HealthEvent =
  | { type: 'NodeUnhealthy'; data: { clusterId: string; nodeId: string; name: string; condition: NodeCondition; evidence: string; since: string } }
  /** It has been healthy for a while again. */
  | { type: 'NodeHealthy'; data: { clusterId: string; nodeId: string; name: string; since: string } };

export const healthStream = (clusterId: string): string => `health-${clusterId}`;

export const HEALTHY: NodeFinding = { condition: 'healthy', evidence: '' };

/** Applying this much takes a server between some seconds and minutes; a failover waits for it. */
const LAG_BYTES_MAX = 128 * 1024 * 1024;
/** A disk is nearly full below both limits: a day's writes or one large sort could fill it. */
export const FREE_DISK_SHARE_MIN = 0.1;
export const FREE_DISK_BYTES_ENOUGH = 5 * 1024 ** 3;

const mib = (bytes: number): string => `${Math.round(bytes / 1024 ** 2)} MiB`;

/** Undefined while there is enough free disk. */
export const judgeDisk = ({ name }: Pick<ClusterNode, 'name'>, { diskFreeBytes, diskTotalBytes }: Pick<MachineMetrics, 'diskFreeBytes' | 'diskTotalBytes'>): NodeFinding | undefined =>
  diskFreeBytes >= Math.min(diskTotalBytes * FREE_DISK_SHARE_MIN, FREE_DISK_BYTES_ENOUGH)
    ? undefined
    : { condition: 'healthy', evidence: `${name}: its disk is nearly full: ${mib(diskFreeBytes)} of ${mib(diskTotalBytes)} are free. A full disk blocks writes.`, isDiskShort: true };

/** A node of a cluster with one primary. */
export const judgeReplicated = (node: ClusterNode, seen: OwnHealth): NodeFinding =>
  seen.reachable && seen.pendingRestart !== undefined ? { ...judgeServer(node, seen), pendingRestart: seen.pendingRestart } : judgeServer(node, seen);

const judgeServer = ({ name, role }: ClusterNode, seen: OwnHealth): NodeFinding => {
  if (!seen.reachable) {
    const { because, problem: evidence } = seen;
    return because === 'starting' || because === 'full' ? { condition: 'not-serving', evidence } : { condition: 'unreachable', evidence, isDown: because === 'down' };
  }
  if (seen.isClosed === true) return { condition: 'closed', evidence: `${name}: it was not stopped cleanly, and refuses clients until its data is compared with its replicas.` };
  if (role === 'primary') return seen.role === 'primary' ? HEALTHY : { condition: 'wrong-role', evidence: `${name}: it is the primary, but rejects writes.` };
  if (seen.role === 'primary') return { condition: 'wrong-role', evidence: `${name}: it is a replica, but accepts writes that reach no other node.` };
  if (!seen.streaming) return { condition: 'replication-broken', evidence: `${name}: its replication is broken: it receives no changes from the primary, and serves stale data.` };
  if (seen.replayLagBytes <= LAG_BYTES_MAX) return HEALTHY;
  return { condition: 'healthy', evidence: `${name}: it has yet to apply more than ${mib(LAG_BYTES_MAX)} of changes: it serves stale data, and must apply them before it can take over.` };
};

/** The primary is meant to refuse writes while the source of a migration takes them. */
export const allowForMigration = (cluster: ExistingCluster, { role }: ClusterNode, finding: NodeFinding): NodeFinding =>
  role === 'primary' && finding.condition === 'wrong-role' && writerOf(cluster) === 'source' ? { ...finding, ...HEALTHY } : finding;

/** A member of a group in which all write. */
export const judgeMember = ({ name }: ClusterNode, seen: MemberHealth): NodeFinding => {
  if (!seen.reachable) return { condition: 'unreachable', evidence: seen.problem };
  if (seen.writable && seen.unheard === undefined) return HEALTHY;
  if (seen.writable) {
    const evidence = `${name}: it gets no messages from another member (${seen.detail}), so the group may not survive the loss of a third.`;
    return { condition: 'healthy', evidence, isPartlyCut: true };
  }
  if (seen.state === 'outside' || seen.state === 'error' || seen.state === 'joining') {
    return { condition: 'replication-broken', evidence: `${name}: its replication is broken: it is not in sync with the group (${seen.detail}).` };
  }
  return { condition: 'not-serving', evidence: `${name}: it does not accept writes (${seen.detail}).` };
};

/** A node of a sharded cluster. Which of a shard's nodes is the primary is the cluster's own choice: it fails over by itself. */
export const judgeShardNode = ({ name, role }: ClusterNode, seen: ShardNodeHealth): NodeFinding => {
  if (!seen.reachable) return { condition: 'unreachable', evidence: seen.problem };
  if (seen.role === 'replica' && !seen.streaming) {
    return { condition: 'replication-broken', evidence: `${name}: its replication is broken: it receives no changes from the primary of its shard.` };
  }
  if (!seen.clusterOk) return { condition: 'not-serving', evidence: `${name}: some slots of the cluster are not served by any node.` };
  if (role === 'shard-primary' && seen.role === 'replica') return { ...HEALTHY, isDemoted: true };
  return seen.role === 'empty' ? { condition: 'not-serving', evidence: `${name}: it belongs to no shard.` } : HEALTHY;
};

/** Reports whether the node's server has ever served, and so can be stopped or started. */
export const hasServed = ({ status }: ClusterNode): boolean => status === 'active' || status === 'fenced';

/** Excludes nodes that are still being created. */
const oughtToServe = (node: ClusterNode): boolean => hasServed(node) && node.address !== undefined;

export const watchedNodes = (cluster: ExistingCluster): readonly ClusterNode[] => (cluster.status === 'stopped' ? [] : cluster.nodes.filter(oughtToServe));

/** The operation that holds the cluster's lock. */
export type RunningOperation = Pick<OperationAcceptedData, 'input' | 'plan'> & { readonly journal?: OperationJournal };

/** A probe may overlap the beginning or end of a step that pauses writes. */
const BETWEEN_STEPS_MS = 4_000;
const NOT_STARTED = ['server-did-not-start', 'node-not-back'];

/** An operation stops, promotes and redirects servers within seconds; what lasts longer is a fault. */
export const EXPECTED_MS_MAX = 30_000;
/** Downtime allowed for the target node of an operation, and for all nodes of a stopping cluster. Long enough for a reboot. */
export const AWAY_MS_MAX = 30 * 60_000;
/** A peer replays its log and opens its data before it listens. */
export const PEER_START_MS = 10 * 60_000;

/** A step that works on several peers stops none, except in a rolling change, which chooses each turn's node as it runs. */
const mayStopPeer = ({ steps }: RunningOperation['plan'], peer: string): boolean =>
  steps.some(({ name, nodes }) => nodes.includes(peer) && (nodes.length === 1 || name.startsWith('stop-turn-')));

/** Reports whether the operation may have stopped the primary on purpose, and is still on its way to start it. A step that is failing is not. */
export const pausesWritesNow = ({ steps: planned }: OperationPlan, { steps, undoing, stuck }: OperationJournal): boolean => {
  const pauses = (step: { readonly name: string }): boolean => planned.some(({ name, writes }) => name === step.name && writes !== 'possible');
  if (stuck !== undefined) return false;
  if (undoing) return steps.some((step) => step.status !== 'undone' && pauses(step));
  return steps.slice(-1).some((step) => pauses(step) && step.problem?.code !== 'machine-unreachable');
};

/** Reports whether the running operation explains a fault of this duration. */
export const isExpected = (cluster: ExistingCluster, { id, name, role, status }: ClusterNode, operation: RunningOperation, lastedMs: number): boolean => {
  const { input, plan, journal } = operation;
  const word = statusWord(cluster);
  const problem = journal?.steps.at(-1)?.problem;
  if (problem?.node === name && NOT_STARTED.includes(problem.code)) return false;
  // A release changes the password of the probes.
  if (journal?.pointOfNoReturnPassed === true && cluster.busyWith?.kind === RELEASE) return true;
  if (word === 'deleting' || status === 'fenced') return true;
  const mustServe = role === 'primary' && word !== 'stopping' && word !== 'deploying' && journal !== undefined && !pausesWritesNow(plan, journal);
  if (mustServe && lastedMs > BETWEEN_STEPS_MS) return false;
  if (word === 'stopping' || ('nodeId' in input && input.nodeId === id)) return lastedMs <= AWAY_MS_MAX;
  const mayPause = plan.expectedWritePauseMs > 0 || word === 'deploying' || role === 'replica' || role === 'shard-replica';
  const isPaused = (): boolean => mayPause && plan.nodesTouched.includes(name) && lastedMs <= EXPECTED_MS_MAX;
  const isStarting = (): boolean => lastedMs <= PEER_START_MS && (word === 'deploying' || mayStopPeer(plan, name));
  return byTopology(cluster, { 'primary-replica': isPaused, group: isPaused, slots: isPaused, peers: isStarting })();
};

/** A failover records its successor only after it has taken writes. */
export const mayBeSuccessor = (cluster: ExistingCluster, { role }: ClusterNode, { condition }: NodeFinding, lastedMs: number): boolean =>
  condition === 'wrong-role' && role === 'replica' && statusWord(cluster) === 'failing-over' && lastedMs <= EXPECTED_MS_MAX;

/** The watcher's readings of a cluster. `lostAt`: when watching ended, if no worker watches the cluster now. */
export interface ClusterReadings {
  readonly nodes: readonly NodeReading[];
  readonly lostAt?: string;
}

export interface NodeHealthNow {
  readonly condition: NodeCondition;
  /** What was seen; mostly absent for a healthy node. */
  readonly evidence?: string;
  readonly since?: string;
  readonly pendingRestart?: readonly string[];
  readonly peer?: PeerReading;
}

/** Undefined for a node that need not serve. */
export const healthOfNode = (node: ClusterNode, { nodes, lostAt }: ClusterReadings): NodeHealthNow | undefined => {
  if (!oughtToServe(node)) return undefined;
  if (lostAt !== undefined) return { condition: 'unknown', evidence: `${node.name}: it is not monitored, because no worker is running.`, since: lostAt };
  const reading = nodes.find(({ nodeId }) => nodeId === node.id);
  if (reading === undefined) return { condition: 'unknown', evidence: `${node.name}: it has not been checked yet.` };
  const { condition, evidence, since, pendingRestart, peer } = reading;
  return { condition, since, ...(evidence === '' ? {} : { evidence }), ...(pendingRestart && { pendingRestart }), ...(peer && { peer }) };
};
