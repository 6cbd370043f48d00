import { BackupAccess, type AllActivities } from '@holdfast/activities';
import { backupKeyReference, DEFAULT_SCHEDULE, repositoryLoginReference, type Backup, type Proof, type Repository, type RestoreSource } from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import type { Scene } from './activities.harness.js';
import { installed, serving, type Call } from './activities.stages.js';

const AT = '2020-01-01T00:00:00.000Z';
export const BUCKET: Repository = { id: 'bucket', location: { kind: 's3', url: 's3://bucket' }, schedule: DEFAULT_SCHEDULE };
export const SECOND: Repository = { id: 'far', location: { kind: 's3', url: 's3://far' }, isSecond: true, keepsDays: true };
const PROOF: Proof = { outcome: 'proven', at: AT, durationMs: 1, detail: 'It was checked.' };

const backupNamed = (id: string): Backup => ({
  ...{ id, repositoryId: BUCKET.id, origin: 'manual', startedAt: AT, durationMs: 1, shape: { version: '18', mode: 'primary-replica', nodes: 3, supportLevel: 1 } },
  parts: [{ objects: [{ name: `base/${id}/data`, bytes: 1, storedBytes: 1, checksum: '' }], isIncremental: false, consistentAt: AT, dataBytes: 1, details: {} }],
});
const sourceOf = ({ clusterId }: StepContext): RestoreSource => ({ clusterId: `${clusterId}-source`, backupId: 'b-1', backupAt: AT, isUndeletion: true });

export const accessOf = (scene: Scene, clusterId = scene.clusterId): BackupAccess => new BackupAccess(scene.ports, clusterId, { actor: 'test', correlationId: 'test' });

const configure = async (scene: Scene, clusterId: string, ...backupIds: string[]): Promise<void> => {
  scene.world.passwords.set(backupKeyReference(clusterId), 'key').set(repositoryLoginReference(clusterId, BUCKET.id), '{}');
  for (const id of backupIds) scene.backups.objects.set(`${BUCKET.id}/base/${id}/data`, '');
  await accessOf(scene, clusterId).record(() => [
    { type: 'RepositoryConfigured', data: { repository: BUCKET } },
    { type: 'LogArchiveChosen', data: { repositoryId: BUCKET.id } },
    ...backupIds.map((id) => ({ type: 'BackupTaken', data: { backup: backupNamed(id) } }) as const),
  ]);
};

export const withBucket = (scene: Scene): Promise<void> => serving(scene).then(() => configure(scene, scene.clusterId));
export const backedUp = (scene: Scene): Promise<void> => serving(scene).then(() => configure(scene, scene.clusterId, 'b-1'));
export const withSecond = async (scene: Scene): Promise<void> => {
  scene.world.passwords.set(repositoryLoginReference(scene.clusterId, SECOND.id), '{}');
  await accessOf(scene).record(() => [{ type: 'SecondRepositoryChanged', data: { repository: SECOND } }]);
};
const restoring = (scene: Scene): Promise<void> => installed(scene).then(() => configure(scene, sourceOf(scene.context()).clusterId, 'b-1'));
const taken = (scene: Scene): Promise<void> => withBucket(scene).then(() => scene.run(async (a, c) => void (await a.takeBackup(c, { origin: 'manual' }))));
const givenUp = (scene: Scene): Promise<void> => backedUp(scene).then(() => scene.run(async (a, c) => void (await a.retainBackups(c, 0))));
const prepared = (scene: Scene): Promise<void> => backedUp(scene).then(() => scene.run((a, c) => a.prepareBackupKey(c)));
const inspect: Call = (a, c) => a.inspectBackup(c, { backup: 'b-1', at: AT, forMs: 60_000 });
const inspected = (scene: Scene): Promise<void> => backedUp(scene).then(async () => void (await scene.run(inspect)));

/** The log reaches beyond the time on the nodes' clocks. */
export const archived = async (scene: Scene): Promise<void> => {
  await backedUp(scene);
  scene.backups.objects.set(`${BUCKET.id}/log/2021-01-01T00_00_00.000Z`, '');
  const provider = scene.ports.drivers.providers['local']!;
  const { get } = provider;
  provider.get = async (...asked) => Object.assign(await get(...asked), { run: async () => ({ stdout: '1600000000\n' }) });
};
export const capture: Call = (a, c) => a.captureSource(c, { clusterId: c.clusterId, backupId: '', backupAt: '', isPresent: true });

/** Rows of the table in activities.test.ts. */
export const BACKUP_ACTIVITIES: readonly (readonly [keyof AllActivities, (scene: Scene) => Promise<void>, Call, readonly string[]])[] = [
  ['checkRepository', serving, (a, c) => a.checkRepository(c), ['RepositoryConfigured']],
  ['admitShardClients', (scene) => scene.servingAs('sharded'), (a, c) => a.admitShardClients(c, false), []],
  ['flushLog', withBucket, (a, c) => a.flushLog(c), []],
  ['takeBackup', withBucket, (a, c) => a.takeBackup(c, { origin: 'last' }), ['BackupStarted']],
  // The objects of `taken` stand for those of another attempt.
  ['publishBackup', taken, (a, c) => a.publishBackup(c, { ...backupNamed(`b-${c.operationId.slice(-12)}`), proof: PROOF }), ['BackupTaken', 'BackupVerified']],
  ['cleanUpBackup', taken, (a, c) => a.cleanUpBackup(c), ['BackupDeleted', 'BackupPurged']],
  // Each proof has its own time.
  ['verifyBackup', backedUp, async (a, c) => (await a.verifyBackup(c, 'b-1')).outcome, []],
  ['publishProof', backedUp, (a, c) => a.publishProof(c, 'b-1', PROOF), ['BackupVerified']],
  ['expectUnneeded', backedUp, (a, c) => a.expectUnneeded(c, 'b-1'), []],
  ['deleteBackup', backedUp, (a, c) => a.deleteBackup(c, 'b-1'), ['BackupDeleted', 'BackupPurged']],
  ['prepareBackupKey', backedUp, (a, c) => a.prepareBackupKey(c), []],
  ['discardBackupKey', prepared, (a, c) => a.discardBackupKey(c), []],
  ['switchBackupKey', prepared, (a, c) => a.switchBackupKey(c), ['BackupKeyRotated']],
  ['handOutBackupKey', backedUp, (a, c) => a.handOutBackupKey(c), []],
  ['copyLastBackup', (scene) => backedUp(scene).then(() => withSecond(scene)), (a, c) => a.copyLastBackup(c), ['BackupCopied']],
  ['retainBackups', backedUp, (a, c) => a.retainBackups(c, 15), ['BackupsRetained']],
  ['purgeBackups', givenUp, (a, c) => a.purgeBackups(c), ['BackupDeleted', 'RepositoryPurged', 'BackupKeysDestroyed']],
  ['inspectBackup', backedUp, inspect, ['BackupInspected']],
  ['describeBackupInspection', inspected, (a, c) => a.describeBackupInspection(c), []],
  ['endBackupInspection', inspected, (a, c) => a.endBackupInspection(c), ['BackupInspectionEnded']],
  ['shutOutClients', serving, (a, c) => a.shutOutClients(c), []],
  ['adoptSettings', serving, (a, c) => a.adoptSettings(c), []],
  ['adoptAccounts', serving, (a, c) => a.adoptAccounts(c, { clusterId: c.clusterId, at: AT }), []],
  ['inheritPool', serving, (a, c) => a.inheritPool(c, {}), ['PoolOpened']],
  ['stopDirectWrites', serving, (a, c) => a.stopDirectWrites(c), []],
  ['resumeDirectWrites', serving, (a, c) => a.resumeDirectWrites(c), []],
  ['endArchiving', withBucket, (a, c) => a.endArchiving(c), []],
  ['stopReplaced', inspected, (a, c, id) => a.stopReplaced(c, [id(1), id(2), id(3)]), []],
  ['hasNode', serving, (a, c, id) => a.hasNode(c, id(2)), []],
  ['areNodesUp', serving, (a, c, id) => a.areNodesUp(c, [id(1)]), []],
  ['expectUnrouted', serving, (a, c) => a.expectUnrouted(c), []],
  ['captureSource', archived, capture, []],
  ['claimBackup', restoring, (a, c) => a.claimBackup(c, sourceOf(c)), ['RestoreStarted']],
  ['restoreNode', restoring, (a, c, id) => a.restoreNode(c, id(1), sourceOf(c)), []],
  ['inheritRetention', serving, (a, c) => a.inheritRetention(c, { days: 7, daily: 0, weekly: 0, monthly: 0, yearly: 10 }), ['BackupRetentionChanged']],
  ['inheritRepositories', restoring, (a, c) => a.inheritRepositories(c, sourceOf(c)), ['RepositoryConfigured', 'LogArchiveChosen']],
];
