import type { BackupJob, ClientPasswords, EngineCredentials, EngineNode, LoginWithOwnPassword, RestoreJob } from '@holdfast/domain';

/** What differs between the major versions. They share the storage engine, and the routes `/ping`, `/query` and `/write`. */
export interface Edition {
  /** @param values checked, by Holdfast's names */
  configuration(node: EngineNode, values: Readonly<Record<string, string>>): string;
  /** Makes a data directory that has Holdfast's user, so that nobody else can create the first. */
  initialize(node: EngineNode, credentials: EngineCredentials): Promise<void>;
  /** Creates what is missing, and resets these passwords. */
  ensureAccounts(node: EngineNode, credentials: EngineCredentials, reset?: readonly LoginWithOwnPassword[]): Promise<void>;
  readonly setLogins: ClientPasswords['set'];
  /** Gives Holdfast's user its `password`, and replaces Holdfast's other secrets on the node. */
  useOwnPassword(node: EngineNode, credentials: EngineCredentials): Promise<void>;
  listLogins(node: EngineNode, credentials: EngineCredentials): Promise<string[]>;
  /** Makes the secrets in a new snapshot useless against its source. */
  afterSnapshot?(job: BackupJob): Promise<unknown>;
  /** Changes an unpacked backup before a server starts on it. */
  prepareCopy(job: RestoreJob): Promise<void>;
  /** Gives a restored, running server its cluster's passwords. May leave it stopped. */
  adoptCopy(job: RestoreJob): Promise<void>;
  /** Starts a sandbox on an unpacked backup, and reads all of it. Returns the number of field values. */
  countInSandbox(job: RestoreJob): Promise<number>;
}
