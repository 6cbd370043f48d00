import type { StepContext } from './activity-context.js';

/** Replacing the passwords with which Holdfast, the replicas, the pool and the health check log in. In the order of a rotation. */
export interface PasswordActivities {
  /** Throws unless every node is reachable and admits Holdfast, and every replica has caught up. */
  preflightPasswords(context: StepContext): Promise<void>;
  /** Makes the new passwords, and gives the health check both of its own. Where an account can have two, every server accepts both afterwards. */
  addNextPasswords(context: StepContext): Promise<void>;
  /** Undoes that, unless the fact PasswordRotationBegun was recorded. */
  withdrawNextPasswords(context: StepContext): Promise<{ readonly notice: string } | undefined>;
  /** Fact PasswordRotationBegun, unless a rotation is unfinished. Then makes everything on the nodes log in with the new passwords. */
  useNextPasswords(context: StepContext): Promise<void>;
  /** Switches the pool to its other role, with the new password. Fact PoolOpened. */
  switchPoolPassword(context: StepContext): Promise<void>;
  /** Makes every server refuse the former passwords, and checks that it does. */
  refuseFormerPasswords(context: StepContext): Promise<void>;
  /** Stores the new passwords in place of the former ones. Fact PasswordRotationFinished. */
  finishPasswordRotation(context: StepContext): Promise<void>;
}
