import type { EngineNode, EngineTraits, LogPosition } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { type Address, peerOf } from '../kit/members.js';
import { quoteWord } from './configuration.js';
import { oldestReaderOf } from './spec/formats.js';

/** One family: its servers speak the same protocol. See dialect.ts for what differs. */
export type RedisFlavour = 'valkey' | 'redis' | 'keydb';

export interface Flavour extends Pick<EngineTraits, 'oldestReaderOf'> {
  readonly title: string;
  /** Name of the software on machines, and of the server's program. */
  readonly software: string;
  readonly server: string;
  /** The first major whose servers move slots by themselves (CLUSTER MIGRATESLOTS); absent: none does. */
  readonly movesSlotsFrom?: number;
}

export const FLAVOURS: Readonly<Record<RedisFlavour, Flavour>> = {
  valkey: { title: 'Valkey', software: 'valkey', server: 'valkey-server', movesSlotsFrom: 9 },
  redis: { title: 'Redis', software: 'redis', server: 'redis-server', oldestReaderOf },
  keydb: { title: 'KeyDB', software: 'keydb', server: 'keydb-server' },
};

/** The service's name on the machine. */
export const SERVICE = 'redis';

/** Paths relative to the machine's data directory. */
export const LAYOUT = {
  /** The append-only file and what replication receives. */
  data: 'data',
  config: 'server.conf',
  /** Which role the node has: the server reads it when it starts, and only the driver writes it. */
  role: 'role.conf',
  sync: 'sync.conf',
  users: 'users.acl',
  /** Parameters that people have set. */
  parameters: 'parameters.conf',
  /** Starts the server; see scripts/start-server.sh. */
  starter: 'start-server.sh',
  /** Written at each start, and removed by the server when it stops cleanly. */
  running: 'running.pid',
  /** Exists while a primary rejects clients after an unclean stop. Its timestamp is that of the last write before the stop. */
  closed: 'closed-after-unclean-stop',
  /** Exists while a closed primary may reopen without Holdfast. */
  opensByItself: 'opens-by-itself',
  /** Exists once the cluster is released. A primary then never starts closed, since nobody would open it. */
  released: 'released',
  /** Its timestamp is that of the log before the last start of the server. */
  lastWrite: 'last-write',
  /** See `termOf`. */
  term: 'term',
  /** Hard links to the node's log while the node gets a copy of another's data. */
  former: 'former-data',
  /** Hard links to the log of a shard's primary; see scripts/keep-shard-data.sh. */
  held: 'held-data',
  /** The users that were off already when clients were last shut out. */
  disabledUsers: 'disabled-users',
  /** The end of the log while it is being compared. */
  logEnd: 'log-end',
  /** Exists while the first copy of an upstream's data is not complete. */
  unfinished: 'copy-unfinished',
  /** On a shard's primary that was filled from a backup: the ranges of its slots. */
  restoredSlots: 'restored-slots',
  /** Holds the id of the migration that has copied data into the cluster. Only that migration may erase the data. */
  migrated: 'migrated',
} as const;

/** In the data directory: the append-only log of a server that keeps it in one file. */
export const SINGLE_LOG = 'appendonly.aof';

/** Absolute path on the machine. */
export const pathOn = (node: EngineNode, relative: string): string => `${node.machine.dataDirectory.replace(/\/+$/, '')}/${relative}`;

export type Settings = readonly (readonly [name: string, value: string])[];

/** The node's role, also after a restart. Only the driver writes it: CONFIG REWRITE would make the file with the password readable by others. */
export type Role =
  | { readonly role: 'primary' }
  /** Only the node of a standby has `settings`: its login. */
  | { readonly role: 'replica'; readonly upstream: Address; readonly settings?: Settings }
  /** A primary that rejects writes, as a replica of an unreachable address. `position` is where its log ends. */
  | { readonly role: 'fenced'; readonly position: LogPosition }
  /** The cluster's primary while a migration keeps it closed to writes. Only the migration opens it. */
  | { readonly role: 'migrating'; readonly upstream: Address; readonly settings: Settings }
  /** A node of a sharded cluster, whose servers keep the roles themselves. */
  | { readonly role: 'member' };

/** Upstream of a fenced primary. No server listens on port 1. */
export const NOBODY: Address = { host: '127.0.0.1', port: 1 };

const MARK = '# holdfast ';

/** The first line is the role as JSON, to be read again. */
export const renderRole = (role: Role): string => {
  const upstream = 'upstream' in role ? role.upstream : role.role === 'fenced' ? NOBODY : undefined;
  const settings = (('settings' in role && role.settings) || []).map(([name, value]) => `${name} ${quoteWord(value)}\n`).join('');
  return `${MARK}${JSON.stringify(role)}\n${settings}${upstream ? `replicaof ${upstream.host} ${upstream.port}\n` : ''}`;
};

export const parseRole = (text: string): Role => {
  const [first = ''] = text.split('\n', 1);
  if (!first.startsWith(MARK)) throw new Error(`${LAYOUT.role} was not written by Holdfast.`);
  return JSON.parse(first.slice(MARK.length)) as Role;
};

/** The node's role; undefined before its first start. */
export const roleOf = async ({ machine }: EngineNode): Promise<Role | undefined> => {
  const text = await readIfThere(machine, LAYOUT.role);
  return text === undefined ? undefined : parseRole(text);
};

export const isReplicaOf = (role: Role | undefined, upstream: EngineNode): boolean => {
  const { host, port } = peerOf(upstream);
  return role?.role === 'replica' && role.upstream.host === host && role.upstream.port === port;
};

export const saveRole = async ({ machine }: EngineNode, role: Role): Promise<void> => {
  await machine.writeFile(LAYOUT.role, renderRole(role), { mode: 0o600 });
};

/** Grows with each promotion. A replica has the term of the primary that it was last told to follow. Always 0 in a sharded cluster. */
export const termOf = async ({ machine }: EngineNode): Promise<number> => Number((await readIfThere(machine, LAYOUT.term)) ?? 0);

export const saveTerm = ({ machine }: EngineNode, term: number): Promise<void> => machine.writeFile(LAYOUT.term, String(term));

/** The command that gives a running server the upstream; `undefined` makes it a primary. */
export const replicaOf = (upstream: Address | undefined): [string, ...string[]] =>
  upstream === undefined ? ['REPLICAOF', 'NO', 'ONE'] : ['REPLICAOF', upstream.host, String(upstream.port)];
