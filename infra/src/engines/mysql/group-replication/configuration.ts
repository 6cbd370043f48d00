import { createHash } from 'node:crypto';
import { GROUP_REPLICATION_CHECK, type EngineCredentials, type EngineNode } from '@holdfast/domain';
import { escape } from 'mysql2';
import { backupLogin, renderAccounts, renderCheckAccount } from '../accounts.js';
import type { Setting } from '../dialect.js';
import { MYSQL } from '../mysql.dialect.js';
import { includeParameters, renderServer, serverIdOf, type ServerSource } from '../server.js';

/** Who belongs to the group; the server's configuration is rendered from it, and only the driver writes it. */
export const MEMBERS_FILE = 'group.json';

/** The port of the group's own protocol, as MySQL's documents have it; the catalogue reserves it. */
export const GROUP_PORT = 33_061;

/**
 * Machines of the local provider have loopback addresses, and the plugin takes no address that no network interface carries, which
 * of these is 127.0.0.1 alone. It also listens on all addresses. So there each member has a port of its own, below those that the
 * kernel gives away (https://www.kernel.org/doc/html/latest/networking/ip-sysctl.html, ip_local_port_range).
 */
const LOOPBACK = { host: '127.0.0.1', firstPort: 10_000, ports: 20_000 } as const;

/** Another member, as the group knows it. */
export interface Peer {
  readonly name: string;
  readonly host: string;
  readonly port: number;
}

/** What a node knows of its group, also after its restart. */
export interface Membership {
  /** The whole group as it shall be, the node itself included. */
  readonly members: readonly Peer[];
  /** Random text that the group is named after; absent in groups that began without. */
  readonly identity?: string;
  /**
   * `founding`: it begins a new group when the driver tells it. `held`: it had a group and joins none by itself until the driver has
   * compared all. `new`: it has a copy of its group's data and was not in sync yet. `member`: it joins by itself whenever its server starts.
   */
  readonly stage: 'founding' | 'held' | 'new' | 'member';
}

/** Undefined on a node that never belonged to a group. */
export const membershipOf = async ({ machine }: EngineNode): Promise<Membership | undefined> =>
  (await machine.fileExists(MEMBERS_FILE)) ? (JSON.parse(await machine.readFile(MEMBERS_FILE)) as Membership) : undefined;

export const peersOf = (members: readonly EngineNode[]): Peer[] => members.map(({ name, machine, port }) => ({ name, host: machine.address, port }));

/** Host and port where the group's own protocol reaches a member. */
export const groupAddress = ({ host }: Pick<Peer, 'host'>): { readonly host: string; readonly port: number } => {
  if (!host.startsWith('127.')) return { host, port: GROUP_PORT };
  const number = host.split('.').reduce((sum, byte) => sum * 256 + Number(byte), 0);
  return { host: LOOPBACK.host, port: LOOPBACK.firstPort + (number % LOOPBACK.ports) };
};

/**
 * A UUID, the same on all members and on no others: a server that was given a former member's address cannot come in by mistake, and the group's
 * transactions are numbered under it. Groups that began before identities were random have one that was made from the replication password
 * they had then.
 */
export const groupName = ({ identity }: Pick<Membership, 'identity'>, { replication }: EngineCredentials): string => {
  const digest = createHash('sha256').update(`holdfast group ${identity ?? replication.password}`).digest('hex');
  // Version 8 of RFC 9562: made in a way of one's own.
  return [digest.slice(0, 8), digest.slice(8, 12), `8${digest.slice(13, 16)}`, `8${digest.slice(17, 20)}`, digest.slice(20, 32)].join('-');
};

const MIB = 1024 * 1024;
/** How long the log is kept for members that are away; who was away longer gets everything anew. */
const LOG_DAYS = 3;
/** Least and most that the plugin keeps of messages for members that were away for a moment; the most is its default. */
const MESSAGE_CACHE = { least: 128 * MIB, most: 1024 * MIB } as const;
/** A member that was cut off from the majority for so long refuses what waits instead of letting clients hang, and gives up as one thrown out. */
const CUT_OFF_SECONDS = 30;

export interface MemberSource extends ServerSource {
  readonly name: string;
  readonly membership: Membership;
  readonly credentials: EngineCredentials;
  /** Set once every member has a certificate. */
  readonly verifiesDonors?: boolean;
}

const withPort = ({ host, port }: { host: string; port: number }): string => `${host}:${port}`;

/** Settings that follow from who belongs to the group: in the configuration, and told to a running server. */
export const membershipSettings = ({ members }: Membership): readonly Setting[] => {
  const addresses = members.map(groupAddress);
  return [
    ['group_replication_group_seeds', addresses.map(withPort).join(',')],
    // Nobody else speaks to the group's port, whoever is in the same network.
    ['group_replication_ip_allowlist', [...new Set(addresses.map(({ host }) => host))].join(',')],
  ];
};

/** A member checks the certificate of the one that it gets missing data from, before it sends its password. */
export const donorChecks = ({ authority }: ServerSource['paths']): readonly Setting[] => [
  ['group_replication_recovery_ssl_ca', authority],
  ['group_replication_recovery_ssl_verify_server_cert', 'ON'],
];

/** https://dev.mysql.com/doc/refman/9.7/en/group-replication-system-variables.html */
const groupSettings = ({ address, memoryBytes, paths, membership, credentials, verifiesDonors = false }: MemberSource): readonly Setting[] => [
  ['group_replication_group_name', groupName(membership, credentials)],
  ['group_replication_local_address', withPort(groupAddress({ host: address }))],
  ['group_replication_start_on_boot', membership.stage === 'member' ? 'ON' : 'OFF'],
  // Only ever set in a running server, for one statement.
  ['group_replication_bootstrap_group', 'OFF'],
  ['group_replication_single_primary_mode', 'OFF'],
  ['group_replication_enforce_update_everywhere_checks', 'ON'],
  // A commit waits for a majority to have it, not for all to have applied it: one slow member would hold everybody back. Who must
  // read at another member what was just written asks for BEFORE in that session.
  ['group_replication_consistency', 'EVENTUAL'],
  ['group_replication_unreachable_majority_timeout', String(CUT_OFF_SECONDS)],
  // One that gave up or was thrown out refuses writes and tries to come back, every five minutes for a week; then it ends.
  ['group_replication_autorejoin_tries', '2016'],
  ['group_replication_exit_state_action', 'ABORT_SERVER'],
  // Not VERIFY_CA: the group's port keeps the certificate that the member joined with, also after it has expired (decision 0068).
  ['group_replication_ssl_mode', 'REQUIRED'],
  ['group_replication_recovery_use_ssl', 'ON'],
  ...(verifiesDonors ? donorChecks(paths) : []),
  ['group_replication_recovery_get_public_key', 'ON'],
  ['group_replication_message_cache_size', String(Math.min(Math.max(Math.floor(memoryBytes / 4), MESSAGE_CACHE.least), MESSAGE_CACHE.most))],
  ...membershipSettings(membership),
];

/** A server that takes writes as soon as it is a full member, and not before. */
export const renderMember = (source: MemberSource): string => {
  const { name, address, port, paths } = source;
  const settings: readonly Setting[] = [
    ['init_file', paths.accounts],
    ['mysqlx', '0'],
    ['secure_file_priv', 'NULL'],
    ['partial_revokes', '1'],
    ['sync_binlog', '1'],
    ['server_id', String(serverIdOf(name))],
    ['report_host', address],
    ['report_port', String(port)],
    ['log_bin', 'binlog'],
    ['relay_log', 'relay'],
    ['binlog_expire_logs_seconds', String(LOG_DAYS * 24 * 60 * 60)],
    ['gtid_mode', 'ON'],
    ['enforce_gtid_consistency', 'ON'],
    // Other engines know no transactions, which could be certified.
    ['disabled_storage_engines', 'MyISAM,BLACKHOLE,FEDERATED,ARCHIVE,MEMORY'],
    // The group's members are read from it.
    ['performance_schema', 'ON'],
    ['super_read_only', '1'],
    ['plugin_load_add', 'group_replication.so;mysql_clone.so'],
    // "loose": a server that makes its data directory loads no plugins.
    ...groupSettings(source).map(([setting, value]): Setting => [`loose_${setting}`, value]),
  ];
  return `${renderServer(MYSQL, source)}${settings.map((setting) => `${setting.join('=')}\n`).join('')}${includeParameters(source)}`;
};

/** What members get what they lack through. */
export const RECOVERY_CHANNEL = 'group_replication_recovery';

/** Who is in the group, where, and in which state. */
const SEES_ITS_GROUP = 'SELECT ON performance_schema.replication_group_members';

/**
 * Statements that the server runs at each start before it joins its group, one a line and never part of its log: the driver's
 * accounts, and the login that it gets from another member what it lacks with
 * (https://dev.mysql.com/doc/refman/9.7/en/group-replication-user-credentials.html). Its password is made for servers alone. No
 * connection is let in before they are done.
 */
export const renderMemberAccounts = (credentials: EngineCredentials): string => {
  const { user, password } = backupLogin(credentials);
  return [
    'SET GLOBAL super_read_only = 0;',
    renderAccounts(MYSQL, credentials).trimEnd(),
    renderCheckAccount(GROUP_REPLICATION_CHECK, MYSQL.noPassword, [SEES_ITS_GROUP, `${MYSQL.protection ?? ''} ON *.*`]).trimEnd(),
    // The second lets it in where applications are shut out.
    `GRANT REPLICATION SLAVE, CONNECTION_ADMIN ON *.* TO ${escape(user)}@'%';`,
    `CHANGE REPLICATION SOURCE TO SOURCE_USER = ${escape(user)}, SOURCE_PASSWORD = ${escape(password)} FOR CHANNEL '${RECOVERY_CHANNEL}';`,
    'SET GLOBAL super_read_only = 1;',
    '',
  ].join('\n');
};
