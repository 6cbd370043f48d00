// A cluster on a cloud that clients reach only in its private network. It always has an allowlist, which holds only private ranges.
import { isCloudProvider } from '../catalogue/providers.js';
import type { ClusterShape } from '../cluster/cluster.shape.js';
import { topologyOf } from '../cluster/topology.js';
import type { Fault } from '../kernel/decision.js';
import { peerAddressOf } from '../ports/machine.js';
import { isWithin } from './firewall-sources.js';

/** RFC 1918. */
export const PRIVATE_RANGES: readonly string[] = ['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16'];

type Privacy = Pick<ClusterShape, 'private'>;

/** The address of a node or endpoint that clients are given. Holdfast itself always uses the public one. */
export const clientAddressOf = (cluster: Privacy, machine: Parameters<typeof peerAddressOf>[0]): string =>
  cluster.private === true ? peerAddressOf(machine) : (machine.address ?? '');

/** The list of a private cluster that is given none, or inherits this one. */
export const privateAllowlist = (inherited: readonly string[] = []): readonly string[] => {
  const kept = inherited.filter((entry) => isWithin(PRIVATE_RANGES, entry));
  return kept.length === 0 ? PRIVATE_RANGES : kept;
};

export const privateAllowlistFaults = (cluster: Privacy, allowlist: readonly string[] = []): Fault[] => {
  const outside = allowlist.length === 0 ? 'every address' : allowlist.find((entry) => !isWithin(PRIVATE_RANGES, entry));
  if (cluster.private !== true || outside === undefined) return [];
  const detail = `A private cluster cannot admit ${outside}. List addresses within ${PRIVATE_RANGES.join(', ')}.`;
  return [{ field: 'allow', code: 'cluster-is-private', detail }];
};

/** Clients of shards and peers are told the nodes' public addresses by the servers. */
export const privacyFaults = (input: Privacy & Pick<ClusterShape, 'provider' | 'engine' | 'mode'> & { readonly allowlist?: readonly string[] }): Fault[] => {
  const { provider, engine, mode } = input;
  if (input.private !== true) return [];
  if (!isCloudProvider(provider)) {
    return [{ field: 'private', code: 'provider-not-a-cloud', detail: `--private applies only to clouds, and the provider is ${provider}. Leave it out.` }];
  }
  if (topologyOf(input).hasEndpoint) return privateAllowlistFaults(input, input.allowlist);
  const detail = `Only a cluster with an endpoint can be private, and ${engine} has none in mode ${mode}. Give it an allowlist instead.`;
  return [{ field: 'private', code: 'no-endpoint', detail }];
};
