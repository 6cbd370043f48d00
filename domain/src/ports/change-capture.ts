import type { CaptureObjects, CapturePublication, CaptureSlot } from '../cluster/change-capture.js';
import type { AcceptedLogins, EngineCredentials, EngineNode, ServerAddress } from './engine.js';

/** The servers on which change data capture is changed. */
export interface CaptureJob {
  readonly primary: EngineNode;
  /** The active replicas whose machines answer. Their servers may be down. */
  readonly replicas: readonly EngineNode[];
  readonly credentials: EngineCredentials;
  readonly signal: AbortSignal;
}

/** A logical slot as the primary has it, whoever created it. */
export interface SlotStatus extends CaptureSlot {
  /** A consumer is connected. */
  readonly isActive: boolean;
  /** The log that the server keeps for it. */
  readonly retainedBytes: number;
  /** The server has removed log that the slot needs, so its consumer must start over. */
  readonly isLost: boolean;
  readonly survivesFailover: boolean;
  /** A sentence: why it is lost, or would not survive a failover. */
  readonly problem?: string;
}

export interface BinaryLogStatus {
  /** The file that the primary writes, and the offset of its end. Neither is valid on another node. */
  readonly file: string;
  readonly offset: number;
  /** The GTID position, which is valid on every node. */
  readonly position: string;
  /** The GTID position after which the log begins. Empty if the log is complete. */
  readonly beginsAfter: string;
  readonly retentionMs: number;
  readonly sizeBytes: number;
  /** The connections of the capture login that read the log. */
  readonly consumerCount: number;
  /** A sentence: what a consumer does that endangers the cluster. */
  readonly problem?: string;
}

export interface CaptureStatus {
  /** All publications, also those that users have created. */
  readonly publications: readonly CapturePublication[];
  readonly slots: readonly SlotStatus[];
  readonly binaryLog?: BinaryLogStatus;
}

/**
 * Change data capture in a cluster with one primary. Every method is idempotent, even after an interrupted call.
 *
 * The login is the account `LOGINS.cdc.user`, whose passwords `ClientPasswords` rotates. `EngineBackups.restore` leaves that account without a valid password.
 */
export interface ChangeCapture {
  /** Returns a sentence that says why the objects cannot be created, such as a missing database or a slot of that name with another plugin. Changes nothing. */
  whyNot(job: CaptureJob, wanted: CaptureObjects): Promise<string | undefined>;
  /** Creates the login or updates its privileges, with exactly these passwords, and creates those objects that are missing. */
  enable(job: CaptureJob, logins: AcceptedLogins, wanted: CaptureObjects): Promise<{ readonly notice?: string }>;
  /** Drops those of the objects that exist, and disconnects the consumers of those slots. */
  drop(job: CaptureJob, objects: CaptureObjects): Promise<void>;
  /**
   * Removes the login, ends its sessions, and drops these objects and all other slots of consumers. Does nothing on a cluster that has none of them.
   * Objects of a database that does not exist are skipped.
   */
  disable(job: CaptureJob, objects: CaptureObjects): Promise<void>;
  /** @param replicas the active ones, which tell whether a slot survives a failover. Their servers may be down. */
  read(primary: ServerAddress, superuser: EngineCredentials['superuser'], replicas?: readonly ServerAddress[]): Promise<CaptureStatus>;
}
