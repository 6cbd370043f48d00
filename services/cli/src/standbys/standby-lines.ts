import { writeDuration } from '@holdfast/domain/grammar';
import type { ClusterView, NodeView } from '../client/holdfast-api.js';
import { showDuration } from '../output/format.js';

type Standby = NonNullable<ClusterView['standby']>;

/** When it applies what it receives. */
export const replayText = ({ delayMs, stopAt, isStopped, isRejoining }: Standby): string => {
  if (isRejoining === true) return 'rejoining after a switch';
  if (stopAt !== undefined) return `${isStopped === true ? 'stopped' : 'stopping'} at ${stopAt}`;
  return delayMs === undefined ? 'no delay' : `delayed by ${writeDuration(delayMs)}`;
};

export const lossText = ({ loss, stopAt }: Standby): string | undefined => {
  if (loss?.state === 'since') return `the last ${showDuration(loss.ms ?? 0)}`;
  if (loss?.state === 'nothing') return 'a few seconds at most';
  return loss && (stopAt === undefined ? 'an unknown amount' : `at least the writes after ${stopAt}`);
};

/** For the column of `clusters list`. */
export const siteText = ({ standby, standbys }: Pick<ClusterView, 'standby' | 'standbys'>): string | undefined =>
  standby ? `standby of ${standby.source.name}, would lose ${lossText(standby)}` : standbys && `source of ${standbys.map(({ name }) => name).join(', ')}`;

/** A standby has no primary. Its node with that role replicates like the others, or was the primary until a switch. */
export const roleInStandby = ({ role, status }: NodeView, { isRejoining }: Standby): string => {
  if (role !== 'primary') return role;
  return isRejoining === true && status === 'fenced' ? 'former primary' : 'first replica';
};

/** The lines of `clusters show`. */
export const standbyLines = ({ standby, standbys = [] }: ClusterView): string[] => [
  ...(standby ? [`Standby of    ${standby.source.name}, ${replayText(standby)}; it serves only reads, and has no failover`] : []),
  ...(standby?.loss ? [`Data at risk  ${standby.loss.detail}`] : []),
  ...standbys.map(({ name, standby: its }) => `Standby       cluster ${name}${its ? `, ${replayText(its)}; a forced switch would lose ${lossText(its)}` : ''}`),
];
