import type { CatalogueEngine } from '../catalogue/engine-traits.js';
import { isCloudProvider, traitsOfProvider } from '../catalogue/providers.js';
import type { Fault } from '../kernel/decision.js';
import type { ClusterShape } from './cluster.shape.js';
import { peersModeOf } from './peers.rules.js';

/** Refuses to open a cluster to every address if one of its ports has no login. Nodes on `local` listen only on loopback. */
export const openAccessFaults = (
  engine: CatalogueEngine | undefined,
  { mode, provider }: Pick<ClusterShape, 'mode' | 'provider'>,
  allowlist: readonly string[] = [],
): Fault[] => {
  const why = peersModeOf(engine, mode)?.whyNeedsAllowlist;
  if (why === undefined || traitsOfProvider(provider).isOnLoopback || allowlist.length > 0) return [];
  return [{ field: 'allow', code: 'allowlist-required', detail: `Mode ${mode} needs an allowlist. ${why} Allow only addresses that you trust fully.` }];
};

/** Says so if a new cluster can be reached from the internet, as every cluster on a cloud can. */
export const internetWarnings = ({ provider, allowlist }: { readonly provider: string; readonly allowlist?: readonly string[] }): string[] => {
  if (!isCloudProvider(provider) || !isWideOpen(allowlist)) return [];
  const who = allowlist === undefined ? 'The whole internet' : 'A large part of the internet';
  return [`${who} can connect to this cluster and try to log in. To prevent that, allow only your clients' addresses.`];
};

/** A list that admits as many addresses as one range with such a prefix restricts too little, however it is split. */
const OPEN_PREFIX_BITS = { ipv4: 4, ipv6: 12 } as const;

/** Reports whether there is no list, or one that restricts too little. Its entries must be in canonical form, so that no two overlap. */
export const isWideOpen = (allowlist: readonly string[] = []): boolean => {
  const shares = { ipv4: 0, ipv6: 0 };
  for (const entry of allowlist) {
    const [address, prefix] = entry.split('/') as [string, string?];
    // Single addresses add up to nothing, and no address of the internet is in f000::/4.
    if (prefix === undefined || /^f[\da-f]{3}:/.test(address)) continue;
    // Such a range can hold ::ffff:0:0/96, which stands for every IPv4 address.
    if (address.startsWith('::') && Number(prefix) < 96) return true;
    shares[address.includes(':') ? 'ipv6' : 'ipv4'] += 2 ** -Number(prefix);
  }
  return allowlist.length === 0 || shares.ipv4 >= 2 ** -OPEN_PREFIX_BITS.ipv4 || shares.ipv6 >= 2 ** -OPEN_PREFIX_BITS.ipv6;
};
