// What a standby and its source show of each other.
import type { ReactNode } from 'react';
import type { Schemas } from '../api/client.js';
import { Elapsed, showDuration, showTime, type Look } from '../parts/format.js';

export type Standby = Schemas['Standby'];

/** `Standby of shop` or `Source of shop-west`. Undefined for a cluster that is neither. */
export const siteRoleOf = ({ standby, standbys }: Pick<Schemas['ClusterRow'], 'standby' | 'standbys'>): string | undefined =>
  standby ? `Standby of ${standby.source.name}` : standbys && `Source of ${standbys.map(({ name }) => name).join(', ')}`;

/** When it applies what it receives. */
export const replayText = ({ delayMs, stopAt, isStopped, isRejoining }: Standby): string => {
  if (isRejoining) return 'Rejoining after a switch';
  if (stopAt !== undefined) return `${isStopped === true ? 'Stopped' : 'Stopping'} at ${showTime(stopAt)}`;
  return delayMs === undefined ? 'No delay' : `Delayed by ${showDuration(delayMs)}`;
};

export const LOSS_LOOKS: Readonly<Record<NonNullable<Standby['loss']>['state'], Look>> = { nothing: 'good', since: 'warning', unknown: 'unknown' };

/** What a forced switch would lose. It counts on, since a standby that receives nothing has no new reading. */
export const Loss = ({ standby: { loss }, isShort = false }: { standby: Standby; isShort?: boolean }): ReactNode => {
  if (loss?.since === undefined) return loss?.state === 'nothing' ? `Seconds${isShort ? '' : ' at most'}` : 'Unknown';
  return (
    <>
      {isShort ? '' : 'The last '}
      <Elapsed since={loss.since} />
    </>
  );
};
