import type { LoginWithOwnPassword } from '@holdfast/domain';
import type { StepContext } from './activity-context.js';

export interface Rotation {
  readonly login: LoginWithOwnPassword;
  /** The user name that goes with the new password. */
  readonly user: string;
  readonly graceMs: number;
}

/** The engine's activities that rotate clients' passwords. An operation has one new password, which no activity returns. */
export interface CredentialCalls {
  /** With a grace period, every server must have the password that Holdfast shows. Without, one on which it can be changed must answer. */
  preflightRotation(context: StepContext, rotation: Rotation): Promise<void>;
  /** Returns when every server accepts the new password beside the present one. */
  addPassword(context: StepContext, rotation: Rotation): Promise<void>;
  /** Takes the new password from the servers that answer, and destroys it. */
  withdrawPassword(context: StepContext, login: LoginWithOwnPassword): Promise<void>;
  /** Makes the new password the one that Holdfast shows, and begins the grace period. Fact CredentialsRotated. */
  publishPassword(context: StepContext, rotation: Rotation): Promise<{ formerValidUntil: string }>;
  /** Leaves only the password that Holdfast shows on every server that answers, and ends inspections (fact InspectionEnded). Then throws `password-not-retired` unless these were all. */
  removeFormerPassword(context: StepContext, login: LoginWithOwnPassword): Promise<void>;
  /** As `removeFormerPassword`, and ends the login's sessions and all pooled ones. Returns a notice instead of throwing when servers were left out. */
  revokePasswords(context: StepContext, login: LoginWithOwnPassword): Promise<{ notice?: string }>;
  destroyPasswords(context: StepContext, references: readonly string[]): Promise<void>;
}
