import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { readConfiguration, refuseWhileRecovering } from '@holdfast/infra/configuration';
import { DatabaseTooNew } from '@holdfast/infra/migrations';
import { notifiersFor } from '@holdfast/infra/notifiers';
import { NodeReadings } from '@holdfast/infra/read-models';
import { checkPayloadKeys, PayloadKeyMissing } from '@holdfast/infra/temporal';
import { pino } from 'pino';
import { keepBackups } from './backup-keeper.js';
import { DirectRuns } from './direct-runs.js';
import { Dispatching } from './dispatching.js';
import { Notifications } from './notifications.js';
import { OperationStarter } from './workflow-run.js';
import { repeat } from './repeat.js';
import { installRuntime, readWorkflowBundle, runTemporalWorker } from './temporal-worker.js';
import { wire } from './wiring.js';
import { Watcher } from './watcher.js';

const SCHEMA_RETRY_MS = 1_000;

const repository = join(dirname(fileURLToPath(import.meta.url)), '..', '..', '..');
const logger = pino({ name: 'worker' });
const configuration = readConfiguration(process.env, repository);
refuseWhileRecovering(configuration.home);
const bundle = readWorkflowBundle(configuration.temporal.encrypt);
installRuntime(logger);
const { storage, secrets, client, dataConverter, ports, activities, providers, workerHost, close } = wire(configuration);
const { store, pool } = storage;

const stopping = new AbortController();
for (const signal of ['SIGTERM', 'SIGINT'] as const) process.once(signal, () => stopping.abort());

/** Exits instead of retrying, since only another key file or another program can help. */
const exitIfPermanent = (error: unknown): never => {
  if (!(error instanceof PayloadKeyMissing || error instanceof DatabaseTooNew)) throw error;
  logger.fatal(error.message);
  process.exit(1);
};

const dispatching = new Dispatching({ store, pool, client, providers, logger });
const operations = new OperationStarter(client);
const direct = new DirectRuns({ store, activities, operations, logger });
const watcher = new Watcher({ store, secrets, operations, direct, readings: new NodeReadings(pool), engines: ports.drivers.engines, providers: ports.drivers.providers, clock: ports.clock, logger, workerHost });
const ready = new AbortController();
// The event store may start after the worker. Wait until its tables exist.
await repeat({ name: 'Making the tables', intervalMs: SCHEMA_RETRY_MS, signal: AbortSignal.any([stopping.signal, ready.signal]), logger }, async () => {
  await storage.migrate().then(() => checkPayloadKeys(pool, configuration.keys.codec)).catch(exitIfPermanent);
  ready.abort();
});

await Promise.all([
  runTemporalWorker({ address: configuration.temporal.address, client, activities, bundle, dataConverter, logger, workerHost }, stopping.signal),
  new Notifications(storage, notifiersFor(configuration.notifications), ports.clock, logger).run(stopping.signal),
  dispatching.run(stopping.signal),
  direct.watchTemporal(client, stopping.signal),
  watcher.run(stopping.signal),
  keepBackups({ ...ports, pool }, workerHost, logger, stopping.signal),
]);
logger.info('The worker stops.');
await close();
