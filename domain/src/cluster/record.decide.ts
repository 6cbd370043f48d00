import { accept, refuse, type Decision } from '../kernel/decision.js';
import { isVersionRecorded } from '../upgrade/version.state.js';
import { isAddedByOperation } from '../resize/resize.rules.js';
import { aboutAside, withinAside, type ClusterEvent } from './cluster.events.js';
import { eraOf, exchangeNodes, type ClusterNode, type NodeRole } from './cluster.shape.js';
import { findNode, isBackupWork, type Cluster, type ExistingCluster } from './cluster.state.js';
import { isEndpointRecorded, whyNotRouted } from './endpoint.state.js';
import { unfinishedRotationId } from './internal-passwords.js';
import { loginOf } from './logins.js';

/**
 * Decides whether a running operation may record what it did. Only the holder of the lock may: a paused worker that wakes up
 * after its operation has ended is refused here. What is recorded already is accepted without events.
 */
export const decideRecord = (cluster: Cluster, operationId: string, event: ClusterEvent): Decision<ClusterEvent> => {
  if (cluster.status === 'absent') return refuse('not-found', 'unknown-cluster', 'There is no such cluster.');
  const inner = withinAside(event);
  if (inner !== undefined) {
    const decision = decideRecord(exchangeNodes(cluster), operationId, inner);
    return decision.accepted ? accept(...decision.events.map(aboutAside)) : decision;
  }
  // A backup operation records only its end in this stream, and a drill its result.
  if (event.type === 'DrillCompleted' && cluster.backupWork?.operationId === operationId) return accept(event);
  if ('kind' in event.data && isBackupWork(event.data.kind)) return cluster.backupWork?.operationId === operationId ? accept(event) : accept();
  if (isRecorded(cluster, event)) return accept();
  if (cluster.busyWith?.operationId !== operationId) {
    return refuse('conflict', 'lock-not-held', `Operation ${operationId} does not hold the lock of cluster ${cluster.name}.`);
  }
  if (event.type === 'NodeReleased' && outlivesUndo(cluster, event.data.nodeId)) return accept(...keptInstead(cluster, event.data));
  if (needsNode(event) && findNode(cluster, event.data.nodeId) === undefined) {
    return refuse('conflict', 'unknown-node', `Cluster ${cluster.name} has no node ${event.data.nodeId}.`);
  }
  if (makesSecondPrimary(cluster, event)) {
    return refuse('conflict', 'second-primary', `Cluster ${cluster.name} has another primary; a second one would cause a split brain.`);
  }
  const superseded = event.type === 'EndpointRouted' ? whyNotRouted(cluster, event) : undefined;
  return superseded === undefined ? accept(event) : refuse('conflict', 'leases-changed', superseded);
};

/**
 * Reports whether the undo of add-node must neither destroy nor release this node, because it may have the only copy of some data. That holds until the
 * undo has found another copy and recorded `NodeFenced`, so skipping that part of the undo keeps the node. See decision 0066.
 */
export const outlivesUndo = ({ nodes, busyWith }: ExistingCluster, nodeId: string): boolean => {
  const node = nodes.find(({ id }) => id === nodeId);
  if (node === undefined || !isAddedByOperation({ busyWith }, node)) return false;
  // A new shard's primary is active only once it has slots.
  const shardHasData = nodes.some(({ role, shard, status }) => role === 'shard-primary' && shard === node.shard && status === 'active');
  return node.returning === true || (node.role === 'shard-replica' && node.status === 'active' && shardHasData);
};

/** A shard's replica that stays although it has not joined is fenced, so that the watcher and a failover take it into account. */
const keptInstead = ({ nodes }: ExistingCluster, data: { clusterId: string; nodeId: string }): ClusterEvent[] =>
  nodes.some(({ id, role, status }) => id === data.nodeId && role === 'shard-replica' && status === 'configured') ? [{ type: 'NodeReturning', data }] : [];

/** Final safety check, independent of plans and workflows: the facts never record two primaries. */
const makesSecondPrimary = (cluster: ExistingCluster, event: ClusterEvent): boolean => {
  if (event.type === 'NodeReserved') return isPrimaryRole(event.data.role) && primaryBeside(cluster, event.data.shard) !== undefined;
  if (event.type !== 'NodePromoted') return false;
  const primary = primaryBeside(cluster, findNode(cluster, event.data.nodeId)?.shard);
  return primary !== undefined && event.data.demotedId !== primary.id;
};

const isPrimaryRole = (role: NodeRole): boolean => role === 'primary' || role === 'shard-primary';

/** Returns the primary of the shard, or of the cluster if it is not sharded. */
const primaryBeside = (cluster: ExistingCluster, shard: number | undefined): ClusterNode | undefined =>
  cluster.nodes.find((node) => isPrimaryRole(node.role) && node.shard === shard);

const needsNode = (event: ClusterEvent): event is Extract<ClusterEvent, { data: { nodeId: string } }> =>
  'nodeId' in event.data && event.type !== 'NodeReserved';

/** True when the state already says what the event would say. */
const isRecorded = (cluster: ExistingCluster, event: ClusterEvent): boolean => {
  switch (event.type) {
    case 'NodeReserved':
      return findNode(cluster, event.data.nodeId) !== undefined;
    case 'NodeReleased':
    case 'NodeRemoved':
      return findNode(cluster, event.data.nodeId) === undefined;
    case 'NodeProvisioned': {
      const node = findNode(cluster, event.data.nodeId);
      return node?.address === event.data.address && node.port === event.data.port;
    }
    case 'NodePromoted':
      return isPrimaryRole(findNode(cluster, event.data.nodeId)?.role ?? 'replica');
    case 'EndpointChosen':
    case 'EndpointCheckSecured':
    case 'EndpointProvisioned':
    case 'EndpointMoved':
    case 'EndpointReleased':
    case 'EndpointRouted':
    case 'EndpointClosed':
      return isEndpointRecorded(cluster, event);
    case 'NodeVersionChanged':
    case 'ClusterVersionChanged':
      return isVersionRecorded(cluster, event);
    case 'NodesSwapped':
      return eraOf(cluster) >= event.data.era;
    case 'ParametersChanged':
      return Object.entries(event.data.parameters).every(([name, value]) => cluster.parameters?.[name] === value);
    case 'ExtensionsChanged':
      return event.data.extensions.join() === (cluster.extensions ?? []).join();
    // A repeat must not move the end of the grace period.
    case 'CredentialsRotated':
      return loginOf(cluster, event.data.login).reference === event.data.reference;
    case 'CredentialsRetired':
      return loginOf(cluster, event.data.login).formerValidUntil === undefined;
    // An operation that finishes a rotation begins none.
    case 'PasswordRotationBegun':
      return unfinishedRotationId(cluster) !== undefined || cluster.passwordRotation?.id === event.data.id;
    case 'PasswordRotationFinished':
      return unfinishedRotationId(cluster) === undefined;
    case 'AuthorityAnnounced':
      return cluster.nextAuthority?.reference === event.data.reference;
    case 'AuthorityReplaced':
      return cluster.nextAuthority === undefined;
    case 'StandbyPromoted':
      return cluster.standby === undefined;
    case 'ChangeCaptureDisabled':
      return cluster.changeCapture === undefined;
    case 'NodeDrained':
      return findNode(cluster, event.data.nodeId)?.drained === true;
    case 'NodeUndrained':
      return findNode(cluster, event.data.nodeId)?.drained !== true;
    case 'SyncPolicyChanged':
      return event.data.required === 0 ? cluster.unconfirmed === true : cluster.unconfirmed !== true && cluster.hasSoleCopy !== true;
    case 'AllowlistChanged':
      return event.data.allowlist.join() === (cluster.allowlist ?? []).join();
    case 'AllowlistEnforced':
      return event.data.missing.join() === (cluster.withFormerRules ?? []).join();
    case 'ClusterDeployed':
    case 'ClusterStarted':
      return cluster.status === 'running';
    case 'ClusterStopped':
      return cluster.status === 'stopped';
    case 'ClusterDiscarded':
    case 'ClusterDeleted':
      return cluster.status === 'deleted';
    case 'OperationSucceeded':
    case 'OperationFailed':
    case 'OperationCancelled':
    case 'OperationUndone':
      return (cluster.operations[event.data.operationId]?.outcome ?? 'running') !== 'running';
    default:
      return false;
  }
};
