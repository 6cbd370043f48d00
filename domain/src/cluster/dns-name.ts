import { clientAddressOf } from '../cloud/private-cluster.js';
import type { DnsChange } from '../ports/dns-hook.js';
import type { StateFold } from '../ports/event-store.js';
import { RELEASE, type Cluster } from './cluster.state.js';

type DnsData = { clusterId: string; name: string; address: string };

/** What the DNS hook was told about one name, in stream `dns-{name}`. The hook runs outside of operations, so this is not in the cluster's stream. */
export type DnsEvent =
  | { type: 'DnsNamePointed'; data: DnsData }
  | { type: 'DnsNameRemoved'; data: DnsData }
  /** What the zone says now is unknown. */
  | { type: 'DnsHookFailed'; data: DnsData & { action: DnsChange['action']; problem: string } };

/** Recorded just before an operation that asks for the name is accepted, in stream `name-{name}`, which orders concurrent requests. */
export type DnsNameReserved = {
  type: 'DnsNameReserved';
  data: { clusterId: string; name: string; reservedFor: string };
};

export const DNS_STREAM_PREFIX = 'dns-';
export const dnsStream = (name: string): string => `${DNS_STREAM_PREFIX}${name}`;

/** A name's stream says all in its latest event. */
export const DNS_FOLD: StateFold<{ readonly latest?: DnsEvent }> = {
  name: 'dns',
  shape: 1,
  initial: {},
  evolve: (_, { type, data }) => ({ latest: { type, data } as DnsEvent }),
};

/** A stopped cluster keeps its name; a deleted one has none. */
export const dnsNameOf = (cluster: Cluster): string | undefined =>
  cluster.status === 'absent' || cluster.status === 'deleted' ? undefined : cluster.endpointOnNodes?.dnsName;

export interface DnsWork extends DnsChange {
  readonly clusterId: string;
}

/**
 * What the hook must have been told last about a name; undefined if nothing.
 * @param clusters those that may have the name. The one of `latest` comes first, so that no other takes the name from it.
 */
export const dueDnsWork = (name: string, latest: DnsEvent | undefined, clusters: readonly Cluster[]): DnsWork | undefined => {
  const owner = clusters.find((cluster) => dnsNameOf(cluster) === name);
  if (isLeftToOwner(owner ?? clusters[0])) return undefined;
  if (owner === undefined || owner.status === 'absent') {
    return latest && { action: 'remove', name, address: latest.data.address, clusterId: latest.data.clusterId };
  }
  return owner.endpoint && { action: 'point', name, address: clientAddressOf(owner, owner.endpoint), clusterId: owner.id };
};

/** The clients of a released cluster still use its name. */
const isLeftToOwner = (cluster: Cluster | undefined): boolean =>
  cluster !== undefined && cluster.status !== 'absent' && (cluster.released !== undefined || cluster.busyWith?.kind === RELEASE);

/** The event for a call of the hook that has ended with this problem, or with none. */
export const dnsEventOf = ({ action, ...data }: DnsWork, problem?: string): DnsEvent => {
  if (problem !== undefined) return { type: 'DnsHookFailed', data: { ...data, action, problem } };
  return { type: action === 'point' ? 'DnsNamePointed' : 'DnsNameRemoved', data };
};

/** A sentence about a call that has failed. */
export const dnsFailureText = ({ action, name, address, problem }: DnsChange & { readonly problem: string }): string =>
  `${action === 'point' ? `${name} could not be pointed at ${address}` : `${name} could not be removed from DNS`}: ${problem}`;
