// Every port on which a cluster's machines listen. `doctor --security` and the journeys fail for one that is missing here.
import { backupInspectionPort, NO_LOGIN, NODE_PORT_OFFSET, POOL_PORT, type EngineSpec, type KnownPort } from '@holdfast/domain';
import { STORAGE_PORT } from './cassandra/spec.js';
import { PORTS as CLICKHOUSE } from './clickhouse/spec/ports.js';
import { CLIENT_PORT, listenersAt, SANDBOX_PORT } from './kafka/spec/ports.js';
import { TRANSPORT_PORT } from './opensearch/spec.js';

const LISTED = 'the allowlist';
const PASSWORD = 'TLS and a password';
const CERTIFICATE = "a certificate of the cluster's CA";

const port = (ports: KnownPort['ports'], purpose: string, login: string): KnownPort => ({
  ports,
  purpose,
  from: ports === 'free' ? 'loopback' : LISTED,
  login,
});

const ofMembers = (known: KnownPort): KnownPort => ({ ...known, from: "the cluster's machines, if it has an allowlist" });
const range = (first: number, length: number): number[] => Array.from({ length }, (_, at) => first + at);

const MEMBER_LOGIN = 'TLS and a password; members also show their certificates';
const ofGroup = (ports: readonly number[], isOnLoopback: boolean): KnownPort[] => [
  ofMembers(port(ports, 'Group Replication', `${MEMBER_LOGIN}. In an older group only TLS, and its random name`)),
  ...(isOnLoopback
    ? [{ ...port(range(10_000, 20_000), 'Group Replication on `local`, one for each node', MEMBER_LOGIN), from: 'loopback, once members log in' }]
    : []),
];
const RELAYS: KnownPort = {
  ...port(range(20_000, 12_000), 'two relays during a migration or a live upgrade', 'a password; TLS if the source has it'),
  from: 'the source, and the allowlist',
  filtersItself: true,
};
const ofRedis = (ports: readonly number[]): KnownPort[] => [port(ports, 'the bus between shards', CERTIFICATE), RELAYS];

/** By engine: the ports besides those that its traits name for clients. */
const BETWEEN_NODES: Readonly<Record<string, (peerPorts: readonly number[], isOnLoopback: boolean) => readonly KnownPort[]>> = {
  mysql: ofGroup,
  mariadb: (ports) => [ofMembers(port(ports, "Galera's replication, increments and full copies", CERTIFICATE))],
  valkey: ofRedis,
  redis: ofRedis,
  keydb: ofRedis,
  opensearch: () => [port([TRANSPORT_PORT], 'transport between nodes', CERTIFICATE), port('free', "a backup's verification", PASSWORD)],
  cassandra: () => [port([STORAGE_PORT], 'storage between nodes', CERTIFICATE), port('free', "JMX; a backup's verification", 'a password')],
  kafka: () => [
    port([listenersAt(CLIENT_PORT).CONTROLLER, listenersAt(CLIENT_PORT).PEERS], 'controllers; replication', PASSWORD),
    port(Object.values(listenersAt(SANDBOX_PORT)), "a backup's verification", PASSWORD),
  ],
  clickhouse: () => [
    port([CLICKHOUSE.native], 'the native protocol', PASSWORD),
    port([CLICKHOUSE.parts], 'copies of parts', PASSWORD),
    ofMembers(port([CLICKHOUSE.keeper, CLICKHOUSE.raft], "Keeper's clients and peers", NO_LOGIN)),
  ],
  influxdb: () => [port('free', "a backup's verification or restore, in version 2; in version 1 a backup port that takes no connection", 'a token')],
};

/** The ports of an engine's nodes and endpoints, in any mode. */
export const knownPortsOf = (spec: EngineSpec, isOnLoopback: boolean): KnownPort[] => {
  const { serverPort, adminPort, inspectionPort, endpointPorts, peerPorts = {}, peers } = spec.traits;
  const addresses = [endpointPorts.readWrite, endpointPorts.readOnly];
  const ofEndpoint = [...addresses.filter((each) => each !== serverPort), ...addresses.map((each) => each + NODE_PORT_OFFSET)];
  return [
    port([serverPort], peers === undefined ? 'the server; the read-write address' : 'the server', PASSWORD),
    ...(peers === undefined ? [port(ofEndpoint, 'the read-only address; both addresses on a node without `--address`', 'as at the server')] : []),
    ...(spec.capabilities.pool === 'works' ? [port([POOL_PORT], 'the pooled address', PASSWORD)] : []),
    ...(adminPort === undefined ? [] : [port([adminPort], 'the server, when clients have taken all connections', PASSWORD)]),
    ...(inspectionPort === undefined ? [] : [port([inspectionPort, backupInspectionPort(spec)], 'inspecting a node or a backup', PASSWORD)]),
    ...(BETWEEN_NODES[spec.id]?.([...new Set(Object.values(peerPorts).flat())], isOnLoopback) ?? []),
  ].filter(({ ports }) => ports.length > 0);
};
