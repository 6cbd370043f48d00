import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { setTimeout as delay } from 'node:timers/promises';
import { pino, type Logger } from 'pino';
import { CLOUD_PROVIDER_IDS } from '@holdfast/domain/grammar';
import { PACKAGE_RECIPES } from '@holdfast/engines/packages';
import { ApiTokens, DeviceLogins, Members, RecordedResponses, Sessions } from '@holdfast/infra/access';
import { openCloudAccounts } from '@holdfast/infra/cloud-accounts';
import { readConfiguration, refuseWhileRecovering, type Configuration } from '@holdfast/infra/configuration';
import { EventStoreHostRegistry } from '@holdfast/infra/hosts';
import { openControlPlane, readMember } from '@holdfast/infra/member';
import { checkTables, DatabaseTooNew } from '@holdfast/infra/migrations';
import { exportMetrics, stopOnSignals } from '@holdfast/infra/monitoring';
import { untilMemberLeads } from '@holdfast/infra/member';
import { ProjectChannels } from '@holdfast/infra/notifiers';
import { SshHostAddresses, SshHosts, SshProvider } from '@holdfast/infra/providers/ssh';
import { readLastCheckpoint } from '@holdfast/infra/audit';
import { NodeLogSearch } from '@holdfast/infra/read-models';
import { RelayCaller } from '@holdfast/infra/relay';
import {
  AlertTables, AuditTrail, ClusterChanges, LoadHistory, NodeSamples, PostgresBackupReadings, PostgresMigrationReadings, PostgresReadModels,
} from '@holdfast/infra/read-models';
import { createBackupRepositories } from '@holdfast/infra/repositories';
import { holdMasterKeys, MasterKeyMissing, MasterKeys, PostgresSecrets } from '@holdfast/infra/secrets';
import { openStorage } from '@holdfast/infra/storage';
import {
  checkPayloadKeys, CodecEndpoint, connectTemporal, createDataConverter, EncryptionCodec, loadOrCreateSigningKeys, PayloadKeyMissing, PayloadKeys,
  type TemporalClient,
} from '@holdfast/infra/temporal';
import { CloudInventory, cloudSoftwareVersions } from '@holdfast/infra/providers/cloud';
import { DockerProvider } from '@holdfast/infra/providers/docker';
import { listSoftware } from '@holdfast/engines/programs';
import type { ApiDependencies } from './api-dependencies.js';
import { createApi } from './create-api.js';
import { Scheduler } from './schedule/scheduler.js';
import { Metrics } from './system/system.module.js';
import { startWith, TemporalClientGateway } from './temporal/temporal-gateway.js';

/** A request uses a connection for about a millisecond; more connections would wait for each other inside the server. */
const DATABASE_CONNECTIONS = 12;
/** After this time a hanging server counts as unavailable, and the API answers 503. */
const DATABASE_TIMEOUT_MS = 2_000;
const RETRY_MS = 1_000;

await untilMemberLeads(process.env);
const repository = join(dirname(fileURLToPath(import.meta.url)), '..', '..', '..');
const logger = pino({ name: 'api', redact: ['req.headers.authorization', 'headers.authorization'] });
const configuration = readConfiguration(process.env, repository);
refuseWhileRecovering(configuration.home);
const exitWith = ({ message }: Error): never => {
  logger.fatal(message);
  process.exit(1);
};
const masterKeys = await MasterKeys.load(configuration).catch(exitWith);
const stopping = stopOnSignals(configuration.shutdownGraceMs, logger);

// A repeated request is answered from what its first attempt wrote. On a user's own server, reads must work while its standby is away.
const readsReplicated = readMember(process.env) !== undefined;
const storage = openStorage(configuration, { maxConnections: DATABASE_CONNECTIONS, queryTimeoutMs: DATABASE_TIMEOUT_MS, readsReplicated });
const { store, pool } = storage;
void storage.whenWrong().then(exitWith);
const [payloadKeys, signer] = [new PayloadKeys(configuration.keys.codec), loadOrCreateSigningKeys(configuration.keys)];
const temporal = connectTemporal({ ...configuration.temporal, dataConverter: createDataConverter(payloadKeys, configuration.temporal.encrypt) });
const secrets = new PostgresSecrets(pool, masterKeys);
const dockerMachines = new DockerProvider({ recipes: PACKAGE_RECIPES, makerSources: configuration.makerSources, installation: configuration.installation });
const packages = { recipes: PACKAGE_RECIPES, makerSources: configuration.makerSources };
const registry = new EventStoreHostRegistry(store, secrets, { actor: 'system:api', correlationId: 'ssh' });
const sshHosts = new SshProvider({ ...packages, registry });
const clouds = openCloudAccounts(storage, secrets, configuration);
const cloudVersions = async (software: string): Promise<string[]> => cloudSoftwareVersions(software, packages, configuration.clouds.debianRelease);
const dependencies = dependenciesOf(configuration, temporal);
const app = await createApi(dependencies);

// The API listens at once; /readyz reports what it waits for.
const tables = makeTables(logger, stopping);
// Not awaited at shutdown: a start is one append, which the next process repeats if it is missing.
void tables.then(() => app.get(Scheduler).run(stopping));
void exportMetrics(configuration.otlp, { service: 'api', metrics: () => app.get(Metrics).text(), logger }, stopping);
await app.listen({ host: configuration.api.host, port: configuration.api.port });
void dependencies.temporal.check().catch((error: unknown) => logger.warn((error as Error).message));
if (!stopping.aborted) await new Promise((resolve) => stopping.addEventListener('abort', resolve, { once: true }));
logger.info('The API is stopping.');
await app.close();
await dependencies.nodes.workers.close();
await tables;
await storage.close();
// Temporal's client cannot abort a pending connection attempt.
process.exit(0);

function dependenciesOf({ tools, home, backupsDirectory, temporal: { ui } }: Configuration, client: TemporalClient): ApiDependencies {
  const codec = new CodecEndpoint(new EncryptionCodec(payloadKeys));
  return {
    store,
    secrets,
    logger,
    checkDatabase: () => checkTables(pool),
    audit: { trail: new AuditTrail(pool), lastCheckpoint: () => readLastCheckpoint(pool) },
    readModels: new PostgresReadModels(pool),
    alerts: { tables: new AlertTables(pool), channels: new ProjectChannels(secrets, configuration.notifications.channelNetworks) },
    migrations: new PostgresMigrationReadings(pool),
    backups: { repositories: createBackupRepositories({ toolsDirectory: tools, workDirectory: join(home, 'repositories'), home, defaultFolder: backupsDirectory }), readings: new PostgresBackupReadings(pool), defaultFolder: backupsDirectory },
    backsUpByDefault: configuration.backsUpByDefault,
    tokens: new ApiTokens(storage),
    members: new Members(storage),
    sessions: new Sessions(storage),
    deviceLogins: new DeviceLogins(storage),
    responses: new RecordedResponses(storage),
    publicUrl: configuration.publicUrl,
    oidc: configuration.oidc,
    addressNetworks: configuration.addressNetworks,
    dnsSuffixes: configuration.dns?.suffixes,
    load: { history: new LoadHistory(pool), changes: new ClusterChanges(pool) },
    hostAddresses: new SshHostAddresses(registry),
    controlPlane: openControlPlane(process.env, store, registry),
    clouds,
    cloudAccounts: { ...clouds, inventory: new CloudInventory(store, secrets) },
    versionSources: {
      ...Object.fromEntries(CLOUD_PROVIDER_IDS.map((provider) => [provider, cloudVersions])),
      local: async (software) => (await listSoftware(software, tools)).map(({ version }) => version),
      ssh: (software) => sshHosts.softwareVersions(software),
      docker: (software) => dockerMachines.softwareVersions(software),
    },
    nodes: {
      samples: new NodeSamples(pool),
      logs: new NodeLogSearch(pool),
      workers: new RelayCaller(pool, () => masterKeys.inUse()),
      terminals: configuration.terminals,
    },
    allowedProviders: configuration.providers,
    trustedProxies: configuration.trustedProxies,
    supplies: { ssh: (ports, scope) => sshHosts.supply(ports, scope) },
    hosts: { secrets, check: (host, meta, agreedKey) => new SshHosts(new EventStoreHostRegistry(store, secrets, meta)).check(host, undefined, agreedKey) },
    startWorkflow: startWith(client),
    temporalWorkflowsUrl: ui && `${ui}/namespaces/${configuration.temporal.namespace}/workflows`,
    temporal: new TemporalClientGateway(client, signer, codec),
    codecOrigins: ui === undefined ? [] : [new URL(ui).origin, new URL(ui.replace('127.0.0.1', 'localhost')).origin],
  };
}

/** Creates the tables that this process uses; retries until the database is available. */
async function makeTables(log: Logger, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    try {
      await storage.migrate();
      await checkPayloadKeys(pool, configuration.keys.codec);
      await holdMasterKeys(pool, masterKeys, { service: 'api', others: [payloadKeys, signer], logger: log, onMissing: exitWith });
      return;
    } catch (error) {
      if (error instanceof PayloadKeyMissing || error instanceof MasterKeyMissing || error instanceof DatabaseTooNew) {
        // Only another key file or another program can help.
        log.fatal(error.message);
        process.exit(1);
      }
      log.warn({ err: error }, 'The tables cannot be created yet; retrying.');
      await delay(RETRY_MS, undefined, { signal }).catch(() => undefined); // Only the signal ends it early.
    }
  }
}
