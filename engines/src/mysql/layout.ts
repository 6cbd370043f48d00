import type { EngineNode, KeptData } from '@holdfast/domain';
import type { Address } from '../kit/members.js';
import { MYSQL_TRAITS } from './spec.js';
import type { StandbyRole } from './standby/delay.js';
import { CERTIFICATE_FILES } from '../kit/connection-checks.js';
import { readIfThere } from '@holdfast/infra/machine-files';

/** The service's name on the machine. */
export const SERVICE = 'mysql';

/** Among MariaDB's data: defaults from before an upgrade. mariadb-backup copies files with this ending, so new nodes and restores get it. */
export const KEPT_DEFAULTS_FILE = 'mysql/holdfast-defaults.opt';

/** Paths relative to the machine's data directory. */
export const LAYOUT = {
  data: 'data',
  config: 'server.cnf',
  /** The node's role, from which the configuration is rendered. Only the driver writes it. */
  role: 'role.json',
  /** Parameters set by users; included in the configuration. */
  parameters: 'parameters.cnf',
  keptDefaults: `data/${KEPT_DEFAULTS_FILE}`,
  /** Statements that set up the driver's accounts at every server start. */
  accounts: 'accounts.sql',
  /** Exists while the data directory is being made or copied. */
  unfinished: 'data-unfinished',
  /** Events that the primary had switched off when a switchover to this node began. */
  events: 'disabled-events.json',
  /** Temporary files of a copy. */
  scratch: 'copy-scratch',
} as const;

/** The machine's own folder for its node. Commands run in it. */
const rootOf = (node: EngineNode): string => node.machine.dataDirectory.replace(/\/+$/, '');

/** Where a server's files are, absolute on the machine. */
export interface ServerPaths {
  readonly data: string;
  readonly accounts: string;
  /** Key and certificate, if the server has them. */
  readonly identity: string;
  /** Certificate of the authority that has signed it. */
  readonly authority: string;
  /** Parameters set by users. */
  readonly parameters: string;
  readonly temporary: string;
}

/**
 * A starting server removes leftover temporary tables from its tmpdir, so servers must not share one
 * (https://dev.mysql.com/doc/refman/9.7/en/multiple-servers.html); and a machine's /tmp may be memory.
 */
export const pathsOf = (node: EngineNode): ServerPaths => ({ data: pathOn(node, LAYOUT.data), accounts: pathOn(node, LAYOUT.accounts), identity: pathOn(node, CERTIFICATE_FILES.identity), authority: pathOn(node, CERTIFICATE_FILES.authority), parameters: pathOn(node, LAYOUT.parameters), temporary: rootOf(node) });

/** Absolute path on the machine. */
export const pathOn = (node: EngineNode, relative: string): string => `${rootOf(node)}/${relative}`;

const { serverPort, adminPort = serverPort } = MYSQL_TRAITS;

/** The port for the driver when clients have used up all connections. It is an offset from `port`, because tests use other ports. */
export const adminPortOf = (port: number): number => port + adminPort - serverPort;

/** A node's role, which persists across restarts. */
export interface Role {
  /** `fenced`: a primary that refuses writes until it is told otherwise. */
  readonly role: 'primary' | 'replica' | 'fenced';
  /** Replicas that must have a commit before it is acknowledged, when this node is the primary. */
  readonly requiredAcks: number;
  /** A primary that refuses the writes of clients, because a migration's source takes them. It still waits for its replicas. */
  readonly isClosed?: true;
  /** The read-only primary of one set of nodes, while the other set of an upgrade takes the writes. It confirms none of their commits. */
  readonly isStandby?: true;
  /** On a replica of another cluster's primary. It confirms no commit. */
  readonly standby?: StandbyRole | undefined;
  /** The new primary of a live upgrade, until that is finished: the old version must be able to apply its log. */
  readonly hasWayBack?: true | undefined;
  /** On a replica that has not begun to follow yet: the position that its copy is of. */
  readonly seed?: string;
  /** The method and upstream of the last rejoin. */
  readonly rejoined?: Rejoined;
  /** The server_id; derived from the node's name if absent. Every copy gets a new one. */
  readonly serverId?: number;
  /**
   * When this node's primary (or the node itself) was promoted, in milliseconds since 1970; absent for the cluster's first primary.
   * GTIDs do not show which of two primaries came later.
   */
  readonly promotedAt?: number;
  /** The latest promotions that led to that primary, oldest first, as `TIMELINE-PARENT-FORK`: see backups/archive.ts. */
  readonly promotions?: readonly string[];
}

export interface Rejoined {
  readonly upstream: Address;
  readonly way: 'as-is' | 'clone';
  readonly kept?: KeptData;
}

/** What stays when a node becomes or ceases to be the primary. */
export const lasting = ({ requiredAcks, serverId, promotedAt, promotions, hasWayBack }: Role): Omit<Role, 'role'> => ({
  requiredAcks,
  ...(hasWayBack && { hasWayBack }),
  ...(serverId === undefined ? {} : { serverId }),
  ...(promotedAt === undefined ? {} : { promotedAt }),
  ...(promotions === undefined ? {} : { promotions }),
});

/** Undefined on a node that has none yet. */
export const roleOf = async ({ machine }: EngineNode): Promise<Role | undefined> => {
  const text = await readIfThere(machine, LAYOUT.role);
  return text === undefined ? undefined : (JSON.parse(text) as Role);
};

/** Each replica has its own account, by which the upstream identifies it and can revoke its access. */
export const REPLICA_PREFIX = 'replica:';
/** Longest name of an account (https://dev.mysql.com/doc/refman/9.4/en/user-names.html); MariaDB allows more. */
const ACCOUNT_LENGTH_MAX = 32;

export const replicaAccount = (replicaName: string): string => {
  const account = `${REPLICA_PREFIX}${replicaName}`;
  if (account.length > ACCOUNT_LENGTH_MAX) throw new Error(`Replica name ${replicaName} is longer than ${ACCOUNT_LENGTH_MAX - REPLICA_PREFIX.length} characters.`);
  return account;
};

export const replicaNameOf = (account: string): string | undefined => (account.startsWith(REPLICA_PREFIX) ? account.slice(REPLICA_PREFIX.length) : undefined);
