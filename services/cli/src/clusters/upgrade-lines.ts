import type { ClusterView } from '../client/holdfast-api.js';
import { showBytes, showDuration } from '../output/format.js';

type Upgrade = NonNullable<ClusterView['upgrade']>;

const stateOf = ({ phase, cause, replication }: Upgrade): string => {
  if (replication === undefined) return cause === undefined ? phase : `${phase}: ${cause}`;
  const { problem, lagBytes, lagMs } = replication;
  if (problem !== undefined) return `NOT following: ${problem}`;
  const lag = [...(lagBytes === undefined ? [] : [showBytes(lagBytes)]), ...(lagMs === undefined ? [] : [showDuration(lagMs)])];
  return lag.length === 0 ? phase : `${phase}, ${lag.join(' and ')} behind`;
};

/** The lines of `clusters show` about an unfinished live upgrade. */
export const upgradeLines = ({ upgrade, aside }: ClusterView): string[] =>
  upgrade === undefined
    ? []
    : [
        `Upgrade       ${upgrade.from} to ${upgrade.to}. ${upgrade.next}`,
        `Standby nodes ${aside?.nodes.join(', ') ?? 'none'} (of the upgrade): ${stateOf(upgrade)}`,
      ];
