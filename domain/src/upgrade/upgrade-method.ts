import type { Warning } from '../operation/plan-review.js';

/**
 * `live`: on new nodes that follow the old ones. `rolling`: on the same machines, one node at a time.
 * `offline`: on the same machines, while the cluster is down.
 */
export type UpgradeMethod = 'live' | 'rolling' | 'offline';

/** A set of nodes, by its version. A roll-back does not exchange the names. */
export type UpgradeSide = 'old' | 'new';

/** How a cluster gets from one major version to a newer one. */
export interface UpgradePath {
  /** The first is the default, unless it is `offline`, which must be asked for. */
  readonly methods: readonly UpgradeMethod[];
  /** Why `offline` is the only method, as a sentence. */
  readonly whyOffline?: string;
  /** Why the old nodes cannot follow the new ones after a `live` upgrade, as a sentence. Absent if they can. */
  readonly noWayBack?: string;
  /** Sentences for the plan of a `live` upgrade. */
  readonly caveats?: readonly Warning[];
  /** Sentences for the plan of an upgrade on the same machines. */
  readonly inPlaceCaveats?: readonly Warning[];
}
