import type { ClusterEvent } from '@holdfast/domain';
import type { DrillActivities } from '../contracts/drill-activities.js';
import type { PeersActivities } from '../contracts/peers-activities.js';
import type { RehearsalActivities } from '../contracts/rehearsal-activities.js';
import type { SchemaActivities } from '../contracts/schema-activities.js';
import type { StandbyActivities } from '../contracts/standby-activities.js';
import type { UpgradeActivities } from '../contracts/upgrade-activities.js';
import type { BackupActivities } from '../contracts/backup-activities.js';
import type { ClusterActivities } from '../contracts/operation-workflow.js';
import type { EndpointActivities, MachineActivities } from '../contracts/machine-activities.js';
import type { EngineActivities, GroupActivities, MigrationActivities, ShardActivities } from '../contracts/engine-activities.js';
import type { ActivityTools, InStep, StepTools } from './operation.js';

/**
 * Timeout of one attempt of each activity. A step's deadline covers all attempts; these catch an attempt that hangs on a live worker.
 * Activities that copy data get the longest timer that Node supports, and the drivers abort a stalled copy.
 */
export type TimeoutsOf<A> = Readonly<Record<keyof A, string>>;

export const MACHINE_TIMEOUTS: TimeoutsOf<MachineActivities> = {
  ...{ provisionNode: '10m', provisionEndpoint: '10m', replaceEndpoint: '16m', rebootNode: '30m', destroyNode: '10m', destroyEndpoint: '10m' },
  ...{ finishUpdates: '2h', downloadUpdates: '1h', readUpdates: '5m', installUpdates: '2h', restartUpdated: '30m' },
  ...{ resizeNode: '24h', recoverFromResize: '1h', growDisk: '30m', lowerLimits: '2m', settleTuning: '5m' },
  ...{ reachMachines: '2m', rotateSshKeys: '10m', prepareLeaseKeys: '2m', switchLeaseKeys: '2m' },
  ...{ enforceAllowlist: '5m', reserveAddress: '30m', releaseAddress: '1m', checkSpread: '30m', updateAddresses: '5m', updateFirewall: '1m' },
};

export const RELEASE_TIMEOUTS = {
  ...{ leaveOwnerFiles: '2m', removeOwnerFiles: '2m', endLeases: '30s', forgetBackups: '1m' },
  ...{ handOverPool: '1m', handOverServers: '30m', handOverMachines: '3m', forgetMachines: '1m' },
};

export const ENGINE_TIMEOUTS: TimeoutsOf<EngineActivities> = {
  ...RELEASE_TIMEOUTS,
  installEngine: '15m',
  certifyNode: '2m',
  ...{ prepareAuthority: '30s', discardAuthority: '30s', stageAuthority: '30s', certifyAll: '5m' },
  ...{ preflightPasswords: '2m', addNextPasswords: '2m', withdrawNextPasswords: '2m', useNextPasswords: '5m', switchPoolPassword: '5m' },
  ...{ refuseFormerPasswords: '2m', finishPasswordRotation: '30s' },
  startPrimary: '5m',
  reserveReplicas: '1m',
  releaseReplicas: '1m',
  cloneReplica: '24d',
  startReplica: '24d',
  applySyncPolicy: '1m',
  applyReplication: '30m',
  verifyReplication: '2m',
  preflightPromotion: '1m',
  prepareSwitchover: '5m',
  fencePrimary: '1m',
  unfencePrimary: '2m',
  waitForLogPosition: '1m',
  promote: '1m',
  retreatFromPromotion: '1m',
  restoreCandidate: '24d',
  repointReplicas: '2m',
  rejoinAsReplica: '24d',
  preflightFailover: '1m',
  findSuccessors: '1m',
  haltPrimary: '2m',
  confirmByFollowers: '1m',
  findLostReplicas: '1m',
  setQuorum: '1m',
  promoteSuccessor: '5m',
  startInspection: '24d',
  endInspection: '5m',
  unhaltPrimary: '5m',
  expectReplicaSilent: '10m',
  attachFollowers: '2m',
  startPrimaryAgain: '24d',
  mendReplicas: '24d',
  compareReplicas: '24d',
  prepareWithdrawal: '2m',
  withdrawReplica: '24d',
  handOverCommits: '24d',
  dismissNewReplica: '24d',
  awaitReplica: '24d',
  settleReplicas: '15m',
  compareNodes: '24d',
  fenceNode: '15m',
  withdrawNode: '2h',
  returnNode: '24d',
  configureNode: '2m',
  activatePasswords: '1m',
  preflightRotation: '1m',
  addPassword: '2m',
  withdrawPassword: '2m',
  publishPassword: '1m',
  removeFormerPassword: '2m',
  revokePasswords: '5m',
  destroyPasswords: '1m',
  ...{ preflightCapture: '1m', enableCapture: '5m', withdrawCapture: '2m', disableCapture: '2m', preflightSlotDrop: '1m', dropCaptureSlot: '2m' },
  recordDroppedSlots: '1m',
  ...{ checkSqlChange: '1m', applySqlChange: '30m', withdrawSqlChange: '2m', publishUserPassword: '1m', endUserSessions: '1m' },
  restoreParameters: '5m',
  prepareRestart: '15m',
  ...{ expectHealthy: '3m', vacateNode: '3m', takeOutNode: '2h', restartMachine: '30m', bringBackNode: '24d', stopForRevert: '2h', recoverNode: '24d' },
  restartReplica: '24d',
  downloadExtensions: '30m',
  installExtensions: '30m',
  applyExtensions: '10m',
  applyTuning: '2m',
  ...{ prepareInPlace: '1h', checkInPlace: '2h', convertInPlace: '24d', abandonInPlace: '1h' },
  ...{ commitInPlace: '1h', finishInPlace: '24d', startUpgradedPrimary: '24d' },
  // InnoDB may flush for an hour.
  stopNode: '65m',
  startNode: '5m',
};

export const GROUP_TIMEOUTS: TimeoutsOf<GroupActivities> = {
  bootstrapGroup: '5m',
  joinGroup: '24d',
  rememberMembers: '2m',
  leaveGroup: '65m',
  verifyGroup: '2m',
  preflightLeave: '1m',
  preflightLost: '2m',
  expectMemberLost: '2m',
  expectServing: '1m',
  forgetLost: '2m',
  startGroup: '24d',
};

export const SHARD_TIMEOUTS: TimeoutsOf<ShardActivities> = {
  startEmptyNode: '5m',
  formCluster: '10m',
  attachReplica: '24d',
  moveSlotsTo: '24d',
  drainShard: '24d',
  spreadSlots: '24d',
  forgetNodes: '2m',
  expectReplicaLost: '2m',
  takeShardOver: '1m',
  expectShardLost: '1m',
  replaceShardPrimary: '2m',
  verifyShards: '2m',
};

export const PEERS_TIMEOUTS: TimeoutsOf<PeersActivities> = {
  ...{ bootstrapPeers: '1h', formPeers: '1h', settlePeers: '24d', resumePeers: '24d', rebalancePeers: '24d' },
  ...{ verifyPeers: '3m', expectSafeToAdd: '5m', expectSafeToStop: '5m', expectSafeToRemove: '5m', expectPeerLost: '5m' },
  ...{ joinPeer: '24d', dismissPeer: '24d', drainPeer: '24d', decommissionPeer: '24d', forgetPeer: '24d' },
  ...{ chooseNextPeer: '2m', stopPeer: '2h', startPeers: '24d' },
  ...{ usePeerPasswords: '15m', needsPasswordRound: '2m', enterPasswordRound: '5m' },
};

export const ENDPOINT_TIMEOUTS: TimeoutsOf<EndpointActivities> = {
  ...{ installEndpoint: '15m', openEndpoint: '2m', routeEndpoint: '30s', drainNode: '24d', waiveLeases: '30s', closeEndpoint: '1m' },
  ...{ checkAddress: '2m', moveEndpoint: '3m', takeOverAddress: '1m', moveLeases: '1m', awaitFreeAddress: '24d', freeEndpointMachine: '10m' },
  ...{ installPool: '15m', openPool: '2m', certifyPool: '2m', holdPooledWrites: '30s', handAddressOver: '1m', closePool: '1m' },
  ...{ orderCertificate: '15m', showCertificate: '2m' },
};

export const BACKUP_TIMEOUTS: TimeoutsOf<BackupActivities> = {
  ...{ admitShardClients: '1m', adoptAccounts: '1h', inheritPool: '20m', stopDirectWrites: '30s', resumeDirectWrites: '30s' },
  ...{ prepareBackupKey: '30m', discardBackupKey: '30m', switchBackupKey: '30m', handOutBackupKey: '30m' },
  ...{ inheritRetention: '1m' },
  ...{ beginRowComparison: '10m', compareTables: '7d', narrowRowComparison: '7d', publishRowComparison: '7d', describeRowComparison: '1m' },
  ...{ restoreRows: '7d', undoRowRestore: '7d', discardRowComparison: '10m' },
  ...{ copyLastBackup: '7d', captureSource: '7d', inspectBackup: '7d', describeBackupInspection: '1m', endBackupInspection: '1h' },
  ...{ takeBackup: '7d', verifyBackup: '7d', restoreNode: '7d', cleanUpBackup: '6h', deleteBackup: '6h', purgeBackups: '6h' },
  ...{ shutOutClients: '5m', adoptSettings: '5m', endArchiving: '5m', stopReplaced: '6h', expectUnrouted: '1m', hasNode: '30s', areNodesUp: '2m' },
  ...{ checkRepository: '15m', flushLog: '5m', publishBackup: '6h', publishProof: '1m', expectUnneeded: '1m', retainBackups: '1m', claimBackup: '1m', inheritRepositories: '15m' },
};

export const MIGRATION_TIMEOUTS: TimeoutsOf<MigrationActivities> = {
  ...{ configureMigration: '30s', validateMigration: '5m', describeMigration: '30s', resolveSource: '1m', copyFromSource: '24d', compareWithSource: '24d' },
  ...{ prepareHandOver: '5m', handOver: '2m', takeBack: '2m', fenceSource: '2m', openSide: '2m', switchWrites: '2m', cleanUpSide: '5m', eraseCopy: '1h', endMigration: '30s' },
  ...{ recheckMigration: '5m', settleMigration: '5m', requireSourceData: '5m' },
};

export const UPGRADE_TIMEOUTS: TimeoutsOf<UpgradeActivities> = {
  ...{ checkUpgrade: '15m', beginUpgrade: '30s', checkUpgradeNodes: '2h', copyForUpgrade: '24d', compareForUpgrade: '24d', isUpgradeCopied: '30s' },
  ...{ prepareUpgradeSwitch: '12h', handOverUpgrade: '1m', takeBackUpgrade: '2m', openServingNodes: '2m', waiveStandbyLease: '1m' },
  ...{ detachStandbyNodes: '1m', settleUpgrade: '5m', expectUpgradeServing: '1m', endUpgrade: '30s' },
};

export const REHEARSAL_TIMEOUTS: TimeoutsOf<RehearsalActivities> = {
  ...{ beginRehearsal: '2m', checkRehearsal: '2h', planStatements: '1h', compareStatements: '1h', publishRehearsedPause: '30s' },
};

export const DRILL_TIMEOUTS: TimeoutsOf<DrillActivities> = { awaitProbe: '1m', measureDrill: '1m' };

export const SCHEMA_TIMEOUTS: TimeoutsOf<SchemaActivities> = {
  ...{ beginSchemaRehearsal: '2m', trySchemaChange: '24d', publishSchemaRehearsal: '1h' },
  ...{ checkSchemaChange: '24d', makeRestorePoint: '24d', applySchemaChange: '24d', stopSchemaChange: '2m' },
};

export const STANDBY_TIMEOUTS: TimeoutsOf<StandbyActivities> = {
  ...{ joinSource: '2m', releaseSource: '2m', leaveSource: '30s', fenceSite: '5m', followSource: '24d', setReplay: '10m' },
  ...{ prepareTakeOver: '5m', fenceSourceSite: '1m', unfenceSource: '2m', recordTakeOver: '30s', stopFormerSource: '30s', finishReplay: '24h' },
  moveSiteName: '1m',
};

export const CLUSTER_TIMEOUTS: TimeoutsOf<ClusterActivities> = { recordFacts: '30s', destroySecrets: '30s' };

/** The tools of a step that are activities, each of them made by `call`. */
export const activityTools = (clusterId: string, call: Call): ActivityTools & Pick<StepTools, 'aside'> => ({ ...toolsOn(clusterId, call, {}), aside: toolsOn(clusterId, call, { aside: true }) });

/** @param side to be added to the call's context */
type Call = (name: string, timeout: string, args: unknown[], side: { readonly aside?: true }) => Promise<unknown>;

const toolsOn = (clusterId: string, call: Call, side: Parameters<Call>[3]): ActivityTools => {
  const bound = <A extends object>(timeouts: TimeoutsOf<A>): InStep<A> =>
    Object.fromEntries(Object.entries<string>(timeouts).map(([name, timeout]) => [name, (...args: unknown[]) => call(name, timeout, args, side)])) as InStep<A>;
  const { recordFacts, destroySecrets } = bound<ClusterActivities>(CLUSTER_TIMEOUTS);
  return {
    machines: bound<MachineActivities>(MACHINE_TIMEOUTS),
    engine: bound<EngineActivities>(ENGINE_TIMEOUTS),
    backups: bound<BackupActivities>(BACKUP_TIMEOUTS),
    migration: bound<MigrationActivities>(MIGRATION_TIMEOUTS),
    rehearsal: bound<RehearsalActivities>(REHEARSAL_TIMEOUTS),
    drill: bound<DrillActivities>(DRILL_TIMEOUTS),
    schema: bound<SchemaActivities>(SCHEMA_TIMEOUTS),
    standby: bound<StandbyActivities>(STANDBY_TIMEOUTS),
    upgrade: bound<UpgradeActivities>(UPGRADE_TIMEOUTS),
    group: bound<GroupActivities>(GROUP_TIMEOUTS),
    peers: bound<PeersActivities>(PEERS_TIMEOUTS),
    shards: bound<ShardActivities>(SHARD_TIMEOUTS),
    endpoint: bound<EndpointActivities>(ENDPOINT_TIMEOUTS),
    record: (...facts) => recordFacts(facts.map(({ type, ...data }) => ({ type, data: { clusterId, ...data } }) as unknown as ClusterEvent)),
    destroySecrets,
  };
};
