import type { AlertSettingsEvent } from './alert/alert-settings.js';
import type { AlertEvent } from './alert/alerts.state.js';
import type { ControlPlaneBackedUp } from './alert/control-plane-alert.js';
import type { ControlPlaneMoveStarted } from './control-plane/members.js';
import type { ProposalEvent } from './approval/proposals.js';
import type { BackupEvent } from './backup/backups.state.js';
import type { DefaultRepositoryEvent } from './backup/default-repository.js';
import type { CloudAccountEvent } from './cloud/accounts.js';
import { HOLDINGS_FACT_TYPES } from './cloud/holdings.js';
import type { ClusterEvent, CredentialsRevealed } from './cluster/cluster.events.js';
import type { CostEvent } from './cloud/monthly-limit.js';
import type { DnsEvent, DnsNameReserved } from './cluster/dns-name.js';
import type { SqlAccessEvent } from './cluster/sql-objects.js';
import type { HealthEvent } from './health/node-health.js';
import type { HostEvent } from './host/host.state.js';
import type { MachineEvent } from './machine/unknown-machine.js';
import type { TerminalEvent } from './node/access.js';
import type { OperationEvent } from './operation/operation.state.js';
import type { ProjectEvent, SessionEvent } from './people/people.js';
import type { ControlPlaneRecovered } from './ports/provider.js';
import { SCHEDULE_FACT_TYPES } from './schedule/schedule.state.js';

type FactType =
  | ControlPlaneMoveStarted['type']
  | CostEvent['type'] | SqlAccessEvent['type'] | TerminalEvent['type'] | AlertEvent['type'] | AlertSettingsEvent['type'] | AuditEvent['type']
  | ProposalEvent['type'] | BackupEvent['type'] | ClusterEvent['type'] | CredentialsRevealed['type'] | OperationEvent['type'] | HostEvent['type']
  | HealthEvent['type'] | MachineEvent['type'] | TokenEvent['type'] | ControlPlaneRecovered['type'] | DnsNameReserved['type'] | ControlPlaneBackedUp['type'];

/** The compiler finds a type that is missing here. */
const TYPES: Readonly<Record<FactType | CloudAccountEvent['type'] | DnsEvent['type'] | DefaultRepositoryEvent['type'] | ProjectEvent['type'] | SessionEvent['type'], true>> = {
  ...{ AuditExported: true, AuditVerificationFailed: true, ProposalMade: true, ProposalApproved: true, ApprovalVoided: true, ProposalRejected: true, ProposalWithdrawn: true, FourEyesTurnedOn: true, FourEyesTurnedOff: true },
  ...{ PolicyTurnedOn: true, PolicyTurnedOff: true, ProposalUsed: true },
  UpgradePauseMeasured: true,
  DrillCompleted: true,
  ...{ SchemaChangeRehearsed: true, SchemaChangeProgressed: true, SchemaChanged: true },
  ...{ InstallationKeyRotated: true, InstallationKeysRetired: true },
  ...{ NodeResized: true, NodeSuperseded: true, ClusterResized: true },
  ...{ AuthorityAnnounced: true, AuthorityReplaced: true, PasswordRotationBegun: true, PasswordRotationFinished: true },
  ...{ CredentialsRotated: true, CredentialsRetired: true, ReplicationChanged: true, ExtensionsChanged: true, NodeTuned: true, ClusterRetuned: true },
  ...{ ChangeCaptureEnabled: true, ChangeCaptureDisabled: true, CaptureSlotDropped: true, UserPasswordsChecked: true },
  ...{ ClusterRequested: true, ClusterDeployed: true, SettingsChanged: true, ParametersChanged: true, SyncPolicyChanged: true, AllowlistChanged: true, AllowlistEnforced: true, CredentialsRevealed: true, ClusterDiscarded: true, ClusterDeleted: true },
  ...{ StandbyLinked: true, StandbyUnlinked: true, SiteHeld: true, SiteReleased: true, SiteGivenUp: true, SiteNameGivenUp: true },
  ...{ SourceSettingsAdopted: true, SourceFollowed: true, StandbyReplayChanged: true, StandbyPromoted: true },
  NodePriorityChanged: true,
  NodeQuorumChanged: true,
  ...{ MaintenanceBegan: true, MaintenanceEnded: true, ClusterStopped: true, ClusterStarted: true, NodeDrained: true, NodeUndrained: true, NodeRebooted: true },
  ...{ NodeReserved: true, NodeReleased: true, NodeProvisioned: true, NodeConfigured: true, NodeCertified: true, NodeAdded: true, NodeRemoved: true },
  ...{ PrimaryStarted: true, ReplicaJoined: true, MemberJoined: true, ShardNodeJoined: true, SlotsSpread: true },
  ...{ NodeFenced: true, NodeUnfenced: true, NodePromoted: true, NodeRejoined: true, NodesSwapped: true },
  ...{ EndpointChosen: true, EndpointCheckSecured: true, EndpointMoved: true, EndpointReleased: true, MachineAddressChanged: true },
  ...{ EndpointProvisioned: true, EndpointRouted: true, EndpointClosed: true, PoolOpened: true, PoolClosed: true },
  ...{ ClusterCompared: true, ClusterResynced: true, NodeCompared: true, NodeReturning: true },
  ...{ OperationAccepted: true, OperationSucceeded: true, OperationFailed: true, OperationCancelled: true, OperationUndone: true },
  ...{ StepStarted: true, StepCompleted: true, StepFailed: true, StepSkipped: true, UndoStarted: true, StepUndone: true, PointOfNoReturnPassed: true },
  ...{ OperationStuck: true, OperatorAnswered: true, OperationInterrupted: true, FencingTokenRaised: true, OperationResumed: true, RunnerChanged: true },
  ...{ HostRegistered: true, HostKeyPinned: true, HostChecked: true, HostAssigned: true, HostFreed: true, HostRemoved: true },
  ...{ MachineKeysReplaced: true, HostKeyRotationBegun: true, HostLoginKeyReplaced: true, HostKeyAnnounced: true },
  ...{ HostLabelled: true, HostAddressPinned: true, HostJumpKeyPinned: true, HostReserved: true, HostReservationEnded: true },
  ...{ UnknownMachineFound: true, MachineKept: true, MachineReleased: true },
  ...{ FailoverRefused: true, InspectionStarted: true, InspectionEnded: true },
  ...{ TerminalOpened: true, TerminalClosed: true },
  ...{ SqlObjectChanged: true, UserPasswordRevealed: true, QueryCancelRequested: true, StatementSubmitted: true },
  ...{ MigrationConfigured: true, MigrationValidated: true, MigrationStarted: true, MigrationWithdrawn: true, MigrationReady: true },
  ...{ MigrationCompared: true, MigrationCutOver: true, MigrationRolledBack: true, MigrationDoubted: true, MigrationEnded: true },
  ...{ MigrationLeftClosed: true, MigrationOpened: true, ServersBorrowed: true, RepairRequested: true, WorkflowFenced: true },
  ...{ UpgradeStarted: true, UpgradeCopied: true, UpgradeSwitched: true, UpgradeBroken: true, UpgradeSettled: true, UpgradeEnded: true },
  ...{ NodeVersionChanged: true, ClusterVersionChanged: true },
  ...{ DnsNameReserved: true, DnsNamePointed: true, DnsNameRemoved: true, DnsHookFailed: true },
  ...{ NodeUnhealthy: true, NodeHealthy: true },
  ...{ AlertRaised: true, AlertChanged: true, AlertAcknowledged: true, AlertMuted: true, AlertUnmuted: true, AlertResolved: true, AlertRuleChanged: true, AlertChannelAdded: true, AlertChannelRemoved: true, AlertMessageSkipped: true },
  ...{ RepositoryConfigured: true, RepositoryPurged: true, LogArchiveChosen: true, RecoveryFileRevealed: true, BackupsImported: true, BackupObjectsRecovered: true, BackupProblemFound: true, BackupProblemSolved: true },
  ...{ BackupStarted: true, BackupTaken: true, BackupVerified: true, BackupDeleted: true, BackupPurged: true, BackupDownloaded: true, RestoreStarted: true },
  ...{ BackupScheduleChanged: true, RepositoryLoginChanged: true, RepositoryForgotten: true, BackupsRetained: true, RetentionDayCounted: true, BackupKeysDestroyed: true },
  ...{ BackupRetentionChanged: true, BackupHeld: true, BackupHoldReleased: true, BackupVersionsChecked: true },
  ...{ SecondRepositoryChanged: true, BackupCopied: true, BackupCopyLost: true, BackupCopyVerified: true },
  ...{ BackupKeyRotated: true, BackupKeyDelivered: true, FormerBackupKeyDestroyed: true },
  ...{ RowComparisonBegun: true, RowsCompared: true, RowRestoreBegun: true, RowsRestored: true, RowRestoreUndone: true, RowsPartlyRestored: true, RowComparisonDiscarded: true },
  ...{ BackupInspected: true, BackupInspectionEnded: true, DefaultRepositorySet: true, DefaultRepositoryRemoved: true },
  ...{ CloudAccountAdded: true, CloudAccountRotated: true, CloudAccountRemoved: true, CloudResourceReleased: true },
  ...{ MonthlyLimitSet: true, MonthlyLimitRemoved: true, CostReserved: true },
  ...{ TokenCreated: true, TokenRevoked: true },
  ...{ ProjectCreated: true, MemberInvited: true, InvitationAccepted: true, ServiceAccountCreated: true, MemberRoleChanged: true, MemberRemoved: true },
  ...{ SignInLinkCreated: true, SessionStarted: true, SessionSwitched: true, SessionEnded: true },
  ...{ ControlPlaneRecovered: true, ControlPlaneBackedUp: true, ControlPlaneMoveStarted: true, FailoverRequested: true },
  ...SCHEDULE_FACT_TYPES,
};

/** Every type of fact that this version records. A store may hold others, of newer versions. */
export const FACT_TYPES: readonly string[] = Object.keys({ ...TYPES, ...HOLDINGS_FACT_TYPES });

/** What happens to the audit, in stream `audit-{project}`. A verification covers all projects, and is recorded in the stream of the default project. */
export type AuditEvent =
  | { type: 'AuditExported'; data: { project: string; format: string; filter: object } }
  | { type: 'InstallationKeyRotated'; data: { key: InstallationKey; keyId: string } }
  | { type: 'InstallationKeysRetired'; data: { key: InstallationKey; keyIds: readonly string[] } }
  | { type: 'AuditVerificationFailed'; data: { findingCount: number; kinds: readonly string[] } };

export type InstallationKey = 'master-key' | 'payload-key' | 'answer-key';

export const auditStream = (project: string): string => `audit-${project}`;

/** What happens to one API token, in stream `token-{id}`. Neither its secret nor anything made from the secret is in a fact. */
export type TokenEvent =
  /** `permissions` absent: all. `expiresAt` is RFC 3339 UTC; absent: it does not expire. A token of the installation has no `project`. */
  | { type: 'TokenCreated'; data: { tokenId: string; name: string; project?: string; memberId?: string; permissions?: readonly string[]; expiresAt?: string } }
  | { type: 'TokenRevoked'; data: { tokenId: string; name: string; project?: string } };

export const TOKEN_STREAM_PREFIX = 'token-';
export const tokenStream = (tokenId: string): string => `${TOKEN_STREAM_PREFIX}${tokenId}`;
