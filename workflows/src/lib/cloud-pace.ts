import type { ClusterShape } from '@holdfast/domain';
import { MACHINE_TIMEOUTS } from './timeouts.js';

/** A cloud's machine has to boot, and its order may wait behind many others within the rate limit. */
const ON_CLOUD_TIMEOUT = '45m';

/** The last argument of an activity that creates a machine, which gives it that timeout. */
export const paceOn = ({ cloud }: ClusterShape): [pace?: 'on-cloud'] => (cloud === undefined ? [] : ['on-cloud']);

export const pacedTimeout = (activity: string, args: readonly unknown[], usual: string): string =>
  activity in MACHINE_TIMEOUTS && args.at(-1) === 'on-cloud' ? ON_CLOUD_TIMEOUT : usual;
