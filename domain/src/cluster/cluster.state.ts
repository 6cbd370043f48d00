import { withChangedAddress } from '../cloud/changed-addresses.js';
import { DRILL_OPERATIONS, withDrill } from '../drill/drill.state.js';
import type { RecordedFact } from '../kernel/fact.js';
import { afterPromotion, evolveMigration, replacesFiles, type MigrationEvent } from '../migration/migration.state.js';
import type { StateFold } from '../ports/event-store.js';
import { evolveSchedule, isScheduleEvent, withExpiry, withNothingWaiting, withStarted, type ClusterSchedule } from '../schedule/schedule.state.js';
import { evolveSchema, isSchemaEvent, type SchemaChanges } from '../schema/schema-change.js';
import { evolveStandby, isStandbyEvent, withoutHold, withoutFormerPrimary, type SiteHold } from '../standby/standby.state.js';
import { evolveUpgrade, isUpgradeEvent, upgradeAfterPromotion } from '../upgrade/upgrade.state.js';
import { evolveVersion, isVersionEvent } from '../upgrade/version.state.js';
import { evolveResize, isResizeEvent } from '../resize/resize.state.js';
import { withAddressForPool } from './address-place.js';
import { fullNodeCountOf, priorityOnServer, withBorrowing, withBorrowingSettled, withPriorityKept } from './borrowing.js';
import { withoutChangeCapture } from './change-capture.js';
import { withinAside, type ClusterEvent, type ClusterLifeEvent, type ClusterNodeEvent, type OperationBoundaryEvent } from './cluster.events.js';
import { exchangeNodes, withVersionOfSet, type ChangeNote, type ClusterNode, type ClusterSettings, type ClusterShape } from './cluster.shape.js';
import { evolveEndpoint, withoutFormerHolder, withoutLeaseToken } from './endpoint.state.js';
import { byTopology, modeWithNodes } from './topology.js';
import { withTuning } from './tuning.js';
import { evolveLogins } from './logins.state.js';
import { patchNode, promoted, rejoined, spread } from './nodes.state.js';
import type { UserPassword } from './user-passwords.js';

export type OperationOutcome = 'running' | 'succeeded' | 'failed' | 'cancelled' | 'undone';

export interface OperationRecord {
  readonly id: string;
  readonly kind: string;
  readonly requestHash: string;
  readonly planHash: string;
  readonly outcome: OperationOutcome;
}

export interface ExistingCluster extends ClusterShape {
  /** The operation that holds the lock. */
  readonly busyWith?: { readonly operationId: string; readonly kind: string };
  /** The operation that holds the second lock, that of the backups. It is not among `operations`, and changes nothing of the cluster. */
  readonly backupWork?: { readonly operationId: string; readonly kind: string };
  readonly heldBy?: SiteHold;
  /** The newest operations, by id. Older ones are found by EventStore.readOperationBounds. */
  readonly operations: Readonly<Record<string, OperationRecord>>;
  /** Who may connect: addresses and ranges in canonical form; absent: everybody. */
  readonly allowlist?: readonly string[];
  /** Ids of nodes that were unreachable when the allowlist changed, and still have the old rules. */
  readonly withFormerRules?: readonly string[];
  /** From `RepairRequested` until a whole repair begins, and again if that is cancelled or undone. */
  readonly isRepairRequested?: true;
  /** The nodes that the last requested repair could not reach. The next one is due when one of them is back. */
  readonly repairAwaitsIds?: readonly string[] | undefined;
  /** The repair that has taken the last request. */
  readonly requestedRepairId?: string;
  /** The newest operation when automatic failover was switched on again: failovers up to it no longer count. */
  readonly autoFailoverSince?: string;
  readonly schedule?: ClusterSchedule;
  readonly schemaChanges?: SchemaChanges;
  readonly userPasswords?: readonly UserPassword[];
  /** Periods of maintenance mode by cluster or node id, including expired ones. See `maintenanceOf`. */
  readonly maintenance?: Readonly<Record<string, Maintenance>>;
}

/** A period in which the watcher takes no action on a cluster or node. */
export interface Maintenance extends ChangeNote {
  readonly until: string;
}

export type Cluster = { readonly status: 'absent' } | ExistingCluster;

export const ABSENT_CLUSTER: Cluster = { status: 'absent' };

/** A recorded fact, or an event that is not recorded yet and so has no time or metadata. */
type Told<E extends ClusterEvent> = E & Partial<Pick<RecordedFact, 'at' | 'meta'>>;

/** Folds one fact into the state. Unknown types (of a newer version) change nothing. */
export const evolveCluster = (cluster: Cluster, event: Told<ClusterEvent>): Cluster => {
  if (event.type === 'ClusterRequested') return requested(event.data);
  if (cluster.status === 'absent') return cluster;
  const inner = withinAside(event);
  if (inner !== undefined) return exchangeNodes(evolveCluster(exchangeNodes(cluster), inner) as ExistingCluster);
  if (event.type === 'NodesSwapped') {
    // The log of the other nodes does not continue what consumers have read.
    return {
      ...withoutChangeCapture(exchangeNodes(cluster)),
      swaps: [...(cluster.swaps ?? []), { at: noteOf(event).at, replacedIds: event.data.replacedIds }],
    };
  }
  if (event.type === 'OperationAccepted') {
    return evolveBoundary(withStarted(evolveRepairRequest(cluster, event), event.data.operationId, noteOf(event).at), event);
  }
  if (isBoundary(event)) return evolveBoundary(evolveRepairRequest(cluster, event), event);
  if (event.type === 'DrillCompleted') return withDrill(cluster, event, { at: noteOf(event).at, operationId: String(event.meta?.correlationId) });
  if (isScheduleEvent(event)) return evolveSchedule(cluster, event, noteOf(event));
  if (isMigrationEvent(event)) return evolveMigrated(cluster, event, noteOf(event).at);
  if (isUpgradeEvent(event)) return evolveUpgrade(cluster, event, noteOf(event).at);
  if (isVersionEvent(event)) return evolveVersion(cluster, event, noteOf(event).at);
  if (isStandbyEvent(event)) return evolveStandby(cluster, event, noteOf(event).at);
  if (isSchemaEvent(event)) return { ...cluster, schemaChanges: evolveSchema({ ...cluster.schemaChanges }, event, noteOf(event).at) };
  if (isResizeEvent(event)) return evolveResize(cluster, event);
  if (isNodeEvent(event)) return evolveNode(cluster, event);
  return evolveLife(cluster, event);
};

export const foldCluster = (events: Iterable<ClusterEvent>): Cluster => {
  let cluster: Cluster = ABSENT_CLUSTER;
  for (const event of events) cluster = evolveCluster(cluster, event);
  return cluster;
};

/** How the event store keeps the state of a cluster's stream. A test fails when `shape` must be raised. */
export const CLUSTER_FOLD: StateFold<Cluster> = {
  name: 'cluster',
  shape: 25,
  initial: ABSENT_CLUSTER,
  evolve: (cluster, fact) => evolveCluster(cluster, fact as unknown as ClusterEvent),
};

/** Values of a new cluster. */
export const SETTINGS: Omit<ClusterSettings, 'supportLevel'> = {
  terminationProtection: false, autoFailover: true, maxLossBytes: 16 * 1024 ** 2, failoversPerHour: 3,
};

const requested = (data: Extract<ClusterLifeEvent, { type: 'ClusterRequested' }>['data']): ExistingCluster => {
  const { clusterId, nodesBefore = 0, ...rest } = data;
  return { ...rest, id: clusterId, status: 'deploying', ...SETTINGS, nodes: [], nodesEverReserved: nodesBefore, operations: {} };
};

const isBoundary = (event: ClusterEvent): event is OperationBoundaryEvent => event.type === 'OperationAccepted' || event.type in OPERATION_OUTCOMES;
const isMigrationEvent = (event: ClusterEvent): event is MigrationEvent => event.type.startsWith('Migration');
const isNodeEvent = (event: ClusterEvent): event is ClusterNodeEvent =>
  'nodeId' in event.data || event.type.startsWith('Endpoint') || ['SlotsSpread', 'MachineAddressChanged'].includes(event.type);

const noteOf = ({ at = '', meta: { actor, reason } = { actor: '', correlationId: '' } }: Partial<Pick<RecordedFact, 'at' | 'meta'>>): ChangeNote => ({ by: actor, at, ...(reason === undefined ? {} : { reason }) });

/** New files begin a new era of the backups, as a swap of the nodes does. */
const evolveMigrated = (cluster: ExistingCluster, event: MigrationEvent, at: string): ExistingCluster => {
  const migration = evolveMigration(cluster.migration, event, at);
  return { ...cluster, migration, ...(replacesFiles(cluster.migration, migration) && { swaps: [...(cluster.swaps ?? []), { at, replacedIds: [] }] }) };
};

const evolveLife = (cluster: ExistingCluster, event: Told<ClusterLifeEvent>): ExistingCluster => {
  switch (event.type) {
    case 'ClusterDeployed':
      return withExpiry({ ...cluster, status: 'running' }, DELETION, noteOf(event));
    case 'SettingsChanged': {
      const { clusterId: _, ...settings } = event.data;
      // There is at least one operation: the one that created the cluster.
      const newest = Object.keys(cluster.operations).at(-1) as string;
      const notes = Object.fromEntries(Object.keys(settings).map((name) => [name, noteOf(event)]));
      return { ...cluster, ...settings, settingsChanged: { ...cluster.settingsChanged, ...notes }, ...(settings.autoFailover === true ? { autoFailoverSince: newest } : {}) };
    }
    case 'MaintenanceBegan':
      return { ...cluster, maintenance: { ...maintenanceWithout(cluster, event.data.subjectId), [event.data.subjectId]: { until: event.data.until, ...noteOf(event) } } };
    case 'MaintenanceEnded':
      return { ...cluster, maintenance: maintenanceWithout(cluster, event.data.subjectId) };
    case 'ClusterStopped':
      return { ...cluster, status: 'stopped', ...(event.data.lastNodeId === undefined ? {} : { lastStoppedId: event.data.lastNodeId }) };
    case 'ClusterStarted': {
      const { lastStoppedId: _, ...rest } = cluster;
      return { ...rest, status: 'running' };
    }
    case 'ParametersChanged':
      return { ...cluster, parameters: { ...cluster.parameters, ...event.data.parameters } };
    case 'ServersBorrowed':
      return withBorrowing(cluster, event.data.nodes);
    case 'ClusterRetuned':
      return { ...cluster, plan: event.data.plan };
    case 'ExtensionsChanged':
      return { ...cluster, extensions: event.data.extensions };
    case 'ReplicationChanged':
    case 'SyncPolicyChanged': {
      const { unconfirmed: _, hasSoleCopy: __, ...confirmed } = cluster;
      if (event.type === 'ReplicationChanged') return { ...confirmed, replication: event.data.replication };
      return event.data.required > 0 ? confirmed : { ...cluster, unconfirmed: true };
    }
    case 'AllowlistChanged': {
      const { allowlist: _, ...open } = cluster;
      return event.data.allowlist.length === 0 ? open : { ...open, allowlist: event.data.allowlist };
    }
    case 'AllowlistEnforced': {
      const { withFormerRules: _, ...enforced } = cluster;
      return event.data.missing.length === 0 ? enforced : { ...enforced, withFormerRules: event.data.missing };
    }
    case 'RepairRequested':
      return { ...cluster, isRepairRequested: true, repairAwaitsIds: event.data.awaitedIds };
    case 'PoolOpened': {
      const { clusterId: _, ...pool } = event.data;
      return 'port' in pool ? withAddressForPool({ ...cluster, pool }) : cluster; // Earlier releases recorded empty ones.
    }
    case 'PoolClosed': {
      const { pool: _, ...rest } = cluster;
      return rest;
    }
    case 'ClusterDiscarded':
    case 'ClusterDeleted': {
      const { endpoint: _, aside: __, ...rest } = cluster;
      const released = 'released' in event.data && { released: event.data.released };
      return { ...withNothingWaiting(rest, noteOf(event).at), ...released, status: 'deleted', nodes: [] };
    }
    default:
      return evolveLogins(cluster, event);
  }
};

/** Also drops the entries of removed nodes, so that the state does not keep growing. */
const maintenanceWithout = ({ id, nodes, maintenance = {} }: ExistingCluster, subjectId: string): Record<string, Maintenance> =>
  Object.fromEntries(Object.entries(maintenance).filter(([subject]) => subject !== subjectId && (subject === id || nodes.some((node) => node.id === subject))));

export const OPERATION_OUTCOMES = {
  OperationSucceeded: 'succeeded',
  OperationFailed: 'failed',
  OperationCancelled: 'cancelled',
  OperationUndone: 'undone',
} as const;

/** The state must not grow with the age of a cluster. */
const OPERATIONS_MAX = 20;

export const VERIFICATION = 'verify-backup';

export const KEY_ROTATION = 'rotate-backup-key';

export const ROW_OPERATIONS = ['compare-rows', 'restore-rows', 'undo-row-restore', 'discard-rows'];

/** Whether the operation takes the lock of the backups instead of the cluster's. */
export const isBackupWork = (kind: string): boolean =>
  [BACKUP, KEY_ROTATION, VERIFICATION, 'delete-backup', 'inspect-backup', 'end-backup-inspection', DRILL_OPERATIONS.restore, ...ROW_OPERATIONS].includes(kind);

/** A repair that fails has used up the request, or the watcher would repeat it without end. */
const evolveRepairRequest = (cluster: ExistingCluster, { type, data }: OperationBoundaryEvent): ExistingCluster => {
  const { isRepairRequested, repairAwaitsIds: _, ...taken } = cluster;
  if (type === 'OperationAccepted' && data.kind === REPAIR && isRepairRequested === true) {
    const { leaveOut = [], addressesOnly } = data.input as { leaveOut?: readonly string[]; addressesOnly?: true };
    return leaveOut.length > 0 || addressesOnly === true ? cluster : { ...taken, requestedRepairId: data.operationId };
  }
  const isInterrupted = type === 'OperationCancelled' || type === 'OperationUndone';
  return isInterrupted && data.operationId === cluster.requestedRepairId ? { ...taken, isRepairRequested: true } : cluster;
};

const evolveBoundary = (cluster: ExistingCluster, event: OperationBoundaryEvent): ExistingCluster => {
  if (isBackupWork(event.data.kind)) {
    const { backupWork: _, ...free } = cluster;
    return event.type === 'OperationAccepted' ? { ...free, backupWork: { operationId: event.data.operationId, kind: event.data.kind } } : free;
  }
  if (event.type === 'OperationAccepted') {
    const { operationId, kind, requestHash, planHash } = event.data;
    const record: OperationRecord = { id: operationId, kind, requestHash, planHash, outcome: 'running' };
    const before = Object.entries(cluster.operations).slice(1 - OPERATIONS_MAX);
    return { ...withoutHold(cluster), busyWith: { operationId, kind }, operations: { ...Object.fromEntries(before), [operationId]: record } };
  }
  const { operationId } = event.data;
  const ended = cluster.operations[operationId];
  const after = ended === undefined ? cluster : { ...cluster, operations: { ...cluster.operations, [operationId]: { ...ended, outcome: OPERATION_OUTCOMES[event.type] } } };
  // Only the operation that holds the lock releases it.
  if (cluster.busyWith?.operationId !== operationId) return after;
  const { busyWith: _, ...free } = after;
  return withBorrowingSettled(withoutLeaseToken(free), event.type === 'OperationSucceeded' && event.data.kind === 'remove-node');
};

const evolveNode = (cluster: ExistingCluster, event: ClusterNodeEvent): ExistingCluster => {
  switch (event.type) {
    case 'NodeReserved': {
      const { clusterId: _, nodeId, ...reserved } = event.data;
      const node: ClusterNode = { id: nodeId, ...reserved, status: 'reserved' };
      const grown = { ...withVersionOfSet(cluster, node), nodes: [...cluster.nodes, node] };
      return withMode({ ...grown, nodesEverReserved: Math.max(cluster.nodesEverReserved, node.ordinal) }, 'reserved');
    }
    case 'NodeReleased':
    case 'NodeRemoved': {
      const { nodeId } = event.data;
      return withoutFormerHolder(withMode({ ...withoutFormerPrimary(cluster, nodeId), nodes: cluster.nodes.filter(({ id }) => id !== nodeId) }), nodeId);
    }
    case 'NodeProvisioned': {
      const { clusterId: _, nodeId, workerHost, ...machine } = event.data;
      const priority = priorityOnServer(cluster, nodeId, machine.address);
      return withPriorityKept(patchNode(onWorkerHost(cluster, workerHost), nodeId, { status: 'provisioned', ...machine, ...priority }), nodeId);
    }
    case 'MachineAddressChanged':
      return withChangedAddress(cluster, event.data);
    case 'NodeTuned':
      return { ...cluster, nodes: cluster.nodes.map((node) => (node.id === event.data.nodeId ? withTuning(node, event.data) : node)) };
    case 'NodeConfigured':
      return patchNode(cluster, event.data.nodeId, { status: 'configured' });
    case 'NodeCertified': {
      const { clusterId: _, nodeId, ...certificate } = event.data;
      return 'names' in certificate ? patchNode(cluster, nodeId, { certificate }) : cluster; // Earlier releases recorded empty ones.
    }
    case 'PrimaryStarted':
    case 'ReplicaJoined':
    case 'MemberJoined':
    case 'ShardNodeJoined':
    case 'NodeUnfenced':
      return patchNode(cluster, event.data.nodeId, { status: 'active' }, 'returning');
    case 'SlotsSpread':
      return spread(cluster, event.data.slots);
    case 'NodeAdded':
      return withMode(cluster);
    case 'NodeFenced':
      return patchNode(cluster, event.data.nodeId, { status: 'fenced' }, 'returning');
    case 'NodeReturning':
      return patchNode(cluster, event.data.nodeId, { ...(event.data.isNew !== true && { status: 'fenced' }), returning: true });
    case 'NodeCompared':
      return patchNode(cluster, event.data.nodeId, { ...(event.data.differs && { differs: event.data.differs }) }, 'differs');
    case 'NodePriorityChanged': {
      const { nodeId, priority } = event.data;
      return withPriorityKept(patchNode(cluster, nodeId, { ...(priority && { priority }) }, 'priority'), nodeId);
    }
    case 'NodeQuorumChanged':
      return patchNode(cluster, event.data.nodeId, { ...(event.data.quorum && { quorum: event.data.quorum }) }, 'quorum');
    case 'NodeDrained':
      return patchNode(cluster, event.data.nodeId, { drained: true });
    case 'NodeUndrained':
      return patchNode(cluster, event.data.nodeId, {}, 'drained');
    case 'NodePromoted':
      return { ...promoted(cluster, event.data), ...afterPromotion(cluster), ...upgradeAfterPromotion(cluster), ...(event.data.hasSoleCopy && { hasSoleCopy: true }) };
    case 'NodeRejoined':
      return rejoined(cluster, event.data);
    case 'InspectionStarted':
      return patchNode(cluster, event.data.nodeId, { inspectionPort: event.data.port });
    case 'InspectionEnded':
      return patchNode(cluster, event.data.nodeId, {}, 'inspectionPort');
    case 'NodeRebooted':
    case 'MachineKeysReplaced':
      return cluster;
    default:
      return evolveEndpoint(cluster, event);
  }
};

const onWorkerHost = (cluster: ExistingCluster, workerHost: string | undefined): ExistingCluster => (workerHost === undefined ? cluster : { ...cluster, workerHost });

/** A cluster of one node is `single`; it leaves that mode with its second node, and returns to it. Groups and shards keep their mode. */
const withMode = (cluster: ExistingCluster, node?: 'reserved'): ExistingCluster => {
  // A second peer counts as soon as it is reserved, since its machine and server need the ports and settings of the new mode.
  const changes = byTopology(cluster, { 'primary-replica': node !== 'reserved', group: false, slots: false, peers: cluster.status === 'running' });
  return changes ? { ...cluster, mode: modeWithNodes(cluster, fullNodeCountOf(cluster)) } : cluster;
};

type NamedNodes = Pick<ClusterShape, 'name' | 'nodes'>;

export const primaryOf = (cluster: NamedNodes): ClusterNode | undefined => cluster.nodes.find((node) => node.role === 'primary');
/** Returns the primary of a running cluster. Throws if there is none, which is a bug. */
export const servingPrimaryOf = (cluster: NamedNodes): ClusterNode => {
  const primary = primaryOf(cluster);
  if (primary === undefined) throw new Error(`Cluster ${cluster.name} has no primary.`);
  return primary;
};
export const replicasOf = (cluster: NamedNodes): readonly ClusterNode[] => cluster.nodes.filter((node) => node.role === 'replica');
/** The primaries of all shards, in the order of the shards. */
export const shardPrimariesOf = (cluster: NamedNodes): readonly ClusterNode[] =>
  cluster.nodes.filter((node) => node.role === 'shard-primary').sort((one, other) => Number(one.shard) - Number(other.shard));
/** Returns the seed addresses of a cluster without an endpoint: all serving nodes, primaries first in shard order. */
export const seedsOf = (cluster: NamedNodes): { readonly host: string; readonly port: number }[] =>
  [...shardPrimariesOf(cluster), ...cluster.nodes.filter(({ role }) => ['shard-replica', 'member'].includes(role))].flatMap(
    ({ status, drained, address, port }) =>
      status === 'active' && drained !== true && address !== undefined && port !== undefined ? [{ host: address, port }] : []);

/** By id or by name. */
export const findNode = (cluster: NamedNodes, idOrName: string): ClusterNode | undefined =>
  cluster.nodes.find((node) => node.id === idOrName || node.name === idOrName);

/** The status shown to users. */
export const CLUSTER_STATUS_WORDS = ['deploying', 'running', 'changing', 'failing-over', 'stopping', 'stopped', 'starting', 'deleting', 'deleted'] as const;
export type ClusterStatusWord = (typeof CLUSTER_STATUS_WORDS)[number];

/** Operations that the watcher begins by itself. */
export const FAILOVER = 'fail-over-cluster';
export const ENDPOINT_REPLACEMENT = 'replace-endpoint';
export const REPAIR = 'repair-cluster';

/** Operations that do not wait for a cloud to move the address. The watcher finishes their moves. */
export const RECOVERIES: readonly string[] = [FAILOVER, DRILL_OPERATIONS.failover, ENDPOINT_REPLACEMENT];

/** Operations that others have to make way for, or take into account. */
export const DELETION = 'delete-cluster';
export const RELEASE = 'release-cluster';
export const endsCluster = (kind: string | undefined): boolean => kind === DELETION || kind === RELEASE;
export const RESIZE = 'resize-cluster';
export const ADDITION = 'add-node';
/** Operations that may reboot the machine of a node that they stop. */
export const REBOOTING: readonly string[] = ['reboot-node', 'reboot-cluster', 'update-cluster'];
export const MOVING_DATA: readonly string[] = [ADDITION, REPAIR, 'remove-node', 'drain-node', 'undrain-node'];
export const BACKUP = 'back-up-cluster';
export const PROMOTIONS: readonly string[] = [
  ...[FAILOVER, 'promote-node', 'drain-node', 'reboot-node', 'reboot-cluster', 'retune-cluster', 'resize-cluster', 'update-cluster'],
  ...[DRILL_OPERATIONS.switchover, DRILL_OPERATIONS.failover],
];

const WORDS: Readonly<Record<string, ClusterStatusWord>> = { [DELETION]: 'deleting', [FAILOVER]: 'failing-over', 'stop-cluster': 'stopping', 'start-cluster': 'starting' };

export const statusWord = (cluster: ExistingCluster): ClusterStatusWord => {
  if (cluster.status === 'deploying' || cluster.status === 'deleted' || cluster.busyWith === undefined) return cluster.status;
  return WORDS[cluster.busyWith.kind] ?? 'changing';
};
