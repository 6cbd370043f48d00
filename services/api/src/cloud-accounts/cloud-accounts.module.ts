import {
  CLOUD_RESOURCE_KINDS,
  CLUSTER_FOLD,
  clusterStream,
  hasFourEyes,
  POSITION_START,
  projectOfCluster,
  PROPOSALS_FOLD,
  proposalsStream,
  type Cloud,
  type CloudAccount,
  type CloudCredentials,
  type CloudRegion,
  type Dated,
  type RegionOffer,
} from '@holdfast/domain';
import { cleanCloudCredentials, cleanName } from '@holdfast/domain/grammar';
import { Body, Controller, Delete, Get, Inject, Module, Param, Post, Query } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import { API_DEPENDENCIES, type ApiDependencies } from '../api-dependencies.js';
import { Answers, Context, metaOf, reasonQuery, type InProject, type RequestContext } from '../http/requests.js';
import { notFound, Problem } from '../problems/problem.js';
import { accountDetail, accountList, accountView, addBody, deleteResourceBody, offerView, regionList, resourceList, rotateBody } from './schemas.js';
import type { AccountDetail, AccountView, AddBody, DeleteResourceBody, ResourceView, RotateBody } from './schemas.js';
import { Rationed } from './rationed.js';

const PAGE = 500;

/** The cloud accounts of the caller's project. Credentials are never shown. */
@ApiTags('cloud accounts')
@Controller('v1/cloud-accounts')
export class CloudAccountsController {
  private readonly clouds: ApiDependencies['cloudAccounts'];

  private readonly listings = new Rationed<ResourceView[]>();

  constructor(@Inject(API_DEPENDENCIES) private readonly ports: ApiDependencies) {
    this.clouds = ports.cloudAccounts;
  }

  @Get()
  @Answers(200, 'Lists the project’s cloud accounts, by name.', accountList)
  async list(@Context() { project }: RequestContext): Promise<{ items: AccountView[] }> {
    return { items: (await this.clouds.accounts.ofProject(project)).map(viewOf).sort((one, other) => one.name.localeCompare(other.name)) };
  }

  @Post()
  @Answers(201, 'Checks the credentials with the cloud, and adds the account to the project.', accountView)
  async add(@Context() context: RequestContext, @Body({ schema: addBody }) { name, provider, ...body }: AddBody): Promise<AccountView> {
    if (this.ports.allowedProviders?.includes(provider) === false)
      throw new Problem(422, 'provider-not-allowed', `This installation does not allow provider ${provider}. To allow it, add it to HOLDFAST_PROVIDERS.`);
    const { credentials } = await this.verified(provider, body.credentials);
    const id = await this.clouds.accounts.add({ project: context.project, name, provider }, credentials, metaOf(context, body.reason));
    return viewOf(await this.find(context, id));
  }

  @Get(':account')
  @Answers(200, 'Shows a cloud account and the clusters that use it.', accountDetail)
  async show(@Context() context: RequestContext, @Param('account') name: string): Promise<AccountDetail> {
    const account = await this.find(context, name);
    return { ...viewOf(account), clusters: await this.clustersUsing(account) };
  }

  @Post(':account/rotate')
  @Answers(200, 'Checks new credentials of the same account, and replaces the stored ones. It does not revoke those at the cloud.', accountView)
  async rotate(@Context() context: RequestContext, @Param('account') name: string, @Body({ schema: rotateBody }) body: RotateBody): Promise<AccountView> {
    const account = await this.find(context, name);
    const { credentials, cloud } = await this.verified(account.provider, body.credentials);
    if (!(await this.clouds.inventory.isSameAccount(account.id, cloud))) {
      const advice = 'Create credentials in the same account or project at the cloud, or add these under another name.';
      throw new Problem(422, 'another-account', `These credentials do not find the clusters of cloud account ${account.name}. ${advice}`);
    }
    await this.clouds.accounts.rotate(account, credentials, metaOf(context, body.reason));
    await this.clouds.catalogue.expire(account.id);
    return viewOf(await this.find(context, account.id));
  }

  @Delete(':account')
  @Answers(204, 'Removes an account that no cluster uses, and destroys its stored credentials. Nothing is changed at the cloud.')
  async remove(@Context() context: RequestContext, @Param('account') name: string, @Query({ schema: reasonQuery }) query: { reason?: string }): Promise<void> {
    const account = await this.find(context, name);
    const clusters = await this.clustersUsing(account);
    if (clusters.length > 0) {
      const advice = `Delete these clusters, and wait until their machines are gone. See ./holdfast accounts resources ${account.name}.`;
      throw new Problem(409, 'account-in-use', `Cloud account ${account.name} is used by ${clusters.map((each) => each.name).join(', ')}. ${advice}`, {
        clusters,
      });
    }
    await this.clouds.accounts.remove(account, metaOf(context, query.reason));
    await this.clouds.catalogue.forget(account.id);
  }

  @Get(':account/regions')
  @Answers(200, 'Lists the account’s regions, from a cache.', regionList)
  async regions(@Context() context: RequestContext, @Param('account') name: string): Promise<Dated<{ items: readonly CloudRegion[] }>> {
    const { regions, fetchedAt } = await this.clouds.catalogue.regions((await this.find(context, name)).id);
    return { items: regions, fetchedAt };
  }

  @Get(':account/regions/:region')
  @Answers(200, 'Shows a region’s machine sizes and prices, from a cache.', offerView)
  async offer(@Context() context: RequestContext, @Param('account') name: string, @Param('region') region: string): Promise<Dated<RegionOffer>> {
    const account = await this.find(context, name);
    const known = (await this.clouds.catalogue.regions(account.id)).regions.map(({ id }) => id);
    if (!known.includes(cleanName(region))) throw notFound('unknown-region', `There is no region ${region}. Regions: ${known.join(', ')}.`);
    return this.clouds.catalogue.offer(account.id, cleanName(region));
  }

  @Get(':account/resources')
  @Answers(200, 'Asks the cloud for everything with this installation’s labels, in an order in which it can be deleted.', resourceList)
  async resources(@Context() context: RequestContext, @Param('account') name: string): Promise<{ items: ResourceView[] }> {
    const account = await this.find(context, name);
    return { items: await this.listings.of(account.id, () => this.resourcesOf(account)) };
  }

  @Delete(':account/resources/:kind/:resource')
  @Answers(204, 'Deletes a resource that is listed as unknown. A server must be off, and its data is lost.')
  async deleteResource(
    @Context() context: RequestContext,
    @Param('account') name: string,
    @Param('kind') kind: string,
    @Param('resource') id: string,
    @Body({ schema: deleteResourceBody }) body: DeleteResourceBody,
  ): Promise<void> {
    const account = await this.find(context, name);
    await this.refuseUnderFourEyes(context);
    const isMeant = (each: ResourceView): boolean => each.kind === kind && each.id === id;
    const listed = await this.resourcesOf(account);
    const resource = listed.find(isMeant);
    const see = `See ./holdfast accounts resources ${account.name}.`;
    if (resource === undefined) throw notFound('unknown-resource', `Cloud account ${account.name} holds no ${kind} ${id} of this installation. ${see}`);
    const what = `The ${kind} ${resource.name}`;
    if (resource.standing !== 'unknown')
      throw new Problem(409, 'resource-in-use', `${what} is ${resource.standing.replace('-', ' ')}, and Holdfast deletes it when it is no longer needed.`);
    // After a recovery, an unknown server may be a primary with clients.
    const cloud = await this.clouds.accounts.open(account.id);
    const servers = listed.filter((each) => each.kind === 'server' && each.standing === 'unknown' && each.cluster?.id === resource.cluster?.id);
    for (const server of kind === 'server' ? [resource] : servers) {
      if (((await cloud.getServer(server))?.state ?? 'off') === 'off') continue;
      const remedy = 'Power it off at the cloud first, or release it: see ./holdfast machines list.';
      throw new Problem(409, 'resource-in-use', `The server ${server.name} is running, and may serve clients. ${remedy}`);
    }
    const first = listed.find((each) => goesBefore(each, resource));
    if (first !== undefined) throw new Problem(409, 'resource-in-use', `Delete the ${first.kind} ${first.name} (${first.id}) of the same cluster first.`);
    if (body.confirm !== resource.name) throw new Problem(422, 'not-confirmed', `${what} cannot be brought back: confirm must be ${resource.name}.`);
    await this.clouds.accounts.release(account, resource, metaOf(context, body.reason));
    if ((kind === 'network' || kind === 'tag') && (await this.resourcesOf(account)).some(isMeant))
      throw new Problem(409, 'resource-in-use', `${what} is still listed: something uses it, or it is its region’s default network.`);
  }

  private async find({ project }: InProject, idOrName: string): Promise<CloudAccount> {
    const account = (await this.clouds.accounts.ofProject(project)).find(({ id, name }) => id === idOrName || name === idOrName);
    if (account === undefined) throw notFound('unknown-account', `There is no cloud account ${idOrName}. See ./holdfast accounts list.`);
    return account;
  }

  private async refuseUnderFourEyes({ project }: InProject): Promise<void> {
    const known = await this.ports.store.readState(proposalsStream(project), PROPOSALS_FOLD);
    if (known === undefined || !hasFourEyes(known.state, await this.ports.store.now())) return;
    throw new Problem(403, 'forbidden', `Project ${project} requires four eyes, and this cannot be proposed. Delete the resource in the cloud’s console.`);
  }

  private async verified(provider: string, given: AddBody['credentials']): Promise<{ credentials: CloudCredentials; cloud: Cloud }> {
    const { value: credentials, problem: detail } = cleanCloudCredentials(provider, given);
    if (detail !== undefined) throw new Problem(422, 'invalid-credentials', detail, { errors: [{ field: 'credentials', code: 'wrong-format', detail }] });
    const cloud = await this.clouds.accounts.openWith(provider, credentials);
    await cloud.verify();
    return { credentials, cloud };
  }

  private async clustersUsing(account: CloudAccount): Promise<AccountDetail['clusters']> {
    const ids = [...new Set([...(await this.liveClustersOf(account)), ...(await this.clouds.inventory.clustersUsing(account.id))])];
    const names = await this.namesOf(account, ids);
    return ids.map((id) => ({ id, name: names.get(id) ?? id }));
  }

  /** A cluster needs its account before it has ordered anything. */
  private async liveClustersOf({ id }: CloudAccount): Promise<string[]> {
    const { store } = this.ports;
    const ids: string[] = [];
    for (let after = POSITION_START; ;) {
      const { facts, next } = await store.readAll({ after, limit: PAGE, types: ['ClusterRequested'] });
      for (const { stream } of facts.filter(({ data }) => 'cloudAccountId' in data && data.cloudAccountId === id)) {
        const cluster = (await store.readState(stream, CLUSTER_FOLD))?.state;
        if (cluster !== undefined && cluster.status !== 'absent' && cluster.status !== 'deleted') ids.push(cluster.id);
      }
      if (facts.length < PAGE) return ids;
      after = next;
    }
  }

  /** Two projects may have added the same account of a cloud. Neither sees the resources of the other's clusters. */
  private async resourcesOf(account: CloudAccount): Promise<ResourceView[]> {
    const found = await this.clouds.inventory.resources(await this.clouds.accounts.open(account.id));
    const names = await this.namesOf(
      account,
      found.flatMap(({ clusterId }) => clusterId ?? []),
    );
    const views = found.flatMap(({ kind, id, name, region, standing, clusterId }): ResourceView[] => {
      const view = { kind, id, name: name || id, region, standing };
      if (clusterId === undefined) return [view];
      const clusterName = names.get(clusterId);
      return clusterName === undefined ? [] : [{ ...view, cluster: { id: clusterId, name: clusterName } }];
    });
    return views.sort((one, other) => CLOUD_RESOURCE_KINDS.indexOf(one.kind) - CLOUD_RESOURCE_KINDS.indexOf(other.kind) || one.name.localeCompare(other.name));
  }

  /** Leaves out the clusters of other projects. One without events is named by its id. */
  private async namesOf({ project }: InProject, clusterIds: readonly string[]): Promise<ReadonlyMap<string, string>> {
    const names = new Map<string, string>();
    for (const id of new Set(clusterIds)) {
      const cluster = (await this.ports.store.readState(clusterStream(id), CLUSTER_FOLD))?.state;
      if (cluster === undefined || cluster.status === 'absent') names.set(id, id);
      else if (projectOfCluster(cluster) === project) names.set(id, cluster.name);
    }
    return names;
  }
}

/** An address without labels is found only through its server, and a server may be found only through its tags. Both would be billed unseen. */
const goesBefore = (one: ResourceView, other: ResourceView): boolean =>
  one.standing === 'unknown' &&
  one.cluster?.id === other.cluster?.id &&
  (one.kind === 'address' || one.kind === 'server') &&
  CLOUD_RESOURCE_KINDS.indexOf(one.kind) < CLOUD_RESOURCE_KINDS.indexOf(other.kind);

const viewOf = (account: CloudAccount): AccountView => accountView.parse(account);

@Module({ controllers: [CloudAccountsController] })
export class CloudAccountsModule {}
