import {
  adoptDefault,
  areBackupsClosed,
  BACKUPS_STREAM_PREFIX,
  CLUSTER_FOLD,
  clusterStream,
  DEFAULT_REPOSITORY_FOLD,
  defaultRepositoryStream,
  DELETION,
  findDefaultRepository,
  isSamePlace,
  loginTraitsOf,
  nestingRefusal,
  projectOfCluster,
  PROVIDERS,
  readBackups,
  readDefaultRepository,
  recordBackups,
  repositoryLoginReference,
  violationsOfRepository,
  type DefaultRepository,
  type DefaultRepositoryEvent,
  type ExistingCluster,
  type Repository,
  type RepositoryLocation,
  type RepositoryLogin,
} from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { Body, Controller, Delete, Get, Inject, Param, Post, Put } from '@nestjs/common';
import { ApiBody, ApiTags } from '@nestjs/swagger';
import { v4 } from 'uuid';
import { z } from 'zod';
import { API_DEPENDENCIES, type ApiDependencies } from '../api-dependencies.js';
import { ClusterLocator } from '../clusters/cluster-locator.js';
import { requireMatch } from '../clusters/precondition.js';
import { cleanLocation } from '../http/repository-location.js';
import { Answers, Context, factOf, metaOf, reason, type RequestContext } from '../http/requests.js';
import { notFound, Problem, refused } from '../problems/problem.js';
import { requirePolicies } from '../proposals/policy-checks.js';
import { requireSecondPerson } from '../proposals/second-person.js';
import { backupsView, repositoryKind, viewBackups, type BackupsView } from '../views/backups.view.js';
import { defaultBackupsOn } from './new-clusters.js';
import { location, login, refuseBorrowedRole, replacing, shownOf } from './repository-input.js';
import { refuseSharedLoginAfterShell } from './shared-login.js';

/** What the second person needs under the policy approve-settings. */
const FOR_APPROVAL = ['backup.configure'];

const defaultBody = location.extend({ login: login.optional(), reason }).meta({ id: 'DefaultRepositoryBody' });
type DefaultBody = z.infer<typeof defaultBody>;
const reasonBody = z.strictObject({ reason }).meta({ id: 'DefaultRepositoryReason' }).optional();
type ReasonBody = z.infer<typeof reasonBody>;

const place = z.object({ kind: repositoryKind, url: z.string(), endpoint: z.string().optional() });
const defaultsView = z
  .object({
    isOn: z.boolean().meta({ description: 'False if the installation schedules no backups by default (`HOLDFAST_DEFAULT_BACKUPS=no`).' }),
    project: place.optional(),
    installation: place.optional(),
    byProvider: z
      .record(z.string(), place.extend({ scope: z.enum(['project', 'installation', 'folder']) }))
      .meta({ description: 'Where a new cluster of this project is backed up. Clusters on an unlisted provider get no backups.' }),
  })
  .meta({ id: 'DefaultRepositories' });
type DefaultsView = z.infer<typeof defaultsView>;

/** The default repositories of the caller's project and of the installation. Logins are never shown. */
@ApiTags('backups')
@Controller('v1')
export class DefaultRepositoriesController {
  constructor(
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
    @Inject(API_DEPENDENCIES) private readonly ports: ApiDependencies,
  ) {}

  @Get('default-repositories')
  @Answers(200, 'Shows where new clusters are backed up.', defaultsView)
  async show(@Context() { project }: RequestContext): Promise<DefaultsView> {
    const placeOf = async (owner: string | undefined): Promise<z.infer<typeof place> | undefined> =>
      place.optional().parse((await readDefaultRepository(this.ports.store, owner))?.location);
    const byProvider: DefaultsView['byProvider'] = {};
    for (const { id } of PROVIDERS) {
      const found = await defaultBackupsOn(this.ports, project, id);
      if (found.outcome === 'scheduled') byProvider[id] = { scope: found.scope, kind: found.kind, url: found.url };
    }
    return { isOn: this.ports.backsUpByDefault === true, project: await placeOf(project), installation: await placeOf(undefined), byProvider };
  }

  @Put('default-repositories/project')
  @Answers(200, 'Tests a repository, and makes it the default for the project’s new clusters. Clusters already using it get the new login.', defaultsView)
  setOfProject(@Context() context: RequestContext, @Body({ schema: defaultBody }) body: DefaultBody): Promise<DefaultsView> {
    return this.set(context, context.project, body);
  }

  @Put('default-repositories/installation')
  @Answers(200, 'Tests a repository, and makes it the default of all projects that have none of their own.', defaultsView)
  setOfInstallation(@Context() context: RequestContext, @Body({ schema: defaultBody }) body: DefaultBody): Promise<DefaultsView> {
    return this.set(context, undefined, body);
  }

  @Delete('default-repositories/project')
  @ApiBody({ required: false })
  @Answers(200, 'Removes the project’s default repository. Clusters that use it keep using it.', defaultsView)
  removeOfProject(@Context() context: RequestContext, @Body({ schema: reasonBody }) body: ReasonBody): Promise<DefaultsView> {
    return this.remove(context, context.project, body?.reason);
  }

  @Delete('default-repositories/installation')
  @ApiBody({ required: false })
  @Answers(200, 'Removes the installation’s default repository. Clusters that use it keep using it.', defaultsView)
  removeOfInstallation(@Context() context: RequestContext, @Body({ schema: reasonBody }) body: ReasonBody): Promise<DefaultsView> {
    return this.remove(context, undefined, body?.reason);
  }

  @Post('clusters/:cluster/backup-repository/default')
  @ApiBody({ required: false })
  @Answers(200, 'Backs up an existing cluster to the default repository, now and every day.', backupsView)
  async use(@Context() context: RequestContext, @Param('cluster') name: string, @Body({ schema: reasonBody }) body: ReasonBody): Promise<BackupsView> {
    const { cluster } = await this.locator.findOr404(context, name);
    if (cluster.status === 'deploying') throw new Problem(409, 'cluster-not-running', `Cluster ${cluster.name} is not deployed yet.`);
    const confirm = async ({ defaultOf, hasMachineRole, hasConfinedNodes, location: input }: Repository): Promise<void> => {
      await requirePolicies(this.ports.store, context.project, violationsOfRepository(input, hasConfinedNodes, 'kind'));
      if (defaultOf === 'installation' || hasMachineRole === true) await refuseSharedLoginAfterShell(this.ports.store, context, cluster);
      await requireSecondPerson(this.ports, context, { kind: 'use-default-repository', cluster, input, permissions: FOR_APPROVAL, reason: body?.reason });
    };
    await adoptDefault(specOf(cluster.engine), this.ports, cluster, { meta: metaOf(context, body?.reason), newId: v4, confirm }, async (state) => {
      requireMatch(context, { cluster, backups: state });
      if (areBackupsClosed(cluster, state) || cluster.busyWith?.kind === DELETION)
        throw new Problem(409, 'cluster-deleted', `Cluster ${cluster.name} is deleted.`);
      const found = await findDefaultRepository(this.ports, cluster);
      if (found !== undefined) return found;
      const advice = `Set one with ./holdfast backups set-default, or run ./holdfast backups configure ${cluster.name}.`;
      throw new Problem(409, 'no-repository', `There is no default repository for provider ${cluster.provider}. ${advice}`);
    });
    return viewBackups(await this.locator.withBackups(cluster));
  }

  private async set(context: RequestContext, project: string | undefined, { login: asked = {}, reason: why, ...typed }: DefaultBody): Promise<DefaultsView> {
    refuseBorrowedRole(context, asked);
    if ((asked.nodeAccessKeyId ?? asked.nodeSecretAccessKey) !== undefined) {
      const advice = 'Give each cluster its own with ./holdfast backups configure.';
      throw new Problem(422, 'repository-refused', `A default repository takes no key for nodes, since all clusters would share it. ${advice}`);
    }
    const at = cleanLocation(typed);
    // A folder is opened on the control plane's computer, where the files of all projects are.
    if (context.token.role !== undefined && at.kind !== 's3' && !at.url.startsWith('ssh:')) {
      throw new Problem(403, 'forbidden', 'A repository in a folder of your choice needs an installation token. Use S3, or a server over SSH.');
    }
    const refusal = nestingRefusal(at);
    if (refusal !== undefined) throw refused(refusal);
    const before = await readDefaultRepository(this.ports.store, project);
    const given = await replacing(this.ports.secrets, before?.hasConfinedNodes && isSamePlace(before.location, at) ? before.loginReference : undefined, asked);
    const { hasConfinedNodes } = loginTraitsOf(given);
    const violations = violationsOfRepository(at, hasConfinedNodes, 'login');
    const users = (await this.usersOf(project, at)).filter(({ cluster }) => cluster.status !== 'deleted');
    const projects = project === undefined ? users.map(({ cluster }) => projectOfCluster(cluster)) : [project];
    for (const each of new Set(projects)) await requirePolicies(this.ports.store, each, violations);
    await this.test(at, given);
    if (project !== undefined) {
      await requireSecondPerson(this.ports, context, { kind: 'set-default-repository', input: shownOf(at, given), permissions: FOR_APPROVAL, reason: why });
    }
    // A new secret each time, so that no crash can pair a location with the login of another.
    const loginReference = `default-repository/${v4()}/login`;
    await this.ports.secrets.put(loginReference, JSON.stringify(given));
    await this.record(context, project, why, () => ({
      type: 'DefaultRepositorySet',
      data: { ...(project !== undefined && { project }), location: at, loginReference, ...(hasConfinedNodes && { hasConfinedNodes }) },
    }));
    await this.handOutLogin(context, project, at, given);
    return this.show(context);
  }

  private async remove(context: RequestContext, project: string | undefined, why: string | undefined): Promise<DefaultsView> {
    const input = project === undefined ? undefined : (await readDefaultRepository(this.ports.store, project))?.location;
    if (input !== undefined)
      await requireSecondPerson(this.ports, context, { kind: 'remove-default-repository', input, permissions: FOR_APPROVAL, reason: why });
    await this.record(context, project, why, (before) => {
      if (before === undefined)
        throw notFound('no-repository', `${project === undefined ? 'The installation' : `Project ${project}`} has no default repository.`);
      return { type: 'DefaultRepositoryRemoved', data: { ...(project !== undefined && { project }) } };
    });
    return this.show(context);
  }

  /** Writes, reads and removes an object in a folder of its own, as a cluster would. */
  private async test(at: RepositoryLocation, given: RepositoryLogin): Promise<void> {
    const { repositories } = this.ports.backups;
    const repository = repositories.open({ clusterId: `test-${v4()}`, location: at, login: given, key: await repositories.generateKey() });
    await repository.check();
    await repository.purge('');
  }

  /** Also erases the former login. Throws VersionConflict if the default was changed meanwhile. */
  private async record(
    context: RequestContext,
    project: string | undefined,
    why: string | undefined,
    decide: (before: DefaultRepository | undefined) => DefaultRepositoryEvent,
  ): Promise<void> {
    const { store, secrets } = this.ports;
    const known = await store.readState(defaultRepositoryStream(project), DEFAULT_REPOSITORY_FOLD);
    const before = known?.state.current;
    await store.append(defaultRepositoryStream(project), known?.last.version ?? 'no-stream', [factOf(decide(before), context, why)]);
    if (before?.loginReference !== undefined) await secrets.put(before.loginReference, '{}');
  }

  /** The clusters that have this default at this place, with those repositories. */
  private async usersOf(project: string | undefined, at: RepositoryLocation): Promise<{ cluster: ExistingCluster; using: Repository[] }[]> {
    const { store } = this.ports;
    const scope = project === undefined ? 'installation' : 'project';
    const users = [];
    for (const stream of await store.listStreams(BACKUPS_STREAM_PREFIX)) {
      const clusterId = stream.slice(BACKUPS_STREAM_PREFIX.length);
      const using = (await readBackups(store, clusterId)).repositories.filter((each) => each.defaultOf === scope && isSamePlace(each.location, at));
      const cluster = using.length === 0 ? undefined : (await store.readState(clusterStream(clusterId), CLUSTER_FOLD))?.state;
      if (cluster === undefined || cluster.status === 'absent') continue;
      if (project === undefined || projectOfCluster(cluster) === project) users.push({ cluster, using });
    }
    return users;
  }

  /** Each cluster has a copy of the login, which outlasts the default. A new login for the same place replaces these copies. */
  private async handOutLogin(context: RequestContext, project: string | undefined, at: RepositoryLocation, given: RepositoryLogin): Promise<void> {
    const { store, secrets } = this.ports;
    for (const { cluster, using } of await this.usersOf(project, at)) {
      const clusterId = cluster.id;
      const note = (isConfined: (repository: Repository) => boolean): Promise<unknown> =>
        recordBackups(store, { clusterId, meta: metaOf(context), newId: v4 }, ({ repositories }) =>
          repositories.flatMap((repository) => {
            const traits = loginTraitsOf({ ...given, confineNodes: isConfined(repository) });
            const isNews = traits.hasConfinedNodes !== repository.hasConfinedNodes || (traits.hasMachineRole && !repository.hasMachineRole);
            return isNews && using.some(({ id }) => id === repository.id)
              ? [{ type: 'RepositoryLoginChanged', data: { repositoryId: repository.id, ...traits } }]
              : [];
          }),
        );
      // What the nodes gain is recorded first, so that no terminal is opened beside the role. What they lose is recorded last.
      await note(({ hasConfinedNodes }) => hasConfinedNodes === true && given.confineNodes === true);
      for (const { id } of using) await secrets.put(repositoryLoginReference(clusterId, id), JSON.stringify(given));
      await note(() => given.confineNodes === true);
    }
  }
}
