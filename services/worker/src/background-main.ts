// The worker's second process. It runs what may take long and what no failover needs, so that none of it can delay one.
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { readConfiguration } from '@holdfast/infra/configuration';
import { stopOnSignals } from '@holdfast/infra/monitoring';
import { notifiersFor, ProjectChannels } from '@holdfast/infra/notifiers';
import { CheckReports, LoadHistory, NodeSamples, UpdateReports } from '@holdfast/infra/read-models';
import { keepHoldingMasterKeys, MasterKeys } from '@holdfast/infra/secrets';
import { pino } from 'pino';
import { Alerting } from './background/alerts/alerting.js';
import { Auditing } from './background/auditing.js';
import { linkToWorker } from './background/background-link.js';
import { keepBackups } from './background/backups/backup-keepers.js';
import { keepLogs } from './background/logs/keep-logs.js';
import { observeMigrations } from './background/migration-observer.js';
import { NodeAccess } from './background/nodes/node-access.js';
import { Notifications } from './background/alerts/notifications.js';
import { LoadCollector } from './background/nodes/load-collector.js';
import { Sampler } from './background/nodes/sampler.js';
import { TroubleWatch } from './background/nodes/trouble-watch.js';
import { UpdateWatch } from './background/nodes/update-watch.js';
import { BACKGROUND_CONNECTIONS, wire } from './wiring.js';

const repository = join(dirname(fileURLToPath(import.meta.url)), '..', '..', '..');
const logger = pino({ name: 'worker' }).child({ process: 'background' });
const configuration = readConfiguration(process.env, repository);
const stopping = stopOnSignals(configuration.shutdownGraceMs, logger);
const exitWith = ({ message }: Error): never => {
  logger.fatal(message);
  process.exit(1);
};
const masterKeys = await MasterKeys.load(configuration).catch(exitWith);
const { storage, secrets, otherKeys, ports, activities, workerHost, close } = wire(configuration, masterKeys, logger, BACKGROUND_CONNECTIONS);
const { store, pool } = storage;

const alerting = new Alerting(storage, ports.clock, logger, configuration.backsUpByDefault, secrets);
const auditing = new Auditing(storage, configuration, logger, masterKeys);
const { clusters, idle } = linkToWorker({ alerts: async () => alerting.check(), audit: async () => auditing.check() }, activities, logger);
const observing = { clusters, secrets, engines: ports.drivers.engines, providers: ports.drivers.providers, logger };
const load = new LoadCollector({ ...observing, history: new LoadHistory(pool) });
const sampler = new Sampler({ ...observing, samples: new NodeSamples(pool), onWaits: load.countWaits });
const access = new NodeAccess({ ...observing, store, pool, sampler });
const channels = new ProjectChannels(secrets, configuration.notifications.channelNetworks);

void keepHoldingMasterKeys(pool, masterKeys, { service: 'background process', others: otherKeys, logger, onMissing: exitWith });
await Promise.all([
  new Notifications(storage, notifiersFor(configuration.notifications), ports.clock, logger, channels).run(stopping),
  alerting.run(stopping),
  auditing.run(stopping),
  new TroubleWatch({ ...observing, reports: new CheckReports(pool), clock: ports.clock }).run(stopping),
  load.run(stopping),
  sampler.run(stopping),
  new UpdateWatch({ ...observing, reports: new UpdateReports(pool), clock: ports.clock }).run(stopping),
  access.run(() => masterKeys.inUse(), stopping),
  keepLogs({ ...observing, store, pool, access }, configuration, stopping),
  observeMigrations(ports, workerHost, logger, stopping),
  keepBackups({ ...ports, pool }, workerHost, logger, stopping),
]);
await idle();
await close();
// A check of backups may still be waiting for a repository.
process.exit(0);
