// The words for a forecast of a loss, which the command line and the dashboard share.
import type { Loss } from '../what-if/fleet-losses.js';
import type { Forecast } from '../what-if/forecast.js';

export const lossInWords = ({ kind, name }: Loss): string => (kind === 'holdfast' ? 'Holdfast' : `the ${kind} ${name}`);

export const writesInWords = ({ writes, pauseMs = 0 }: { readonly writes: Forecast['writes']; readonly pauseMs?: number | undefined }): string =>
  ({
    none: 'takes no writes',
    continue: 'writes continue',
    pause: `writes pause for about ${Math.ceil(pauseMs / 1000)} s`,
    depends: 'some writes may stop',
    stop: 'writes stop',
  })[writes];

export const dataLossInWords = ({ dataLoss }: Pick<Forecast, 'dataLoss'>): string =>
  ({
    nothing: 'loses no acknowledged write',
    'recent-writes': 'can lose recent writes',
    backups: 'loses all backups',
    'since-backup': 'loses what no backup has',
    everything: 'loses data that has no backup',
  })[dataLoss];
