import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { readConfiguration, refuseWhileRecovering } from '@holdfast/infra/configuration';
import { PGBOUNCER_PROBE } from '@holdfast/infra/endpoints/pgbouncer';
import { checkTables, DatabaseTooNew } from '@holdfast/infra/migrations';
import { createRegistry, exportMetrics, serveMonitoring, stopOnSignals } from '@holdfast/infra/monitoring';
import { untilMemberLeads } from '@holdfast/infra/member';
import { NodeReadings } from '@holdfast/infra/read-models';
import { holdMasterKeys, MasterKeyMissing, MasterKeys } from '@holdfast/infra/secrets';
import { checkPayloadKeys, checkTemporal, PayloadKeyMissing } from '@holdfast/infra/temporal';
import { pino } from 'pino';
import { Gauge, Histogram } from 'prom-client';
import { BackgroundProcess } from './main/background-process.js';
import { DirectRuns } from './main/operations/direct-runs.js';
import { Dispatching } from './main/operations/dispatching.js';
import { DnsKeeper } from './main/dns-keeper.js';
import { MemberWatch } from './main/member-watch.js';
import { keepConnectionsOpen } from './main/open-connections.js';
import { OperationStarter } from './main/operations/workflow-run.js';
import { reportExport } from './shared/export-alert.js';
import { repeat } from './shared/repeat.js';
import { installRuntime, readWorkflowBundle, runTemporalWorker } from './main/operations/temporal-worker.js';
import { buildIdOf, WorkerVersions } from './main/operations/versions.js';
import { wire } from './wiring.js';
import { Watcher } from './main/watcher/watcher.js';

const SCHEMA_RETRY_MS = 1_000;

await untilMemberLeads(process.env);
const repository = join(dirname(fileURLToPath(import.meta.url)), '..', '..', '..');
const logger = pino({ name: 'worker' });
const configuration = readConfiguration(process.env, repository);
refuseWhileRecovering(configuration.home);
const exitWith = ({ message }: Error): never => {
  logger.fatal(message);
  process.exit(1);
};
const masterKeys = await MasterKeys.load(configuration).catch(exitWith);
const bundle = readWorkflowBundle(configuration.temporal.encrypt);
const stopping = stopOnSignals(configuration.shutdownGraceMs, logger);
// The SDK's exporter can only listen by itself, so /metrics fetches from it.
const exporterAddress = configuration.monitoring && (await freeLoopbackAddress());
installRuntime(logger, exporterAddress);
const { storage, secrets, client, dataConverter, otherKeys, ports, activities, providers, catalogue, readerGate, dnsNames, workerHost, close } =
  wire(configuration, masterKeys, logger);
const { store, pool } = storage;
void storage.whenWrong().then(exitWith);

/** Exits instead of retrying, since only another key file or another program can help. */
const exitIfPermanent = (error: unknown): never => {
  if (!(error instanceof PayloadKeyMissing || error instanceof MasterKeyMissing || error instanceof DatabaseTooNew)) throw error;
  return exitWith(error);
};

let temporalProblem: Error | undefined = new Error('The worker has not started polling Temporal for tasks.');
const onState = (problem: Error | undefined): void => void (temporalProblem = problem);
const buildId = configuration.temporal.versioning ? buildIdOf(repository) : undefined;
const versions = new WorkerVersions({ pool, client, buildId, logger, isWorking: () => temporalProblem === undefined && !direct.isTemporalAway });
const dispatching = new Dispatching({ store, pool, client, providers, versions, logger });
const operations = new OperationStarter(client);
const { controlPlane, clock } = ports;
// A member starts Temporal together with its worker, and a primary may have been lost with the former leader.
const isStarting = controlPlane && ((): boolean => temporalProblem !== undefined);
const direct = new DirectRuns({ store, activities, operations, logger, isStarting });
const readings = new NodeReadings(pool);
const { engines } = ports.drivers;
const background = new BackgroundProcess(new URL('background-main.js', import.meta.url), logger);
const watcher = new Watcher({
  catalogue,
  readerGate,
  poolProbe: PGBOUNCER_PROBE,
  store,
  secrets,
  operations,
  direct,
  readings,
  engines,
  providers: ports.drivers.providers,
  clock,
  logger,
  workerHost,
  onWatched: (clusterId, cluster) => background.setWatched(clusterId, cluster),
  onProbe: (condition, seconds) => probes.observe({ condition }, seconds),
});
const observing = { clusters: () => watcher.watchedClusters(), providers: ports.drivers.providers, logger };

const checks = {
  'event-store': async () => void (await store.head()),
  database: () => checkTables(pool),
  temporal: async () => {
    await checkTemporal(client);
    if (temporalProblem !== undefined) throw temporalProblem;
    versions.check();
  },
};
const reported = { alerts: async () => background.check('alerts'), audit: async () => background.check('audit') };
const registry = createRegistry({ ...checks, ...reported });
const registers = [registry];
const probes = new Histogram({ name: 'holdfast_watcher_probe_duration_seconds', help: 'Node probes, by result.', labelNames: ['condition'], buckets: [0.005, 0.025, 0.1, 0.5, 1, 2.5, 10], registers });
const watched = new Gauge({ name: 'holdfast_watcher_clusters', help: 'Clusters that this worker watches.', registers, collect: (): void => watched.set(watcher.watched) });
const directRuns = new Gauge({ name: 'holdfast_direct_runs', help: 'Urgent operations that this worker runs without Temporal.', registers, collect: (): void => directRuns.set(direct.running) });
const metrics = async (): Promise<string> => (await Promise.all([registry.metrics(), fetch(`http://${exporterAddress}/metrics`).then((response) => response.text())])).join('\n');
await serveMonitoring(configuration.monitoring, { checks, reported, metrics, stopping });

const ready = new AbortController();
// The event store may start after the worker. Wait until its tables exist.
await repeat({ name: 'Creating the tables', intervalMs: SCHEMA_RETRY_MS, signal: AbortSignal.any([stopping, ready.signal]), logger }, async () => {
  await storage.migrate().then(() => checkPayloadKeys(pool, configuration.keys.codec)).catch(exitIfPermanent);
  await holdMasterKeys(pool, masterKeys, { service: 'worker', others: otherKeys, logger, onMissing: exitWith }).catch(exitIfPermanent);
  ready.abort();
});

const onOutage = reportExport(store, 'metrics');
void exportMetrics(configuration.otlp, { service: 'worker', metrics: () => (exporterAddress ? metrics() : registry.metrics()), logger, onOutage }, stopping);

const polling = { client, bundle, dataConverter, logger, workerHost, buildId, shutdownGraceMs: configuration.shutdownGraceMs, onState };
await Promise.all([
  runTemporalWorker({ ...polling, warmsUp: controlPlane !== undefined, activities: background.forwarding(activities) }, stopping).then(() => versions.leave()),
  versions.run(stopping),
  dispatching.run(stopping),
  direct.watchTemporal(client, stopping),
  watcher.run(stopping),
  new DnsKeeper({ ...observing, names: dnsNames, store }).run(stopping),
  keepConnectionsOpen(observing, stopping),
  background.run(stopping),
  controlPlane && new MemberWatch({ ...observing, controlPlane, store, readings, clock }).run(stopping),
]);
logger.info('The worker is stopping.');
await close();
process.exit(0);

async function freeLoopbackAddress(): Promise<string> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  await once(server.close(), 'close');
  return `127.0.0.1:${port}`;
}
