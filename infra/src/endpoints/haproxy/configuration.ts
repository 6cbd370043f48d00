import { isIP } from 'node:net';
import type { Backend, MemberCheck, MysqlCheck, PostgresqlCheck, RedisCheck, Routing } from '@holdfast/domain';
import { askByScript, CANNOT_ASK, loginGlobals, provesPassword, tlsRelay } from './check-login.js';
import { AFFINITY_SCRIPT_FILE, chooseReader, REMEMBER_SERVER, TRACK_CLIENTS, USE_CHOSEN } from './reader-affinity.js';

export const CONFIG_FILE = 'haproxy.cfg';
export const WAIT_SCRIPT_FILE = 'wait-for-server.lua';
/** Relative, like all paths here: a socket's address holds at most 107 bytes, and HAProxy runs in the machine's data directory. */
export const SOCKET_FILE = 'admin.sock';
/** The client allowlist: one address or range per line. */
export const CLIENTS_FILE = 'clients.lst';
export const READ_WRITE = 'read_write';
export const READ_ONLY = 'read_only';
export const READ_STALE = 'read_stale';
export const PRIMARY_SLOT = 'primary';
export const replicaSlot = (index: number): string => `replica${index + 1}`;

/** Connections of both addresses together. Each takes two file descriptors, and memory only while it is used. */
export const CONNECTIONS_MAX = 10_000;
/** A running HAProxy reports it. Raise the number when a change of the rules should reach existing endpoints the next time they are opened. */
export const REVISION = 'holdfast-rules-2';
/** Address of free slots, which are disabled. */
export const NOWHERE = { host: '127.0.0.1', port: 1 };
const STATE_MARK = '# holdfast ';
/** Lets HAProxy start before a moving address has come to its machine. Without privileges it uses IP_FREEBIND. */
const FREE_BIND = ' transparent';
/**
 * Servers see only the proxy's address, so it logs each client with the port from which it connected to the server. The log is in memory, for
 * about the last 50,000 connections (`show events connections`): on the disk it would push the servers' messages out of the journal.
 */
const CONNECTION_LOG_BYTES = 8 * 1024 * 1024;

/** HAProxy's configuration file. The first line is the state as JSON, to be read again by `readState`. */
export const renderConfig = (address: string, state: RoutingState): string => `${STATE_MARK}${JSON.stringify(state)}
# Written by Holdfast at every change of routing, and followed at HAProxy's next start: the running one is told directly.
global
  description ${REVISION}
  maxconn ${CONNECTIONS_MAX}
  nbthread 1
  no strict-limits
  stats socket unix@${SOCKET_FILE} mode 600 level admin
  stats timeout 30s
${state.check?.protocol === 'redis' && state.check.encrypted === true ? "  # For checks alone, which tell nothing: clients' connections are passed through, and they check the server themselves.\n  ssl-server-verify none\n" : ''}  lua-load ${WAIT_SCRIPT_FILE}
  lua-load ${AFFINITY_SCRIPT_FILE}
${loginGlobals(state.check)}.if version_atleast(2.6)
  # Nothing uses the HTTP client, and loading the system's CAs for it would take most of a start.
  httpclient.ssl.verify none
.endif

ring connections
  format raw
  size ${CONNECTION_LOG_BYTES}

defaults
  mode tcp
  log ring@connections local0 info
  option logasap
  log-format "%T client=%ci:%cp port=%fp source=%bi:%bp server=%si:%sp"
  maxconn ${CONNECTIONS_MAX}
  timeout connect 2s
  # The longest that HAProxy allows: listeners, subscribers and long statements are silent for days.
  timeout client 24d
  timeout server 24d
  timeout client-fin 30s
  # Keeps idle connections open through NAT, and frees the locks of a client that has vanished after two minutes.
  option clitcpka
  clitcpka-idle 60s
  clitcpka-intvl 10s
  clitcpka-cnt 6
  option srvtcpka
  srvtcpka-idle 60s
  srvtcpka-intvl 10s
  srvtcpka-cnt 6
  # A server that refuses is tried again each second, on another replica where there is one.
  retries 10
  option redispatch 1

frontend ${READ_WRITE}
  bind ${hostAndPort({ host: address, port: state.ports.readWrite })}${FREE_BIND}
${refuseOthers(state)}  tcp-request inspect-delay ${WAIT_MS + 1000}ms
  tcp-request content lua.wait_for_server ${READ_WRITE} ${READ_WRITE}
  default_backend ${READ_WRITE}

frontend ${READ_ONLY}
  bind ${hostAndPort({ host: address, port: state.ports.readOnly })}${FREE_BIND}
${refuseOthers(state)}${TRACK_CLIENTS}  tcp-request inspect-delay ${WAIT_MS + 1000}ms
  tcp-request content lua.wait_for_server ${READ_ONLY} ${insteadOfReplicas(state)}
${chooseReader(state.check?.protocol === 'mysql')}  use_backend ${insteadOfReplicas(state)} if { nbsrv(${READ_ONLY}) eq 0 }
  default_backend ${READ_ONLY}

${state.allTakeWrites === true ? checkedWriters(state) : `${UNCHECKED_WRITER}\n${server(PRIMARY_SLOT, state.readWrite)}`}

${readers(state)}
${tlsRelay(state.check)}`;

/** Reports whether a file of `renderConfig` has this address. */
export const listensAt = (config: string, address: string): boolean =>
  config.includes(`  bind ${hostAndPort({ host: address, port: readState(config).ports.readWrite })}`);

const refuseOthers = ({ checksClients }: RoutingState): string => (checksClients === true ? `  tcp-request connection reject unless { src -f ${CLIENTS_FILE} }\n` : '');

/** Reports whether replicas are asked if they follow their primary: see `askedReplicas`. */
export const asksReplicas = ({ allTakeWrites, check }: Pick<RoutingState, 'allTakeWrites' | 'check'>): boolean => allTakeWrites !== true && check !== undefined;
const insteadOfReplicas = (state: RoutingState): string => (asksReplicas(state) ? READ_STALE : READ_WRITE);

const LISTENING = '  default-server check inter 1s fall 2 rise 2 on-marked-down shutdown-sessions';
const replicaServers = ({ replicas }: RoutingState, ...options: readonly string[]): string =>
  replicas.map((backend, index) => server(replicaSlot(index), backend, ...options)).join('\n');

const readers = (state: RoutingState): string => {
  const { allTakeWrites, check } = state;
  if (allTakeWrites !== true && check !== undefined) return askedReplicas(state, check);
  return `backend ${READ_ONLY}
${USE_CHOSEN}${REMEMBER_SERVER}${check ? askedMembers(check) : LISTENING}
${server(PRIMARY_SLOT, state.readWrite, 'backup')}
${replicaServers(state)}`;
};

/**
 * Readers go to replicas that follow their primary, else to the primary, else to any replica that answers: old data is better than none.
 * A replica stays in use if it loses its primary for a few seconds, as in a switchover. One that refuses connections is marked down immediately.
 */
const askedReplicas = (state: RoutingState, check: MemberCheck): string => `backend ${READ_ONLY}
${USE_CHOSEN}${REMEMBER_SERVER}${renderCheck(check)}  timeout check 1s
  default-server check inter 1s fall 8 rise 2 observe layer4 error-limit 1 on-error sudden-death on-marked-down shutdown-sessions
${server(PRIMARY_SLOT, state.readWrite, 'backup')}
${replicaServers(state)}

backend ${READ_STALE}
${USE_CHOSEN}${LISTENING}
${replicaServers(state)}`;

const UNCHECKED_WRITER = `# Not checked: whom it leads to is decided by operations, never by HAProxy.
backend ${READ_WRITE}
  # A client that is being connected to a dead primary only learns of its successor when the attempt ends.
  timeout connect 500ms
  retries 20`;
/** Marks a member down, closing its connections, after five seconds without a response. Matches Galera's evs.suspect_timeout. */
const LISTENING_WRITER = '  default-server check inter 1s fall 5 rise 2 on-marked-down shutdown-sessions';
/**
 * A member that refuses connections or is not a full member is marked down within two seconds, or immediately if it refused a client.
 * A hung member is marked down after five timeouts of 2 s, about when its group expels it.
 */
const ASKED =
  '  timeout check 2s\n  default-server check inter 1s fastinter 200ms fall 5 rise 2 observe layer4 error-limit 1 on-error sudden-death on-marked-down shutdown-sessions';

const askedMembers = (check: MemberCheck): string => `${renderCheck(check)}${ASKED}`;

/**
 * All writers use the same server: transactions on two servers can conflict, and KILL must reach the server of its session. So they stay with
 * one substitute while the preferred server is down, and their connections there are closed when it returns.
 */
const checkedWriters = (state: RoutingState): string => `# Checked: any other server may take its place, and gives it back.
backend ${READ_WRITE}
  use-server ${PRIMARY_SLOT} if { srv_is_up(${PRIMARY_SLOT}) }
  stick-table type integer size 1
  stick on int(1)
${state.check ? askedMembers(state.check) : LISTENING_WRITER}
${server(PRIMARY_SLOT, state.readWrite, 'on-marked-up shutdown-backup-sessions')}
${replicaServers(state, 'backup')}`;

const server = (slot: string, backend: Backend | undefined, ...options: readonly string[]): string =>
  ['  server', slot, hostAndPort(backend ?? NOWHERE), ...options, ...(backend ? [] : ['disabled'])].join(' ');

const hostAndPort = ({ host, port }: { host: string; port: number }): string => `${host.includes(':') ? `[${host}]` : host}:${port}`;

/** Reads the state from a file that `renderConfig` wrote. Throws for other files. */
export const readState = (config: string): RoutingState => {
  const [first = ''] = config.split('\n', 1);
  if (!first.startsWith(STATE_MARK)) throw new Error('The HAProxy configuration was not written by Holdfast.');
  const state = JSON.parse(first.slice(STATE_MARK.length)) as Omit<RoutingState, 'replicas'> & { replicas: (Backend | null)[] };
  return { ...state, readWrite: state.readWrite, replicas: Array.from({ length: REPLICA_SLOTS }, (_, slot) => state.replicas[slot] ?? undefined) };
};

export interface Ports {
  readonly readWrite: number;
  readonly readOnly: number;
}

/** The routing of one HAProxy. A replica keeps its slot while it is routed to, and so its connections. */
export interface RoutingState {
  readonly ports: Ports;
  readonly readWrite: Backend | undefined;
  /** By slot; undefined where the slot is free. */
  readonly replicas: readonly (Backend | undefined)[];
  readonly allTakeWrites?: true;
  readonly check?: MemberCheck;
  /** Absent for an endpoint opened before version 0.2, until HAProxy restarts. */
  readonly checksClients?: true;
}

/** Slots exist from the start, since only addresses can be changed while HAProxy runs. More replicas than this are refused. */
export const REPLICA_SLOTS = 32;

/** Thrown for a routing that HAProxy cannot have. */
export class InvalidRouting extends Error {
  override readonly name = 'InvalidRouting';
}

/** Gives each replica the slot it had, and a free one to those that are new. Throws InvalidRouting. */
export const planSlots = (ports: Ports, routing: Routing, before: RoutingState | undefined): RoutingState => {
  [routing.readWrite, ...routing.readOnly].forEach((backend) => backend && requireValid(backend));
  if (routing.readOnly.length > REPLICA_SLOTS) throw new InvalidRouting(`${routing.readOnly.length} replicas, but at most ${REPLICA_SLOTS} can be routed to.`);
  const slots: (Backend | undefined)[] = Array.from({ length: REPLICA_SLOTS }, (_, slot) => {
    const had = before?.replicas[slot];
    return had && routing.readOnly.find((backend) => sameServer(backend, had));
  });
  for (const backend of routing.readOnly) {
    if (!slots.some((taken) => taken && sameServer(taken, backend))) slots[slots.indexOf(undefined)] = backend;
  }
  return { ports, readWrite: routing.readWrite, replicas: slots, ...rulesOf(routing) };
};

/** The part of the state that only takes effect when HAProxy starts. */
export const rulesOf = ({ allTakeWrites, check }: Pick<RoutingState, 'allTakeWrites' | 'check'>): Pick<RoutingState, 'allTakeWrites' | 'check'> => ({
  ...(allTakeWrites === true ? { allTakeWrites } : {}),
  ...(check === undefined ? {} : { check }),
});

export const sameServer = (one: Pick<Backend, 'host' | 'port'>, other: Pick<Backend, 'host' | 'port'>): boolean => one.host === other.host && one.port === other.port;

/** Names and addresses become part of HAProxy's configuration file, so they must not hold anything else. */
const requireValid = ({ name, host, port }: Backend): void => {
  if (!/^[A-Za-z0-9-]{1,63}$/.test(name)) throw new InvalidRouting(`${JSON.stringify(name)} is not a valid node name.`);
  if (isIP(host) === 0) throw new InvalidRouting(`${JSON.stringify(host)} is not an IP address: a running HAProxy accepts only IP addresses.`);
  if (!Number.isInteger(port) || port < 1 || port > 65535) throw new InvalidRouting(`${port} is not a port.`);
};

/** How long a new connection waits for a server, as in wait-for-server.lua. */
export const WAIT_MS = 10_000;

/**
 * Health check rules of a backend (HAProxy 2.2 and later) whose servers have `check`. All messages are sent at once, including the quit message,
 * because servers count and log aborted connections. A server that rejects the account or has no free connections counts as healthy:
 * marking it down would move all its clients to the next server and exhaust that one too.
 */
export const renderCheck = (check: MemberCheck): string => {
  if (provesPassword(check)) {
    const answers = check.protocol === 'mysql' ? mysqlAnswers(check) : postgresqlAnswers(check);
    return tcpCheck(check.question, askByScript(check, SOCKET_FILE), [...answers, hex(CANNOT_ASK)]);
  }
  return renderFixedCheck(check);
};

/** For Valkey, and for the SQL servers of clusters whose check has not been secured. */
const renderFixedCheck = (check: MemberCheck): string => {
  switch (check.protocol) {
    case 'mysql':
      return rules(check.question, mysqlWords(check), mysqlAnswers(check));
    case 'postgresql':
      return rules(check.question, postgresqlWords(check), postgresqlAnswers(check));
    case 'redis':
      return rules('ROLE', redisWords(check), REDIS_ANSWERS, check.encrypted === true ? ' ssl' : '');
  }
};

const rules = (question: string, words: Buffer, answers: readonly string[], connection = ''): string =>
  tcpCheck(question, `  tcp-check connect${connection}\n  tcp-check send-binary ${hex(words)}\n`, answers);

const tcpCheck = (question: string, asking: string, answers: readonly string[]): string => `  option tcp-check
  # Asked: ${question}
${asking}  tcp-check expect rbinary ${answers.join('|')}
`;

const hex = (text: Buffer | string): string => Buffer.from(text as string).toString('hex').toUpperCase();

/** CLIENT_LONG_PASSWORD, CLIENT_PROTOCOL_41, CLIENT_TRANSACTIONS, CLIENT_SECURE_CONNECTION, CLIENT_PLUGIN_AUTH. */
const CAPABILITIES = 0x0000_0001 | 0x0000_0200 | 0x0000_2000 | 0x0000_8000 | 0x0008_0000;
const PACKET_BYTES_MAX = 2 ** 24;
/** utf8mb4_general_ci, which every server of the family knows. */
const CHARACTER_SET = 45;
const RESERVED_BYTES = 23;
const QUERY = 0x03;
const QUIT = 0x01;

/** Length in three bytes, number within its exchange, content (https://dev.mysql.com/doc/dev/mysql-server/latest/page_protocol_basic_packets.html). */
const packet = (number: number, content: Buffer): Buffer => {
  const head = Buffer.alloc(4);
  head.writeUIntLE(content.length, 0, 3);
  head.writeUInt8(number, 3);
  return Buffer.concat([head, content]);
};

const zeroEnded = (text: string): Buffer => Buffer.from(`${text}\0`);

/**
 * HandshakeResponse41 of an account without a password
 * (https://dev.mysql.com/doc/dev/mysql-server/latest/page_protocol_connection_phase_packets_protocol_handshake_response.html): without
 * one the server's random challenge needs no answer, so the bytes are always the same.
 */
export const loginPacket = ({ account, plugin }: MysqlCheck): Buffer => {
  const fixed = Buffer.alloc(4 + 4 + 1 + RESERVED_BYTES);
  fixed.writeUInt32LE(CAPABILITIES, 0);
  fixed.writeUInt32LE(PACKET_BYTES_MAX, 4);
  fixed.writeUInt8(CHARACTER_SET, 8);
  const noPassword = Buffer.from([0]);
  return packet(1, Buffer.concat([fixed, zeroEnded(account), noPassword, zeroEnded(plugin)]));
};

export const questionPacket = ({ question }: MysqlCheck): Buffer => packet(0, Buffer.concat([Buffer.from([QUERY]), Buffer.from(question)]));

const quitPacket = (): Buffer => packet(0, Buffer.from([QUIT]));

/**
 * Errors that say nothing about the group: no such account, or it has a password (1045, ER_ACCESS_DENIED_ERROR), it is locked (3118, of
 * MariaDB 4151), the server lets nobody in without TLS (3159), too many connections of all (1040), of the account (1226, 1203)
 * (https://dev.mysql.com/doc/mysql-errors/9.7/en/server-error-reference.html, https://mariadb.com/kb/en/mariadb-error-code-reference/).
 */
const ERRORS = [1045, 3118, 4151, 3159, 1040, 1226, 1203];
/** As in a packet: FF, the number with its lower byte first, and `#` before the state of SQL. */
const inPacket = (error: number): string => hex(Buffer.from([error & 0xff, error >> 8]));
const cannotAsk = (): string => `FF(${ERRORS.map(inPacket).join('|')})23`;
/**
 * To hide which accounts exist, MySQL responds to an unknown account by requesting another plugin (AuthSwitchRequest: packet number 2,
 * FE, then the plugin's name, which starts with a letter).
 */
const OTHER_LOGIN = '000002FE[67]';
/** A server with no connection left sends error 1040, without an SQLSTATE, instead of its greeting. */
const FULL_AT_ONCE = '^......00FF1004';

const mysqlWords = (check: MysqlCheck): Buffer => Buffer.concat([loginPacket(check), questionPacket(check), quitPacket()]);
/** An empty result: the EOF_Packet of the columns, directly followed by that of the rows. */
const NO_ROW = '050000..FE........050000..FE';
const mysqlAnswers = ({ yes, orNoRow }: MysqlCheck): string[] => [hex(yes), ...(orNoRow ? [NO_ROW] : []), cannotAsk(), OTHER_LOGIN, FULL_AT_ONCE];

/** Encodes a protocol message; the length includes itself (https://www.postgresql.org/docs/current/protocol-message-formats.html). */
const message = (type: string, content: Buffer): Buffer => {
  const length = Buffer.alloc(4);
  length.writeUInt32BE(content.length + 4);
  return Buffer.concat([Buffer.from(type), length, content]);
};

const PROTOCOL_3 = Buffer.from([0, 3, 0, 0]);
/** StartupMessage, PasswordMessage, Query, Terminate. The password is in cleartext, because fixed bytes cannot respond to a random challenge. */
export const postgresqlWords = ({ account, database, password, question }: PostgresqlCheck): Buffer => {
  const settings = ['user', account, 'database', database, 'application_name', 'holdfast endpoint', ''].map(zeroEnded);
  const login = password === undefined ? [] : [message('p', zeroEnded(password))];
  return Buffer.concat([message('', Buffer.concat([PROTOCOL_3, ...settings])), ...login, message('Q', zeroEnded(question)), message('X', Buffer.alloc(0))]);
};

/**
 * SQLSTATEs that make the check inconclusive: unknown account or wrong password (28000, 28P01), another authentication method than expected (08P01),
 * unknown database (3D000), too many connections (53300). Starting or shutting down (57P03) counts as down.
 */
const SQLSTATES = ['28000', '28P01', '08P01', '3D000', '53300'];
const postgresqlAnswers = ({ yes }: PostgresqlCheck): string[] => [hex(yes), ...SQLSTATES.map((state) => hex(`\0C${state}\0`))];

const redisWords = ({ account }: RedisCheck): Buffer => Buffer.from(`AUTH ${account} none\r\nROLE\r\nQUIT\r\n`);
/** Replies that count as healthy: primary, connected replica, unknown account, too many clients (https://valkey.io/commands/role/). */
const REDIS_ANSWERS = ['\r\nmaster\r\n', '\r\nconnected\r\n', '-WRONGPASS', '-ERR max number of clients'].map(hex);
