import type { ClusterNode } from '../cluster/cluster.shape.js';
import type { FreeHost } from './host-offer.js';

/** A node in its zone. Hosts without a zone count as one zone when nodes are spread. */
export interface Seat extends Pick<ClusterNode, 'role' | 'shard'> {
  readonly zone?: string | undefined;
}

type Sized = Partial<Pick<FreeHost, 'memoryBytes' | 'cpuCount'>>;

/** Equal servers differ by some megabytes, which their kernels keep. */
const MEMORY_STEP_BYTES = 256 * 1024 ** 2;
const memoryOf = ({ memoryBytes = 0 }: Sized): number => Math.round(memoryBytes / MEMORY_STEP_BYTES);
const coresOf = ({ cpuCount = 0 }: Sized): number => cpuCount;

/** By memory, then by cores. Free disk space does not count: it changes all the time, and a plan must keep its hash. */
export const largestFirst = (one: Sized, other: Sized): number => memoryOf(other) - memoryOf(one) || coresOf(other) - coresOf(one);

const countIn = (seats: readonly Pick<Seat, 'zone'>[], { zone }: FreeHost): number => seats.filter((seat) => seat.zone === zone).length;

/** Removes and returns the first host that no other precedes. There must be one. */
const takeBest = (hosts: FreeHost[], order: (one: FreeHost, other: FreeHost) => number): FreeHost => {
  const [best] = hosts.toSorted((one, other) => order(one, other) || largestFirst(one, other)) as [FreeHost];
  hosts.splice(hosts.indexOf(best), 1);
  return best;
};

/**
 * Returns a host for each node, in their order: zones come before size. There must be enough hosts.
 * @param taken the nodes of the cluster that have a host already
 */
export const spreadOverZones = (nodes: readonly Seat[], free: readonly FreeHost[], taken: readonly Seat[]): FreeHost[] => {
  const chosen = chooseHosts(nodes, [...free], taken);
  const seats = [...taken];
  // The nodes of a shard are adjacent. Without shards, all nodes are one group.
  return [...new Set(nodes.map(({ shard }) => shard))].flatMap((shard) => {
    const group = nodes.filter((node) => node.shard === shard);
    const peers: Pick<Seat, 'zone'>[] = taken.filter((seat) => seat.shard === shard);
    const hosts = group.map(() => {
      // The zone with the most hosts left goes first, or the last shard would get only hosts of that zone.
      const host = takeBest(chosen, (one, other) => countIn(peers, one) - countIn(peers, other) || countIn(chosen, other) - countIn(chosen, one));
      peers.push(host);
      return host;
    });
    return group.map((node) => {
      // A majority of the shards' primaries must outlive a zone.
      const primaries = seats.filter(({ role }) => role === 'shard-primary' && node.role === role);
      const host = takeBest(
        hosts,
        (one, other) => countIn(primaries, one) - countIn(primaries, other) || largestFirst(one, other) || free.indexOf(one) - free.indexOf(other),
      );
      seats.push({ ...node, zone: host.zone });
      return host;
    });
  });
};

const chooseHosts = (nodes: readonly Seat[], free: FreeHost[], taken: readonly Seat[]): FreeHost[] => {
  const peers: Pick<Seat, 'zone'>[] = taken.filter((seat) => nodes.some(({ shard }) => shard === seat.shard));
  return nodes.map(() => {
    const host = takeBest(free, (one, other) => countIn(peers, one) - countIn(peers, other) || countIn(taken, one) - countIn(taken, other));
    peers.push(host);
    return host;
  });
};
