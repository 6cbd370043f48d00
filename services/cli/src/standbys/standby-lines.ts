import { writeDuration } from '@holdfast/domain/grammar';
import type { ClusterView } from '../client/holdfast-api.js';
import { showDuration } from '../output/format.js';

type Standby = NonNullable<ClusterView['standby']>;

/** When it applies what it receives. */
export const replayText = ({ delayMs, stopAt, isStopped, isRejoining }: Standby): string => {
  if (isRejoining === true) return 'rejoining after a switch';
  if (stopAt !== undefined) return `${isStopped === true ? 'stopped' : 'told to stop'} at ${stopAt}`;
  return delayMs === undefined ? 'no delay' : `delayed by ${writeDuration(delayMs)}`;
};

export const lossText = ({ loss }: Standby): string | undefined =>
  loss?.state === 'since' ? `the last ${showDuration(loss.ms ?? 0)}` : loss?.state === 'nothing' ? 'a few seconds at most' : loss && 'an unknown amount';

/** For the column of `clusters list`. */
export const siteText = ({ standby, standbys }: Pick<ClusterView, 'standby' | 'standbys'>): string | undefined =>
  standby ? `standby of ${standby.source.name}, would lose ${lossText(standby)}` : standbys && `source of ${standbys.map(({ name }) => name).join(', ')}`;

/** The lines of `clusters show`. */
export const standbyLines = ({ standby, standbys = [] }: ClusterView): string[] => [
  ...(standby ? [`Standby of    ${standby.source.name}, ${replayText(standby)}; it serves only reads, and has no failover`] : []),
  ...(standby?.loss ? [`Data at risk  ${standby.loss.detail}`] : []),
  ...standbys.map(({ name, standby: its }) => `Standby       ${name}${its ? `, ${replayText(its)}; a forced switch would lose ${lossText(its)}` : ''}`),
];
