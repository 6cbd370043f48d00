import type { AttachedRepository } from './backups.js';
import type { EngineCredentials, EngineNode, LogPosition, NodeProbe, ServerAddress } from './engine.js';

/** How a node of a standby is connected to its source. */
export interface SourceLink {
  readonly reachable: true;
  /**
   * `waiting`: it receives nothing, and connects by itself once it has applied what it has. `stopped`: it has reached `stopAt`.
   * `broken`: it receives or applies nothing for any other reason, also as a primary.
   */
  readonly link: 'streaming' | 'waiting' | 'stopped' | 'broken';
  /** The host from which it replicates, or tries to. */
  readonly upstreamHost: string | undefined;
  /** What it would have if it took over now, applied or not. `LagGauge.hasReached` compares it with the source's position. */
  readonly received: LogPosition;
  /** By the server's own account, it has every commit until this time. Absent if it cannot tell. RFC 3339 UTC. */
  readonly hasAllUntil?: string;
  /** Why it is broken, as part of a sentence. Holds no data and no statement. */
  readonly problem?: string;
}

export interface Following {
  readonly node: EngineNode;
  /** The primary of the source. Its machine may be read, but not changed. */
  readonly source: EngineNode;
  readonly credentials: EngineCredentials;
  readonly signal: AbortSignal;
}

/**
 * What a standby needs besides `ReplicatedEngine`. Each of its nodes is a replica of the source's primary, with `EngineNode.standby` set.
 * The other methods of the driver heed that field: such a node confirms no commit, and follows with its delay. Without the field,
 * `followUpstream` and `rejoinAsReplica` make it an ordinary replica again. Every method is idempotent.
 */
export interface StandbyDriver {
  probe(node: ServerAddress, superuser: EngineCredentials['superuser']): NodeProbe<SourceLink | { readonly reachable: false }>;
  /**
   * Starts a replica if need be, and points it at the source, with the present password. Keeps its data and its delay, and does nothing to one that follows.
   * Throws if it cannot connect. `lacks-log`: the source has dropped log that the node needs. `diverged`: only `rejoinAsReplica` helps.
   */
  follow(job: Following): Promise<'follows' | 'lacks-log' | 'diverged'>;
  /** After `lacks-log`: brings the node forward with the source's archived log, as far as that has no gap. Absent where no log is archived. */
  replayArchive?(job: Following & { readonly repository: AttachedRepository }): Promise<void>;
  /**
   * Puts `node.standby` in force on a replica, also after a restart, and needs no source. Absent where replay cannot be delayed.
   * Returns `too-late`, and changes nothing, if it has applied a commit from `stopAt` or later.
   */
  setReplay?(node: EngineNode, credentials: EngineCredentials): Promise<'set' | 'too-late'>;
  /** Makes the next `promote` end where `node.standby` says: at `stopAt`, or else after all that was received, whatever the delay. */
  finishReplay?(node: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<void>;
}
