import { createHash } from 'node:crypto';
import { type EngineCredentials, type EngineNode, MIB } from '@holdfast/domain';
import { GROUP_REPLICATION_CHECK } from '../spec/checks.js';
import { escape } from 'mysql2';
import { backupLogin, renderAccounts, renderCheckAccount } from '../accounts.js';
import { checkIdentifiedBy } from '../check-account.js';
import type { Setting } from '../dialect.js';
import { replicaAccount } from '../layout.js';
import { MYSQL } from '../mysql.dialect.js';
import { includeParameters, renderServer, serverIdOf, type NamedServer, type ServerSource } from '../server.js';
import { renderTuning } from '../sizes.js';
import { groupAddress } from './address.js';
import { renderAdmissions } from './member-accounts.js';

/** The group's membership, from which the configuration is rendered. Only the driver writes it. */
export const MEMBERS_FILE = 'group.json';

/** Another member, as the group knows it. */
export interface Peer {
  readonly name: string;
  readonly host: string;
  readonly port: number;
}

/** A node's persistent record of its group. */
export interface Membership {
  /** All intended members, including this node. */
  readonly members: readonly Peer[];
  /** Random text from which the group name is derived; absent in older groups. */
  readonly identity?: string;
  /**
   * Members log in to each other's servers, with their certificates. Otherwise they use a port that checks only addresses.
   * The two ways do not mix, so this is set only when a group is bootstrapped, and members that join take it from the group.
   */
  readonly logsIn?: true;
  /**
   * `founding`: bootstraps a new group on the driver's command. `held`: a former member that does not join until the driver has compared
   * all positions. `new`: has a copy of the group's data but has never been in sync. `member`: joins automatically at every start.
   */
  readonly stage: 'founding' | 'held' | 'new' | 'member';
}

/** Undefined on a node that never belonged to a group. */
export const membershipOf = async ({ machine }: EngineNode): Promise<Membership | undefined> =>
  (await machine.fileExists(MEMBERS_FILE)) ? (JSON.parse(await machine.readFile(MEMBERS_FILE)) as Membership) : undefined;

export const peersOf = (members: readonly EngineNode[]): Peer[] => members.map(({ name, machine, port }) => ({ name, host: machine.addresses.peers, port }));

/**
 * A UUID unique to the group and used in its GTIDs. A server that reuses a former member's address therefore cannot join by mistake.
 * Older groups without a random identity derive it from their original replication password.
 */
export const groupName = ({ identity }: Pick<Membership, 'identity'>, { replication }: EngineCredentials): string => {
  const digest = createHash('sha256').update(`holdfast group ${identity ?? replication.password}`).digest('hex');
  // UUID version 8 (custom) of RFC 9562.
  return [digest.slice(0, 8), digest.slice(8, 12), `8${digest.slice(13, 16)}`, `8${digest.slice(17, 20)}`, digest.slice(20, 32)].join('-');
};

/** Binary log retention. A member that is down for longer needs a full copy. */
export const LOG_DAYS = 3;
/** Size limits of the message cache for briefly disconnected members. The maximum is the plugin's default. */
const MESSAGE_CACHE = { least: 128 * MIB, most: 1024 * MIB } as const;
/** After this long without a majority, a member fails its pending transactions and leaves the group as if expelled. */
const CUT_OFF_SECONDS = 30;

export interface MemberSource extends ServerSource, NamedServer {
  readonly membership: Membership;
  readonly credentials: EngineCredentials;
  /** Set once every member has a certificate. */
  readonly verifiesDonors?: boolean;
}

const withPort = ({ host, port }: { host: string; port: number }): string => `${host}:${port}`;

/** Settings derived from the membership. Written to the configuration, and applied to a running server. */
export const membershipSettings = ({ members, logsIn }: Membership): readonly Setting[] => {
  const addresses = members.map(groupAddress);
  return [
    ['group_replication_group_seeds', addresses.map(withPort).join(',')],
    // Only members may connect to the group's port, even within the same network.
    ...(logsIn ? [] : [['group_replication_ip_allowlist', [...new Set(addresses.map(({ host }) => host))].join(',')] as const]),
  ];
};

/** Makes a member verify its donor's certificate before sending its password. */
export const donorChecks = ({ authority }: ServerSource['paths']): readonly Setting[] => [
  ['group_replication_recovery_ssl_ca', authority],
  ['group_replication_recovery_ssl_verify_server_cert', 'ON'],
];

/** The group's messages use the settings of recovery too. The files are read for each connection, so a renewal needs no restart. */
const loginSettings = (paths: ServerSource['paths']): readonly Setting[] => [
  ['group_replication_communication_stack', 'MYSQL'],
  // Not VERIFY_IDENTITY: local members share an address that no certificate has.
  ['group_replication_ssl_mode', 'VERIFY_CA'],
  ['group_replication_recovery_ssl_cert', paths.identity],
  ['group_replication_recovery_ssl_key', paths.identity],
];

/** VERIFY_CA would gain little here: this port admits a client that shows no certificate at all (engines/src/mysql/README.md). */
const WITHOUT_LOGIN: readonly Setting[] = [
  ['group_replication_communication_stack', 'XCOM'],
  ['group_replication_ssl_mode', 'REQUIRED'],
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
  // A commit waits until a majority has received it, not until all have applied it: one slow member would delay every commit.
  // A session that must read fresh writes on another member can set BEFORE.
  ['group_replication_consistency', 'EVENTUAL'],
  ['group_replication_unreachable_majority_timeout', String(CUT_OFF_SECONDS)],
  // A member that left or was expelled rejects writes and tries to rejoin every five minutes for a week, then shuts down.
  ['group_replication_autorejoin_tries', '2016'],
  ['group_replication_exit_state_action', 'ABORT_SERVER'],
  ...(membership.logsIn ? loginSettings(paths) : WITHOUT_LOGIN),
  ['group_replication_recovery_use_ssl', 'ON'],
  ...(verifiesDonors || membership.logsIn ? donorChecks(paths) : []),
  ['group_replication_recovery_get_public_key', 'ON'],
  ['group_replication_message_cache_size', String(Math.min(Math.max(Math.floor(memoryBytes / 4), MESSAGE_CACHE.least), MESSAGE_CACHE.most))],
  ...membershipSettings(membership),
];

/** A server that takes writes as soon as it is a full member, and not before. */
export const renderMember = (source: MemberSource): string => {
  const { address, announced = address, port, paths } = source;
  const admin = source.membership.logsIn && groupAddress({ host: address });
  const settings: readonly Setting[] = [
    ...(admin ? MYSQL.adminSettings(admin.host, admin.port) : []),
    ['init_file', paths.accounts],
    ['mysqlx', '0'],
    ['secure_file_priv', 'NULL'],
    ['partial_revokes', '1'],
    ['sync_binlog', '1'],
    ['server_id', String(serverIdOf(source))],
    ['report_host', announced],
    ['report_port', String(port)],
    ['log_bin', 'binlog'],
    ['relay_log', 'relay'],
    ['binlog_expire_logs_seconds', String(LOG_DAYS * 24 * 60 * 60)],
    ['gtid_mode', 'ON'],
    ['enforce_gtid_consistency', 'ON'],
    // These engines have no transactions, so their writes cannot be certified.
    ['disabled_storage_engines', 'MyISAM,BLACKHOLE,FEDERATED,ARCHIVE,MEMORY'],
    // The group's members are read from it.
    ['performance_schema', 'ON'],
    ['super_read_only', '1'],
    ['plugin_load_add', 'group_replication.so;mysql_clone.so'],
    // "loose": a server that makes its data directory loads no plugins.
    ...groupSettings(source).map(([setting, value]): Setting => [`loose_${setting}`, value]),
  ];
  const tuning = renderTuning(MYSQL, source, 'group');
  return `${renderServer(MYSQL, source)}${settings.map((setting) => `${setting.join('=')}\n`).join('')}${tuning}${includeParameters(source)}`;
};

/** The replication channel for distributed recovery. */
export const RECOVERY_CHANNEL = 'group_replication_recovery';

/** The privilege to read the members' addresses and states. */
const SEES_ITS_GROUP = 'SELECT ON performance_schema.replication_group_members';

/**
 * Statements that the server runs at each start, before it accepts connections or joins its group; one per line, without binary logging.
 * They set up the driver's accounts and the login for distributed recovery, whose password only servers use
 * (https://dev.mysql.com/doc/refman/9.7/en/group-replication-user-credentials.html).
 */
export const renderMemberAccounts = (credentials: EngineCredentials, name: string, membership: Membership | undefined): string => {
  const { user, password } = backupLogin(credentials);
  const own = membership?.logsIn ? replicaAccount(name) : user;
  return [
    'SET GLOBAL super_read_only = 0;',
    renderAccounts(MYSQL, credentials).trimEnd(),
    renderCheckAccount(GROUP_REPLICATION_CHECK, checkIdentifiedBy(MYSQL, credentials), [SEES_ITS_GROUP, `${MYSQL.protection ?? ''} ON *.*`]).trimEnd(),
    // CONNECTION_ADMIN lets the account connect while applications are locked out.
    `GRANT REPLICATION SLAVE, CONNECTION_ADMIN ON *.* TO ${escape(user)}@'%';`,
    ...(membership?.logsIn ? renderAdmissions(admittedBy(name, membership), credentials) : []),
    `CHANGE REPLICATION SOURCE TO SOURCE_USER = ${escape(own)}, SOURCE_PASSWORD = ${escape(password)} FOR CHANNEL '${RECOVERY_CHANNEL}';`,
    'SET GLOBAL super_read_only = 1;',
    '',
  ].join('\n');
};

/** As `renderMemberAccounts`, by the membership that the node has recorded. */
export const memberAccountsOf = async (credentials: EngineCredentials, node: EngineNode): Promise<string> =>
  renderMemberAccounts(credentials, node.name, await membershipOf(node));

/** A member also connects to itself. */
export const admittedBy = (name: string, { members }: Membership): string[] => [...new Set([name, ...members.map((member) => member.name)])];
