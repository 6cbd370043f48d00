// The text of a server's files.
import { peerAddressOf, type EngineNode, type PeerAddress, type Peers } from '@holdfast/domain';
import { hostAndPort } from '../kit/spec/values.js';
import { isOnLoopback } from '../kit/connection-checks.js';
import { ROLES } from './security-files.js';
import { LAYOUT } from './layout.js';
import { TRANSPORT_PORT } from './spec.js';

export type Settings = Readonly<Record<string, string | number | boolean | readonly string[]>>;

export const renderSettings = (settings: Settings): string =>
  Object.entries(settings)
    .map(([name, value]) => `${name}: ${JSON.stringify(value)}\n`)
    .join('');

const tlsSettings = (root: string, layer: 'http' | 'transport', trusted: string): Settings => ({
  [`plugins.security.ssl.${layer}.enabled`]: true,
  [`plugins.security.ssl.${layer}.pemcert_filepath`]: `${root}/${LAYOUT.identity}`,
  [`plugins.security.ssl.${layer}.pemkey_filepath`]: `${root}/${LAYOUT.identity}`,
  [`plugins.security.ssl.${layer}.pemtrustedcas_filepath`]: `${root}/${trusted}`,
  // A renewed certificate may have other names.
  [`plugins.security.ssl.${layer}.enforce_cert_reload_dn_verification`]: false,
});

/** Of a member and of a sandbox. */
export const commonSettings = (root: string, adminName: string | string[]): Settings => ({
  'path.data': `${root}/${LAYOUT.data}`,
  'path.logs': `${root}/${LAYOUT.logs}`,
  'path.repo': [`${root}/${LAYOUT.snapshots}`],
  ...tlsSettings(root, 'http', LAYOUT.adminAuthority),
  ...tlsSettings(root, 'transport', LAYOUT.authority),
  'plugins.security.ssl.transport.resolve_hostname': false,
  'plugins.security.ssl.certificates_hot_reload.enabled': true,
  // The cluster's own authority signs only its nodes.
  'plugins.security.nodes_dn': ['CN=*'],
  'plugins.security.authcz.admin_dn': [adminName].flat(),
  'plugins.security.restapi.roles_enabled': [ROLES.superuser, ROLES.administrator],
  'plugins.security.disable_envvar_replacement': true,
  // A password that is replaced while a node checks it stays in this cache, by default for an hour.
  'plugins.security.cache.ttl_minutes': 1,
});

const SHARED_COMPUTER: Settings = {
  // By default no shard is placed on a disk that is 85 % full, as that of a workstation often is.
  'cluster.routing.allocation.disk.watermark.low': '1gb',
  'cluster.routing.allocation.disk.watermark.high': '750mb',
  'cluster.routing.allocation.disk.watermark.flood_stage': '500mb',
  // The serial collector lets garbage fill the heap, which would count as use.
  'indices.breaker.total.use_real_memory': false,
  // Each of the usual 13 connections to a peer costs a TLS handshake.
  'transport.connections_per_node.bulk': 1,
  'transport.connections_per_node.recovery': 1,
  'transport.connections_per_node.reg': 1,
};

/** @param isFounding only until the cluster has formed: a node that kept these settings and lost its data could found a second cluster */
export const memberSettings = (
  node: EngineNode & Pick<PeerAddress, 'zone'>,
  peers: Pick<Peers, 'identity' | 'members'>,
  adminName: string | string[],
  isFounding: boolean,
): Settings => ({
  ...commonSettings(node.machine.dataDirectory, adminName),
  'cluster.name': `holdfast-${peers.identity}`,
  'node.name': node.name,
  ...(node.zone !== undefined && { 'node.attr.zone': node.zone }),
  'network.bind_host': node.machine.addresses.bind,
  'network.publish_host': node.machine.addresses.peers,
  'http.publish_host': node.machine.addresses.clients,
  'http.port': node.port,
  'transport.port': TRANSPORT_PORT,
  // The server reads this file again when it looks for peers.
  'discovery.seed_providers': 'file',
  // With the defaults of 3 s and 1 s, busy machines never finish a TLS handshake.
  'discovery.probe.connect_timeout': '30s',
  'discovery.probe.handshake_timeout': '30s',
  // Former members stay excluded.
  'cluster.max_voting_config_exclusions': 10_000,
  ...(isOnLoopback(node) && SHARED_COMPUTER),
  ...(isFounding && {
    'cluster.initial_cluster_manager_nodes': peers.members.map(({ name }) => name),
    'plugins.security.allow_default_init_securityindex': true,
  }),
});

export const renderSeeds = ({ members, unreachable }: Peers): string =>
  [...members, ...unreachable]
    .map(({ machine }) => peerAddressOf(machine))
    .flatMap((host) => (host === '' ? [] : [`${hostAndPort(host, TRANSPORT_PORT)}\n`]))
    .join('');

/** Everything goes to the service's output, which the machine rotates. */
export const LOGGING = `status = error
appender.console.type = Console
appender.console.name = console
appender.console.layout.type = PatternLayout
appender.console.layout.pattern = [%d{ISO8601}][%-5p][%c{1.}]%marker %m%n
rootLogger.level = info
rootLogger.appenderRef.console.ref = console
`;

/** In the form of Java's argument files. */
export const renderArguments = (words: readonly string[]): string => words.map((word) => `${JSON.stringify(word)}\n`).join('');

export const heapArguments = (mib: number): string[] => [`-Xms${mib}m`, `-Xmx${mib}m`, `-XX:MaxDirectMemorySize=${mib / 2}m`];

/** The server refuses to start with the serial collector unless it listens only on loopback. */
export const withAllowedCollector = (flags: readonly string[], isLoopback: boolean): string[] =>
  flags.flatMap((flag) =>
    flag === '-XX:+UseG1GC' || (flag === '-XX:+UseSerialGC' && !isLoopback)
      ? ['-XX:+UseG1GC', '-XX:G1ReservePercent=25', '-XX:InitiatingHeapOccupancyPercent=30']
      : [flag],
  );

/** In place of `bin/opensearch`, which starts Java four more times to work these out, and writes into the installation. */
export const serverArguments = (home: string, root: string): string[] => [
  '-Xss1m',
  `-XX:ErrorFile=${root}/${LAYOUT.logs}/crash.log`,
  `-Djava.io.tmpdir=${root}/${LAYOUT.temporary}`,
  `-Djna.tmpdir=${root}/${LAYOUT.temporary}`,
  '-Djna.nosys=true',
  '-Djava.security.manager=allow',
  '-Djava.locale.providers=SPI,COMPAT',
  '-Djava.util.concurrent.ForkJoinPool.common.threadFactory=org.opensearch.secure_sm.SecuredForkJoinWorkerThreadFactory',
  '-Dio.netty.noUnsafe=true',
  '-Dio.netty.noKeySetOptimization=true',
  '-Dio.netty.recycler.maxCapacityPerThread=0',
  '-Dio.netty.allocator.numDirectArenas=0',
  '-Dlog4j.shutdownHookEnabled=false',
  '-Dlog4j2.disable.jmx=true',
  '-Dopensearch.networkaddress.cache.ttl=60',
  `-Dopensearch.path.home=${home}`,
  `-Dopensearch.path.conf=${root}/${LAYOUT.config}`,
  '-Dopensearch.distribution.type=zip',
  '-Dopensearch.bundled_jdk=false',
  '-cp',
  `${home}/lib/*`,
  'org.opensearch.bootstrap.OpenSearch',
];
