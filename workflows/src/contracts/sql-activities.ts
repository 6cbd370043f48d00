import type { SqlChange } from '@holdfast/domain';
import type { StepContext } from './activity-context.js';

/** The engine's activities for databases and users. They act on a node that takes writes, and throw `primary-lost` if a replica could take over from it. */
export interface SqlCalls {
  /** Throws the reason why the change cannot be made, such as `database-exists` or `unknown-user`. */
  checkSqlChange(context: StepContext, change: SqlChange): Promise<void>;
  /** A new password is this operation's own secret until `publishUserPassword`. */
  applySqlChange(context: StepContext, change: SqlChange): Promise<void>;
  /** Undoes a creation, and destroys the new password, unless a reset has already set it. Skips a primary that is lost. */
  withdrawSqlChange(context: StepContext, change: SqlChange): Promise<{ readonly notice: string } | undefined>;
  /** Makes this operation's password the one that is shown for the user. */
  publishUserPassword(context: StepContext, user: string): Promise<void>;
  /** Ends the user's sessions on every node that answers. */
  endUserSessions(context: StepContext, user: string): Promise<{ readonly notice?: string }>;
}
