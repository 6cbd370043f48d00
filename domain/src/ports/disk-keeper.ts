import type { ServerSize } from '../catalogue/tuning-spec.js';
import type { DiskContents } from '../health/node-reading.js';
import type { EngineCredentials, ServerAddress } from './engine.js';
import type { Machine, MachineMetrics } from './machine.js';

export type DiskSpace = Pick<MachineMetrics, 'diskTotalBytes' | 'diskFreeBytes'>;

/** A running server whose retained log shall fit its disk. */
export interface LogBounding extends DiskSpace, Pick<ServerSize, 'tunedFor'> {
  readonly server: ServerAddress;
  readonly superuser: EngineCredentials['superuser'];
  readonly machine: Machine;
  /** The disk is nearly full, so log over the bound must go at once. */
  readonly isShort: boolean;
  /** The names of the nodes that should replicate from this server, and do not. */
  readonly absent: readonly string[];
  /** The names of the nodes of the cluster's standbys. No log is kept for them beyond the bound: they can catch up from the archive. */
  readonly standbyNodes: readonly string[];
}

/** Looks after the disk of an engine's node. The watcher calls it without the cluster's lock, so it never touches data. */
export interface DiskKeeper {
  /** Sentences about faults of a peer that only its files show, each with its remedy. Called about once a minute while the server answers. */
  findFaults?(machine: Machine): Promise<readonly string[]>;
  /** Sentences about stored data that this server would read wrongly, each with its remedy. Called every few minutes, between operations. */
  checkData?(server: ServerAddress, superuser: EngineCredentials['superuser']): Promise<readonly string[]>;
  /** Its time grows with the number of files. */
  survey(machine: Machine): Promise<DiskContents>;
  /**
   * Makes the log that is retained for the archive, for slots and for absent replicas fit the disk as it is now. Absent where none is retained on disk.
   * Returns who has lost log that it needed: sentences without the node's name.
   */
  boundLog?(bounding: LogBounding): Promise<readonly string[]>;
}

/** Retained log may take this share of the room that the node's data leaves. */
export const LOG_SHARE_OF_ROOM = 1 / 3;
/** So much log is retained however full the disk is: replicas that lag by seconds need it. */
export const LOG_BYTES_MIN = 256 * 1024 ** 2;
