import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { createActivities, DnsNames, guardDeletedClusters, type ActivityPorts, type AllActivities, type Drivers } from '@holdfast/activities';
import { PROVIDERS, type CloudCatalogue, type EventStore, type Provider, type ReaderGate } from '@holdfast/domain';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { PACKAGE_RECIPES } from '@holdfast/engines/packages';
import { AcmeClient } from '@holdfast/infra/acme';
import { X509Issuer } from '@holdfast/infra/certificates';
import { openCloudAccounts } from '@holdfast/infra/cloud-accounts';
import type { Configuration } from '@holdfast/infra/configuration';
import { ProgramDnsHook } from '@holdfast/infra/dns';
import { HaproxyEndpoint } from '@holdfast/infra/endpoints/haproxy';
import { PgbouncerPool } from '@holdfast/infra/endpoints/pgbouncer';
import { EventStoreHostRegistry } from '@holdfast/infra/hosts';
import { openControlPlane } from '@holdfast/infra/member';
import { sourceRule } from '@holdfast/infra/networks';
import { inEpoch } from '@holdfast/infra/providers';
import { CloudProvider, REAL_TIME } from '@holdfast/infra/providers/cloud';
import { DockerProvider } from '@holdfast/infra/providers/docker';
import { LocalProvider } from '@holdfast/infra/providers/local';
import { SshProvider } from '@holdfast/infra/providers/ssh';
import { NodeReadings, PostgresBackupReadings, PostgresMigrationReadings, UpdateReports } from '@holdfast/infra/read-models';
import { createBackupRepositories } from '@holdfast/infra/repositories';
import { loadOrCreateKeyFile, MasterKeys, PostgresSecrets, type OtherKeys } from '@holdfast/infra/secrets';
import { openStorage, type Storage, type StorageOptions } from '@holdfast/infra/storage';
import { AnswerVerifier, connectTemporal, createDataConverter, PayloadKeys, type TemporalClient } from '@holdfast/infra/temporal';
import { LOCAL_SOFTWARE } from '@holdfast/engines/programs';
import { unprivilegedUser } from '@holdfast/infra/toolchain';
import type { DataConverter } from '@temporalio/common';
import type { Logger } from 'pino';

/** Connections of the watcher and operations to the database. Up to three are held for locks and subscriptions; activities hold one for milliseconds. */
export const DATABASE_CONNECTIONS = 13;
/** Those of the background process. Up to six are held for locks and subscriptions. */
export const BACKGROUND_CONNECTIONS = { maxConnections: 11, ownConnections: 2 };

/** Metadata for host facts. The facts themselves name the machine. */
const SSH_PROVIDER = { actor: 'system:provider', correlationId: 'ssh' };

/** What a worker process is made of. */
export interface Wiring {
  readonly storage: Storage;
  readonly store: EventStore;
  readonly secrets: PostgresSecrets;
  readonly client: TemporalClient;
  readonly dataConverter: DataConverter;
  /** They follow rotations once they are passed to `holdMasterKeys`. */
  readonly otherKeys: readonly OtherKeys[];
  /** What the activities act through. */
  readonly ports: ActivityPorts;
  readonly activities: AllActivities;
  readonly providers: readonly Provider[];
  readonly catalogue: CloudCatalogue;
  readonly readerGate: ReaderGate;
  readonly dnsNames: DnsNames;
  /** This computer. See `Provider.workerHost`. */
  readonly workerHost: string;
  /** Closes all connections. Idle ones over SSH would keep the process alive for minutes. */
  readonly close: () => Promise<unknown>;
}

/** Connects activities to adapters; a new provider is one line here. Opens no connection yet. */
export const wire = (
  configuration: Configuration,
  masterKeys = MasterKeys.of(loadOrCreateKeyFile(configuration.keys.secrets)),
  logger?: Pick<Logger, 'warn'>,
  connections?: StorageOptions,
): Wiring => {
  const { keys, temporal } = configuration;
  const storage = openStorage(configuration, { maxConnections: DATABASE_CONNECTIONS, ...connections, readsReplicated: true });
  const { store, pool } = storage;
  const secrets = new PostgresSecrets(pool, masterKeys);
  const [payloadKeys, signatures] = [new PayloadKeys(keys.codec), new AnswerVerifier(keys.answerVerifying)];
  const dataConverter = createDataConverter(payloadKeys, temporal.encrypt);
  const workerHost = workerHostOf(configuration);
  const packages = { recipes: PACKAGE_RECIPES, makerSources: configuration.makerSources };
  const registry = new EventStoreHostRegistry(store, secrets, SSH_PROVIDER);
  const ssh = new SshProvider({ ...packages, registry });
  const { accounts, catalogue } = openCloudAccounts(storage, secrets, configuration);
  const warn = (err: unknown, message: string): void => logger?.warn({ err }, message);
  const ofClouds = { ...packages, store, secrets, accounts, warn, time: REAL_TIME, debianRelease: configuration.clouds.debianRelease };
  const clouds = PROVIDERS.filter(({ isCloud }) => isCloud).map(({ id }) => new CloudProvider({ ...ofClouds, provider: id }));
  const hook = new ProgramDnsHook({ program: configuration.dns?.hook, logger });
  const drivers = {
    engines: ENGINE_DRIVERS,
    providers: {
      local: inEpoch(localProvider(configuration, workerHost), store),
      ssh: inEpoch(ssh, store),
      docker: inEpoch(new DockerProvider({ ...packages, installation: configuration.installation, workerHost }), store),
      ...Object.fromEntries(clouds.map((cloud) => [cloud.name, inEpoch(cloud, store)])),
    },
    endpoint: new HaproxyEndpoint(),
    pool: new PgbouncerPool(),
    dnsNames: new DnsNames(store, hook),
    ...(configuration.acme && { acme: new AcmeClient({ settings: configuration.acme, secrets, hook }) }),
  } satisfies Drivers;
  const repositories = createBackupRepositories({ toolsDirectory: configuration.tools, workDirectory: join(configuration.home, 'repositories'), home: configuration.home, defaultFolder: configuration.backupsDirectory });
  const backups = { repositories, readings: new PostgresBackupReadings(pool), defaultFolder: configuration.backupsDirectory };
  const ports = {
    store, secrets: guardDeletedClusters(secrets, store), backups, migrations: new PostgresMigrationReadings(pool),
    whyNotSource: sourceRule(configuration.migrationNetworks, ownServices(configuration)), certificates: new X509Issuer(),
    clock: { now: () => new Date() }, signatures, drivers, watches: new NodeReadings(pool),
    updateReports: new UpdateReports(pool), controlPlane: openControlPlane(process.env, store, registry),
  };
  const client = connectTemporal({ ...temporal, dataConverter });
  return {
    storage,
    store,
    secrets,
    client,
    dataConverter,
    otherKeys: [payloadKeys, signatures],
    ports,
    activities: createActivities(ports),
    workerHost,
    providers: Object.values(drivers.providers),
    catalogue,
    readerGate: drivers.endpoint,
    dnsNames: drivers.dnsNames,
    close: () => Promise.all([ssh.close(), ...clouds.map((cloud) => cloud.close()), client.connection.close(), storage.close()]),
  };
};

const ownServices = ({ databaseUrl, eventStoreUrl, temporal, api, monitoring }: Configuration): string[] =>
  [databaseUrl, eventStoreUrl, temporal.address, temporal.ui, api.url, monitoring && `[${monitoring.host}]:${monitoring.port}`].flatMap((service) => service ?? []);

/** Identifies this computer by a random file in the Holdfast home directory. Never copy that file to another computer. */
const workerHostOf = ({ home }: Configuration): string => createHash('sha256').update(loadOrCreateKeyFile(join(home, 'worker-host'))).digest('hex').slice(0, 12);

const localProvider = ({ machinesDirectory, tools }: Configuration, workerHost: string): LocalProvider => {
  const runAs = unprivilegedUser();
  return new LocalProvider({
    rootDirectory: machinesDirectory,
    toolsDirectory: tools,
    software: LOCAL_SOFTWARE,
    recipes: PACKAGE_RECIPES,
    workerHost,
    ...(runAs === undefined ? {} : { runAs }),
  });
};
