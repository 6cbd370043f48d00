import { createHash } from 'node:crypto';
import { isIPv4 } from 'node:net';
import type { EngineCredentials, EngineNode } from '@holdfast/domain';
import { WrongNodeState } from '../../../engine-support/node-errors.js';
import { backupLogin } from '../accounts.js';
import { LAYOUT } from '../layout.js';
import { MARIADB } from '../mariadb.dialect.js';
import { includeParameters, renderServer, type ServerSource } from '../server.js';
import { errorCode, type Session } from '../session.js';

/** Where a member's own files lie, relative to the machine's data directory; data, configuration and accounts lie where every server has them. */
export const GROUP_LAYOUT = {
  /** Who belongs to the group; the server's configuration is rendered from it, and only the driver writes it. */
  members: 'group.json',
  starter: 'start-member.sh',
  /** What the server and the scripts of a state transfer write besides the data. */
  transfer: 'transfer',
  /** Galera's own note of how far this member came (https://galeracluster.com/library/documentation/crash-recovery.html). */
  state: `${LAYOUT.data}/grastate.dat`,
} as const;

/** Its ports, as Galera's documents have them (https://mariadb.com/kb/en/configuring-mariadb-galera-cluster/#network-ports); the catalogue reserves them. */
const GROUP_PORT = 4567;
const INCREMENT_PORT = 4568;
const TRANSFER_PORT = 4444;

/** Another member, as the group knows it. */
export interface Peer {
  readonly name: string;
  readonly host: string;
}

/** What a node knows of its group, also after its restart. */
export interface Membership {
  /** The whole group as it shall be, the node itself included. */
  readonly members: readonly Peer[];
  /** Random text that the group is named after; absent in groups that began without. */
  readonly identity?: string;
  /** This node begins the group when it is started: no other member runs, and none has more. */
  readonly begins?: true;
}

/** Undefined on a node that never belonged to a group. */
export const membershipOf = async ({ machine }: EngineNode): Promise<Membership | undefined> =>
  (await machine.fileExists(GROUP_LAYOUT.members)) ? (JSON.parse(await machine.readFile(GROUP_LAYOUT.members)) as Membership) : undefined;

export const peersOf = (members: readonly EngineNode[]): Peer[] => members.map(({ name, machine }) => ({ name, host: machine.address }));

/** Where the group's own protocol reaches a member. */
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
 * The same on all members and on no others: a server that was given a former member's address cannot come in by mistake. Groups that began
 * before identities were random have a name that was made from the replication password they had then.
 */
export const groupName = ({ identity }: Membership, { replication }: EngineCredentials): string =>
  `holdfast-${createHash('sha256').update(`holdfast group ${identity ?? replication.password}`).digest('hex')}`.slice(0, GROUP_NAME_LENGTH_MAX);

/** Who gives state to one that joins: clients write to the first member by preference, so it is asked last. The comma at the end lets any do it. */
const donorsOf = ({ members }: Membership, name: string): string =>
  `${members.map((peer) => peer.name).filter((peer) => peer !== name).reverse().join(',')},`;

/** https://mariadb.com/kb/en/galera-cluster-system-variables/ and https://galeracluster.com/library/documentation/galera-parameters.html */
export const renderMember = (source: MemberSource): string => {
  const { name, address, port, paths, membership, library, transferPath, credentials, encrypts = false } = source;
  const { user, password } = backupLogin(credentials);
  // Whoever knows no address begins a group of its own.
  const known = membership.begins === true ? [] : membership.members.map((peer) => `${peer.host}:${GROUP_PORT}`);
  // The accounts of the driver come with the state; only who has none to get makes them.
  const accounts = membership.begins === true ? `init_file=${paths.accounts}\n` : '';
  // The server goes by its table as soon as it can read it, and by this before: while it starts, and gets its data.
  const allowed = allowedHosts(membership.members);
  const allowlist = allowed.length > 0 ? `wsrep_allowlist=${allowed.join(',')}\n` : '';
  // Both ends show a certificate of the cluster's authority: in the group's protocol and incremental transfers, and in full transfers.
  const groupTls = encrypts ? `;socket.ssl=YES;socket.ssl_cert=${paths.identity};socket.ssl_key=${paths.identity};socket.ssl_ca=${paths.authority}` : '';
  const transferTls = encrypts ? `encrypt=4\ntcert=${paths.identity}\ntkey=${paths.identity}\ntca=${paths.authority}\n` : '';
  return `${renderServer(MARIADB, source)}${accounts}
# As Galera needs them.
binlog_format=ROW
default_storage_engine=InnoDB
innodb_autoinc_lock_mode=2

wsrep_on=ON
wsrep_provider=${library}
wsrep_provider_options="gmcast.listen_addr=${groupAddress({ host: address }, encrypts)};ist.recv_addr=${address}:${INCREMENT_PORT}${groupTls}"
wsrep_cluster_name=${groupName(membership, credentials)}
wsrep_cluster_address=gcomm://${known.join(',')}
${allowlist}wsrep_node_name=${name}
wsrep_node_address=${address}
wsrep_node_incoming_address=${address}:${port}
# By a copy that lets the one who gives it serve on.
wsrep_sst_method=mariabackup
wsrep_sst_receive_address=${address}:${TRANSFER_PORT}
wsrep_sst_donor=${donorsOf(membership, name)}
wsrep_sst_auth=${user}:${password}

[sst]
# Else it would take what comes to the port on any address, and on a computer with several groups that is another's data.
sockopt=bind=${address}
tmpdir=${transferPath}
# Logs of earlier transfers would be kept in a folder that all servers of a computer share, and outlive the member there.
sst-log-archive=0
${transferTls}${includeParameters(source)}`;
};

/**
 * Longer than a group needs to give up a member that is gone (`evs.suspect_timeout`, 5 s), to agree on who is left, and to forget its
 * address (seen: 9 s; https://galeracluster.com/library/documentation/galera-parameters.html). One that comes back under its old name in
 * the middle of that costs the others their agreement, and so for a moment their majority (docs/decisions/0034-a-killed-member-waits.md).
 */
const GIVEN_UP_SECONDS = 10;

/**
 * Starts a member: server, configuration, Galera's note of its state. One that was not stopped in good order first finds out how
 * far it came (https://mariadb.com/kb/en/mysqld-options/#-wsrep-recover), so that it gets only what it lacks and not everything. One
 * that was killed as a member, which its note of its fellows tells, waits until they have given it up, unless it begins the group.
 */
export const MEMBER_STARTER = `# Written by Holdfast.
server=$1 config=$2 state=$3
position= waits=
if [ -e "\${state%/*}/gvwstate.dat" ] && grep -q '^wsrep_cluster_address=gcomm://.' "$config"; then
  echo 'holdfast: this member was killed; it waits ${GIVEN_UP_SECONDS} s, until the others have given it up' >&2
  sleep ${GIVEN_UP_SECONDS} &
  waits=$!
fi
if grep -q '^seqno: *-1$' "$state" 2> /dev/null && ! grep -q '^uuid: *00000000-0000-0000-0000-000000000000$' "$state"; then
  position=$("$server" --defaults-file="$config" --wsrep-recover 2>&1 | sed -n 's/^.*Recovered position:* *\\([0-9a-f-]*:[0-9]*\\).*$/\\1/p' | tail -n 1)
fi
[ -z "$waits" ] || wait "$waits"
exec "$server" --defaults-file="$config" \${position:+"--wsrep_start_position=$position"}
`;

/** Another member wrote the same list at the same moment: the later one of two is refused at its commit. */
const TRIES_MAX = 10;

/**
 * Who sends a member what it lacks connects from whatever address the system chooses; among addresses of the loopback network that is
 * this one. Members join from their own addresses, there too, so that it lets nobody into a group.
 */
const LOOPBACK_SENDER = '127.0.0.1';

/**
 * From which addresses a member's server lets others into its group. None stands for everybody: the server compares addresses, so
 * that a host name in the list would shut its host out (https://mariadb.com/kb/en/mysql-wsrep_allowlist-table/).
 */
export const allowedHosts = (members: readonly Peer[]): string[] => {
  const hosts = members.map(({ host }) => host);
  if (!hosts.every((host) => isIPv4(host))) return [];
  return [...hosts, ...(hosts.some((host) => host.startsWith('127.')) ? [LOOPBACK_SENDER] : [])].sort();
};

/**
 * Writes the list of addresses into a table that all members share, and that each looks at whenever another server connects. Who is
 * connected stays so. In one transaction: a list that has some of the members already would shut the others out. Nothing to do where
 * it is as it shall be. The session is that of a member that takes writes.
 */
export const keepAllowlist = async (session: Session, members: readonly Peer[]): Promise<void> => {
  const wanted = allowedHosts(members);
  for (let tries = 0; tries < TRIES_MAX; tries++) {
    if (await isKept(session, wanted)) return;
    await writeAll(session, wanted);
  }
  throw new WrongNodeState(session.nodeName, `its list of addresses that may join is not ${wanted.join(', ') || 'empty'}, though that was written ${TRIES_MAX} times.`);
};

const isKept = async (session: Session, wanted: readonly string[]): Promise<boolean> => {
  const rows = await session.query('SELECT ip FROM mysql.wsrep_allowlist ORDER BY ip');
  return rows.map((row) => row['ip']).join() === wanted.join();
};

/** Where another was quicker, nothing. */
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
