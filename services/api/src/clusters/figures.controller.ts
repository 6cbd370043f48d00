// The figures of a list of clusters that cost too much to be in every row: a client asks for those of the rows that it shows.
import { costOfCluster, inMicroUsd, readBackups, timeOf, topologyOf, type ExistingCluster, type MetricValues } from '@holdfast/domain';
import { Controller, Get, Inject, Query } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import { z } from 'zod';
import { allows } from '../access/permissions.js';
import { API_DEPENDENCIES, type ApiDependencies } from '../api-dependencies.js';
import { Answers, commaList, Context, type RequestContext } from '../http/requests.js';
import { costView } from '../views/cost.view.js';
import { ClusterLocator } from './cluster-locator.js';

const LAG_RANGE_MS = 15 * 60_000;
const LAG_POINTS = 30;

const figuresQuery = z.strictObject({
  ids: commaList.meta({ description: 'Ids of up to 100 clusters, separated by commas. Unknown ones are omitted from the response.' }),
});

const lagView = z
  .object({
    unit: z.enum(['seconds', 'transactions']),
    now: z.number().nullable().meta({ description: 'Null if the lag of any of the nodes is unknown.' }),
    series: z.array(z.number().nullable()).meta({ description: 'The last 15 minutes in equal steps, oldest first.' }),
  })
  .meta({ description: 'Of the node that is furthest behind. Absent if no node replicates, or without the permission `cluster.metrics`.' });

const backupsView = z
  .object({
    newestAt: z.iso.datetime().optional().meta({ description: 'The time of the newest backup’s data.' }),
    newestProof: z.enum(['proven', 'failed', 'damaged']).optional(),
    failingSince: z.iso.datetime().optional(),
  })
  .meta({ description: 'Absent without the permission `backup.read`.' });

const figuresView = z
  .object({
    id: z.string(),
    perMonthMicroUsd: z.int().meta({ description: 'Millionths of a US dollar. Zero if `cost` is unknown or in another currency.' }),
    cost: costView.optional(),
    lag: lagView.optional(),
    backups: backupsView.optional(),
  })
  .meta({ id: 'ClusterFigures' });

const figuresList = z.object({ items: z.array(figuresView) }).meta({ id: 'ClusterFiguresList' });

type Lag = z.infer<typeof lagView>;

@ApiTags('clusters')
@Controller('v1')
export class FiguresController {
  constructor(
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
    @Inject(API_DEPENDENCIES) private readonly ports: ApiDependencies,
  ) {}

  @Get('cluster-figures')
  @Answers(200, 'Shows the lag, the newest backup and the cost of some clusters.', figuresList)
  async list(@Context() context: RequestContext, @Query({ schema: figuresQuery }) { ids }: z.infer<typeof figuresQuery>): Promise<z.infer<typeof figuresList>> {
    const clusters: ExistingCluster[] = [];
    // One after the other, so that a long list leaves the database's connections to other requests.
    for (const id of new Set(ids)) {
      const history = await this.locator.load(context, id);
      if (history !== undefined) clusters.push(history.cluster);
    }
    const lags = allows(context.token, 'cluster.metrics') ? await this.lagsOf(clusters) : undefined;
    const items: z.infer<typeof figuresView>[] = [];
    for (const cluster of clusters) {
      const backups = allows(context.token, 'backup.read') ? await this.backupsOf(cluster) : undefined;
      const cost = costOfCluster(cluster);
      items.push({ id: cluster.id, perMonthMicroUsd: inMicroUsd(cost).perMonthMicroUsd, cost, lag: lags?.get(cluster.id), backups });
    }
    return { items };
  }

  private async backupsOf({ id }: ExistingCluster): Promise<z.infer<typeof backupsView>> {
    const { backups, problem } = await readBackups(this.ports.store, id);
    const newest = backups.at(-1);
    return { newestAt: newest && timeOf(newest), newestProof: newest?.proof?.outcome, failingSince: problem?.since };
  }

  private async lagsOf(clusters: readonly ExistingCluster[]): Promise<ReadonlyMap<string, Lag>> {
    const replicating = clusters.filter((cluster) => topologyOf(cluster).lagUnit !== undefined && followersOf(cluster).length > 0);
    const { samples } = this.ports.nodes;
    const to = new Date();
    const stored = await samples.series(replicating.flatMap(followersOf), { from: new Date(to.getTime() - LAG_RANGE_MS), to, points: LAG_POINTS });
    const latest = new Map((await samples.latest(replicating.map(({ id }) => id))).map(({ nodeId, values }) => [nodeId, values]));
    const lagOf = (cluster: ExistingCluster): Lag => {
      const unit = topologyOf(cluster).lagUnit as Lag['unit'];
      const followers = followersOf(cluster);
      const known = (valuesOf: (nodeId: string) => MetricValues | undefined): number[] => followers.flatMap((id) => valuesOf(id)?.[unit === 'seconds' ? 'lagSeconds' : 'lagTransactions'] ?? []);
      const now = known((id) => latest.get(id));
      // A node that is a replica now may have been the primary then, or not there yet.
      const series = stored.times.map((_, step) => known((id) => stored.nodes.get(id)?.[step])).map((values) => (values.length === 0 ? null : Math.max(...values)));
      return { unit, now: now.length < followers.length ? null : Math.max(...now), series };
    };
    return new Map(replicating.map((cluster) => [cluster.id, lagOf(cluster)]));
  }
}

/** The ids of the nodes that ought to apply the writes of others now. */
const followersOf = ({ status, nodes }: ExistingCluster): string[] =>
  status === 'stopped' || status === 'deleted' ? [] : nodes.filter((node) => node.status === 'active' && node.role !== 'primary' && node.role !== 'shard-primary').map(({ id }) => id);
