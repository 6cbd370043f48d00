// The files that a server reads when it starts.
import { peerAddressOf, type EngineNode, type PasswordLogin, type PeerAddress, type PeerNode, type Peers, type ServerParameters } from '@holdfast/domain';
import { CERTIFICATE_FILES } from '../kit/connection-checks.js';
import { hostAndPort } from '../kit/spec/values.js';
import { controllerOf, copiesFor, everyMember, LAYOUT, pathOn, without } from './layout.js';
import { plainLoginsOf } from './plain-logins.js';
import { jaasOf } from './spec/client.js';
import { isDynamic } from './spec/parameters.js';
import { listenersAt } from './spec/ports.js';
import { serverSettingsFor } from './spec/tuning.js';

export type Settings = Readonly<Record<string, string>>;

/** No request returns a server's release, so it is kept in a setting that has no effect without Kerberos. */
export const RELEASE = 'sasl.kerberos.service.name';
export const CORDON = 'cordoned.log.dirs';
export const DEFAULT_COPIES = 'default.replication.factor';
export const MIN_IN_SYNC = 'min.insync.replicas';
export const REAUTHENTICATE_MINUTES = 15;
export const PRIVATE = { mode: 0o600 };
const USERS_PART = '# Parameters that users have set. They replace the values above.\n';

/** Nodes that share a computer pause for seconds, and have few clients. */
const ON_SHARED_COMPUTER: Settings = {
  'offsets.topic.num.partitions': '4',
  'transaction.state.log.num.partitions': '2',
  'share.coordinator.state.topic.num.partitions': '2',
  'controller.quorum.fetch.timeout.ms': '5000',
  'controller.quorum.request.timeout.ms': '5000',
  'controller.quorum.election.timeout.ms': '2000',
};

export const quorumAddressOf = (node: PeerAddress): string => hostAndPort(peerAddressOf(node.machine), controllerOf(node).port);

export const membershipSettings = (node: PeerNode, peers: Peers): Settings => {
  const others = everyMember(without(peers, node));
  return {
    'controller.quorum.bootstrap.servers': (others.length > 0 ? others : [node]).map(quorumAddressOf).join(','),
    [DEFAULT_COPIES]: String(copiesFor(others.length + 1)),
  };
};

export const networkSettings = ({ machine: { addresses }, port }: EngineNode): Settings => {
  const each = (render: (name: string, port: number) => string): string =>
    Object.entries(listenersAt(port))
      .map((entry) => render(...entry))
      .join(',');
  return {
    listeners: each((name, at) => `${name}://${hostAndPort(addresses.bind, at)}`),
    'advertised.listeners': each((name, at) => `${name}://${hostAndPort(name === 'CLIENTS' ? addresses.clients : addresses.peers, at)}`),
    'listener.security.protocol.map': each((name) => `${name}:SASL_SSL`),
    'controller.listener.names': 'CONTROLLER',
    'inter.broker.listener.name': 'PEERS',
  };
};

const trustSettings = (node: EngineNode): Settings => ({ 'ssl.truststore.type': 'PEM', 'ssl.truststore.location': pathOn(node, CERTIFICATE_FILES.authority) });

const accepting = (...logins: PasswordLogin[]): Settings => Object.fromEntries(logins.map(({ user, password }) => [`user_${user}`, password]));

/** Holdfast and the nodes log in with PLAIN, because SCRAM's hashes are in the metadata, which needs a quorum first. */
export const securitySettings = (node: PeerNode, { credentials }: Peers, round?: number): Settings => {
  const { holdfast, own, ofNodes } = plainLoginsOf(credentials, round);
  const internal = jaasOf('plain.Plain', { username: own.user, password: own.password, ...accepting(...ofNodes, holdfast) });
  return {
    ...trustSettings(node),
    'ssl.keystore.type': 'PEM',
    'ssl.keystore.location': pathOn(node, CERTIFICATE_FILES.identity),
    'ssl.allow.dn.changes': 'true',
    'ssl.allow.san.changes': 'true',
    'sasl.enabled.mechanisms': 'PLAIN',
    'sasl.mechanism.controller.protocol': 'PLAIN',
    'sasl.mechanism.inter.broker.protocol': 'PLAIN',
    'listener.name.controller.plain.sasl.jaas.config': internal,
    'listener.name.peers.plain.sasl.jaas.config': internal,
    'listener.name.clients.sasl.enabled.mechanisms': 'SCRAM-SHA-512,PLAIN',
    'listener.name.clients.plain.sasl.jaas.config': jaasOf('plain.Plain', accepting(holdfast)),
    'listener.name.clients.scram-sha-512.sasl.jaas.config': jaasOf('scram.Scram', {}),
    'listener.name.clients.scram-sha-512.connections.max.reauth.ms': String(REAUTHENTICATE_MINUTES * 60_000),
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': [holdfast, ...ofNodes].map(({ user }) => `User:${user}`).join(';'),
  };
};

/** @param round of a rotation of Holdfast's passwords */
export const serverSettings = (node: PeerNode, peers: Peers, data: string, round?: number): Settings => {
  const copies = String(copiesFor(everyMember(peers).length));
  return {
    'process.roles': 'broker,controller',
    'node.id': String(node.number),
    ...(node.zone !== undefined && { 'broker.rack': node.zone }),
    'log.dirs': pathOn(node, data),
    // See cordon.ts.
    [CORDON]: '*',
    // Kafka caps it at the number of a partition's replicas.
    [MIN_IN_SYNC]: '2',
    'offsets.topic.replication.factor': copies,
    'transaction.state.log.replication.factor': copies,
    'share.coordinator.state.topic.replication.factor': copies,
    'auto.create.topics.enable': 'false',
    'initial.broker.registration.timeout.ms': '900000',
    ...membershipSettings(node, peers),
    ...networkSettings(node),
    ...securitySettings(node, peers, round),
    ...serverSettingsFor(node),
    ...(node.machine.firewall === undefined && ON_SHARED_COMPUTER),
  };
};

export const clientSettings = (node: PeerNode, superuser: PasswordLogin): Settings => ({
  ...trustSettings(node),
  'security.protocol': 'SASL_SSL',
  'sasl.mechanism': 'PLAIN',
  'sasl.jaas.config': jaasOf('plain.Plain', { username: superuser.user, password: superuser.password }),
});

/** Starts and stops, elections, log recovery, refused logins and denied requests. */
const INFORMATIVE = [
  'kafka.server.KafkaRaftServer',
  'org.apache.kafka.raft.QuorumState',
  'org.apache.kafka.storage.internals.log.LogLoader',
  'org.apache.kafka.common.network.Selector',
  'kafka.authorizer.logger',
];

/** Only to the service's output, which the machine rotates. */
export const LOGGING: Settings = {
  'appender.out.type': 'Console',
  'appender.out.name': 'out',
  'appender.out.layout.type': 'PatternLayout',
  'appender.out.layout.pattern': '%d{ISO8601}{UTC}Z %p %m (%c{1})%n',
  shutdownHook: 'disable',
  rootLogger: 'WARN, out',
  ...Object.fromEntries(
    INFORMATIVE.flatMap((name, at): [string, string][] => [
      [`logger.l${at}.name`, name],
      [`logger.l${at}.level`, 'INFO'],
    ]),
  ),
};

/** Java reads properties as Latin-1. */
export const renderProperties = (settings: Settings): string =>
  Object.entries(settings)
    .map(([name, value]) => `${name}=${value.replaceAll(/[^ -~]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)}\n`)
    .join('');

const parseProperties = (text: string): Settings =>
  Object.fromEntries([...text.matchAll(/^([^=\n]+)=(.*)$/gm)].map(([, name = '', value = '']) => [name, value]));

export const renderServerFile = (own: Settings, parameters: ServerParameters): string => {
  const set = Object.entries(parameters).filter((entry): entry is [string, string] => entry[1] !== null && !isDynamic(entry[0]));
  return `${renderProperties(own)}${USERS_PART}${renderProperties(Object.fromEntries(set))}`;
};

/** Returns the settings that the next start will have. */
export const updateServerFile = async ({ machine }: EngineNode, own: Settings, parameters: ServerParameters = {}): Promise<Settings> => {
  const before = await machine.readFile(LAYOUT.settings);
  const [hadOwn, hadParameters] = before.split(USERS_PART).map(parseProperties);
  const after = renderServerFile({ ...hadOwn, ...own }, { ...hadParameters, ...parameters });
  if (after !== before) await machine.writeFile(LAYOUT.settings, after, PRIVATE);
  return parseProperties(after);
};
