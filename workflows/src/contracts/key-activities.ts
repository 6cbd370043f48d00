import type { Told } from '@holdfast/domain';
import type { StepContext } from './activity-context.js';

/** Replacing the keys of a cluster's machines. Each fails at once if a machine that it needs is unreachable. */
export interface KeyActivities {
  /** Changes nothing. */
  reachMachines(context: StepContext): Promise<void>;
  /** See `Provider.rotateKeys`. */
  rotateSshKeys(context: StepContext): Promise<Told>;
  /** Gives each grantor a next secret, which it accepts beside the present one. Other machines replace theirs at once. */
  prepareLeaseKeys(context: StepContext): Promise<void>;
  /** Gives the primary the newest secret of each grantor, and then makes the grantors refuse any other. */
  switchLeaseKeys(context: StepContext): Promise<void>;
}
