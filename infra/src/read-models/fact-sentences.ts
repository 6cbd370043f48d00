// What each fact means, as a sentence for the audit. Sentences are made when they are read, so their wording can change freely.
import { inSeconds, policyInWords, showMoney, type ControlPlaneBackedUp, type ControlPlaneMoveStarted, type CostEvent } from '@holdfast/domain';
import type {
  AlertEvent, AlertSettingsEvent, AuditEvent, BackupEvent, ClusterEvent, ControlPlaneRecovered, CredentialsRevealed, DomainEvent, HealthEvent, HostEvent, MachineEvent, OperationEvent, ProjectEvent,
  CloudAccountEvent, DefaultRepositoryEvent, DnsEvent, DnsNameReserved, ProposalEvent, SessionEvent, SqlAccessEvent, TerminalEvent, TokenEvent,
} from '@holdfast/domain';
import { OF_HOLDINGS } from './holdings-sentences.js';
import { ROW_SENTENCES } from './row-sentences.js';
import { OF_SCHEDULES } from './schedule-sentences.js';

type Known =
  | ControlPlaneBackedUp | ControlPlaneMoveStarted
  | CostEvent
  | CloudAccountEvent
  | AlertEvent | AlertSettingsEvent | BackupEvent | ClusterEvent | ControlPlaneRecovered | CredentialsRevealed | HealthEvent | HostEvent | MachineEvent | OperationEvent
  | TerminalEvent | TokenEvent | AuditEvent | ProjectEvent | SessionEvent | ProposalEvent | DefaultRepositoryEvent | DnsEvent
  | DnsNameReserved | SqlAccessEvent;

/** The names that a sentence needs. An unknown id stands for itself. */
export interface Names {
  readonly cluster: string;
  /** The node that the fact is about. */
  readonly node: string;
  readonly of: (id: string) => string;
}

type Sentences = { readonly [E in Known as E['type']]?: (data: E['data'], names: Names) => string };

/** A fact of another version may be of an unknown type, or lack a member. It is then described by its type and its members. */
export const sentenceOf = ({ type, data }: DomainEvent, names: Names): string => {
  const known = Object.hasOwn(SENTENCES, type) ? (SENTENCES[type as keyof Sentences] as (data: object, names: Names) => string) : undefined;
  try {
    const sentence = known?.(data, names);
    const lacksMember = sentence === undefined || (/undefined|NaN/.test(sentence) && !/undefined|NaN/.test(JSON.stringify(data)));
    return lacksMember ? described(type, data) : ended(sentence);
  } catch (error) {
    if (!(error instanceof TypeError)) throw error;
    return described(type, data);
  }
};

const ended = (text: string): string => (/[.!?]$/.test(text) ? text : `${text}.`);
const words = (name: string): string => name.replaceAll(/(?<!^)[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
const list = (items: readonly string[], none = 'none'): string => items.join(', ') || none;
const withSource = (cluster: string, source: string | undefined): string => (source === undefined ? cluster : `${cluster} and its source ${source}`);
const count = (number: number, noun: string): string => `${number} ${noun}${number === 1 ? '' : 's'}`;
const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;
/** An operation's id begins with its kind. */
const kindOf = (operationId: string): string => operationId.split('.')[0] ?? '';

/** By name, because event stores return the members of a fact in different orders. */
const inOrder = <T>(data: Readonly<Record<string, T>>): [string, T][] => Object.entries(data).sort(([one], [other]) => (one < other ? -1 : 1));

/** `autoFailover: false` → `auto failover: false`. Leaves out nested objects, and the cluster, which is shown beside the sentence. */
const members = (data: object): string =>
  inOrder<unknown>({ ...data })
    .filter(([name, value]) => name !== 'clusterId' && name !== 'project' && [value].flat().every((each) => typeof each !== 'object'))
    .map(([name, value]) => `${words(name)}: ${list([value].flat().map(String))}`)
    .join('; ');

const described = (type: string, data: object): string => (members(data) === '' ? `${words(type)}.` : `${words(type)} (${members(data)}).`);

const OF_CLUSTERS: Sentences = {
  ClusterRequested: ({ name, engine, version, provider }) => `Cluster ${name} was requested: ${engine} ${version} on ${provider}`,
  ClusterDeployed: (_, { cluster }) => `Cluster ${cluster} was deployed`,
  ClusterStopped: (_, { cluster }) => `Cluster ${cluster} was stopped`,
  ClusterStarted: (_, { cluster }) => `Cluster ${cluster} was started`,
  ClusterDiscarded: (_, { cluster }) => `The deployment of ${cluster} was undone`,
  ClusterDeleted: ({ released }, { cluster }) => `Cluster ${cluster} was ${released ? 'released to its owner' : 'deleted'}`,
  SettingsChanged: ({ labels, ...data }, { cluster }) =>
    `Settings of ${cluster} were changed (${members({ ...data, ...(labels && { labels: Object.entries(labels).map((pair) => pair.join('=')).sort() }) })})`,
  ClusterResized: ({ plan, machine }, { cluster }) => `${cluster} was resized to ${machine?.size ?? plan}`,
  NodeResized: ({ nodeId, cloud }, { of }) => `${of(nodeId)} has the size ${cloud.size} and a disk of ${Math.round(cloud.diskBytes / 2 ** 30)} GiB`,
  NodeSuperseded: ({ nodeId, supersededBy }, { of }) => `${of(supersededBy)} was added to replace ${of(nodeId)}`,
  ServersBorrowed: ({ nodes }, { cluster }) => `Servers of ${cluster} were borrowed for a copy; it returns to ${nodes} nodes afterwards`,
  ClusterRetuned: (_, { cluster }) => `The servers of ${cluster} were tuned for their hosts`,
  NodeTuned: ({ nodeId, plan, tunedFor }, { of }) => `${of(nodeId)} was tuned for ${tunedFor === undefined ? `plan ${plan}` : 'its host'}`,
  ExtensionsChanged: ({ extensions }, { cluster }) => `The extensions of ${cluster} are now: ${extensions.join(', ') || 'none'}`,
  ParametersChanged: ({ parameters }, { cluster }) => `Parameters of ${cluster} were changed (${list(inOrder(parameters).map(([name, value]) => `${name} = ${value ?? 'default'}`))})`,
  MaintenanceBegan: ({ subjectId, until }, { of }) => `${of(subjectId)} was put into maintenance until ${until}`,
  MaintenanceEnded: ({ subjectId }, { of }) => `The maintenance of ${of(subjectId)} was ended`,
  CredentialsRotated: ({ login }, { cluster }) => `The ${login} login of ${cluster} got a new password`,
  PasswordRotationBegun: (_, { cluster }) => `Holdfast began to use new passwords of its own in ${cluster}`,
  PasswordRotationFinished: (_, { cluster }) => `Holdfast's former passwords in ${cluster} were retired`,
  AuthorityAnnounced: ({ subject }, { cluster }) => `Clients of ${cluster} were given the next CA, ${subject}`,
  AuthorityReplaced: (_, { cluster }) => `The CA of ${cluster} was replaced`,
  CredentialsRetired: ({ login }, { cluster }) => `The previous passwords of the ${login} login of ${cluster} were retired`,
  ChangeCaptureEnabled: (_, { cluster }) => `Change data capture of ${cluster} was enabled`,
  ChangeCaptureDisabled: (_, { cluster }) => `Change data capture of ${cluster} was disabled`,
  StandbyLinked: ({ standby }, { cluster }) => `${standby.name} follows ${cluster} as a standby with ${count(standby.nodeNames.length, 'node')}`,
  StandbyUnlinked: (_, { cluster }) => `A standby no longer follows ${cluster}`,
  SiteHeld: (_, { cluster }) => `The writes of ${cluster} were paused for a switch of sites`,
  SiteReleased: (_, { cluster }) => `The switch of sites was given up, and ${cluster} keeps the writes`,
  SiteGivenUp: ({ sourceName, lostSince }, { cluster }) =>
    `${sourceName} took the writes over from ${cluster}${lostSince === undefined ? '' : ` by force, without those after ${lostSince || 'an unknown time'}`}`,
  SiteNameGivenUp: (_, { cluster }) => `The DNS name of ${cluster} went to the other site`,
  SourceSettingsAdopted: ({ source }, { cluster }) => `${cluster} took over the logins, parameters and extensions of ${source.sourceName}`,
  SourceFollowed: (_, { cluster }) => `Every reachable node of ${cluster} follows its source`,
  StandbyReplayChanged: ({ delayMs = 0, stopAt }, { cluster }) =>
    stopAt === undefined ? `${cluster} now applies each commit after ${delayMs / 1000} s` : `${cluster} was stopped just before ${stopAt}`,
  StandbyPromoted: (_, { cluster }) => `${cluster} is no longer a standby, and takes writes`,
  UserPasswordsChecked: (_, { cluster }) => `The stored passwords of the users of ${cluster} were checked against the restored data`,
  CaptureSlotDropped: ({ slot }, { cluster }) => `The replication slot ${slot} of ${cluster} was dropped`,
  CredentialsRevealed: ({ login = 'application', sourceName }, { cluster }) => `The ${login} password of ${withSource(cluster, sourceName)} was shown`,
  ReplicationChanged: ({ replication }, { cluster }) => `The replication of ${cluster} is now ${replication === 'sync' ? 'synchronous' : 'asynchronous'}`,
  SyncPolicyChanged: ({ required }, { cluster }) => `Each commit of ${cluster} is now acknowledged by ${count(required, 'replica')}`,
  AllowlistChanged: ({ allowlist }, { cluster }) => `Access to ${cluster} was allowed from ${list(allowlist, 'any address')}`,
  WorkflowFenced: (_, { cluster }) => `An interrupted workflow can no longer record changes to ${cluster}`,
  RepairRequested: ({ cause }, { cluster }) => `A repair of ${cluster} was requested, since ${cause}`,
  AllowlistEnforced: ({ missing }, { cluster, of }) => `The allowlist of ${cluster} was applied${missing.length === 0 ? '' : `, except on ${list(missing.map(of))}`}`,
  PoolOpened: ({ publicCertificate }, { cluster }) =>
    `The connection pool of ${cluster} was opened${publicCertificate ? `, with a public certificate for ${publicCertificate.name}` : ''}`,
  PoolClosed: (_, { cluster }) => `The connection pool of ${cluster} was closed`,
  FailoverRefused: ({ code }, { cluster }) => `A failover of ${cluster} was refused (${code})`,
  ClusterCompared: ({ differences }, { cluster, of }) => `The nodes of ${cluster} were compared; differing: ${list(differences.map(({ nodeId }) => of(nodeId)))}`,
  ClusterResynced: ({ differences }, { cluster, of }) => `Cluster ${cluster} was resynced; corrected: ${list(differences.map(({ nodeId }) => of(nodeId)))}`,
  UpgradeStarted: ({ from, to }, { cluster }) => `The upgrade of ${cluster} from ${from} to ${to} was started`,
  UpgradeCopied: ({ rows }, { cluster }) => `The new nodes of ${cluster} follow the old ones; ${rows} rows were compared`,
  UpgradeSwitched: ({ version, hasWayBack }, { cluster }) => `Cluster ${cluster} switched to version ${version}, ${hasWayBack ? 'with' : 'without'} a way back`,
  UpgradeBroken: ({ cause }, { cluster }) => `The upgrade of ${cluster} can no longer switch: ${cause}`,
  UpgradeSettled: (_, { cluster }) => `The replication of the upgrade was removed from ${cluster}`,
  UpgradeEnded: (_, { cluster }) => `The upgrade of ${cluster} has ended`,
  UpgradePauseMeasured: ({ version }, { cluster }) => `An offline upgrade of cluster ${cluster} to version ${version} was timed`,
  DrillCompleted: ({ drill, durationMs, whyUnmeasured }, { cluster }) =>
    `A ${drill} drill of ${cluster} ${durationMs === undefined ? `was not measured: ${whyUnmeasured}` : `measured ${inSeconds(durationMs)}`}`,
  SchemaChangeRehearsed: ({ rehearsal: { database, failure } }, { cluster }) =>
    `A schema change of the database ${database} of ${cluster} ${failure ? 'failed in its rehearsal' : 'was rehearsed'}`,
  SchemaChangeProgressed: ({ done, mark }, { cluster }) =>
    `The schema change of ${cluster} ${mark === undefined ? `has committed ${count(done, 'transaction')}` : `began its transaction ${done + 1}`}`,
  SchemaChanged: ({ database, sha256 }, { cluster }) => `The file ${sha256.slice(0, 12)} changed the schema of the database ${database} of ${cluster}`,
  NodeVersionChanged: ({ nodeId, version }, { of }) => `Node ${of(nodeId)} runs version ${version}`,
  ClusterVersionChanged: ({ version }, { cluster }) => `Cluster ${cluster} runs version ${version}`,
  NodesSwapped: ({ replacedIds }, { cluster, of }) => `Other nodes of ${cluster} replaced ${list(replacedIds.map(of))}`,
  SlotsSpread: ({ slots }, { cluster }) => `The slots of ${cluster} were spread over ${count(slots.length, 'shard')}`,
  EndpointProvisioned: ({ machineId, address }, { cluster, of }) =>
    `The endpoint of ${cluster} ${machineId.endsWith('-endpoint') ? 'got a machine' : `was placed on ${of(machineId)},`} at ${address}`,
  DnsNamePointed: ({ name, address }) => `The DNS name ${name} was pointed at ${address}`,
  DnsNameRemoved: ({ name }) => `The DNS name ${name} was removed`,
  DnsNameReserved: ({ name }) => `The DNS name ${name} was reserved`,
  DnsHookFailed: ({ name, problem }) => `The DNS name ${name} could not be changed: ${problem}`,
  EndpointChosen: ({ onNodes }, { cluster }) =>
    `The endpoint of ${cluster} was assigned to ${onNodes === undefined ? 'a dedicated machine' : `its ${onNodes.addressOn ? 'primary' : 'nodes'}`}`,
  EndpointCheckSecured: (_, { cluster }) => `The health check of ${cluster} was secured`,
  EndpointMoved: ({ machineId, address }, { cluster, of }) => `The endpoint of ${cluster} moved to ${of(machineId)}, at ${address}`,
  EndpointReleased: ({ machineId }, { cluster, of }) => `The former endpoint of ${cluster} on ${of(machineId)} was closed`,
  EndpointRouted: ({ readWriteNodeId }, { cluster, of }) => `Writes to ${cluster} were routed to ${of(readWriteNodeId)}`,
  EndpointClosed: (_, { cluster }) => `The endpoint of ${cluster} was closed`,
};

const REJOINED = { 'as-is': 'with its data', rewind: 'after a rewind', clone: 'after a full copy' };

const OF_NODES: Sentences = {
  NodeReserved: ({ name, role }) => `${name} was reserved as a ${role}`,
  NodeReleased: (_, { node }) => `The reservation of ${node} was undone`,
  NodeProvisioned: ({ address }, { node }) => `${node} got a machine at ${address}`,
  NodeConfigured: (_, { node }) => `${node} was configured`,
  NodeCertified: (_, { node }) => `${node} got a new certificate`,
  PrimaryStarted: (_, { node }) => `${node} was started as the primary`,
  ReplicaJoined: ({ upstreamId }, { node, of }) => `${node} joined as a replica of ${of(upstreamId)}`,
  MemberJoined: (_, { node }) => `${node} joined its group`,
  ShardNodeJoined: (_, { node }) => `${node} joined its shard`,
  NodeAdded: (_, { node, cluster }) => `${node} was added to ${cluster}`,
  NodeRemoved: (_, { node, cluster }) => `${node} was removed from ${cluster}`,
  NodeFenced: (_, { node }) => `${node} was fenced, and accepts no writes`,
  NodeUnfenced: (_, { node }) => `${node} is no longer fenced`,
  NodeReturning: (_, { node }) => `${node} may connect to the primary and acknowledge commits`,
  NodeCompared: ({ differs }, { node }) => `${node} was found to ${differs === undefined ? 'no longer ' : ''}differ`,
  NodePromoted: ({ demotedId }, { node, of }) => `${node} became the primary in place of ${of(demotedId)}`,
  NodeRejoined: ({ upstreamId, way }, { node, of }) => `${node} rejoined as a replica of ${of(upstreamId)}, ${REJOINED[way]}`,
  NodeDrained: (_, { node }) => `Clients are no longer routed to ${node}`,
  NodeQuorumChanged: ({ quorum }, { node }) =>
    quorum === 'unknown' ? `Whether ${node} acknowledges commits is being changed` : `${node} ${quorum ? 'no longer' : 'again'} acknowledges commits`,
  NodePriorityChanged: ({ priority = 'normal' }, { node }) => `The priority of ${node} is now ${priority}`,
  NodeUndrained: (_, { node }) => `Clients are routed to ${node} again`,
  MachineAddressChanged: ({ machineId, address }, { cluster, of }) =>
    `${machineId.endsWith('-endpoint') ? `The endpoint of ${cluster}` : of(machineId)} has the new address ${address}`,
  MachineKeysReplaced: (_, { cluster }) => `The keys of the machines of ${cluster} were replaced`,
  NodeRebooted: (_, { node }) => `${node} was rebooted`,
  InspectionStarted: (_, { node }) => `A read-only server was started on the preserved data of ${node}`,
  InspectionEnded: (_, { node }) => `The read-only server on the preserved data of ${node} was stopped`,
  TerminalOpened: (_, { node }) => `A terminal was opened on ${node}`,
  TerminalClosed: ({ why }, { node }) => `A terminal on ${node} ended (${why})`,
  NodeUnhealthy: ({ name, condition, evidence }) => `${name} was found unhealthy (${condition}): ${evidence}`,
  NodeHealthy: ({ name }) => `${name} is healthy again`,
};

const step = ({ step: name, operationId }: { readonly step: string; readonly operationId: string }): string => `Step ${name} of ${kindOf(operationId)}`;

const OF_OPERATIONS: Sentences = {
  OperationAccepted: ({ kind, input }, { cluster, node }) => `Operation ${kind} was accepted for ${'nodeId' in input ? `${node} of ` : ''}${cluster}`,
  OperationSucceeded: ({ kind, durationMs }, { cluster }) => `Operation ${kind} of ${cluster} succeeded after ${seconds(durationMs)}`,
  OperationFailed: (data, { cluster }) => `Operation ${data.kind} of ${cluster} failed at step ${data.step}: ${data.problem.message}`,
  OperationCancelled: (data, { cluster }) => `Operation ${data.kind} of ${cluster} was cancelled at step ${data.step}`,
  OperationUndone: (data, { cluster }) => `Operation ${data.kind} of ${cluster} was undone at step ${data.step}: ${data.cause}`,
  StepStarted: (data) => `${step(data)} started${data.attempt > 1 ? ` (attempt ${data.attempt})` : ''}`,
  StepCompleted: (data) => `${step(data)} was completed after ${seconds(data.durationMs)}`,
  StepFailed: (data) => `${step(data)} failed: ${data.problem.message}`,
  StepSkipped: (data) => `${step(data)} was skipped`,
  StepUndone: (data) => `${step(data)} was undone`,
  UndoStarted: (data) => `Operation ${kindOf(data.operationId)} started undoing at step ${data.step}`,
  PointOfNoReturnPassed: (data) => `Operation ${kindOf(data.operationId)} passed its point of no return at step ${data.step}`,
  OperationStuck: (data) => `${step(data)} is stuck: ${data.problem.message}`,
  OperatorAnswered: (data) => `${step(data)} was resolved with ${data.verb}`,
  FencingTokenRaised: (data) => `${step(data)} continued with a higher fencing token`,
  FailoverRequested: (_, { cluster }) => `A failover of ${cluster} was requested, for which its running operation is cut short`,
  OperationInterrupted: ({ operationId, detail }) => `Operation ${kindOf(operationId)} was interrupted: ${detail}`,
  OperationResumed: ({ operationId, direction, cause }) => `Operation ${kindOf(operationId)} was resumed (${direction}): ${cause}`,
  RunnerChanged: ({ operationId, runner, cause }) => `Operation ${kindOf(operationId)} is now run by ${runner === 'temporal' ? 'Temporal' : 'the watcher'}: ${cause}`,
};

const OF_BACKUPS: Sentences = {
  DefaultRepositorySet: ({ project, location }) => `The default backup repository of ${project ?? 'the installation'} was set to ${location.url}`,
  DefaultRepositoryRemoved: ({ project }) => `The default backup repository of ${project ?? 'the installation'} was removed`,
  RepositoryConfigured: (_, { cluster }) => `The backup repository of ${cluster} was set`,
  BackupScheduleChanged: ({ repository }, { cluster }) => `The backup schedule of ${cluster} was ${repository.schedule === undefined ? 'turned off' : `set to every ${count(Math.round(repository.schedule.everyMs / 60_000), 'minute')}`}`,
  RepositoryLoginChanged: (_, { cluster }) => `The login of a backup repository of ${cluster} was changed`,
  RepositoryPurged: (_, { cluster }) => `The backups of ${cluster} were removed from a repository`,
  RepositoryForgotten: (_, { cluster }) => `A backup repository of ${cluster} was forgotten`,
  LogArchiveChosen: ({ repositoryId }, { cluster }) => `The log of ${cluster} is ${repositoryId === undefined ? 'no longer archived' : `archived to repository ${repositoryId}`}`,
  BackupStarted: ({ backupId }, { cluster }) => `Backup ${backupId} of ${cluster} started`,
  BackupTaken: ({ backup }, { cluster }) => `Backup ${backup.id} of ${cluster} was taken (${backup.origin})`,
  BackupVerified: ({ backupId, proof }, { cluster }) => `Backup ${backupId} of ${cluster} was verified (${proof.outcome}): ${proof.detail}`,
  BackupDeleted: ({ backupId, cause }, { cluster }) => `Backup ${backupId} of ${cluster} was deleted (${cause})`,
  BackupPurged: ({ backupId }, { cluster }) => `The files of backup ${backupId} of ${cluster} were removed`,
  BackupRetentionChanged: ({ policy }, { cluster }) => `The backups of ${cluster} are kept ${policy ? `for ${policyInWords(policy)}` : 'by its support level'}`,
  BackupHeld: ({ backupId }, { cluster }) => `Backup ${backupId} of ${cluster} was put on hold`,
  BackupHoldReleased: ({ backupId }, { cluster }) => `The hold on backup ${backupId} of ${cluster} was released`,
  BackupVersionsChecked: ({ warning }, { cluster }) => `The versions of the backups of ${cluster} were checked: ${warning ?? 'all can be installed'}`,
  SecondRepositoryChanged: ({ repository }, { cluster }) => `The backups of ${cluster} are ${repository ? `copied to ${repository.location.url}` : 'no longer copied'}`,
  BackupCopied: ({ backupId }, { cluster }) => `Backup ${backupId} of ${cluster} was copied to its second repository`,
  BackupCopyVerified: ({ backupId, proof }, { cluster }) => `The copy of backup ${backupId} of ${cluster} was verified (${proof.outcome}): ${proof.detail}`,
  BackupCopyLost: ({ backupId }, { cluster }) => `The second repository of ${cluster} has lost its copy of backup ${backupId}`,
  BackupDownloaded: ({ backupId }, { cluster }) => `Backup ${backupId} of ${cluster} was downloaded`,
  RestoreStarted: ({ backupId, targetId }, { cluster, of }) => `A restore of backup ${backupId} of ${cluster} into ${of(targetId)} started`,
  BackupObjectsRecovered: (data, { cluster }) => `${count(data.count, 'object')} of the backups of ${cluster} had to be recovered from earlier versions`,
  BackupInspected: ({ inspection, isExtended }, { cluster }) =>
    `A read-only server was ${isExtended ? 'kept running' : 'started'} on backup ${inspection.backupId} of ${cluster}`,
  BackupInspectionEnded: (_, { cluster }) => `The read-only server on a backup of ${cluster} was stopped`,
  ...ROW_SENTENCES,
  BackupProblemFound: ({ problem }, { cluster }) => `The backups of ${cluster} have a problem: ${problem}`,
  BackupProblemSolved: (_, { cluster }) => `The backup problem of ${cluster} is resolved`,
  RecoveryFileRevealed: (_, { cluster }) => `The recovery file of ${cluster}, with the key of its backups, was shown`,
  BackupKeyRotated: (_, { cluster }) => `The key of the backups of ${cluster} was replaced`,
  BackupKeyDelivered: (_, { cluster }) => `No node of ${cluster} writes with a former backup key any more`,
  FormerBackupKeyDestroyed: (_, { cluster }) => `A former key of the backups of ${cluster} was destroyed`,
  BackupsImported: (_, { cluster }) => `The backups of ${cluster} were imported`,
  BackupsRetained: ({ until }, { cluster }) => `The backups of ${cluster} are kept until ${until}`,
  RetentionDayCounted: (_, { cluster }) => `The backups of ${cluster} have been kept for another day`,
  BackupKeysDestroyed: (_, { cluster }) => `The keys of the backups of ${cluster} were destroyed`,
};

const OF_INSTALLATION: Sentences = {
  HostRegistered: ({ address, user }) => `Host ${address} was registered with user ${user}`,
  HostKeyPinned: ({ hostId, fingerprint }, { of }) => `The key ${fingerprint} of host ${of(hostId)} was pinned`,
  HostJumpKeyPinned: ({ hostId, fingerprint }, { of }) => `The key ${fingerprint} of the jump host of ${of(hostId)} was pinned`,
  HostKeyRotationBegun: ({ hostId }, { of }) => `A rotation of the SSH keys of host ${of(hostId)} was begun`,
  HostLoginKeyReplaced: (data, { of }) => `Holdfast’s SSH key for ${data.of === 'jump' ? 'the jump host of' : 'host'} ${of(data.hostId)} was replaced`,
  HostKeyAnnounced: ({ hostId, fingerprint }, { of }) => `The key ${fingerprint} was made for host ${of(hostId)}`,
  HostAddressPinned: ({ hostId, ipAddress }, { of }) => `The name of host ${of(hostId)} was resolved to ${ipAddress}`,
  HostLabelled: ({ hostId }, { of }) => `The zone or the labels of host ${of(hostId)} were changed`,
  HostReserved: ({ hostId }, { of }) => `Host ${of(hostId)} was reserved for an operation`,
  HostReservationEnded: ({ hostId }, { of }) => `The reservation of host ${of(hostId)} was ended`,
  HostChecked: ({ hostId, problems }, { of }) => `Host ${of(hostId)} was checked, and has ${count(problems.length, 'problem')}`,
  HostAssigned: ({ hostId, name }, { of }) => `Host ${of(hostId)} was assigned to ${name}`,
  HostFreed: ({ hostId, machineId }, { of }) => `Host ${of(hostId)} was released by ${of(machineId)}`,
  HostRemoved: ({ hostId }, { of }) => `Host ${of(hostId)} was removed`,
  UnknownMachineFound: ({ name, address }) => `Machine ${name} at ${address} was found, and no event refers to it`,
  MachineKept: ({ machineId }) => `The unknown machine ${machineId} is kept`,
  MachineReleased: ({ machineId }) => `The unknown machine ${machineId} was released for removal`,
  TokenCreated: ({ name, permissions }) => `Token ${name} was created with ${permissions === undefined ? 'no list of permissions' : `the permissions ${list(permissions)}`}`,
  TokenRevoked: ({ name }) => `Token ${name} was revoked`,
  ControlPlaneMoveStarted: ({ from, to }) => `Holdfast began to move from ${from}, whose server a cluster needs, to ${to}`,
  ControlPlaneBackedUp: () => 'The control plane was backed up',
  ControlPlaneRecovered: ({ backupAt, differences }) => `The control plane was recovered from its backup of ${backupAt}, with ${count(differences.length, 'difference')}; later events were lost`,
  InstallationKeyRotated: ({ key, keyId }) => `Holdfast's ${key.replace('-', ' ')} was replaced by ${keyId}`,
  InstallationKeysRetired: ({ key, keyIds }) => `Holdfast now refuses its earlier ${key.replace('-', ' ')}s (${list(keyIds)})`,
  AuditVerificationFailed: ({ kinds }) => `Verification found that the audit log differs from what was sealed (${list(kinds)})`,
  AuditExported: ({ format, filter }) => `The audit log was exported as ${format.toUpperCase()}${members(filter) === '' ? '' : ` (${members(filter)})`}`,
};

const proposal = ({ proposalId, kind, clusterName, nodeId }: Extract<ProposalEvent, { type: 'ProposalRejected' }>['data'], { node }: Names): string =>
  `Proposal ${proposalId} (${kind} of ${nodeId === undefined ? '' : `${node} of `}${clusterName})`;

const OF_PEOPLE: Sentences = {
  ProjectCreated: ({ project }) => `Project ${project} was created`,
  MemberInvited: ({ name, role }) => `${name} was invited as ${role}`,
  InvitationAccepted: ({ name, role }) => `${name} joined as ${role}`,
  ServiceAccountCreated: ({ name, role }) => `Service account ${name} was created as ${role}`,
  MemberRoleChanged: ({ name, role, formerRole }) => `The role of ${name} was changed from ${formerRole} to ${role}`,
  MemberRemoved: ({ name }) => `${name} was removed from the project`,
  SignInLinkCreated: ({ sessionId }) => `A sign-in link was created for session ${sessionId}`,
  SessionStarted: ({ sessionId, method }) => `Session ${sessionId} was started by ${method === 'oidc' ? 'OpenID Connect' : method}`,
  SessionSwitched: ({ sessionId }) => `Session ${sessionId} switched to this project`,
  SessionEnded: ({ sessionId }) => `Session ${sessionId} was ended`,
  ProposalMade: (data, names) => `${proposal(data, names)} was made`,
  ProposalApproved: (data, names) => `${proposal(data, names)} was approved, for plan ${data.planHash.slice(0, 12)}`,
  ApprovalVoided: (data, names) => `${proposal(data, names)} is open again, since its operation was refused: ${data.cause}`,
  ProposalUsed: (data, names) => `${proposal(data, names)} was used by its sender`,
  ProposalRejected: (data, names) => `${proposal(data, names)} was rejected`,
  ProposalWithdrawn: (data, names) => `${proposal(data, names)} was withdrawn`,
  FourEyesTurnedOn: () => 'Four-eyes approval was turned on',
  FourEyesTurnedOff: ({ endsAt }) => `Four-eyes approval was turned off, effective ${endsAt}`,
  PolicyTurnedOn: ({ policy }) => `The policy ${policy} was turned on`,
  PolicyTurnedOff: ({ policy, endsAt }) => `The policy ${policy} was turned off, effective ${endsAt}`,
};

const OF_MIGRATIONS: Sentences = {
  MigrationConfigured: ({ source }, { cluster }) => `A migration from ${source.host}:${source.port} into ${cluster} was configured`,
  MigrationValidated: ({ checks }, { cluster }) => `The migration into ${cluster} was validated; not green: ${list(checks.filter(({ level }) => level !== 'green').map(({ id }) => id))}`,
  MigrationStarted: ({ accepted }, { cluster }) => `The migration into ${cluster} was started; accepted warnings: ${list(accepted)}`,
  MigrationWithdrawn: (_, { cluster }) => `The start of the migration into ${cluster} was undone`,
  MigrationReady: (_, { cluster }) => `The migration into ${cluster} is ready for its cut-over`,
  MigrationCompared: (_, { cluster }) => `Cluster ${cluster} was compared with the source of its migration`,
  MigrationCutOver: ({ hasWayBack }, { cluster }) => `Writes were cut over to ${cluster}, ${hasWayBack ? 'with' : 'without'} reverse replication`,
  MigrationLeftClosed: (_, { cluster }) => `The cut-over could not open ${cluster} to clients`,
  MigrationOpened: (_, { cluster }) => `The cut-over has opened ${cluster} to clients`,
  MigrationRolledBack: (_, { cluster }) => `Writes were rolled back from ${cluster} to the source`,
  MigrationDoubted: ({ reason }, { cluster }) => `The replication of the migration into ${cluster} may be broken, and the rows must be compared again: ${reason}`,
  MigrationEnded: ({ phase }, { cluster }) => `The migration into ${cluster} was ${phase}`,
};

const OF_ALERTS: Sentences = {
  AlertRaised: ({ alert }, { cluster }) => `An alert was raised for ${cluster}: ${alert.title}`,
  AlertChanged: ({ alert }, { cluster }) => `An alert of ${cluster} was updated: ${alert.title}`,
  AlertAcknowledged: ({ alert }, { cluster }) => `An alert of ${cluster} was acknowledged: ${alert.title}`,
  AlertMuted: ({ alert }, { cluster }) => `An alert of ${cluster} was muted until ${alert.mutedUntil}: ${alert.title}`,
  AlertUnmuted: ({ alert }, { cluster }) => `An alert of ${cluster} is no longer muted: ${alert.title}`,
  AlertResolved: ({ alert }, { cluster }) => `An alert of ${cluster} was resolved: ${alert.title}`,
  AlertRuleChanged: ({ rule, setting }) => `The alert rule ${rule} was changed (${members(setting) || 'default'})`,
  AlertChannelAdded: ({ channel }) => `The ${channel.kind} channel ${channel.name} to ${channel.target} was added${channel.reports ? `, for ${channel.reports.join(' and ')}` : ''}`,
  AlertMessageSkipped: ({ channel, subject }) => `The channel ${channel.name} refused a message, which was skipped: ${subject}`,
  AlertChannelRemoved: ({ channel }) => `The ${channel.kind} channel ${channel.name} was removed`,
};

const OF_SQL: Sentences = {
  SqlObjectChanged: ({ action, name }, { cluster }) => {
    const [verb, kind] = action.split(' ');
    if (verb === 'reset') return `The password of the user ${name} of ${cluster} was reset`;
    return `The ${kind} ${name} of ${cluster} was ${verb === 'create' ? 'created' : 'dropped'}`;
  },
  UserPasswordRevealed: ({ user, sourceName }, { cluster }) => `The password of the user ${user} of ${withSource(cluster, sourceName)} was shown`,
  StatementSubmitted: ({ user, database, mayWrite }, { node }) =>
    `A ${mayWrite ? 'statement that may write' : 'read-only statement'} was sent to the database ${database} on ${node} as ${user}`,
  QueryCancelRequested: ({ queryId }, { node }) => `Cancelling the query ${queryId} on ${node} was requested`,
};

const OF_CLOUDS: Sentences = {
  MonthlyLimitSet: ({ perMonthMicros, currency }) => `The monthly limit was set to ${showMoney(perMonthMicros, currency)}`,
  MonthlyLimitRemoved: ({ currency }) => `The monthly limit in ${currency} was removed`,
  CostReserved: ({ name, perMonthMicros, currency }) => `${showMoney(perMonthMicros, currency)} of the monthly limit was reserved for ${name}`,
  CloudAccountAdded: ({ name, provider }) => `Cloud account ${name} at ${provider} was added`,
  CloudAccountRotated: ({ name }) => `The credentials of cloud account ${name} were replaced`,
  CloudAccountRemoved: ({ name }) => `Cloud account ${name} was removed`,
  CloudResourceReleased: ({ name, resource }) => `Deleting the ${resource.kind} ${resource.name} (${resource.id}) from cloud account ${name} was requested`,
};

const SENTENCES: Sentences = {
  ...{ ...OF_CLOUDS, ...OF_HOLDINGS, ...OF_SCHEDULES, ...OF_ALERTS, ...OF_SQL, ...OF_MIGRATIONS, ...OF_PEOPLE },
  ...{ ...OF_CLUSTERS, ...OF_NODES, ...OF_OPERATIONS, ...OF_BACKUPS, ...OF_INSTALLATION },
};
