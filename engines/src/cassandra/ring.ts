// What follows from a server's view of the ring.
import { peerAddressOf, type PeerAddress, type PeerHealth, type Peers } from '@holdfast/domain';

export interface RingMember {
  readonly address: string;
  readonly id: string;
  readonly state: 'normal' | 'joining' | 'leaving';
  readonly isUp: boolean;
}

export interface Ring {
  readonly members: readonly RingMember[];
  /** The address that owns each token, in the tokens' order. */
  readonly owners: readonly string[];
  /** The replication factor of each of the users' keyspaces. */
  readonly copies: Readonly<Record<string, number>>;
}

export interface Status extends Ring {
  /** Of this node's own ranges. `failed` names keyspaces. */
  readonly repairs: { readonly ageMs: number; readonly intervalMs: number; readonly failed: readonly string[] };
  readonly schema: string;
  readonly version: string;
  readonly connections: number;
  readonly writes: number;
  readonly wanted: Readonly<Record<string, string>>;
  readonly started: Readonly<Record<string, string>>;
}

/** A day before the default gc_grace_seconds runs out. */
const REPAIR_AGE_MS_MAX = 9 * 86_400_000;

export const addressOf = ({ machine }: Pick<PeerAddress, 'machine'>): string => peerAddressOf(machine);
export const everyMember = ({ members, unreachable }: Peers): PeerAddress[] => [...members, ...unreachable];
export const nameAt = (peers: Peers, address: string): string => everyMember(peers).find((node) => addressOf(node) === address)?.name ?? address;
export const entryOf = ({ members }: Ring, node: PeerAddress): RingMember | undefined => members.find(({ address }) => address === addressOf(node));
export const downIn = ({ members }: Ring): string[] => members.filter(({ isUp, state }) => !isUp && state !== 'joining').map(({ address }) => address);

/** With one rack, both replication strategies take the next distinct owners along the ring. */
const replicaSets = ({ owners }: Ring, copies: number): string[][] => {
  const all = new Set(owners);
  if (copies >= all.size) return [[...all]];
  return owners.map((_, first) => {
    const replicas = new Set<string>();
    for (let step = 0; step < owners.length && replicas.size < copies; step += 1) replicas.add(owners[(first + step) % owners.length] as string);
    return [...replicas];
  });
};

const keyspacesWhere =
  (isTooMany: (absent: number, replicas: number) => boolean) =>
  (ring: Ring, absent: readonly string[]): string[] => {
    if (absent.length === 0) return [];
    const away = new Set(absent);
    const isShort = (replicas: string[]): boolean => replicas.length > 0 && isTooMany(replicas.filter((each) => away.has(each)).length, replicas.length);
    const short = [...new Set(Object.values(ring.copies))].filter((copies) => replicaSets(ring, copies).some(isShort));
    return Object.entries(ring.copies).flatMap(([keyspace, copies]) => (short.includes(copies) ? [keyspace] : []));
  };

/** The keyspaces in which some range has no majority of its replicas without these nodes. */
export const withoutQuorum = keyspacesWhere((absent, replicas) => 2 * absent >= replicas);

/** The keyspaces in which a write at QUORUM may be on these nodes alone. */
export const withMissingWrites = keyspacesWhere((absent, replicas) => 2 * absent > replicas);

export const pendingRestartOf = ({ wanted, started }: Pick<Status, 'wanted' | 'started'>): string[] =>
  Object.keys({ ...wanted, ...started }).filter((name) => wanted[name] !== started[name]);

const repairWarnings = ({ ageMs, intervalMs, failed }: Status['repairs']): string[] => [
  ...(ageMs > Math.min(2 * intervalMs, REPAIR_AGE_MS_MAX)
    ? ['The scheduled repair is overdue, so deleted rows may return. Check that all nodes are up, and search the log for AutoRepair.']
    : []),
  ...(failed.length > 0 ? [`The last repair of ${failed.join(', ')} failed. When all nodes are up, repair the cluster with --rebalance.`] : []),
];

export const healthOf = (status: Status): PeerHealth => {
  const { members } = status;
  const down = downIn(status);
  const [short, pendingRestart] = [withoutQuorum(status, down), pendingRestartOf(status)];
  const unusual = members.filter(({ isUp, state }) => !isUp || state !== 'normal');
  const detail = [
    `${members.length - unusual.length} of ${members.length} nodes are up and normal`,
    ...unusual.map(({ address, isUp, state }) => `${address} is ${isUp ? state : 'down'}`),
    ...(short.length > 0 ? [`no QUORUM in ${short.join(', ')}`] : []),
  ];
  return {
    reachable: true,
    // A server opens its port for clients only after it has joined.
    isServing: true,
    hasAllData: withMissingWrites(status, down).length === 0,
    data: short.length > 0 ? 'unavailable' : down.length > 0 ? 'degraded' : 'complete',
    detail: detail.join('; '),
    membersUp: members.filter(({ isUp }) => isUp).length,
    isLeader: false,
    warnings: members.length > 1 ? repairWarnings(status.repairs) : [],
    serverVersion: status.version,
    ...(pendingRestart.length > 0 && { pendingRestart }),
  };
};
