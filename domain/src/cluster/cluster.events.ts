import type { SchemaEvent } from '../schema/schema-change.js';
import type { NextAuthority } from './authority.js';
import type { AddressChange } from '../cloud/changed-addresses.js';
import type { SqlChange } from './sql-objects.js';
import type { ClusterMode, Replication } from '../catalogue/engine-traits.js';
import type { DrillCompleted } from '../drill/drill.state.js';
import type { FailoverFindings, FailoverTrigger } from '../health/node-reading.js';
import type { MigrationEvent } from '../migration/migration.state.js';
import type { OperationPlan, StepProblem } from '../operation/operation.state.js';
import type { Divergence } from '../ports/engine.js';
import type { MachineAddresses } from '../ports/machine.js';
import type { UpgradeEvent } from '../upgrade/upgrade.state.js';
import type { ScheduleEvent } from '../schedule/schedule.state.js';
import type { StandbyEvent } from '../standby/standby.state.js';
import type { VersionEvent } from '../upgrade/version.state.js';
import type { ResizeEvent } from '../resize/resize.state.js';
import type { CaptureObjects } from './change-capture.js';
import type {
  ClusterEndpoint, ClusterNode, ClusterPool, ClusterSettings, ClusterShape, EndpointOnNodes, KeptData, NodeCertificate, ServerParameters,
} from './cluster.shape.js';
import type { ClientLogin, ShownLogin } from './logins.js';

/** Everything that happens to one cluster, in stream `cluster-{id}`. The stream is also the lock: see OperationAccepted. */
export type ClusterEvent =
  | (ClusterLifeEvent | ClusterNodeEvent | OperationBoundaryEvent)
  | (MigrationEvent | ResizeEvent | UpgradeEvent | ScheduleEvent | VersionEvent | StandbyEvent | DrillCompleted | SchemaEvent);

export type ClusterLifeEvent =
  | {
      type: 'ClusterRequested';
      data: {
        clusterId: string;
        name: string;
        /** Counts the clusters that have had this name, from 1. */
        generation: number;
        /** Only for an undeleted cluster: its nodes are numbered after this. */
        nodesBefore?: number;
        /** Absent for the default project. A cluster never moves to another. */
        project?: string;
        engine: string;
        version: string;
        mode: ClusterMode;
        replication: Replication;
        provider: string;
        cloudAccountId?: string;
        cloud?: ClusterShape['cloud'];
        private?: true;
        region: string;
        plan: string;
        supportLevel: 1 | 2 | 3;
        /** Only of a sharded cluster. */
        replicasPerShard?: number;
        /** As in AllowlistChanged; absent: everybody. */
        allowlist?: readonly string[];
        /** As in SettingsChanged. */
        alternativeNames?: readonly string[];
        labels?: ClusterShape['labels'];
        /** These two as in LocaleChoice. */
        locale?: string;
        encoding?: string;
        extensions?: readonly string[];
        clonedFrom?: ClusterShape['clonedFrom'];
        standby?: ClusterShape['standby'];
        deleteAfterMs?: number;
        defaultBackups?: ClusterShape['defaultBackups'];
        hostLabels?: ClusterShape['hostLabels'];
        zones?: number;
        /** Only of an undeleted cluster. */
        logins?: ClusterShape['logins'];
        endpointOnNodes?: EndpointOnNodes;
      };
    }
  | { type: 'ClusterDeployed'; data: { clusterId: string } }
  | { type: 'SettingsChanged'; data: { clusterId: string } & Partial<ClusterSettings> }
  /** The watcher takes no action on the subject before `until`. `subjectId`: the cluster or one of its nodes. */
  | { type: 'MaintenanceBegan'; data: { clusterId: string; subjectId: string; until: string } }
  /** Maintenance was ended early. */
  | { type: 'MaintenanceEnded'; data: { clusterId: string; subjectId: string } }
  /** `lastNodeId`: the group member that stopped last, and so has all transactions. */
  | { type: 'ClusterStopped'; data: { clusterId: string; lastNodeId?: string } }
  | { type: 'ClusterStarted'; data: { clusterId: string } }
  /** New parameter values for all nodes; null restores Holdfast's default. Other parameters are unchanged. */
  | { type: 'ParametersChanged'; data: { clusterId: string; parameters: ServerParameters } }
  /** Every node is tuned for its host, and nodes that are added get this plan. */
  | { type: 'ClusterRetuned'; data: { clusterId: string; plan: string } }
  /** Nodes are about to give their servers to a copy. The watcher brings the cluster back to so many. */
  | { type: 'ServersBorrowed'; data: { clusterId: string; nodes: number } }
  /** All extensions that the nodes have from now on. */
  | { type: 'ExtensionsChanged'; data: { clusterId: string; extensions: readonly string[] } }
  /** Clients are given this CA too from now on. */
  | { type: 'AuthorityAnnounced'; data: { clusterId: string } & NextAuthority }
  /** Every server has a certificate of the announced CA, and trusts no other. */
  | { type: 'AuthorityReplaced'; data: { clusterId: string } }
  /** Holdfast logs in with the new passwords of this rotation from now on, and with the former ones where a server lacks them. */
  | { type: 'PasswordRotationBegun'; data: { clusterId: string; id: string } }
  /** Every server refuses the former passwords of Holdfast, replication and the pool. */
  | { type: 'PasswordRotationFinished'; data: { clusterId: string } }
  /** Clients are given this login from now on. */
  | { type: 'CredentialsRotated'; data: { clusterId: string; login: ShownLogin } & ClientLogin }
  /** Every server refuses the login's former passwords. */
  | { type: 'CredentialsRetired'; data: { clusterId: string; login: ShownLogin } }
  /** How many replicas confirm each commit of a synchronous cluster. 0: no replica was streaming, so commits are only on the primary. */
  | { type: 'SyncPolicyChanged'; data: { clusterId: string; required: number } }
  /** `sync` is recorded once a replica has every commit, and `async` before any server changes. */
  | { type: 'ReplicationChanged'; data: { clusterId: string; replication: 'async' | 'sync' } }
  /** Who may connect from now on: addresses and ranges in canonical form. Empty: everybody. */
  | { type: 'AllowlistChanged'; data: { clusterId: string; allowlist: readonly string[] } }
  /** The allowlist is applied on every machine except the `missing` nodes, which were unreachable. */
  | { type: 'AllowlistEnforced'; data: { clusterId: string; missing: readonly string[] } }
  /** A step has left something on the servers that only a repair takes back. It needs no lock, since a worker that was overtaken records it too. */
  | { type: 'RepairRequested'; data: { clusterId: string; cause: string; awaitedIds?: readonly string[] } }
  /** This run of an operation's workflow records nothing after this. It is in the cluster's stream, so that an append which is under way conflicts. */
  | { type: 'WorkflowFenced'; data: { clusterId: string; runId: string } }
  /** Also when the pool gets a new certificate. */
  | { type: 'PoolOpened'; data: { clusterId: string } & ClusterPool }
  | { type: 'PoolClosed'; data: { clusterId: string } }
  /** The publications and slots are added to earlier ones. `reference`: the password of the login `cdc`, unless capture was on before. */
  | { type: 'ChangeCaptureEnabled'; data: { clusterId: string; reference: string } & CaptureObjects }
  | { type: 'ChangeCaptureDisabled'; data: { clusterId: string } }
  | { type: 'CaptureSlotDropped'; data: { clusterId: string; slot: string } }
  /** Restored servers accept the users' stored passwords, except the `refused`. `adopted`: those that a new cluster has taken from its source. */
  | { type: 'UserPasswordsChecked'; data: { clusterId: string; adopted?: readonly string[]; refused: readonly string[] } }
  /** The servers are the record of databases and users. The state keeps only who has got a password. */
  | { type: 'SqlObjectChanged'; data: { clusterId: string } & Pick<SqlChange, 'action' | 'name'> }
  /** A check of a failover did not pass. `code` is that of the step's problem. */
  | { type: 'FailoverRefused'; data: { clusterId: string; code: string; findings: FailoverFindings } }
  /** Replicas were compared with the primary, and left as they were. */
  | { type: 'ClusterCompared'; data: { clusterId: string; differences: readonly ReplicaDifference[] } }
  /** Replicas were compared with the primary, and these were aligned. NodeRejoined says how. */
  | { type: 'ClusterResynced'; data: { clusterId: string; differences: readonly ReplicaDifference[] } }
  /** The nodes aside are the cluster from now on, and these are set aside. Facts about nodes aside have `aside: true`. */
  | { type: 'NodesSwapped'; data: { clusterId: string; era: number; replacedIds: readonly string[] } }
  /** A deployment was undone: nothing of it is left, and the name is free. */
  | { type: 'ClusterDiscarded'; data: { clusterId: string } }
  /** `left`: machines that could not be destroyed because their computer is gone. If it comes back, they are stopped and removed. */
  | { type: 'ClusterDeleted'; data: { clusterId: string; left?: readonly string[] } & Pick<ClusterShape, 'released'> };

export type ClusterNodeEvent =
  | { type: 'NodeReserved'; data: NodeData & Pick<ClusterNode, 'name' | 'ordinal' | 'role' | 'plan' | 'shard' | 'version' | 'cloud' | 'priority'> }
  | { type: 'NodePriorityChanged'; data: NodeData & Pick<ClusterNode, 'priority'> }
  | { type: 'NodeQuorumChanged'; data: NodeData & Pick<ClusterNode, 'quorum'> }
  /** A node's reservation was undone, with everything created for it. */
  | { type: 'NodeReleased'; data: NodeData }
  | { type: 'NodeProvisioned'; data: NodeData & ProvisionedMachine & { port: number } }
  /** The node's settings follow from this size from now on. */
  | { type: 'NodeTuned'; data: NodeData & Pick<ClusterNode, 'plan' | 'tunedFor'> }
  | { type: 'NodeConfigured'; data: NodeData }
  /** The node's server presents this certificate from now on, and connections to it verify the certificate. */
  | { type: 'NodeCertified'; data: NodeData & NodeCertificate }
  | { type: 'PrimaryStarted'; data: NodeData }
  | { type: 'ReplicaJoined'; data: NodeData & { upstreamId: string } }
  /** In sync with its group, and takes writes. */
  | { type: 'MemberJoined'; data: NodeData }
  /** A primary that serves its slots, or a replica that streams from it. */
  | { type: 'ShardNodeJoined'; data: NodeData }
  /** How many slots each shard's primary serves now; no other serves any. */
  | { type: 'SlotsSpread'; data: { clusterId: string; slots: readonly { nodeId: string; count: number }[] } }
  | { type: 'NodeAdded'; data: NodeData }
  /** The primary was fenced so that another node can take over. `logPosition` is known only after a clean fence. */
  | { type: 'NodeFenced'; data: NodeData & { logPosition?: string } }
  /** A fenced primary serves again: the switchover was undone. */
  | { type: 'NodeUnfenced'; data: NodeData }
  /** A replica of a synchronous cluster is out of service, but may connect to the primary and confirm commits from now on; or a shard's replica may be elected. A new one (`isNew`) is not fenced by this. */
  | { type: 'NodeReturning'; data: NodeData & { isNew?: true } }
  /** A resync has found that a replica differs, or that it no longer does. */
  | { type: 'NodeCompared'; data: NodeData & Pick<ClusterNode, 'differs'> }
  | { type: 'NodePromoted'; data: NodeData & { demotedId: string } & Pick<ClusterShape, 'hasSoleCopy'> }
  /** `kept`: the location of data that only this node had. */
  | { type: 'NodeRejoined'; data: NodeData & { upstreamId: string; way: 'as-is' | 'rewind' | 'clone'; kept?: KeptData } }
  /** Clients are no longer routed to the node. */
  | { type: 'NodeDrained'; data: NodeData }
  /** Clients are routed to the node again. */
  | { type: 'NodeUndrained'; data: NodeData }
  | { type: 'NodeRebooted'; data: NodeData }
  /** Those of the leases and, on a cloud, of SSH. */
  | { type: 'MachineKeysReplaced'; data: { clusterId: string } }
  | { type: 'MachineAddressChanged'; data: AddressChange }
  /** A read-only server runs on a copy of the node's kept data. */
  | { type: 'InspectionStarted'; data: NodeData & { port: number } }
  | { type: 'InspectionEnded'; data: NodeData }
  | { type: 'NodeRemoved'; data: NodeData }
  /** Where the endpoint is to be from now on; without `onNodes`, on a machine of its own. It gets there with EndpointMoved. */
  | { type: 'EndpointChosen'; data: { clusterId: string; onNodes?: EndpointOnNodes } }
  /** Recorded before the servers and the endpoint are changed. */
  | { type: 'EndpointCheckSecured'; data: { clusterId: string } }
  | { type: 'EndpointProvisioned'; data: ProvisionedMachine & EndpointPlace }
  /** Recorded before the new holder opens the addresses: the endpoint is pending until the next EndpointRouted. */
  | { type: 'EndpointMoved'; data: EndpointPlace }
  /** A former holder has closed its proxy and pool, and given up the address. */
  | { type: 'EndpointReleased'; data: { clusterId: string; machineId: string } }
  /**
   * `leasedNodeId`: the primary, if it can serve only while it holds a lease from `grantorId`, or else from the endpoint's machine. See `MachineLeases`.
   * With `secondGrantorId` it is implied and left out, so that earlier releases read "no lease": they would end the grants of only one grantor.
   * `isPending`: the machine was lost and does not have this routing yet.
   */
  | {
      type: 'EndpointRouted';
      data: { clusterId: string; readWriteNodeId: string } &
        Pick<ClusterEndpoint, 'readOnlyNodeIds' | 'leasedNodeId' | 'grantorId' | 'secondGrantorId' | 'leaseToken' | 'isPending'>;
    }
  | { type: 'EndpointClosed'; data: { clusterId: string } };

export type EndpointPlace = { clusterId: string } & Pick<ClusterEndpoint, 'machineId' | 'address' | 'addresses' | 'isMoving' | 'readWritePort' | 'readOnlyPort'>;

export type OperationBoundaryEvent =
  | { type: 'OperationAccepted'; data: OperationAcceptedData }
  | { type: 'OperationSucceeded'; data: OperationEndData }
  /** A step failed permanently, and the operation was undone. */
  | { type: 'OperationFailed'; data: OperationEndData & { step: string; problem: StepProblem; undone: readonly string[] } }
  /** The operation was cancelled and undone. */
  | { type: 'OperationCancelled'; data: OperationEndData & { step: string; undone: readonly string[] } }
  /** The operation was aborted at a stuck step or stopped from outside, and was undone. */
  | { type: 'OperationUndone'; data: OperationEndData & { step: string; cause: string; undone: readonly string[] } };

export interface ReplicaDifference extends Divergence {
  readonly nodeId: string;
}

interface NodeData {
  clusterId: string;
  nodeId: string;
}

interface ProvisionedMachine {
  /** Where clients reach it. */
  address: string;
  /** Present only if the addresses differ. */
  addresses?: MachineAddresses;
  /** Present if only workers on this computer can reach the machine. See `Provider.workerHost`. */
  workerHost?: string;
}

interface OperationEndData {
  /** A watcher finished the operation. Temporal is informed when it is reachable again. */
  withoutTemporal?: true;
  clusterId: string;
  operationId: string;
  kind: string;
  durationMs: number;
}

export interface OperationAcceptedData {
  clusterId: string;
  operationId: string;
  kind: string;
  input: object;
  /** The cluster that the plan was made for. Absent in facts before version 0.2. */
  cluster?: ClusterShape;
  plan: OperationPlan;
  planHash: string;
  /** Digest of the request's body: the same Idempotency-Key with another body is refused. */
  requestHash: string;
  /** Only of a failover that the watcher began. */
  trigger?: FailoverTrigger;
  /** Only of an operation that must begin in a maintenance window. */
  windowEndsAt?: string;
}

/**
 * A cluster's password was shown to a user. Stored in `credentials-{id}`, since these facts are frequent and do not change the cluster.
 * Earlier versions stored them in the cluster's stream, where they are ignored.
 */
export interface CredentialsRevealed {
  type: 'CredentialsRevealed';
  /** `login` is absent before version 0.2, and then means the application. `sourceName`: of a standby, whose password opens its source too. */
  data: { clusterId: string; login?: ShownLogin; sourceName?: string };
}

export const credentialsStream = (clusterId: string): string => `credentials-${clusterId}`;
export const clusterStream = (clusterId: string): string => `cluster-${clusterId}`;
export const CLUSTER_STREAM_PREFIX = 'cluster-';

/** Makes it a fact about the nodes aside. */
export const aboutAside = (event: ClusterEvent): ClusterEvent => ({ ...event, data: { ...event.data, aside: true } }) as unknown as ClusterEvent;

/** Returns the fact without that mark, or undefined if it has none. */
export const withinAside = <E extends ClusterEvent>(event: E): E | undefined => {
  const { aside, ...data } = event.data as { aside?: true };
  return aside && { ...event, data };
};
