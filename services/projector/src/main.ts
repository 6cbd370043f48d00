import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { pino } from 'pino';
import { readConfiguration } from '@holdfast/infra/configuration';
import { DatabaseTooNew, migrate } from '@holdfast/infra/migrations';
import { exportMetrics, serveMonitoring, stopOnSignals } from '@holdfast/infra/monitoring';
import { openStorage } from '@holdfast/infra/storage';
import { monitorProjector, rebuildProjections, runProjector } from './projector.js';

/** The projector; with the argument `rebuild` it rebuilds all read models once, and prints what it did as JSON. */
const repository = join(dirname(fileURLToPath(import.meta.url)), '..', '..', '..');
const logger = pino({ name: 'projector' });
const configuration = readConfiguration(process.env, repository);

const storage = openStorage(configuration, { maxConnections: 12 });
const { store, pool } = storage;
void storage.whenWrong().then(({ message }) => {
  logger.fatal(message);
  process.exit(1);
});
if (process.argv[2] === 'rebuild') {
  await migrate(pool);
  process.stdout.write(`${JSON.stringify(await rebuildProjections(pool, store))}\n`);
} else {
  const stopping = stopOnSignals(configuration.shutdownGraceMs, logger);
  const monitored = monitorProjector(pool, store);
  await serveMonitoring(configuration.monitoring, { ...monitored, stopping });
  void exportMetrics(configuration.otlp, { service: 'projector', metrics: () => monitored.metrics(), logger }, stopping);
  logger.info('projector starts');
  await runProjector(pool, store, logger, stopping).catch((error: unknown) => {
    if (!(error instanceof DatabaseTooNew)) throw error;
    logger.fatal(error.message);
    process.exit(1);
  });
  logger.info('projector stopped');
}
await storage.close();
