import type { AuthorityStage, NextAuthority } from '@holdfast/domain';
import type { StepContext } from './activity-context.js';

/** Replacing a cluster's CA. */
export interface AuthorityActivities {
  /** Makes the next CA, or checks the one of the request. Stores it, and destroys the request's secrets. */
  prepareAuthority(context: StepContext, isImported: boolean): Promise<NextAuthority>;
  /** Destroys the request's secrets, and what `prepareAuthority` stored. */
  discardAuthority(context: StepContext): Promise<void>;
  /** Changes what clients are shown, and what servers get with their next certificate. Contacts no server. */
  stageAuthority(context: StepContext, reference: string, stage: AuthorityStage): Promise<void>;
  /** Gives these nodes, or else every node and the pool, a new certificate, or fails. Facts NodeCertified and PoolOpened. */
  certifyAll(context: StepContext, nodeIds?: readonly string[]): Promise<void>;
}
