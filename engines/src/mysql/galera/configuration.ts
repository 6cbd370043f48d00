import { createHash } from 'node:crypto';
import { isIPv4 } from 'node:net';
import type { EngineCredentials, EngineNode } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { WrongNodeState } from '../../kit/node-errors.js';
import { backupLogin } from '../accounts.js';
import { LAYOUT } from '../layout.js';
import { MARIADB } from '../mariadb.dialect.js';
import { includeParameters, LOG_DAYS, renderServer, type ServerSource } from '../server.js';
import { renderTuning } from '../sizes.js';
import { errorCode, type Session } from '../session.js';

/** Galera's additional files, relative to the machine's data directory. For the other files, see LAYOUT. */
export const GROUP_LAYOUT = {
  /** The group's membership, from which the configuration is rendered. Only the driver writes it. */
  members: 'group.json',
  starter: 'start-member.sh',
  /** Temporary files of the server and the state transfer scripts. */
  transfer: 'transfer',
  /** Galera's saved position of this member (https://galeracluster.com/library/documentation/crash-recovery.html). */
  state: `${LAYOUT.data}/grastate.dat`,
} as const;

/** Galera's default ports (https://mariadb.com/kb/en/configuring-mariadb-galera-cluster/#network-ports); the catalogue reserves them. */
const GROUP_PORT = 4567;
const INCREMENT_PORT = 4568;
const TRANSFER_PORT = 4444;

/** Another member, as the group knows it. */
export interface Peer {
  readonly name: string;
  readonly host: string;
}

/** A node's persistent record of its group. */
export interface Membership {
  /** All intended members, including this node. */
  readonly members: readonly Peer[];
  /** Random text from which the group name is derived; absent in older groups. */
  readonly identity?: string;
  /** This node bootstraps the group when it starts: no other member is running or has newer data. */
  readonly begins?: true;
}

/** Undefined on a node that never belonged to a group. */
export const membershipOf = async ({ machine }: EngineNode): Promise<Membership | undefined> =>
  (await machine.fileExists(GROUP_LAYOUT.members)) ? (JSON.parse(await machine.readFile(GROUP_LAYOUT.members)) as Membership) : undefined;

export const peersOf = (members: readonly EngineNode[]): Peer[] => members.map(({ name, machine }) => ({ name, host: machine.addresses.peers }));

/** A member's address for group communication. */
export const groupAddress = ({ host }: Pick<Peer, 'host'>, encrypts: boolean): string => `${encrypts ? 'ssl' : 'tcp'}://${host}:${GROUP_PORT}`;

/** Longest name of a group (https://mariadb.com/kb/en/galera-cluster-system-variables/#wsrep_cluster_name). */
const GROUP_NAME_LENGTH_MAX = 32;

export interface MemberSource extends ServerSource {
  readonly name: string;
  readonly membership: Membership;
  /** Path of Galera's library on the machine. */
  readonly library: string;
  readonly transferPath: string;
  readonly credentials: EngineCredentials;
}

/**
 * Unique to the group, so that a server that reuses a former member's address cannot join by mistake. Older groups without a random
 * identity derive the name from their original replication password.
 */
export const groupName = ({ identity }: Membership, { replication }: EngineCredentials): string =>
  `holdfast-${createHash('sha256').update(`holdfast group ${identity ?? replication.password}`).digest('hex')}`.slice(0, GROUP_NAME_LENGTH_MAX);

/** Donors in order of preference. The first member comes last, because clients write to it. The trailing comma allows any other donor. */
const donorsOf = ({ members }: Membership, name: string): string =>
  `${members.map((peer) => peer.name).filter((peer) => peer !== name).reverse().join(',')},`;

/** https://mariadb.com/kb/en/galera-cluster-system-variables/ and https://galeracluster.com/library/documentation/galera-parameters.html */
export const renderMember = (source: MemberSource): string => {
  const { name, address, announced = address, port, paths, membership, library, transferPath, credentials, encrypts = false } = source;
  const { user, password } = backupLogin(credentials);
  // An empty address list bootstraps a new group.
  const known = membership.begins === true ? [] : membership.members.map((peer) => `${peer.host}:${GROUP_PORT}`);
  // Only the bootstrapping member creates the driver's accounts; the others get them by state transfer.
  const accounts = membership.begins === true ? `init_file=${paths.accounts}\n` : '';
  // Applies during startup and state transfer, until the server can read its allowlist table.
  const allowed = allowedHosts(membership.members);
  const allowlist = allowed.length > 0 ? `wsrep_allowlist=${allowed.join(',')}\n` : '';
  // Both ends show a certificate of the cluster's authority: in the group's protocol and incremental transfers, and in full transfers.
  const groupTls = encrypts ? `;socket.ssl=YES;socket.ssl_cert=${paths.identity};socket.ssl_key=${paths.identity};socket.ssl_ca=${paths.authority}` : '';
  const transferTls = encrypts ? `encrypt=4\ntcert=${paths.identity}\ntkey=${paths.identity}\ntca=${paths.authority}\n` : '';
  const increments = `ist.recv_addr=${announced}:${INCREMENT_PORT}${announced === address ? '' : `;ist.recv_bind=${address}`}`;
  return `${renderServer(MARIADB, source)}${accounts}
# As Galera needs them.
binlog_format=ROW
default_storage_engine=InnoDB
innodb_autoinc_lock_mode=2

# For point-in-time recovery. All members give the group's transactions the same GTIDs, in domain 0; what one writes only for itself is in domain 1.
log_bin=binlog
log_slave_updates=1
sync_binlog=1
wsrep_gtid_mode=ON
gtid_domain_id=1
binlog_expire_logs_seconds=${LOG_DAYS * 24 * 60 * 60}
loose_slave_connections_needed_for_purge=0

wsrep_on=ON
wsrep_provider=${library}
wsrep_provider_options="gmcast.listen_addr=${groupAddress({ host: address }, encrypts)};${increments}${groupTls}"
wsrep_cluster_name=${groupName(membership, credentials)}
wsrep_cluster_address=gcomm://${known.join(',')}
${allowlist}wsrep_node_name=${name}
wsrep_node_address=${announced}
wsrep_node_incoming_address=${announced}:${port}
# By a copy that lets the one who gives it serve on.
wsrep_sst_method=mariabackup
wsrep_sst_receive_address=${announced}:${TRANSFER_PORT}
wsrep_sst_donor=${donorsOf(membership, name)}
wsrep_sst_auth=${user}:${password}

[sst]
# Else it would take what comes to the port on any address, and on a computer with several groups that is another's data.
sockopt=bind=${address}
tmpdir=${transferPath}
# Logs of earlier transfers would be kept in a folder that all servers of a computer share, and outlive the member there.
sst-log-archive=0
${transferTls}${renderTuning(MARIADB, source, 'group')}${includeParameters(source)}`;
};

export const MEMBER_STARTER = readScript(import.meta.url, 'start-member.sh');

/** If two members write the list concurrently, the later commit fails and is retried. */
const TRIES_MAX = 10;

/**
 * A donor connects from the source address that the system chooses, which on the loopback network is this one. Members join from their
 * own addresses, so allowing it admits no other server to the group.
 */
const LOOPBACK_SENDER = '127.0.0.1';

/**
 * The addresses from which servers may join. Empty, which allows all, if a member has a host name: the server compares only addresses
 * and would reject that member (https://mariadb.com/kb/en/mysql-wsrep_allowlist-table/).
 */
export const allowedHosts = (members: readonly Peer[]): string[] => {
  const hosts = members.map(({ host }) => host);
  if (!hosts.every((host) => isIPv4(host))) return [];
  return [...hosts, ...(hosts.some((host) => host.startsWith('127.')) ? [LOOPBACK_SENDER] : [])].sort();
};

/**
 * Updates the replicated allowlist table if it differs. Members check it for new connections only. Uses one transaction, because a partial list
 * would lock members out. The session must be on a writable member.
 */
export const keepAllowlist = async (session: Session, members: readonly Peer[]): Promise<void> => {
  const wanted = allowedHosts(members);
  for (let tries = 0; tries < TRIES_MAX; tries++) {
    if (await isKept(session, wanted)) return;
    await writeAll(session, wanted);
  }
  throw new WrongNodeState(session.nodeName, `its group allowlist is still not ${wanted.join(', ') || 'empty'} after ${TRIES_MAX} attempts to set it.`);
};

const isKept = async (session: Session, wanted: readonly string[]): Promise<boolean> => {
  const rows = await session.query('SELECT ip FROM mysql.wsrep_allowlist ORDER BY ip');
  return rows.map((row) => row['ip']).join() === wanted.join();
};

/** Does nothing if a concurrent write commits first. */
const writeAll = async (session: Session, wanted: readonly string[]): Promise<void> => {
  try {
    await session.query('START TRANSACTION');
    if (wanted.length > 0) await session.query('INSERT IGNORE INTO mysql.wsrep_allowlist (ip) VALUES ?', [wanted.map((host) => [host])]);
    await session.query(`DELETE FROM mysql.wsrep_allowlist${wanted.length > 0 ? ' WHERE ip NOT IN (?)' : ''}`, wanted.length > 0 ? [wanted] : []);
    await session.query('COMMIT');
  } catch (error) {
    if (errorCode(error) !== 'ER_LOCK_DEADLOCK') throw error;
    await session.query('ROLLBACK');
  }
};
