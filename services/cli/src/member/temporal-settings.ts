// The settings of Temporal's production server and web UI. They listen on loopback, and ask for a certificate because a database may share the server.
import { MEMBER, MEMBER_PORTS, STORE_TLS, STORE_USER, type MemberConfiguration } from '@holdfast/infra/member';

export const TEMPORAL_FILE = `${MEMBER.settings}/temporal.yaml`;
export const TEMPORAL_DYNAMIC_FILE = `${MEMBER.settings}/temporal-dynamic.yaml`;
export const UI_ENVIRONMENT = 'temporal-ui';
export const UI_FILE = `${MEMBER.settings}/${UI_ENVIRONMENT}.yaml`;

const SERVICES = ['frontend', 'history', 'matching', 'worker'];
export const TEMPORAL_ADDRESS = `127.0.0.1:${MEMBER_PORTS.temporal}`;
/** Each service has one for calls and one for membership. */
export const TEMPORAL_PORTS = Array.from({ length: 2 * SERVICES.length }, (_, index) => MEMBER_PORTS.temporal + index);
export const UI_PORT = 7417;
export const SERVER_NAME = 'localhost';
export const SQL_PLUGIN = 'postgres12';
/** By the name of their schema. */
export const DATABASES = { temporal: 'temporal', visibility: 'temporal_visibility' } as const;

/** False if the user brings a Temporal. */
export const runsTemporal = ({ environment }: MemberConfiguration): boolean => !environment['TEMPORAL_ADDRESS'];

const IDENTITY = { certFile: MEMBER.certificate, keyFile: MEMBER.key };

export const temporalSettings = ({ storePassword }: MemberConfiguration): object => {
  const login = { pluginName: SQL_PLUGIN, connectAddr: `127.0.0.1:${MEMBER_PORTS.store}`, connectProtocol: 'tcp', user: STORE_USER, password: storePassword };
  const database = (databaseName: string, maxConns: number): object => ({
    sql: { ...login, connectAttributes: STORE_TLS, databaseName, maxConns, maxIdleConns: maxConns, maxConnLifetime: '10m' },
  });
  const client = { serverName: SERVER_NAME, rootCaFiles: [MEMBER.authority] };
  const tls = { server: { ...IDENTITY, requireClientAuth: true, clientCaFiles: [MEMBER.authority] }, client };
  const rpcOf = (index: number): object => ({
    grpcPort: TEMPORAL_PORTS[index],
    membershipPort: TEMPORAL_PORTS[SERVICES.length + index],
    bindOnIP: '127.0.0.1',
  });
  return {
    log: { stdout: true, level: 'warn' },
    persistence: {
      defaultStore: 'main',
      visibilityStore: 'visibility',
      // It can never be changed.
      numHistoryShards: 4,
      datastores: { main: database(DATABASES.temporal, 3), visibility: database(DATABASES.visibility, 1) },
    },
    global: {
      membership: { maxJoinDuration: '30s', broadcastAddress: '127.0.0.1' },
      tls: { internode: tls, frontend: tls, systemWorker: { ...IDENTITY, client } },
    },
    services: Object.fromEntries(SERVICES.map((name, index) => [name, { rpc: rpcOf(index) }])),
    clusterMetadata: {
      failoverVersionIncrement: 10,
      masterClusterName: 'active',
      currentClusterName: 'active',
      clusterInformation: { active: { enabled: true, initialFailoverVersion: 1, rpcAddress: TEMPORAL_ADDRESS } },
    },
    dynamicConfigClient: { filepath: TEMPORAL_DYNAMIC_FILE, pollInterval: '60s' },
  };
};

export const TEMPORAL_DYNAMIC_SETTINGS = Object.fromEntries(
  Object.entries({
    'frontend.enableServerVersionCheck': false,
    'system.enableRingpopTLS': true,
    // A new search attribute would otherwise be refused for up to a minute.
    'system.forceSearchAttributesCacheRefreshOnRead': true,
    // See `temporalPart`.
    'history.transferProcessorMaxPollRPS': 1000,
    // The default is sized for a server of its own.
    'history.hostLevelCacheMaxSize': 1000,
    // With one server, more partitions only add a hop.
    'matching.numTaskqueueReadPartitions': 1,
    'matching.numTaskqueueWritePartitions': 1,
  }).map(([name, value]) => [name, [{ value }]]),
);

export const uiSettings = ({ environment }: MemberConfiguration): object => ({
  temporalGrpcAddress: TEMPORAL_ADDRESS,
  tls: { ...IDENTITY, caFile: MEMBER.authority, serverName: SERVER_NAME, enableHostVerification: true },
  host: '127.0.0.1',
  port: UI_PORT,
  uiServerTLS: { ...IDENTITY, mTLS: { caFile: MEMBER.authority } },
  allowedHosts: ['*'],
  enableUi: true,
  defaultNamespace: environment['TEMPORAL_NAMESPACE'] || 'default',
  disableWriteActions: true,
  disableNewsFetch: true,
  notifyOnNewVersion: false,
  hideLogs: true,
});
