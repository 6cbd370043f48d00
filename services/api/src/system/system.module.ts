import { allNodesOf, CLUSTER_FOLD, clusterStream, currentGauges, currentRepository, GAUGED_KINDS, readBackups, timeOf } from '@holdfast/domain';
import type { NodeMetric, NodeSample } from '@holdfast/domain';
import { createRegistry, runChecks, type Checks } from '@holdfast/infra/monitoring';
import { within } from '@holdfast/infra/networks';
import { OPERATIONS } from '@holdfast/workflows/operations';
import { Controller, Get, Inject, Module, Res } from '@nestjs/common';
import { ApiProduces, ApiTags } from '@nestjs/swagger';
import type { FastifyInstance, FastifyReply } from 'fastify';
import { Counter, Gauge, Histogram, Registry } from 'prom-client';
import { z } from 'zod';
import { routeKey } from '../access/permissions.js';
import { API_DEPENDENCIES, type ApiDependencies } from '../api-dependencies.js';
import { Answers } from '../http/requests.js';

/** What the API depends on. */
const PARTS = ['event-store', 'database', 'read-models', 'temporal'] as const;

const checksOf = (dependencies: ApiDependencies): Checks<(typeof PARTS)[number]> => ({
  'event-store': async () => void (await dependencies.store.head()),
  database: () => dependencies.checkDatabase(),
  'read-models': () => checkLag(dependencies),
  temporal: () => dependencies.temporal.check(),
});

const checkLag = async ({ store, readModels }: ApiDependencies): Promise<string> => {
  const failed = await readModels.failed();
  if (failed.length > 0) throw new Error(`Lists are no longer current. ${failed.map(({ name, problem }) => `${name} has stopped: ${problem}`).join(' ')}`);
  const head = await store.head();
  const seen = await readModels.position();
  if (seen < head) throw new Error(`Lists are behind: seen ${seen === '' ? 'nothing' : seen}, newest ${head}.`);
  return 'They are up to date.';
};

/** Seconds; finest around 25 ms, the limit for accepting a command. */
const BUCKETS = [0.002, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 10];
/** Prometheus gives up a scrape after ten seconds by default. */
const INSTALLATION_MS_MAX = 8_000;
const CLUSTERS_PER_PAGE = 200;
const OPEN_STATES = ['accepted', 'running', 'stuck'];
const OUTCOMES = ['succeeded', 'failed', 'cancelled', 'undone'];

/** Metrics of this process, and of the whole installation. docs/how-to/monitor.md lists them. */
export class Metrics {
  private readonly registry: Registry;
  private readonly durations: Histogram;

  constructor(private readonly sources: ApiDependencies) {
    this.registry = createRegistry(checksOf(sources));
    this.durations = new Histogram({
      name: 'holdfast_http_request_duration_seconds',
      help: 'How long requests took, by route and status.',
      labelNames: ['route', 'status'],
      buckets: BUCKETS,
      registers: [this.registry],
    });
  }

  /** Measures requests with a known route, so that unknown paths do not create labels. */
  observe(server: FastifyInstance): void {
    server.addHook('onResponse', async (request, reply) => {
      const url = request.routeOptions.url;
      if (url !== undefined) this.durations.observe({ route: routeKey(request.method, url), status: String(reply.statusCode) }, reply.elapsedTime / 1000);
    });
  }

  /** In Prometheus' text format. While the installation's metrics cannot be read, they are left out instead of being reported as zero. */
  async text(): Promise<string> {
    const installation = within(INSTALLATION_MS_MAX, readInstallation(this.sources)).catch((error: unknown) => {
      this.sources.logger.warn({ err: error }, 'The metrics of operations, clusters and backups cannot be read.');
      return '';
    });
    return (await Promise.all([this.registry.metrics(), installation])).join('\n');
  }
}

/** Uses a new registry for each scrape, so that the series of a deleted cluster disappear. */
const readInstallation = async (sources: ApiDependencies): Promise<string> => {
  const registry = new Registry();
  await Promise.all([readOperations(sources, registry), readClusters(sources, registry)]);
  return registry.metrics();
};

const gauge = (registry: Registry, name: string, help: string, ...labelNames: string[]): Gauge => new Gauge({ name, help, labelNames, registers: [registry] });

const readOperations = async ({ readModels }: ApiDependencies, registry: Registry): Promise<void> => {
  const open = gauge(registry, 'holdfast_operations_open', 'Operations that have not ended.', 'state');
  const oldest = gauge(registry, 'holdfast_operations_oldest_age_seconds', 'Time since the oldest operation in this state was accepted; 0 if there is none.', 'state');
  const ended = new Counter({
    name: 'holdfast_operations_ended_total',
    help: 'Operations that have ended, including failovers.',
    labelNames: ['kind', 'outcome'],
    registers: [registry],
  });
  const groups = await readModels.countOperations();
  for (const state of OPEN_STATES) {
    const inState = groups.filter((group) => group.state === state);
    open.set({ state }, inState.reduce((sum, { count }) => sum + count, 0));
    oldest.set({ state }, Math.max(0, ...inState.map(({ oldestSeconds }) => oldestSeconds)));
  }
  // Every series starts at 0. Otherwise `increase` would miss the first failover.
  for (const { name: kind } of OPERATIONS) for (const outcome of OUTCOMES) ended.inc({ kind, outcome }, 0);
  for (const { kind, state, count } of groups) if (OUTCOMES.includes(state)) ended.inc({ kind, outcome: state }, count);
};

/** Name and help of each metric of nodes. deploy/grafana/holdfast.json shows them. */
const NODE_GAUGES: Readonly<Record<NodeMetric, readonly [string, string]>> = {
  cpuPercent: ['cpu_percent', 'CPU usage of the machine, across all cores.'],
  memoryUsedBytes: ['memory_used_bytes', 'Memory in use, without cached files.'],
  memoryTotalBytes: ['memory_total_bytes', 'Memory of the machine.'],
  diskUsedBytes: ['disk_used_bytes', 'Unavailable space on the data file system.'],
  diskTotalBytes: ['disk_total_bytes', 'Size of the data file system.'],
  networkInBytesPerSecond: ['network_in_bytes_per_second', 'Traffic that the machine receives.'],
  networkOutBytesPerSecond: ['network_out_bytes_per_second', 'Traffic that the machine sends.'],
  connections: ['connections', 'Connections to the server, including Holdfast’s.'],
  connectionsMax: ['connections_max', 'Connections that the server allows.'],
  writesPerSecond: ['writes_per_second', 'Write transactions, statements or changed keys, depending on the engine.'],
  lagBytes: ['lag_bytes', 'Log that a replica has not applied.'],
  lagSeconds: ['lag_seconds', 'How far a replica is behind its primary.'],
  lagTransactions: ['lag_transactions', 'Transactions that a member of a group has not applied.'],
  diskReadBytesPerSecond: ['disk_read_bytes_per_second', 'Reads from the device that holds the data.'],
  diskWriteBytesPerSecond: ['disk_write_bytes_per_second', 'Writes to the device that holds the data.'],
  diskOperationsPerSecond: ['disk_operations_per_second', 'Read and write requests that the data’s device completes.'],
  diskBusyPercent: ['disk_busy_percent', 'Share of the time in which the data’s device has requests in progress.'],
};

/** Clusters in two projects can have the same name, so those outside the default project get the label `project`. */
const readClusters = async ({ store, readModels, nodes }: ApiDependencies, registry: Registry): Promise<void> => {
  const ofCluster = (name: string, help: string, ...more: string[]): ReturnType<typeof gauge> => gauge(registry, name, help, 'cluster', 'project', ...more);
  const health = ofCluster('holdfast_cluster_health', '1 for the current health of each cluster that should serve: healthy, degraded or unknown.', 'health');
  const newest = ofCluster('holdfast_backup_newest_timestamp_seconds', 'The time of the newest backup’s data; 0 with a repository and no backup.');
  const failing = ofCluster('holdfast_backup_failing', 'Whether backups, their verification or log archiving have a problem.');
  const loss = ofCluster('holdfast_standby_loss_seconds', 'For how long the source’s writes would be lost in a forced switch; +Inf if unknown.', 'source');
  const used = ofCluster('holdfast_exhaustion_percent', 'How far the fullest counter of a kind is used up; 0 if none was found.', 'kind');
  const ofNodes = Object.entries(NODE_GAUGES).map(
    ([metric, [name, help]]) => [metric as NodeMetric, gauge(registry, `holdfast_node_${name}`, help, 'cluster', 'node', 'project')] as const,
  );
  const samples = new Map<string, NodeSample[]>();
  for (const sample of await nodes.samples.latest()) samples.set(sample.clusterId, [...(samples.get(sample.clusterId) ?? []), sample]);
  let cursor: string | undefined;
  do {
    const page = await readModels.clusters({ project: undefined, limit: CLUSTERS_PER_PAGE, deleted: false, ...(cursor === undefined ? {} : { cursor }) });
    const reports = Map.groupBy(await readModels.gaugesOf(page.items.map(({ id }) => id)), ({ clusterId }) => clusterId);
    // One after the other, which leaves the pool's connections to requests.
    for (const { id, name: cluster, health: word, standby } of page.items) {
      const found = (await store.readState(clusterStream(id), CLUSTER_FOLD))?.state;
      if (found === undefined || found.status === 'absent') continue;
      const inProject = found.project === undefined ? {} : { project: found.project };
      for (const { id: nodeId, name: node } of allNodesOf(found)) {
        const values = samples.get(id)?.find((sample) => sample.nodeId === nodeId)?.values ?? {};
        for (const [metric, ofNode] of ofNodes) if (values[metric] !== undefined) ofNode.set({ cluster, node, ...inProject }, values[metric]);
      }
      const gauges = currentGauges(found, reports.get(id) ?? []);
      for (const kind of GAUGED_KINDS) used.set({ cluster, kind, ...inProject }, gauges.find((each) => each.kind === kind)?.percent ?? 0);
      if (word !== undefined) health.set({ cluster, health: word, ...inProject }, 1);
      if (standby !== undefined && found.status !== 'deploying') loss.set({ cluster, source: standby.source.name, ...inProject }, (standby.loss?.ms ?? Infinity) / 1000);
      const state = await readBackups(store, id);
      // A standby takes no backups, so the age of its newest one means nothing.
      if (standby !== undefined || currentRepository(state) === undefined) continue;
      newest.set({ cluster, ...inProject }, Math.max(0, ...state.backups.map((backup) => Date.parse(timeOf(backup)) / 1000)));
      failing.set({ cluster, ...inProject }, Number(state.problem !== undefined));
    }
    cursor = page.nextCursor;
  } while (cursor !== undefined);
};

const alive = z.object({ status: z.literal('alive') }).meta({ id: 'Alive' });
const readiness = z
  .object({
    ready: z.boolean().meta({ description: 'Commands are accepted, even while Temporal is unreachable.' }),
    parts: z.array(z.object({ name: z.enum(PARTS), ok: z.boolean(), detail: z.string() })),
  })
  .meta({ id: 'Readiness' });

@ApiTags('system')
@Controller()
class SystemController {
  constructor(
    @Inject(API_DEPENDENCIES) private readonly dependencies: ApiDependencies,
    @Inject(Metrics) private readonly numbers: Metrics,
  ) {}

  @Get('healthz')
  @Answers(200, 'The process is responding.', alive)
  health(): z.infer<typeof alive> {
    return { status: 'alive' };
  }

  @Get('readyz')
  @Answers(200, 'Each part that the API depends on; 503 while commands cannot be accepted.', readiness)
  async ready(@Res({ passthrough: true }) reply: FastifyReply): Promise<z.infer<typeof readiness>> {
    const parts = await runChecks(checksOf(this.dependencies));
    const ready = parts.every((part) => part.ok || part.name === 'read-models' || part.name === 'temporal');
    void reply.status(ready ? 200 : 503);
    return { ready, parts };
  }

  @Get('metrics')
  @ApiProduces('text/plain')
  @Answers(200, 'Metrics of this process and of the installation, in Prometheus’ format.')
  async metrics(@Res({ passthrough: true }) reply: FastifyReply): Promise<string> {
    void reply.type(Registry.PROMETHEUS_CONTENT_TYPE);
    return this.numbers.text();
  }
}

@Module({
  controllers: [SystemController],
  providers: [{ provide: Metrics, inject: [API_DEPENDENCIES], useFactory: (dependencies: ApiDependencies) => new Metrics(dependencies) }],
})
export class SystemModule {}
