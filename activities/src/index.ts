import type { CertificateIssuer, ControlPlaneMembers } from '@holdfast/domain';
import type {
  BackupActivities, BackupInspectionActivities, ClusterActivities, EndpointActivities, EngineActivities, GroupActivities, JournalActivities, MachineActivities,
  ChainJournalActivities, ConversionActivities, MigrationActivities, PeersActivities, PoolActivities, RehearsalActivities, ShardActivities, UpgradeActivities,
  DrillActivities, SchemaActivities, SchemaChangeActivities, SchemaRehearsalActivities,
  StandbyActivities,
} from '@holdfast/workflows/contracts';
import { BackupInspectionActivitiesOnDriver } from './backup-inspection.activities.js';
import { BackupCopying } from './backup-copy.activities.js';
import { BackupKeyRotation } from './backup-key.activities.js';
import { BackupActivitiesOnRepositories } from './backup.activities.js';
import { CaptureActivities } from './capture.activities.js';
import { PeerPasswordActivitiesOnDriver } from './peer-password.activities.js';
import { PeersActivitiesOnDriver } from './peers.activities.js';
import { SqlActivities } from './sql.activities.js';
import { AuthorityReplacement } from './authority.activities.js';
import { PasswordRotationActivities } from './password.activities.js';
import { CertificateActivities } from './certificate.activities.js';
import { CloneActivities } from './clone.activities.js';
import { KeyRotation } from './key.activities.js';
import { CloudActivitiesOnProviders } from './cloud.activities.js';
import { ConversionActivitiesOnProviders } from './conversion.activities.js';
import { CredentialActivities } from './credential.activities.js';
import { DrillActivitiesOnWatcher } from './drill.activities.js';
import { AccessActivities, EndpointActivitiesOnDriver } from './endpoint.activities.js';
import { ExtensionActivitiesOnDriver } from './extension.activities.js';
import { GroupActivitiesOnDriver } from './group.activities.js';
import { InheritanceActivitiesOnDriver } from './inheritance.activities.js';
import { InPlaceActivitiesOnDriver } from './in-place.activities.js';
import { ClusterActivitiesOnLedger, JournalActivitiesOnStore, type SignatureCheck } from './journal.activities.js';
import type { BackupPorts } from './lib/backups/backup-access.js';
import { Certifier } from './lib/security/certifier.js';
import { updatingAddressesOnFailure } from './lib/machines/changed-addresses.js';
import { sparingMembers } from './lib/machines/shared-servers.js';
import { ClusterAccess } from './lib/cluster/cluster-access.js';
import { DataBuckets } from './lib/peers/data-buckets.js';
import { ClusterLedger } from './lib/cluster/cluster-ledger.js';
import type { WatchRecord } from './lib/cluster/watch-record.js';
import { yieldingToFailovers } from './lib/failover/yielding.js';
import { MachineActivitiesOnProviders } from './machine.activities.js';
import { MigrationActivitiesOnDriver, type MigrationPorts } from './migration.activities.js';
import { ConfigurationActivities, InspectionActivities, NodeActivities, SwapActivities } from './node.activities.js';
import { PoolActivitiesOnDriver } from './pool.activities.js';
import { QuorumActivities } from './quorum.activities.js';
import { RecoveryActivities } from './recovery.activities.js';
import { RehearsalActivitiesOnDriver } from './rehearsal.activities.js';
import { SchemaChangeOnPrimary } from './schema-change.activities.js';
import { SchemaRehearsalOnCopy } from './schema-rehearsal.activities.js';
import { ReleaseActivitiesOnHosts } from './release.activities.js';
import { ReplicationActivities } from './replication.activities.js';
import { ReplicationModeActivitiesOnDriver } from './replication-mode.activities.js';
import { ResizeActivitiesOnProviders } from './resize.activities.js';
import { ResyncActivities } from './resync.activities.js';
import { NodeResyncActivities } from './resync-nodes.activities.js';
import { RollingActivitiesOnOthers } from './rolling.activities.js';
import { RowActivitiesOnDriver } from './row.activities.js';
import { ShardActivitiesOnDriver } from './shard.activities.js';
import { SiteSwitchActivities } from './site-switch.activities.js';
import { FollowingActivities } from './standby.activities.js';
import { engineForSite } from './lib/standby/site-engines.js';
import { SwitchoverActivities } from './switchover.activities.js';
import { UpgradeActivitiesOnDriver } from './upgrade.activities.js';
import { TuningActivitiesOnDriver } from './tuning.activities.js';
import { UpdateActivitiesOnMachines, type UpdatePorts } from './update.activities.js';

export type { SignatureCheck } from './journal.activities.js';
export { activityInterceptors, outsideTemporal, ownCallsOnly } from './lib/calls/activity.interceptor.js';
export { ClusterLedger, deterministicUuid, factId } from './lib/cluster/cluster-ledger.js';
export type { Drivers, ProviderRegistry } from './lib/cluster/cluster-access.js';
export { internalLogin } from './lib/cluster/cluster-access.js';
export { DnsNames, pointName } from './lib/endpoints/dns-name.js';
export { findDriver } from './lib/cluster/engine-drivers.js';
export * from './lib/calls/inner-calls.js';
export { presentable, toApplicationFailure } from './lib/calls/failures.js';
export { Queues } from './lib/calls/queues.js';
export { runningVersionOf } from './lib/nodes/running-version.js';
export { guardDeletedClusters } from './lib/security/secrets-of-clusters.js';
export * from './lib/backups/archive-index.js';
export * from './lib/backups/archived-log.js';
export * from './lib/backups/second-copier.js';
export * from './lib/calls/forwarding.js';
export * from './lib/backups/archiving-nodes.js';
export * from './lib/backups/backup-access.js';
export { LostKeys } from './lib/backups/lost-keys.js';
export { hasSwitchedUnrecorded } from './lib/copies/lost-switch.js';
export { findSource, sourceVersionOf } from './lib/standby/source.js';
export { observeUpgrade } from './lib/copies/upgrade-job.js';
export { observeMigration } from './migration.activities.js';

/** Every activity that workflows may call. */
export type AllActivities = JournalActivities & ChainJournalActivities & BackupActivities & ClusterActivities & MachineActivities & EngineActivities &
  GroupActivities & PeersActivities & ShardActivities & EndpointActivities & MigrationActivities & UpgradeActivities & RehearsalActivities &
  SchemaActivities & StandbyActivities & DrillActivities;

export interface ActivityPorts extends BackupPorts, UpdatePorts, Pick<MigrationPorts, 'migrations' | 'whyNotSource'> {
  readonly certificates: CertificateIssuer;
  readonly signatures: SignatureCheck;
  readonly watches: WatchRecord;
  /** Absent unless Holdfast runs on three servers. */
  readonly controlPlane?: ControlPlaneMembers | undefined;
}

/** The activities as the worker registers them: plain functions by name. */
export const createActivities = (ports: ActivityPorts): AllActivities => {
  const { store, secrets, certificates, clock, signatures, drivers, watches } = ports;
  const ledger = new ClusterLedger(store);
  const clusters = new ClusterAccess(ledger, drivers, secrets, watches, engineForSite);
  const buckets = new DataBuckets(clusters, ports.backups, store);
  const certifier = new Certifier(clusters, certificates, clock);
  const following = new FollowingActivities(certifier, ports);
  const endpoint = new EndpointActivitiesOnDriver(clusters, certifier);
  const plain: AllActivities = updatingAddressesOnFailure(certifier, {
    ...methodsOf<Pick<EngineActivities, keyof RollingActivitiesOnOthers>>(new RollingActivitiesOnOthers(clusters, () => all)),
    ...methodsOf<JournalActivities & ChainJournalActivities>(new JournalActivitiesOnStore(store, signatures, clock, drivers, watches)),
    ...methodsOf<ClusterActivities>(new ClusterActivitiesOnLedger(ledger, secrets)),
    ...methodsOf<Pick<MachineActivities, keyof ResizeActivitiesOnProviders>>(new ResizeActivitiesOnProviders(clusters, certifier)),
    ...methodsOf<Pick<MachineActivities, keyof MachineActivitiesOnProviders>>(
      new MachineActivitiesOnProviders(clusters, buckets),
    ),
    ...methodsOf<Pick<MachineActivities, keyof CloudActivitiesOnProviders>>(new CloudActivitiesOnProviders(clusters, certifier)),
    ...methodsOf<Pick<MachineActivities, keyof UpdateActivitiesOnMachines>>(new UpdateActivitiesOnMachines(clusters, ports)),
    ...methodsOf<Pick<MachineActivities, keyof KeyRotation>>(new KeyRotation(clusters)),
    ...methodsOf<Pick<MachineActivities, keyof AccessActivities>>(new AccessActivities(clusters)),
    ...methodsOf<BackupInspectionActivities>(new BackupInspectionActivitiesOnDriver(clusters, ports)),
    ...methodsOf<Pick<BackupActivities, keyof BackupActivitiesOnRepositories>>(new BackupActivitiesOnRepositories(clusters, ports)),
    ...methodsOf<Pick<BackupActivities, keyof RowActivitiesOnDriver>>(new RowActivitiesOnDriver(clusters, ports)),
    ...methodsOf<Pick<BackupActivities, keyof BackupKeyRotation>>(new BackupKeyRotation(clusters, ports)),
    ...methodsOf<Pick<BackupActivities, keyof BackupCopying>>(new BackupCopying(ledger, ports)),
    ...methodsOf<Pick<BackupActivities, keyof CloneActivities>>(new CloneActivities(ledger, ports)),
    ...methodsOf<Pick<BackupActivities, keyof SwapActivities>>(new SwapActivities(clusters, store)),
    ...methodsOf<Pick<BackupActivities, keyof InheritanceActivitiesOnDriver>>(
      new InheritanceActivitiesOnDriver(clusters, store, new PoolActivitiesOnDriver(certifier)),
    ),
    ...methodsOf<MigrationActivities>(new MigrationActivitiesOnDriver(clusters, ports, endpoint)),
    ...methodsOf<UpgradeActivities>(new UpgradeActivitiesOnDriver(clusters, ports)),
    ...methodsOf<RehearsalActivities>(new RehearsalActivitiesOnDriver(clusters, store)),
    ...methodsOf<DrillActivities>(new DrillActivitiesOnWatcher(ledger, watches)),
    ...methodsOf<SchemaRehearsalActivities>(new SchemaRehearsalOnCopy(clusters)),
    ...methodsOf<SchemaChangeActivities>(new SchemaChangeOnPrimary(clusters, ports)),
    ...methodsOf<Pick<StandbyActivities, keyof FollowingActivities>>(following),
    ...methodsOf<Pick<StandbyActivities, keyof SiteSwitchActivities>>(new SiteSwitchActivities(clusters, watches, following)),
    ...methodsOf<GroupActivities>(new GroupActivitiesOnDriver(clusters, watches)),
    ...methodsOf<Pick<PeersActivities, keyof PeerPasswordActivitiesOnDriver>>(new PeerPasswordActivitiesOnDriver(clusters)),
    ...methodsOf<Omit<PeersActivities, keyof PeerPasswordActivitiesOnDriver>>(
      new PeersActivitiesOnDriver(clusters, buckets, ({ clusterId, operationId, step }, text) =>
        ports.backups.readings.write(clusterId, { awaited: { operationId, step, text } })),
    ),
    ...methodsOf<ShardActivities>(new ShardActivitiesOnDriver(clusters, watches)),
    ...methodsOf<Omit<EndpointActivities, keyof PoolActivities | keyof ConversionActivities>>(endpoint),
    ...methodsOf<ConversionActivities>(new ConversionActivitiesOnProviders(clusters)),
    ...methodsOf<PoolActivities>(new PoolActivitiesOnDriver(certifier)),
    ...methodsOf<Pick<EngineActivities, keyof InspectionActivities>>(new InspectionActivities(clusters)),
    ...methodsOf<Pick<EngineActivities, keyof ExtensionActivitiesOnDriver>>(new ExtensionActivitiesOnDriver(clusters)),
    ...methodsOf<Pick<EngineActivities, keyof TuningActivitiesOnDriver>>(new TuningActivitiesOnDriver(clusters)),
    ...methodsOf<Pick<EngineActivities, keyof InPlaceActivitiesOnDriver>>(new InPlaceActivitiesOnDriver(clusters)),
    ...methodsOf<Pick<EngineActivities, keyof NodeActivities>>(new NodeActivities(certifier, buckets)),
    ...methodsOf<Pick<EngineActivities, keyof AuthorityReplacement>>(new AuthorityReplacement(certifier)),
    ...methodsOf<Pick<EngineActivities, keyof CertificateActivities>>(new CertificateActivities(certifier)),
    ...methodsOf<Pick<EngineActivities, keyof ConfigurationActivities>>(new ConfigurationActivities(clusters, ports)),
    ...methodsOf<Pick<EngineActivities, keyof CredentialActivities>>(new CredentialActivities(clusters, ports)),
    ...methodsOf<Pick<EngineActivities, keyof PasswordRotationActivities>>(new PasswordRotationActivities(certifier, ports)),
    ...methodsOf<Pick<EngineActivities, keyof CaptureActivities>>(new CaptureActivities(clusters)),
    ...methodsOf<Pick<EngineActivities, keyof SqlActivities>>(new SqlActivities(clusters)),
    ...methodsOf<Pick<EngineActivities, keyof ReleaseActivitiesOnHosts>>(new ReleaseActivitiesOnHosts(clusters, ports, watches)),
    ...methodsOf<Pick<EngineActivities, keyof ReplicationActivities>>(new ReplicationActivities(clusters)),
    ...methodsOf<Pick<EngineActivities, keyof ReplicationModeActivitiesOnDriver>>(new ReplicationModeActivitiesOnDriver(clusters)),
    ...methodsOf<Pick<EngineActivities, keyof QuorumActivities>>(new QuorumActivities(clusters, watches)),
    ...methodsOf<Pick<EngineActivities, keyof RecoveryActivities>>(new RecoveryActivities(clusters, watches)),
    ...methodsOf<Pick<EngineActivities, keyof ResyncActivities>>(new ResyncActivities(clusters)),
    ...methodsOf<Pick<EngineActivities, keyof NodeResyncActivities>>(new NodeResyncActivities(clusters)),
    ...methodsOf<Pick<EngineActivities, keyof SwitchoverActivities>>(new SwitchoverActivities(clusters)),
  });
  const all: AllActivities = yieldingToFailovers(clusters, sparingMembers(ports.controlPlane, ledger, plain));
  return all;
};

/** Returns an instance's methods, bound, since Temporal registers only enumerable properties. Every method becomes an activity, so none may be private. */
const methodsOf = <A extends object>(instance: A): A => {
  const prototype = Object.getPrototypeOf(instance) as Record<string, unknown>;
  const names = Object.getOwnPropertyNames(prototype).filter((name) => name !== 'constructor');
  return Object.fromEntries(
    names.map((name) => [name, (...args: unknown[]) => (prototype[name] as (...args: unknown[]) => unknown).apply(instance, args)]),
  ) as A;
};
