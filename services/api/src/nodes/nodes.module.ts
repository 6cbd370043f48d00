import { setTimeout as delay } from 'node:timers/promises';
import {
  HOUR_MS, LOG_LEVELS, matchesLog, NODE_METRICS, TERMINAL_IDLE_MS, traitsOfProvider, type ClusterNode, type ExistingCluster, type LogLine, type LogPlace,
  type NodeMetric,
} from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { Controller, Get, Inject, Injectable, Module, Param, Query, Req } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { API_DEPENDENCIES, type ApiDependencies } from '../api-dependencies.js';
import { ClusterLocator } from '../clusters/cluster-locator.js';
import { ClustersModule } from '../clusters/clusters.module.js';
import { Answers, Context, flag, instant, wholeNumber, type RequestContext } from '../http/requests.js';
import { malformed } from '../problems/problem.js';
import { CaptureController } from './capture.controller.js';
import { ClusterLogsController } from './cluster-logs.controller.js';
import { ExtensionsController } from './extensions.controller.js';
import { ParametersController } from './parameters.controller.js';
import { TuningController } from './tuning.controller.js';
import { LocalesController } from './locales.controller.js';
import { FOLLOW_INTERVAL_MS, FOLLOW_MS_MAX, LINES_DEFAULT, LINES_MAX, SEARCH_MS_MAX } from './log-limits.js';
import { NodeGateway, type FoundNode } from './node-gateway.js';
import { SecurityController } from './security.controller.js';
import { Terminals } from './terminals.js';

const POINTS_MAX = 1_000;
const POINTS_DEFAULT = 360;
/** What a node of provider `local` shares with everything else on its computer. */
const OF_THE_COMPUTER = NODE_METRICS.filter((name) => /^(?:memoryTotal|disk|network)/.test(name));

const since1970 = instant.refine((time) => time.getTime() >= 0, 'Expected a time after 1970.');
const metricsQuery = z.strictObject({
  from: since1970.optional().meta({ description: 'Default: an hour before `to`.' }),
  to: since1970.optional().meta({ description: 'Default: now.' }),
  points: wholeNumber(1, POINTS_MAX).optional().meta({ description: `Maximum number of steps: 1 to ${POINTS_MAX}. Default: ${POINTS_DEFAULT}.` }),
});

const metric = z.enum(NODE_METRICS);
const metricsView = z
  .object({
    stepSeconds: z.int(),
    times: z.array(z.iso.datetime()).meta({ description: 'The beginning of each step.' }),
    ofComputer: z.array(metric).meta({ description: 'Metrics that cover the whole host, which the node shares with others.' }),
    nodes: z.array(z.object({
      id: z.string(),
      name: z.string(),
      latest: z.partialRecord(metric, z.number()).meta({ description: 'Measured within the last 30 seconds. What is unknown is absent.' }),
      series: z.record(metric, z.array(z.number().nullable())).meta({ description: 'The average of each step (for lag, the maximum); null if unknown.' }),
    })),
  })
  .meta({ id: 'NodeMetrics' });
type MetricsView = z.infer<typeof metricsView>;

const FEW_LINES = 50;

const lineId = z.string().regex(/^[\w=;-]{1,300}$/, 'It is not the id of a line.');
const logQuery = z
  .strictObject({
    after: lineId.optional().meta({ description: 'The lines after this one. By default, the newest lines.' }),
    from: lineId.optional().meta({ description: 'This line and those after it.' }),
    before: lineId.optional().meta({ description: 'The lines before this one.' }),
    level: z.enum(LOG_LEVELS).optional().meta({ description: 'Only this level and the more severe ones.' }),
    contains: z.string().max(200).optional().meta({ description: 'Only lines that contain this text, ignoring case.' }),
    limit: wholeNumber(1, LINES_MAX).optional().meta({ description: `1 to ${LINES_MAX}. Default: ${LINES_DEFAULT}.` }),
    follow: flag.optional().meta({ description: 'If there is no such line yet, waits up to 5 s for one. Repeat the request with `after` set to `next`.' }),
  })
  .refine(({ after, from, before }) => [after, from, before].filter(Boolean).length <= 1, 'Give only one of after, from and before.');
type LogQuery = z.infer<typeof logQuery>;

const logView = z
  .object({
    items: z.array(z.object({ id: z.string(), level: z.enum(LOG_LEVELS), text: z.string() }).meta({ id: 'LogLine' })).meta({ description: 'Oldest first.' }),
    next: z.string().optional().meta({ description: 'The `after` for newer lines. Absent while the log is empty, and with `before`.' }),
    previous: z.string().optional().meta({ description: 'The `before` for older lines. Absent once the beginning is reached, and with `after` and `from`.' }),
  })
  .meta({ id: 'NodeLog' });
type LogView = z.infer<typeof logView>;

/** Searches the log of a node's server. Filters apply to the lines as they are shown, so that they cannot be used to guess a password. */
@Injectable()
class Logs {
  constructor(@Inject(NodeGateway) private readonly gateway: NodeGateway) {}

  async read(found: FoundNode, query: LogQuery): Promise<LogView> {
    const read = await this.gateway.logOf(found);
    if (query.follow !== true || query.before !== undefined) return search(read, query);
    const deadline = performance.now() + FOLLOW_MS_MAX;
    for (let rest = query; ; ) {
      // Also before the first read, since a follower asks again at once.
      await delay(FOLLOW_INTERVAL_MS);
      const page = await search(read, rest);
      if (page.items.length > 0 || performance.now() > deadline) return page;
      rest = { ...query, from: undefined, after: page.next };
    }
  }
}

/** Reads away from the query's place until it has enough lines, the log ends, or the time is up. */
const search = async (read: (place: LogPlace) => Promise<LogLine[]>, query: LogQuery): Promise<LogView> => {
  const { limit = LINES_DEFAULT } = query;
  const side = (['after', 'from', 'before'] as const).find((name) => query[name] !== undefined);
  const isForwards = side === 'after' || side === 'from';
  const deadline = performance.now() + SEARCH_MS_MAX;
  const found: LogLine[] = [];
  let place: LogPlace = side === undefined ? { side: 'end' } : { side, id: query[side] ?? '' };
  let [newest, reached] = [undefined as string | undefined, side && query[side]];
  let isAtEnd = false;
  while (!isAtEnd && found.length < limit && performance.now() < deadline) {
    const lines = await read(place);
    if (place.side === 'end') newest = lines.at(-1)?.id;
    for (const line of isForwards ? lines : lines.toReversed()) {
      reached = line.id;
      if (matchesLog(line, query) && found.push(line) === limit) break;
    }
    // A few new lines mean that the search has caught up with a server that keeps writing.
    isAtEnd = lines.length === 0 || (isForwards && found.length > 0 && lines.length < FEW_LINES);
    place = { side: isForwards ? 'after' : 'before', id: reached ?? '' };
  }
  return isForwards ? { items: found, next: reached } : { items: found.reverse(), next: newest, previous: isAtEnd ? undefined : reached };
};

const terminalView = z.object({ idleSeconds: z.int().meta({ description: 'A terminal ends after this long without input.' }) }).meta({ id: 'TerminalOffer' });

@ApiTags('nodes')
@Controller('v1/clusters/:cluster')
class NodesController {
  constructor(
    @Inject(API_DEPENDENCIES) private readonly dependencies: ApiDependencies,
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
    @Inject(NodeGateway) private readonly gateway: NodeGateway,
    @Inject(Logs) private readonly logs: Logs,
    @Inject(Terminals) private readonly terminals: Terminals,
  ) {}

  @Get('metrics')
  @Answers(200, 'Returns the metrics of all nodes of a cluster, from the last 30 days.', metricsView)
  async clusterMetrics(@Context() context: RequestContext, @Param('cluster') name: string, @Query({ schema: metricsQuery }) query: z.infer<typeof metricsQuery>): Promise<MetricsView> {
    const { cluster } = await this.locator.findOr404(context, name);
    return this.metricsOf(cluster, cluster.nodes, query);
  }

  @Get('nodes/:node/metrics')
  @Answers(200, 'Returns the metrics of one node, from the last 30 days.', metricsView)
  async metrics(@Context() context: RequestContext, @Param('cluster') name: string, @Param('node') nodeName: string, @Query({ schema: metricsQuery }) query: z.infer<typeof metricsQuery>): Promise<MetricsView> {
    const { cluster, node } = await this.gateway.find(context, name, nodeName);
    return this.metricsOf(cluster, [node], query);
  }

  @Get('nodes/:node/logs')
  @Answers(200, 'Reads the log of a node’s server, without terminal codes and passwords.', logView)
  async log(@Context() context: RequestContext, @Param('cluster') cluster: string, @Param('node') node: string, @Query({ schema: logQuery }) query: LogQuery): Promise<LogView> {
    return this.logs.read(await this.gateway.find(context, cluster, node), query);
  }

  @Get('nodes/:node/terminal')
  @Answers(200, 'As a WebSocket, opens a shell on the node: see docs/how-to/monitor.md. As a plain request, only checks the caller’s permission.', terminalView)
  async terminal(@Param('cluster') cluster: string, @Param('node') node: string, @Req() request: FastifyRequest): Promise<z.infer<typeof terminalView>> {
    await this.terminals.admit(request, cluster, node);
    return { idleSeconds: TERMINAL_IDLE_MS / 1000 };
  }

  private async metricsOf(cluster: ExistingCluster, nodes: readonly ClusterNode[], query: z.infer<typeof metricsQuery>): Promise<MetricsView> {
    const { to = new Date(), from = new Date(Math.max(0, to.getTime() - HOUR_MS)), points = POINTS_DEFAULT } = query;
    if (from >= to) throw malformed([{ field: 'from', code: 'too-big', detail: 'It must be earlier than `to`, which defaults to now.' }]);
    const { samples } = this.dependencies.nodes;
    const [stored, latest] = await Promise.all([samples.series(nodes.map(({ id }) => id), { from, to, points }), samples.latest([cluster.id])]);
    const seriesOf = (id: string) => Object.fromEntries(NODE_METRICS.map((name) => [name, (stored.nodes.get(id) ?? []).map((values) => values[name] ?? null)])) as Record<NodeMetric, (number | null)[]>;
    return {
      stepSeconds: stored.stepSeconds,
      times: stored.times.map((time) => time.toISOString()),
      ofComputer: traitsOfProvider(cluster.provider).sharesComputer
        ? OF_THE_COMPUTER.filter((name) => name !== 'memoryTotalBytes' || !traitsOf(cluster.engine).limitsOwnMemory)
        : [],
      nodes: nodes.map(({ id, name }) => ({ id, name, latest: latest.find(({ nodeId }) => nodeId === id)?.values ?? {}, series: seriesOf(id) })),
    };
  }
}

@Module({
  imports: [ClustersModule],
  controllers: [
    NodesController, ClusterLogsController, LocalesController, CaptureController, ExtensionsController, TuningController, ParametersController,
    SecurityController,
  ],
  providers: [NodeGateway, Logs, Terminals],
  exports: [NodeGateway],
})
export class NodesModule {}
