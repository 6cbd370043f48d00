import type { KeptData } from '../cluster/cluster.shape.js';
import type { EngineCredentials, EngineNode, LogPosition, RowComparison, ServerDriver, SyncPolicy } from './engine.js';

/** A member's own state and its view of the group. */
export type MemberHealth =
  | { readonly reachable: false; readonly problem: string }
  | {
      readonly reachable: true;
      /** Takes writes now: in sync with the group, and the group has a quorum. */
      readonly writable: boolean;
      /**
       * `synced`: a full member. `joining`: receiving a state transfer. `donor`: sending one (still writable if the engine allows).
       * `no-quorum`: cut off from the majority, so it refuses writes. `outside`: running, but in no group. `error`: failed.
       */
      readonly state: 'synced' | 'joining' | 'donor' | 'no-quorum' | 'outside' | 'error';
      /** The engine's own word for the state, for people. */
      readonly detail: string;
      /** Members in the group as this one sees it, itself included; 0 outside of a group. */
      readonly groupSize: number;
      readonly hasQuorum: boolean;
      /** Names of the members as this one sees them, itself included, sorted; empty outside of a group. */
      readonly members: readonly string[];
      /** Those of `members` from which it gets no messages. A probe reports this only when the group should have expelled them by now. */
      readonly unheard?: readonly string[];
      /** What it has applied (Galera: UUID:seqno, Group Replication: a GTID set). */
      readonly position: LogPosition;
      readonly serverVersion: string;
    };

/** The result of starting a fully stopped group. */
export interface GroupStart {
  /** The most advanced member, which bootstrapped the group. */
  readonly startedFrom: string;
  readonly position: LogPosition;
  /** Members that have not joined because their machines were unreachable. Absent if all joined. */
  readonly missing?: readonly string[];
}

export interface GroupStartOptions {
  /**
   * Members that a user has declared permanently lost. The group starts from the most advanced remaining member, and data that
   * only they had is lost. A lost member that comes back cannot rejoin with its old data.
   */
  readonly lost?: readonly string[];
  /** Members known to have wrong data. They join last, are the last choice as donors, and start the group only if no other member has as much. */
  readonly wrong?: readonly string[];
  /** A person has asked for this start, so an older group may change to a safer protocol. There is no way back. */
  readonly mayConvert?: boolean;
}

/**
 * The driver of an engine whose nodes are all writable members of one group: Galera, Group Replication. Independent of the provider.
 * Every method is idempotent, even after an interrupted call. Errors of nodes are thrown as the
 * adapters' errors with `nodeName` and `logTail`, as in ReplicatedEngine.
 *
 * `members` is always the complete desired group in a fixed order, including the node itself and members that have not joined
 * yet: a member that restarts later must be able to contact any of them. `stop` affects the group like `leaveGroup`.
 */
export interface MultiPrimaryEngine extends ServerDriver<MemberHealth> {
  /**
   * Initializes the first member of a new group: data directory, configuration, users. Returns when it accepts writes. Does nothing
   * if the node is already in a group. Never starts a second group while one of `members` runs in a group.
   */
  bootstrapGroup(node: EngineNode, members: readonly EngineNode[], credentials: EngineCredentials): Promise<void>;
  /**
   * Joins the node by state transfer from a synced member. Returns when the node is synced and writable. An empty node gets
   * a full transfer; a former member gets what it lacks. A partial transfer from an earlier attempt is discarded.
   * One at a time: a donor serves one joiner.
   */
  joinGroup(node: EngineNode, members: readonly EngineNode[], credentials: EngineCredentials, signal: AbortSignal): Promise<void>;
  /** Writes the list of members into the configuration of this member, and into the running server, without restarting it. */
  rememberMembers(node: EngineNode, members: readonly EngineNode[], credentials: EngineCredentials): Promise<void>;
  /**
   * Leaves the group cleanly, so that the group shrinks instead of counting a failed member, and stops the server.
   * Does nothing if the server is stopped. Throws on timeout, which may be extended and aborted as for `stop` with `while-flushing`.
   */
  leaveGroup(node: EngineNode, credentials: EngineCredentials, timeoutMs: number, signal?: AbortSignal): Promise<void>;
  /** Compares the tables of two members that take writes, while clients write to any member. Takes no lock. */
  compareRows(node: EngineNode, other: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<RowComparison>;
  /** As `ReplicatedEngine.requireRoomForCopy`. */
  requireRoomForCopy(node: EngineNode, other: EngineNode, credentials: EngineCredentials): Promise<void>;
  /** Moves the data of a member that has left aside, so that `joinGroup` copies everything. A repeated call may not say where it is kept. */
  discardData(node: EngineNode, other: EngineNode): Promise<KeptData | undefined>;
  memberHealth(node: EngineNode, credentials: EngineCredentials): Promise<MemberHealth>;
  /**
   * Brings all members into the group, from any state. If a group with a quorum is running, only joins the missing members. Otherwise
   * stops every server, bootstraps from the most advanced member, and joins the others one at a time. Returns
   * when all are synced. Safe to call at any time.
   *
   * Throws, and changes nothing, if no group is running and a member outside `options.lost` is unreachable: it may be the most advanced.
   */
  startGroup(members: readonly EngineNode[], credentials: EngineCredentials, signal: AbortSignal, options?: GroupStartOptions): Promise<GroupStart>;
}

/** The desired layout of one shard. */
export interface Shard {
  readonly primary: EngineNode;
  readonly replicas: readonly EngineNode[];
}

/** A node's own state and its view of the cluster. Addresses are those for peers. */
export type ShardNodeHealth =
  | { readonly reachable: false; readonly problem: string }
  | {
      readonly reachable: true;
      /** `empty`: it belongs to no shard: a primary without slots. */
      readonly role: 'primary' | 'replica' | 'empty';
      /** Every slot is served, as this node sees it (`cluster_state:ok`). */
      readonly clusterOk: boolean;
      /** Slots that this node serves; of a replica, those of its primary. */
      readonly slotCount: number;
      /** Slots that are being imported or migrated, as after an interrupted move. */
      readonly slotsInMotion: number;
      /** On a replica: its primary's name, or `host:port` if the engine has no node names. */
      readonly primaryName?: string;
      /** On a replica: its link is up and its first copy is done. */
      readonly streaming: boolean;
      /** On a replica: it has not been connected to a primary since it started, so its data may be of any age. */
      readonly isUnlinked?: boolean;
      /** On a replica: bytes it is behind its primary's offset; 0 on others. */
      readonly replayLagBytes: number;
      readonly position: LogPosition;
      /** `host:port` of every node that it knows, itself included, sorted; none that was forgotten. */
      readonly knownAddresses: readonly string[];
      /** Those of them that most primaries count as failed. Absent where there is none. */
      readonly failedAddresses?: readonly string[];
      readonly serverVersion: string;
    };

export interface SlotProgress {
  readonly slotsMoved: number;
  readonly slotsToMove: number;
}

/** When the signal is aborted, the move stops between two slots and throws the signal's reason. */
export interface MoveOptions {
  readonly signal: AbortSignal;
  /** Called at least every few seconds while slots move. */
  readonly onProgress: (progress: SlotProgress) => void;
}

/**
 * The driver of an engine that shards its data by slots: Valkey and Redis in cluster mode. Independent of the provider.
 * Every method is idempotent, even after an interrupted call: a slot that an earlier attempt left open
 * is closed first, and no slot is moved twice.
 */
export interface ShardedEngine extends ServerDriver<ShardNodeHealth> {
  /**
   * Configures and starts a server in cluster mode, with users but no slots or peers. Returns when it responds. A repeated call keeps
   * its data. Whenever the node is a primary, it accepts writes only if `required` replicas have acknowledged
   * recently; 0 is asynchronous. It gets the users of `member`, a node of the cluster that it will join, and a release that can serve with that one.
   */
  startEmpty(node: EngineNode, required: number, credentials: EngineCredentials, member?: EngineNode): Promise<void>;
  /** Changes `required` on a running server, and for its later starts. */
  setSyncPolicy(node: EngineNode, policy: SyncPolicy, credentials: EngineCredentials): Promise<void>;
  /**
   * Forms a cluster from empty nodes: connects them, spreads the slots evenly over the primaries in order, and attaches the replicas.
   * Returns when every node reports all slots as served and every replica is streaming.
   */
  formCluster(shards: readonly Shard[], credentials: EngineCredentials, signal: AbortSignal): Promise<void>;
  /**
   * Makes an empty node, or a replica of another shard, a replica of `primary`. Returns when it is streaming.
   * `primary` may still be empty and outside the cluster.
   */
  attachReplica(node: EngineNode, primary: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<void>;
  /**
   * Adds an empty node to the cluster of `primaries` and moves an even share of slots to it, online. Returns when the primaries are
   * balanced to within one slot. Call `attachReplica` first, so that no slot is ever without a replica.
   */
  addShard(primary: EngineNode, primaries: readonly EngineNode[], credentials: EngineCredentials, options: MoveOptions): Promise<void>;
  /** Moves all slots of a shard evenly to the `others`, online. Returns when the shard has none. */
  drainShard(primary: EngineNode, others: readonly EngineNode[], credentials: EngineCredentials, options: MoveOptions): Promise<void>;
  /**
   * Every node of `others` forgets the node, and the node itself is reset, so that gossip does not bring it back. Refused by an
   * error while it serves a slot. A node that cannot be reached is only forgotten.
   */
  forgetNode(node: EngineNode, others: readonly EngineNode[], credentials: EngineCredentials): Promise<void>;
  /** The members forget every node that they cannot reach and that is at none of the addresses (`host:port`): its machine is gone. */
  forgetLostNodes(members: readonly EngineNode[], addresses: readonly string[], credentials: EngineCredentials): Promise<void>;
  /** Rebalances the slots over `primaries`. Undoes an interrupted `addShard` or `drainShard`. */
  spreadEvenly(primaries: readonly EngineNode[], credentials: EngineCredentials, options: MoveOptions): Promise<void>;
  /** As `ReplicatedEngine.compareRows`. */
  compareRows(node: EngineNode, primary: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<RowComparison>;
  /** As `ReplicatedEngine.requireRoomForCopy`. */
  requireRoomForCopy(node: EngineNode, primary: EngineNode, credentials: EngineCredentials): Promise<void>;
  /**
   * Moves the data of a stopped replica aside, so that it copies everything at its next start. A repeated call may not say where it is kept.
   * A node that served slots when it stopped is started again, and the call throws.
   */
  discardData(node: EngineNode, primary: EngineNode, credentials: EngineCredentials): Promise<KeptData | undefined>;
  shardHealth(node: EngineNode, credentials: EngineCredentials): Promise<ShardNodeHealth>;
  /**
   * Switches a shard over to a replica (CLUSTER FAILOVER): the primary pauses its clients until the replica has caught up.
   * Returns when the replica is the primary and the former primary streams from it. Does nothing if that is already true.
   * Throws on timeout, in which case the former primary still serves.
   */
  failOverWithinShard(replica: EngineNode, primary: EngineNode, credentials: EngineCredentials, timeoutMs: number): Promise<void>;
  /**
   * Replaces a shard's lost primary without an election (CLUSTER FAILOVER TAKEOVER). The successor is the most advanced reachable replica
   * (see `ReplicatedEngine.hasMore`), or the one that the servers have already elected. Returns its name once it serves the slots.
   * If `lost` serves the slots again, changes nothing and returns its name. `lost` is undefined if its machine is unreachable.
   */
  replaceLostPrimary(lost: EngineNode | undefined, replicas: readonly EngineNode[], credentials: EngineCredentials): Promise<string>;
  /** As `ReplicatedEngine.findRival`. */
  findRival?(replicas: readonly EngineNode[], credentials: EngineCredentials): Promise<string | undefined>;
  /** Starts a stopped node in its previous role. Returns when it responds. */
  start(node: EngineNode, credentials: EngineCredentials): Promise<void>;
}
