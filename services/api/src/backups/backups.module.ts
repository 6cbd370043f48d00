import { randomBytes } from 'node:crypto';
import { Body, Controller, Get, Inject, Module, Param, Post, Put } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import {
  accessTo,
  allKeysOf,
  areBackupsClosed,
  BACKUP_INTERVALS_HOURS,
  backupKeyReference,
  chainOf,
  chooseBackup,
  chooseForNewLogin,
  CLUSTER_MODES,
  clusterRequested,
  clusterStream,
  currentRepository,
  decideForget,
  decideRepository,
  DEFAULT_SCHEDULE,
  DELETION,
  deploymentFaults,
  ensureBackupKeys,
  HOUR_MS,
  importedBelongings,
  isSamePlace,
  loginTraitsOf,
  MANIFEST,
  newRepositoryId,
  placesToRecover,
  readBackupKeys,
  replacedKeyMark,
  RepositoryFailed,
  requireUsableByNodes,
  repositoryLoginReference,
  repositoryOf,
  setUpPendingDefault,
  traitsOfProvider,
  violationsOfRepository,
  withNewLogin,
  type BackupEvent,
  type ClusterWithBackups,
  type DeployClusterInput,
  type ExistingCluster,
  type Repository,
  type RepositoryLocation,
  type RepositoryLogin,
  type SavedBelongings,
  type TakenBackup,
} from '@holdfast/domain';
import { ENGINES, specOf } from '@holdfast/engines/specs';
import { readTimeOfDay } from '@holdfast/domain/grammar';
import { scheduleOfNew } from '@holdfast/workflows/operations';
import { v4 } from 'uuid';
import { z } from 'zod';
import { API_DEPENDENCIES, type ApiDependencies } from '../api-dependencies.js';
import { ClusterLocator } from '../clusters/cluster-locator.js';
import { ClustersModule } from '../clusters/clusters.module.js';
import { requireMatch, requireUnchanged } from '../clusters/precondition.js';
import { Answers, Context, factOf, metaOf, reason, type RequestContext } from '../http/requests.js';
import { cleanLocation } from '../http/repository-location.js';
import { asDuration, readBy } from '../http/values.js';
import { Problem, refused } from '../problems/problem.js';
import { requirePolicies } from '../proposals/policy-checks.js';
import { requireSecondPerson } from '../proposals/second-person.js';
import { backupsView, repositoryKind, viewBackups, type BackupsView } from '../views/backups.view.js';
import { DefaultRepositoriesController } from './default-repositories.controller.js';
import { eventsOf, record, requireBackups } from './recording.js';
import { confinedLoginOf, location, login, refuseBorrowedRole, refuseOwnFolder, replacing, shownOf, text } from './repository-input.js';
import { RetentionController } from './retention.controller.js';
import { savedBelongings } from './saved-belongings.js';
import { RowsController } from './rows.controller.js';
import { SecondRepositoryController } from './second-repository.controller.js';

const MANIFESTS_LENGTH_MAX = 32 * 2 ** 20;
const identifier = z.string().regex(/^[a-z0-9][a-z0-9-]{0,63}$/);

const repositoryBody = location.partial({ url: true }).extend({ login: login.optional(), reason }).meta({ id: 'BackupRepositoryBody' });

const forgetBody = z.strictObject({ repositoryId: identifier, reason }).meta({ id: 'ForgetRepositoryBody' });

const scheduleBody = z
  .strictObject({
    kind: repositoryKind,
    everyMs: asDuration(
      z.literal([0, ...BACKUP_INTERVALS_HOURS].map((hours) => hours * HOUR_MS), 'Expected 1, 2, 3, 4, 6, 8 or 12 hours, or 1, 2, 3 or 7 days.'),
    )
      .meta({ description: '0 removes the schedule.' }),
    at: readBy(readTimeOfDay, z.iso.time({ precision: -1 })).optional().meta({ description: 'Time of day in UTC. Default: 03:00.' }),
    reason,
  })
  .meta({ id: 'BackupScheduleBody' });

const recoveryPlaces = z.array(z.strictObject({ id: identifier, location, login: login.optional() })).min(1).max(100);
const recoveryFile = z.strictObject({
  cluster: text,
  key: text,
  keyId: identifier.optional().meta({ description: 'Only after a rotation.' }),
  formerKeys: z.array(z.strictObject({ id: identifier, key: text })).max(1_000).optional().meta({ description: 'For older backups; newest first.' }),
  repositories: recoveryPlaces,
  secondRepositories: recoveryPlaces.optional().meta({ description: 'An import ignores them. To use their copies, give them as `repositories`.' }),
});
type RecoveryFile = z.infer<typeof recoveryFile>;

const downloadView = z.object({ items: z.array(z.object({ backupId: z.string(), name: z.string(), command: z.string() })) }).meta({ id: 'BackupDownload' });

const shape = { version: text, mode: z.enum(CLUSTER_MODES), nodes: z.int(), shards: z.int().optional(), supportLevel: z.literal([1, 2, 3]) };
const replication = z.enum(['async', 'sync']);
const storedObject = z.looseObject({ name: text, bytes: z.int(), storedBytes: z.int(), checksum: text });
/** As `takeBackup` writes it. */
const manifest = z.object({
  belongings: savedBelongings.optional(),
  cluster: z.object({ ...shape, name: text, engine: text, replication, provider: text, region: text, plan: text, replicasPerShard: z.int().optional(),
    allowlist: z.array(z.string().regex(/^[0-9a-f:./]+$/)).optional(), alternativeNames: z.array(text).optional() })
    .extend({ private: z.literal(true).optional(), locale: text.optional(), encoding: text.optional(), extensions: z.array(text).optional() }),
  backup: z.object({
    ...{ id: identifier, parentId: identifier.optional(), era: z.int().min(0).optional(), origin: z.enum(['manual', 'scheduled', 'last']), startedAt: z.iso.datetime(), durationMs: z.int(), shape: z.object(shape) },
    parts: z.array(z.object({ objects: z.array(storedObject), isIncremental: z.boolean(), consistentAt: z.iso.datetime({ offset: true }),
      dataBytes: z.int(), details: z.record(z.string(), z.string()) })
      .extend({ extensions: z.record(text, text).optional(), serverVersion: text.optional() })).min(1),
  }),
});
type Manifest = { cluster: DeployClusterInput; backup: TakenBackup; belongings: SavedBelongings | undefined };
const manifestText = z.preprocess((content: string, context) => {
  try {
    return JSON.parse(content) as unknown;
  } catch (error) {
    return context.addIssue(String(error));
  }
}, manifest);

/** Backup routes that change no server and so need no operation. Backing up, verifying, restoring and deleting are operations. */
@ApiTags('backups')
@Controller('v1')
export class BackupsController {
  constructor(
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
    @Inject(API_DEPENDENCIES) private readonly ports: ApiDependencies,
  ) {}

  @Get('clusters/:cluster/backups')
  @Answers(200, 'Shows the backups of a cluster, even a deleted one: restorable times, verifications, repositories and schedules.', backupsView)
  async show(@Context() context: RequestContext, @Param('cluster') cluster: string): Promise<BackupsView> {
    return viewBackups(await this.locator.findBackups(context, cluster));
  }

  @Put('clusters/:cluster/backup-repository')
  @Answers(
    200,
    'Tests a repository and sends new backups there, daily unless a schedule says otherwise. ' +
      'Backups in a previous repository of that kind stay until they expire. For a deleted cluster, only a repository’s login can be replaced.',
    backupsView,
  )
  async configure(@Context() context: RequestContext, @Param('cluster') name: string, @Body({ schema: repositoryBody }) { login: given = {}, reason: why, ...typed }: z.infer<typeof repositoryBody>): Promise<BackupsView> {
    refuseBorrowedRole(context, given);
    const place = cleanLocation(typed);
    const { secrets, backups } = this.ports;
    const { cluster } = await this.locator.findBackups(context, name);
    await requireUnchanged(this.ports.store, context, cluster);
    const { sharesComputer } = traitsOfProvider(cluster.provider);
    const url = place.url ?? (place.kind === 'local' && sharesComputer ? backups.defaultFolder : undefined);
    if (url === undefined) throw new Problem(422, 'no-url', `Specify where the ${place.kind} repository is: url is missing.`);
    if (!sharesComputer || url !== backups.defaultFolder) refuseOwnFolder(context, { ...place, url });
    if (cluster.status === 'deploying') throw new Problem(409, 'cluster-not-running', `Cluster ${cluster.name} is not deployed yet.`);
    requireUsableByNodes(cluster, { ...place, url }, given);
    const request = { kind: 'set-repository', cluster, input: shownOf({ ...place, url }, given), permissions: ['backup.configure'], reason: why } as const;
    const approve = (): Promise<void> => requireSecondPerson(this.ports, context, request);
    const newId = newRepositoryId(cluster.id, v4());
    await record(this.ports, context, cluster.id, why, async (state) => {
      requireMatch(context, { cluster, backups: state });
      if (areBackupsClosed(cluster, state)) return this.replaceLogin({ cluster, backups: state }, { ...place, url }, given, approve);
      const before = currentRepository(state, place.kind);
      const same = state.repositories.find((other) => !other.isSecond && isSamePlace(other.location, { ...place, url }));
      const id = same !== undefined && (same === before || state.backups.some(({ repositoryId }) => repositoryId === same.id)) ? same.id : newId;
      const kept = await replacing(secrets, confinedLoginOf(cluster.id, same), given);
      const traits = { ...scheduleOfNew(cluster, state, place.kind), ...loginTraitsOf(kept) };
      const updated = withNewLogin(state, { ...place, url }, kept);
      const repository: Repository = updated?.repository ?? { id, location: { ...place, url }, ...traits };
      const events = updated?.events ?? eventsOf(decideRepository(specOf(cluster.engine), cluster, state, repository));
      await requireBackups(this.ports, context, { cluster, backups: state }, events, 'kind');
      const keys = await ensureBackupKeys(this.ports, cluster.id, state);
      const mustExist = state.backups.some(({ repositoryId }) => repositoryId === repository.id);
      await backups.repositories.open({ clusterId: repository.id, location: repository.location, login: kept, ...keys }).check({ mustExist });
      await approve();
      await secrets.put(repositoryLoginReference(cluster.id, repository.id), JSON.stringify(kept));
      return events;
    });
    return this.show(context, cluster.id);
  }

  @Put('clusters/:cluster/backup-schedule')
  @Answers(200, 'Sets or removes the schedule of a repository. The log is archived while any repository has a schedule.', backupsView)
  async schedule(@Context() context: RequestContext, @Param('cluster') name: string, @Body({ schema: scheduleBody }) { kind, everyMs, at, reason: why }: z.infer<typeof scheduleBody>): Promise<BackupsView> {
    const { cluster } = await this.locator.findOr404(context, name);
    await this.setUpDefault(context, cluster);
    await record(this.ports, context, cluster.id, why, async (state) => {
      requireMatch(context, { cluster, backups: state });
      const repository = currentRepository(state, kind);
      if (repository === undefined) throw new Problem(409, 'no-repository', `Cluster ${cluster.name} has no ${kind} repository. Run ./holdfast backups configure ${cluster.name} ${kind} URL first.`);
      const offsetMs = at === undefined ? DEFAULT_SCHEDULE.offsetMs : Date.parse(`1970-01-01T${at}:00Z`);
      const { schedule: _, ...unscheduled } = repository;
      const events = eventsOf(
        decideRepository(
          specOf(cluster.engine),
          cluster,
          state,
          { ...unscheduled, ...(everyMs > 0 && { schedule: { everyMs, offsetMs } }) },
          'BackupScheduleChanged',
        ),
      );
      await requireBackups(this.ports, context, { cluster, backups: state }, events, 'everyMs');
      const input = { kind, everyMs, at };
      await requireSecondPerson(this.ports, context, { kind: 'set-backup-schedule', cluster, input, permissions: ['backup.configure'], reason: why });
      return events;
    });
    return this.show(context, cluster.id);
  }

  @Post('clusters/:cluster/backup-repository/forget')
  @Answers(200, 'Abandons a lost repository, and its backups that have no copy. Nothing in it is deleted. Refused while objects there are locked.', backupsView)
  async forget(@Context() context: RequestContext, @Param('cluster') name: string, @Body({ schema: forgetBody }) body: z.infer<typeof forgetBody>): Promise<BackupsView> {
    const subject = await this.locator.findBackups(context, name);
    await record(this.ports, context, subject.cluster.id, body.reason, async (backups) => {
      const events = eventsOf(decideForget({ ...subject, backups }, body.repositoryId));
      const about = { cluster: subject.cluster, input: { repositoryId: body.repositoryId }, reason: body.reason };
      await requireSecondPerson(this.ports, context, { kind: 'forget-repository', ...about, permissions: ['backup.destroy'] });
      return events;
    });
    return this.show(context, subject.cluster.id);
  }

  @Post('clusters/:cluster/backups/:backup/download')
  @Answers(200, 'Returns the commands that read a backup and those it depends on, using standard tools and the key from the recovery file. S3 URLs are signed for an hour.', downloadView)
  async download(@Context() context: RequestContext, @Param('cluster') name: string, @Param('backup') backupId: string): Promise<z.infer<typeof downloadView>> {
    const subject = await this.locator.findBackups(context, name);
    const chosen = chooseBackup(subject, backupId);
    if ('refusal' in chosen) throw refused(chosen.refusal);
    const access = await accessTo(this.ports.secrets, subject.cluster.id, repositoryOf(subject.backups, chosen.backup), subject.backups);
    const repository = this.ports.backups.repositories.open(access);
    const input = { backupId: chosen.backup.id };
    await requireSecondPerson(this.ports, context, { kind: 'download-backup', cluster: subject.cluster, input, permissions: ['backup.download'] });
    await record(this.ports, context, subject.cluster.id, undefined, () => [{ type: 'BackupDownloaded', data: { backupId } }]);
    const objects = chainOf(subject.backups, chosen.backup).flatMap(({ id, parts }) => parts.flatMap((part) => part.objects.map((object) => ({ backupId: id, name: object.name }))));
    return { items: await Promise.all(objects.map(async (object) => ({ ...object, command: await repository.downloadCommand(object.name) }))) };
  }

  @Post('clusters/:cluster/recovery-file')
  @Answers(
    200,
    'Shows the backups’ key and locations, without the repositories’ logins: once, and once more after a repository was configured or the key was replaced.',
    recoveryFile.meta({ id: 'RecoveryFile' }),
  )
  async reveal(@Context() context: RequestContext, @Param('cluster') name: string): Promise<RecoveryFile> {
    const { cluster } = await this.locator.findBackups(context, name);
    await this.setUpDefault(context, cluster);
    const revealed = await record(this.ports, context, cluster.id, undefined, async (state) => {
      if (state.repositories.length === 0) throw new Problem(409, 'no-repository', `Cluster ${cluster.name} has no backup repository.`);
      if (state.isRevealed === true) {
        throw new Problem(
          409,
          'recovery-file-shown',
          `The recovery file of ${cluster.name} has already been shown. If it is lost, configure a repository again.`,
        );
      }
      await requireSecondPerson(this.ports, context, { kind: 'show-recovery-file', cluster, input: {}, permissions: ['backup.key'] });
      return [{ type: 'RecoveryFileRevealed', data: {} }];
    });
    const { formerKeys, ...present } = await readBackupKeys(this.ports.secrets, cluster.id, revealed);
    const keys = { ...present, ...(formerKeys && { formerKeys: [...formerKeys] }) };
    return { cluster: cluster.name, ...keys, ...placesToRecover(revealed) };
  }

  @Post('backups/import')
  @Answers(200, 'Reads the repositories of a recovery file, and lists their backups under a deleted cluster with a new id, from which they can be restored. Nothing there is changed, except that deleted or replaced objects are recovered in a bucket with object lock.', backupsView)
  async import(@Context() context: RequestContext, @Body({ schema: recoveryFile.meta({ id: 'ImportBackupsBody' }) }) file: RecoveryFile): Promise<BackupsView> {
    const { store, secrets } = this.ports;
    if (context.token.permissions != null) throw new Problem(403, 'forbidden', 'An import needs an unrestricted token: a foreign backup can run programs on the machine that restores it.');
    for (const { login: given = {} } of file.repositories) refuseBorrowedRole(context, given);
    if (file.repositories.some(({ login: given }) => given?.sshPrivateKey !== undefined && given.confineNodes === true)) {
      const why = "An import cannot confine nodes over SSH, which would replace the key of the original's nodes.";
      throw new Problem(422, 'repository-refused', `${why} Leave out confineNodes, and turn require-confined-nodes off until you have restored.`);
    }
    // The nodes of a restore get these logins.
    for (const { location: place, login: given = {} } of file.repositories) {
      await requirePolicies(store, context.project, violationsOfRepository(place, loginTraitsOf(given).hasConfinedNodes, 'repositories'));
    }
    const { found, lacksNewerKey } = await this.readManifests(file);
    const { cluster: newest, belongings } = found.at(-1) ?? {};
    if (newest === undefined && lacksNewerKey) throw new Problem(404, 'unknown-backup', 'The key of this recovery file was replaced. Use a newer file.');
    if (newest === undefined) throw new Problem(404, 'unknown-backup', 'The repositories of this recovery file hold no complete backup.');
    const [fault] = deploymentFaults(ENGINES, { ...newest, replication: 'async' }, { engineVersions: [newest.version] }).filter(
      // The request to restore can give both.
      ({ field }) => field !== 'nodes' && field !== 'bucket',
    );
    if (fault !== undefined) throw new Problem(422, fault.code, `This version of Holdfast cannot restore these backups. ${fault.detail}`);
    // Use a random id instead of deriving it from the name: the original may still have machines, which must not look released.
    const clusterId = `cl-${randomBytes(8).toString('hex')}`;
    for (const { id, key } of allKeysOf(file)) await secrets.put(backupKeyReference(clusterId, id), key);
    const keys = file.keyId !== undefined && { keyId: file.keyId, formerKeys: (file.formerKeys ?? []).map(({ id }) => ({ id })) };
    for (const { id, login: given = {} } of file.repositories) await secrets.put(repositoryLoginReference(clusterId, id), JSON.stringify(given));
    const requested = clusterRequested(newest, { clusterId, generation: 1, project: context.project });
    const events = [requested, ...(belongings ? importedBelongings(clusterId, belongings) : []), { type: 'ClusterDeleted', data: { clusterId } } as const];
    await store.append(clusterStream(clusterId), 'no-stream', events.map((event) => factOf(event, context)));
    await record(this.ports, context, clusterId, undefined, () => [
      ...file.repositories.map(({ id, location: place, login: given = {} }): BackupEvent =>
        ({ type: 'RepositoryConfigured', data: { repository: { id, location: place, ...loginTraitsOf(given) } } })),
      ...found.map(({ backup }): BackupEvent => ({ type: 'BackupTaken', data: { backup } })),
      { type: 'BackupsImported', data: { ...keys, ...(lacksNewerKey && { lacksNewerKey }) } },
    ]);
    return this.show(context, clusterId);
  }

  /** For a request that comes just after the deployment, before the keeper. */
  private async setUpDefault(context: RequestContext, cluster: ExistingCluster): Promise<void> {
    if (cluster.status === 'deploying' || cluster.busyWith?.kind === DELETION) return;
    await setUpPendingDefault(specOf(cluster.engine), this.ports, cluster, { meta: metaOf(context), newId: v4 });
  }

  private async replaceLogin(
    { cluster, backups: state }: ClusterWithBackups,
    place: RepositoryLocation,
    given: RepositoryLogin,
    approve: () => Promise<void>,
  ): Promise<BackupEvent[]> {
    const { secrets, backups } = this.ports;
    const chosen = chooseForNewLogin(cluster, state, place);
    if ('refusal' in chosen) throw refused(chosen.refusal);
    const kept = await replacing(secrets, confinedLoginOf(cluster.id, chosen.repository), given);
    await backups.repositories.open({ ...(await accessTo(secrets, cluster.id, chosen.repository, state)), login: kept }).check({ mustExist: true });
    await approve();
    await secrets.put(repositoryLoginReference(cluster.id, chosen.repository.id), JSON.stringify(kept));
    return [{ type: 'RepositoryLoginChanged', data: { repositoryId: chosen.repository.id, ...loginTraitsOf(kept) } }];
  }

  /** Oldest first, and without incremental backups whose parent is gone, or that were taken with a newer key. */
  private async readManifests({ cluster: _, repositories, secondRepositories: __, ...keys }: RecoveryFile): Promise<{ found: Manifest[]; lacksNewerKey: boolean }> {
    const found: Manifest[] = [];
    let [length, lacksNewerKey] = [0, false];
    for (const { id, ...place } of repositories) {
      const repository = this.ports.backups.repositories.open({ clusterId: id, ...keys, location: place.location, login: { ...place.login } });
      // What is visible must be imported even so. The keeper tries again, and `backups show` has its failure.
      await repository.protect(() => undefined).catch((error: unknown) => {
        if (!(error instanceof RepositoryFailed)) throw error;
      });
      const names = await repository.list('base/');
      const isKeyReplaced = names.includes(replacedKeyMark(keys.keyId));
      lacksNewerKey ||= isKeyReplaced;
      for (const name of names.filter((each) => each.endsWith(`/${MANIFEST}`))) {
        const content = await repository.readText(name).catch((error: unknown) => {
          if (!isKeyReplaced || !(error instanceof RepositoryFailed) || error.code !== 'object-damaged') throw error;
        });
        if (typeof content !== 'string') continue;
        length += content.length;
        if (length > MANIFESTS_LENGTH_MAX) throw new Problem(422, 'unknown-manifest', `The backup manifests in ${place.location.url} are too large to import. Move backups that you do not need elsewhere.`);
        const { data } = manifestText.safeParse(content);
        if (data === undefined)
          throw new Problem(
            422,
            'unknown-manifest',
            `${name} in ${place.location.url} cannot be parsed. It may be damaged, or come from a newer version of Holdfast.`,
          );
        found.push({ cluster: data.cluster, belongings: data.belongings, backup: { ...data.backup, repositoryId: id } as unknown as TakenBackup });
      }
    }
    const known = new Set<string | undefined>([undefined]);
    found.sort((one, other) => one.backup.startedAt.localeCompare(other.backup.startedAt));
    return { found: found.filter(({ backup }) => known.has(backup.parentId) && !known.has(backup.id) && known.add(backup.id)), lacksNewerKey };
  }
}

@Module({
  imports: [ClustersModule],
  controllers: [BackupsController, DefaultRepositoriesController, RetentionController, RowsController, SecondRepositoryController],
})
export class BackupsModule {}
