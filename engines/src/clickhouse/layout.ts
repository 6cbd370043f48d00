import type { EngineNode, PeerAddress, Peers } from '@holdfast/domain';

export const SERVICE = 'clickhouse';

/** In the machine's data directory. The server merges `config.d` into `config.xml`. */
export const FILES = {
  data: 'data',
  /** Made before Keeper first starts. */
  keeper: 'data/coordination',
  /** Exists once the service checks for Keeper's folder, which that of an earlier release does not. */
  guarded: 'guarded-start',
  config: 'etc/config.xml',
  members: 'etc/config.d/members.xml',
  tuning: 'etc/config.d/tuning.xml',
  bucket: 'etc/config.d/bucket.xml',
  /** Exists while the server is closed for a last backup. */
  closed: 'etc/config.d/closed.xml',
  users: 'etc/users.xml',
  /** What `users` is made from. */
  access: 'etc/access.json',
  /** Exists until other nodes may send rows to this one. */
  joining: 'joining',
  /** Exists once a leaving node has given away all its rows. */
  emptied: 'emptied',
  /** The part that is on its way to another shard. */
  move: 'move.json',
  /** Which shard gets which partition. */
  receivers: 'receivers.json',
} as const;

/** The name by which `Distributed` tables and `ON CLUSTER` reach all nodes. It is the same everywhere, so that restored tables work. */
export const CLUSTER = 'default';
/** A cluster of this node alone, through which others read from it without a password in the statement. */
export const clusterOf = ({ number }: PeerAddress): string => `holdfast_node_${number}`;

export const MOVES_DATABASE = 'holdfast_moves';
/** In SQL: the databases that are not the users'. */
export const OWN_DATABASES = `('', 'system', 'information_schema', 'INFORMATION_SCHEMA', '${MOVES_DATABASE}')`;

/** The machine supervises the server itself. Its S3 client must not use the machine's cloud role. */
export const ENVIRONMENT = { CLICKHOUSE_WATCHDOG_ENABLE: '0', AWS_EC2_METADATA_DISABLED: 'true' } as const;

export const pathOn = ({ machine }: Pick<EngineNode, 'machine'>, path: string): string => `${machine.dataDirectory}/${path}`;

export const programOf = async ({ machine, engineVersion }: EngineNode): Promise<string> =>
  `${(await machine.ensureSoftware('clickhouse', engineVersion)).binDirectory}/clickhouse`;

export const isReplicated = ({ mode }: Peers): boolean => mode === 'multi-primary';

export const everyone = ({ members, unreachable }: Peers): PeerAddress[] => [...members, ...unreachable].sort((one, other) => one.number - other.number);

export const without = (peers: Peers, { name }: PeerAddress): Peers => ({
  ...peers,
  members: peers.members.filter((member) => member.name !== name),
  unreachable: peers.unreachable.filter((member) => member.name !== name),
});
