import {
  CLUSTER_STATUS_WORDS, CLUSTER_STREAM_PREFIX, clusterStream, decideMaintenance, decideSettings, FAILOVERS_PER_HOUR_MAX, findNode, MAINTENANCE_MS_MAX,
  VersionConflict, type ClusterEvent, type Decision, type EventStore, type ExistingCluster, type MaintenanceOrder, type Position, type RecordedFact,
  clusterNameOfNode, MAX_LAG_RANGE_MS, type SettingsChange, EMPTY_JOURNAL, evolveJournal, howToResolve, operationStream, type OperationEvent,
  allNodesOf, changedPlace, labelFaults, dedicatedEndpointOf, readBackups, violationsOfChange,
} from '@holdfast/domain';
import { inNetworks } from '@holdfast/infra/networks';
import { Body, Controller, Get, Inject, Injectable, Module, Param, Put, Query } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import { z } from 'zod';
import { allows, requirePermission, SETTINGS } from '../access/permissions.js';
import { API_DEPENDENCIES, EVENT_STORE, READ_MODELS, type ApiDependencies, type Page, type ReadModels } from '../api-dependencies.js';
import { waitFor } from '../facts/wait-for-position.js';
import { Answers, commaList, Context, factOf, flag, instant, listOf, pageFields, pageOf, reason, type InProject, type RequestContext } from '../http/requests.js';
import { asDuration, asList, asName, asSize } from '../http/values.js';
import { JOURNAL_TYPES } from '../operations/view-operation.js';
import { notFound, refused } from '../problems/problem.js';
import { requirePolicies } from '../proposals/policy-checks.js';
import { requireSecondPerson } from '../proposals/second-person.js';
import { allowlistView, clusterRow, clusterView, nodeView, viewAllowlist, viewCluster, viewNode, type AllowlistView, type ClusterRow, type ClusterView, type NodeView } from '../views/cluster.view.js';
import { addressToReach, callerAt, ClusterLocator, type ExistingHistory } from './cluster-locator.js';
import { viewUpgrade } from '../views/upgrade.view.js';
import { viewBackups } from '../views/backups.view.js';
import { viewSoftware } from '../views/software.view.js';
import { viewLinkedStandby } from '../views/standby.view.js';
import { CostsController } from '../costs/costs.controller.js';
import { FiguresController } from './figures.controller.js';
import { NodeHosts } from './node-hosts.js';
import { requireUnchanged } from './precondition.js';
import { ConnectionController } from './connection.controller.js';
import { CredentialsService, credentialsView, type CredentialsView } from './credentials.service.js';

export interface ClusterFilter {
  readonly limit?: number | undefined;
  readonly cursor?: string | undefined;
  readonly minPosition?: string | undefined;
  readonly ids?: readonly string[] | undefined;
  readonly labels?: Record<string, string> | undefined;
  readonly status?: string | undefined;
  readonly deleted?: boolean | undefined;
}

/** Others may change the cluster between reading and appending; more conflicts than this in a row are reported to the caller. */
const ATTEMPTS_MAX = 5;
const PAGE = 500;
/** A fact takes its place in the global order only once older transactions have ended, milliseconds after its append has returned. */
const NODE_ATTEMPTS = 6;
const NODE_ATTEMPT_MS = 40;

/** Lists, shows and finds clusters and nodes, and makes changes that touch no server and so need no operation. */
@Injectable()
class ClustersService {
  constructor(
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
    @Inject(EVENT_STORE) private readonly store: EventStore,
    @Inject(READ_MODELS) private readonly readModels: ReadModels,
    @Inject(NodeHosts) private readonly hosts: NodeHosts,
    @Inject(API_DEPENDENCIES) private readonly dependencies: ApiDependencies,
  ) {}

  async list({ project }: InProject, filter: ClusterFilter): Promise<Page<ClusterRow>> {
    await waitFor(this.readModels, filter.minPosition, 'clusters');
    return this.readModels.clusters({ ...pageOf(filter), project, ids: filter.ids, labels: filter.labels, status: filter.status, deleted: filter.deleted ?? filter.status === 'deleted' });
  }

  /** The cluster as its facts say, now or at an instant; with the health of its nodes now. Throws 404. */
  async show(caller: RequestContext, cluster: string, at?: Date): Promise<ClusterView> {
    const history = await this.historyOf(caller, cluster, at);
    if (at !== undefined) return viewCluster(history, undefined, at);
    const seen = history.cluster.upgrade && (await this.dependencies.migrations.read(history.clusterId)).upgrade;
    const undeletedAs = await this.locator.undeletedAs(caller, history.cluster);
    return { ...(await this.view(history)), ...(undeletedAs && { undeletedAs }), ...viewUpgrade(history.cluster, seen, allows(caller.token, 'cluster.logs')) };
  }

  async allowlist(context: RequestContext, idOrName: string, at?: Date): Promise<AllowlistView> {
    const { cluster } = await this.historyOf(context, idOrName, at);
    return viewAllowlist(cluster, await callerAt(context.address, addressToReach(cluster)));
  }

  private async historyOf(caller: InProject, cluster: string, at: Date | undefined): Promise<ExistingHistory> {
    if (at === undefined) return this.locator.findOr404(caller, cluster);
    const then = await this.locator.findAt(caller, cluster, at);
    if (then === undefined) throw notFound('unknown-cluster', `There was no cluster ${cluster} at ${at.toISOString()}.`);
    return then;
  }

  private async view(history: ExistingHistory): Promise<ClusterView> {
    const [seen, subject] = await Promise.all([this.readModels.readingsOf(history.clusterId), this.locator.withBackups(history.cluster)]);
    const { summary, problem, needsRecoveryFile } = viewBackups(subject);
    const backups = { summary, ...(needsRecoveryFile && { needsRecoveryFile }), ...(problem && { failingSince: problem.since }) };
    const view = await this.withAdviceIfStuck(viewCluster(history, seen));
    const updates = await this.readModels.updatesOf(history.clusterId);
    const nodes = await Promise.all(view.nodes.map((node) => this.hosts.addTo({ ...node, software: viewSoftware(updates, node.id) }, history.cluster)));
    const linked = view.standbys && (await this.locator.sitesOf(history.cluster)).slice(1);
    const standbys = linked && (await Promise.all(linked.map(async (site) => viewLinkedStandby(site, await this.readModels.readingsOf(site.id)))));
    return { ...view, nodes, standbys, endpointSoftware: viewSoftware(updates, dedicatedEndpointOf(history.cluster)?.id), backups };
  }

  /** The cluster's own events do not show that its operation is stuck, so its health would advise waiting for it. */
  private async withAdviceIfStuck(view: ClusterView): Promise<ClusterView> {
    const { health, operation } = view;
    if (operation === undefined || health?.state !== 'degraded') return view;
    const facts = await this.store.readStream(operationStream(operation.id));
    const { stuck } = facts.filter(({ type }) => JOURNAL_TYPES.has(type)).reduce((state, fact) => evolveJournal(state, fact as OperationEvent), EMPTY_JOURNAL);
    return stuck === undefined ? view : { ...view, health: { ...health, advice: howToResolve(operation.kind, operation.id).advice } };
  }

  async changeSettings(context: RequestContext, cluster: string, { reason, ...settings }: z.infer<typeof settingsBody>): Promise<ClusterView> {
    const permissions = [...Object.entries(SETTINGS), ['replaceAfterMs', 'node.add'] as const]
      .filter(([name]) => settings[name as keyof SettingsChange] !== undefined)
      .map(([, permission]) => permission);
    for (const permission of permissions) requirePermission(context.token, permission);
    if (settings.supportLevel !== undefined) {
      const history = await this.locator.findOr404(context, cluster);
      const before = { cluster: history.cluster, backups: await readBackups(this.store, history.clusterId) };
      const after = { ...before, cluster: { ...before.cluster, supportLevel: settings.supportLevel } };
      await requirePolicies(this.store, context.project, violationsOfChange(before, after, 'supportLevel'));
    }
    return this.change(context, cluster, reason, async (state) => {
      const labels = settings.labels && { ...changedPlace(state, { labels: settings.labels }).labels };
      const decision = decideSettings(state, { ...settings, labels }, new Date());
      const { clusterId: _, ...input } = (decision.accepted && decision.events[0]?.data) || { clusterId: state.id };
      // Protection against deletion never waits.
      if (Object.entries<unknown>(input).some(([name, value]) => name !== 'terminationProtection' || value !== true)) {
        await requireSecondPerson(this.dependencies, context, { kind: 'change-settings', cluster: state, input, permissions, reason });
      }
      return decision;
    });
  }

  maintain(context: RequestContext, cluster: string, { reason, ...order }: MaintenanceOrder & { readonly reason?: string | undefined }): Promise<ClusterView> {
    return this.change(context, cluster, reason, (state) => decideMaintenance(state, order, new Date()));
  }

  private async change(
    context: RequestContext,
    cluster: string,
    reason: string | undefined,
    decide: (state: ExistingCluster) => Decision<ClusterEvent> | Promise<Decision<ClusterEvent>>,
  ): Promise<ClusterView> {
    for (let attempt = 1; ; attempt += 1) {
      const history = await this.locator.findOr404(context, cluster);
      await requireUnchanged(this.store, context, history.cluster);
      const decision = await decide(history.cluster);
      if (!decision.accepted) throw refused(decision.refusal);
      if (decision.events.length === 0) return this.view(history);
      try {
        await this.store.append(clusterStream(history.clusterId), history.version, decision.events.map((event) => factOf(event, context, reason)));
        return await this.view(await this.locator.findOr404(context, history.clusterId));
      } catch (error) {
        if (!(error instanceof VersionConflict) || attempt >= ATTEMPTS_MAX) throw error;
      }
    }
  }

  /** A node by its id or name, of whichever cluster of the project. Throws 404. */
  async findNode(caller: InProject, idOrName: string): Promise<NodeView & { cluster: { id: string; name: string } }> {
    const clusterId = (await this.clusterNamedIn(caller, idOrName)) ?? (await this.clusterOfNode(caller, idOrName));
    const history = clusterId === undefined ? undefined : await this.locator.load(caller, clusterId);
    const node = history === undefined ? undefined : findNode({ ...history.cluster, nodes: allNodesOf(history.cluster) }, idOrName);
    if (history === undefined || node === undefined) throw notFound('unknown-node', `There is no node ${idOrName}.`);
    const view = viewNode(history.cluster, node, await this.readModels.readingsOf(history.clusterId));
    const software = viewSoftware(await this.readModels.updatesOf(history.clusterId), node.id);
    return { ...(await this.hosts.addTo(view, history.cluster)), software, cluster: { id: history.clusterId, name: history.cluster.name } };
  }

  /** A numbered node is found by its cluster's name: a read model that lags may point to a deleted cluster of that name, or to another project's. */
  private async clusterNamedIn(caller: InProject, nodeName: string): Promise<string | undefined> {
    const name = clusterNameOfNode(nodeName);
    const history = name === undefined ? undefined : await this.locator.findByName(caller, name);
    return history !== undefined && allNodesOf(history.cluster).some(({ name }) => name === nodeName) ? history.clusterId : undefined;
  }

  /** Searches the read model, then the facts that it has not seen yet, so that a new node is found even while the projector is down. */
  private async clusterOfNode({ project }: InProject, idOrName: string): Promise<string | undefined> {
    for (let attempt = 1; attempt <= NODE_ATTEMPTS; attempt += 1) {
      // Read before the query: facts that the query misses are after this position.
      const seen = await this.readModels.position('nodes');
      const found = (await this.readModels.clusterOfNode(idOrName, project)) ?? (await this.searchNode(seen, idOrName));
      if (found !== undefined) return found;
      if (attempt < NODE_ATTEMPTS) await new Promise((resolve) => setTimeout(resolve, NODE_ATTEMPT_MS));
    }
    return undefined;
  }

  private async searchNode(after: Position, idOrName: string): Promise<string | undefined> {
    const matches = ({ data }: RecordedFact): boolean => ('nodeId' in data && data.nodeId === idOrName) || ('name' in data && data.name === idOrName);
    for (let position = after; ; ) {
      const page = await this.store.readAll({ after: position, limit: PAGE, types: ['NodeReserved'], streamPrefix: CLUSTER_STREAM_PREFIX });
      const found = page.facts.find(matches);
      if (found !== undefined) return found.stream.slice(CLUSTER_STREAM_PREFIX.length);
      if (page.facts.length < PAGE) return undefined;
      position = page.next;
    }
  }
}

const atQuery = z.strictObject({ at: instant.optional().meta({ description: 'The cluster as it was then.' }) });
const labelList = commaList.transform((pairs, context) => {
  const entries = pairs.map((pair) => [pair.replace(/=.*/s, ''), pair.replace(/^[^=]*=?/, '')] as const);
  const labels = Object.fromEntries(entries);
  for (const { detail } of labelFaults('labels', labels)) context.addIssue(detail);
  if (entries.some(([name, value]) => labels[name] !== value)) context.addIssue('A cluster has only one value for each label. Name each label once.');
  return labels;
});
const listQuery = z.strictObject({
  ...pageFields,
  ids: commaList.optional().meta({ description: 'Only the clusters with these ids: up to 100, separated by commas.' }),
  labels: labelList.optional().meta({ description: 'Only the clusters with all these labels, such as `env=prod,team=checkout`.' }),
  status: z.enum(CLUSTER_STATUS_WORDS).optional(),
  deleted: flag.optional().meta({ description: 'Includes deleted clusters.' }),
});
const credentialsQuery = z.strictObject({
  login: z
    .enum(['application', 'administrator', 'cdc'])
    .default('application')
    .meta({ description: 'Which login; `administrator` and `cdc` need the permission `credentials.administrator`, too.' }),
});
const LAG_RANGE = 'The lag limit must be between 1 second and 7 days.';
const settingsBody = z
  .strictObject({
    terminationProtection: z.boolean().optional().meta({ description: 'Refuses every deletion while it is on. Needs the permission `settings.protect`.' }),
    supportLevel: z.literal([1, 2, 3]).optional().meta({ description: 'How long scheduled backups are kept from now on. Once a month; needs the permission `backup.configure`.' }),
    autoFailover: z.boolean().optional().meta({ description: 'Lets a replica take over automatically from a lost primary. This and the following fields need the permission `cluster.fail-over`.' }),
    maxLossBytes: asSize(z.int().min(0)).optional().meta({ description: 'Asynchronous clusters, and all of Valkey and Redis: automatic failover skips replicas that are more than this behind the primary’s log of a second earlier. No effect in MySQL and MariaDB, which do not count bytes.' }),
    failoversPerHour: z.int().min(1).max(FAILOVERS_PER_HOUR_MAX).optional().meta({
      description: 'After this many failovers within an hour, automatic failover is turned off until a user intervenes.',
    }),
    replaceAfterMs: asDuration(z.int().min(0)).optional().meta({
      description:
        'Groups and shards: a node is replaced when its machine has been unreachable for this long; 0: never. ' +
        'Needs the permissions `node.add` and `node.remove`.',
    }),
    maxLagMs: asDuration(z.int().min(MAX_LAG_RANGE_MS.min, LAG_RANGE).max(MAX_LAG_RANGE_MS.max, LAG_RANGE)).optional().meta({
      description: 'A replica or member that is further behind is `lagging`, and leaves the read-only address. Needs the permission `cluster.configure`.',
    }),
    diskLimitBytes: asSize(z.int().min(0).max(16 * 1024 ** 4, 'A disk has at most 16 TiB.')).optional().meta({
      description: 'Clouds: each node’s disk grows automatically up to this size; 0: never. Needs the permission `cluster.resize`.',
    }),
    alternativeNames: asList(z.array(z.string().max(255)).max(100)).optional().meta({ description: 'All DNS names and addresses that clients use, besides those of the machines. Certificates that lack one are renewed automatically. Needs the permission `cluster.certify`.' }),
    labels: z.record(z.string().max(200), z.string().max(200).nullable()).optional().meta({
      description: 'Null removes a label. Other labels are unchanged. Needs the permission `cluster.configure`.',
    }),
    reason,
  })
  .meta({ id: 'SettingsBody', description: 'Omitted settings are unchanged.' });
const maintenanceBody = z
  .strictObject({
    node: asName(z.string().max(100)).optional().meta({ description: 'Id or name of a single node; the whole cluster if omitted.' }),
    forMs: asDuration(z.int().min(0).max(MAINTENANCE_MS_MAX)).meta({ description: 'How long from now; 0 ends it.' }),
    reason,
  })
  .refine(({ forMs, reason: why }) => forMs === 0 || (why ?? '').trim() !== '', {
    path: ['reason'],
    error: 'Give a reason, so that whoever is on call knows why.',
  })
  .meta({ id: 'MaintenanceBody' });
const ownAddress = z
  .object({ address: z.string(), isPublic: z.literal(true).optional().meta({ description: 'It is neither a private nor a loopback address.' }) })
  .meta({ id: 'OwnAddress' });
const isPrivate = inNetworks([
  ...['10.0.0.0/8', '100.64.0.0/10', '127.0.0.0/8', '169.254.0.0/16', '172.16.0.0/12', '192.168.0.0/16'],
  ...['::1', 'fc00::/7', 'fe80::/10'],
]);
const nodeList = z.object({ items: z.array(nodeView) }).meta({ id: 'NodeList' });
const foundNode = nodeView.extend({ cluster: z.object({ id: z.string(), name: z.string() }) }).meta({ id: 'FoundNode' });

/** Deployments and other operations are requested at the routes of `operations`. */
@ApiTags('clusters')
@Controller('v1')
class ClustersController {
  constructor(
    @Inject(ClustersService) private readonly clusters: ClustersService,
    @Inject(CredentialsService) private readonly secrets: CredentialsService,
  ) {}

  @Get('clusters')
  @Answers(200, 'Lists clusters, by name.', listOf('ClusterList', clusterRow))
  list(@Context() context: RequestContext, @Query({ schema: listQuery }) query: z.infer<typeof listQuery>): Promise<Page<ClusterRow>> {
    return this.clusters.list(context, query);
  }

  @Get('clusters/:cluster')
  @Answers(200, 'Shows a cluster’s recorded state, now or at a given time.', clusterView)
  show(@Context() context: RequestContext, @Param('cluster') cluster: string, @Query({ schema: atQuery }) { at }: z.infer<typeof atQuery>): Promise<ClusterView> {
    return this.clusters.show(context, cluster, at);
  }

  @Put('clusters/:cluster/settings')
  @Answers(200, 'Changes settings; takes effect at once.', clusterView)
  settings(@Context() context: RequestContext, @Param('cluster') cluster: string, @Body({ schema: settingsBody }) body: z.infer<typeof settingsBody>): Promise<ClusterView> {
    return this.clusters.changeSettings(context, cluster, body);
  }

  @Put('clusters/:cluster/maintenance')
  @Answers(200, 'Suspends automatic failover and repair of a cluster or a node for a while. Maintenance ends automatically.', clusterView)
  maintenance(@Context() context: RequestContext, @Param('cluster') cluster: string, @Body({ schema: maintenanceBody }) body: z.infer<typeof maintenanceBody>): Promise<ClusterView> {
    return this.clusters.maintain(context, cluster, body);
  }

  @Get('clusters/:cluster/credentials')
  @Answers(200, 'Shows the connection details, including the password. The access is recorded as an event.', credentialsView)
  credentials(@Context() context: RequestContext, @Param('cluster') cluster: string, @Query({ schema: credentialsQuery }) { login }: z.infer<typeof credentialsQuery>): Promise<CredentialsView> {
    return this.secrets.reveal(context, cluster, login);
  }

  @Get('clusters/:cluster/allowlist')
  @Answers(200, 'Shows who may connect to a cluster, now or at a given time.', allowlistView)
  allowlist(@Context() context: RequestContext, @Param('cluster') cluster: string, @Query({ schema: atQuery }) { at }: z.infer<typeof atQuery>): Promise<AllowlistView> {
    return this.clusters.allowlist(context, cluster, at);
  }

  @Get('me/address')
  @Answers(200, 'Shows the address from which the request came; behind a proxy, the proxy’s.', ownAddress)
  address(@Context() { address }: RequestContext): z.infer<typeof ownAddress> {
    return { address, ...(!isPrivate(address) && { isPublic: true }) };
  }

  @Get('clusters/:cluster/nodes')
  @Answers(200, 'Lists the nodes of a cluster, in the order in which they were reserved.', nodeList)
  async nodes(@Context() context: RequestContext, @Param('cluster') cluster: string): Promise<{ items: NodeView[] }> {
    return { items: (await this.clusters.show(context, cluster)).nodes };
  }

  @Get('nodes/:node')
  @Answers(200, 'Finds a node by its id or name, and the cluster it belongs to.', foundNode)
  findNode(@Context() context: RequestContext, @Param('node') node: string): Promise<z.infer<typeof foundNode>> {
    return this.clusters.findNode(context, node);
  }
}

@Module({
  controllers: [ClustersController, ConnectionController, FiguresController, CostsController],
  providers: [
    ClustersService, CredentialsService, NodeHosts,
    { provide: ClusterLocator, inject: [API_DEPENDENCIES], useFactory: ({ store, backups }: ApiDependencies) => new ClusterLocator(store, backups.readings) },
  ],
  exports: [ClusterLocator, CredentialsService, NodeHosts],
})
export class ClustersModule {}
