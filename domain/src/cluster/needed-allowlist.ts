import type { CatalogueEngine } from '../catalogue/engine-traits.js';
import { traitsOfProvider } from '../catalogue/providers.js';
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
