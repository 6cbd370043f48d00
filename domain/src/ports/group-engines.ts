import type { KeptData } from '../cluster/cluster.shape.js';
import type { Configured, EngineCredentials, EngineNode, LogPosition, NodeProbe, NodeSettings, RowComparison, ServerAddress, ServerIdentity } from './engine.js';

/** What a member says of itself and of the group as it sees it. */
export type MemberHealth =
  | { readonly reachable: false; readonly problem: string }
  | {
      readonly reachable: true;
      /** Takes writes now: in sync with the group, and the group has a quorum. */
      readonly writable: boolean;
      /**
       * `synced`: a full member. `joining`: it gets state. `donor`: it gives state (and still takes writes where the engine can).
       * `no-quorum`: cut off from the majority, so it refuses writes. `outside`: it runs and is in no group. `error`: it gave up.
       */
      readonly state: 'synced' | 'joining' | 'donor' | 'no-quorum' | 'outside' | 'error';
      /** The engine's own word for the state, for people. */
      readonly detail: string;
      /** Members in the group as this one sees it, itself included; 0 outside of a group. */
      readonly groupSize: number;
      readonly hasQuorum: boolean;
      /** Names of the members as this one sees them, itself included, sorted; empty outside of a group. */
      readonly members: readonly string[];
      /** What it has applied (Galera: UUID:seqno, Group Replication: a GTID set). */
      readonly position: LogPosition;
      readonly serverVersion: string;
    };

/** How a group came back that had been stopped as a whole. */
export interface GroupStart {
  /** Name of the member that had the most and began the group. */
  readonly startedFrom: string;
  readonly position: LogPosition;
  /** Names of members whose machines did not answer: they are not in the group yet. Absent where all are. */
  readonly missing?: readonly string[];
}

export interface GroupStartOptions {
  /**
   * Names of members that a person has given up for good. The group is started without them, from the one that has the most of the others, and
   * what only they had is lost. One that comes back later is not let in with what it has.
   */
  readonly lost?: readonly string[];
}

/**
 * The driver of an engine whose nodes are all writable members of one group: Galera, Group Replication. It knows no provider.
 * Every method may be repeated after it was killed in the middle, and answers the same. Errors of nodes are thrown as the
 * adapters' errors with `nodeName` and `logTail`, as in ReplicatedEngine.
 *
 * `members` is always the whole group as it shall be, the node itself included, in one order, also where some have not joined
 * yet: a member that starts alone later must find any of them.
 */
export interface MultiPrimaryEngine {
  /** Programs on the machine, in the right version. */
  install(node: EngineNode): Promise<void>;
  /** As `ReplicatedEngine.certify`. */
  certify?(node: EngineNode, identity: ServerIdentity, credentials?: EngineCredentials): Promise<boolean>;
  /**
   * Data directory, configuration, users; the first member of a new group. Answers when it accepts writes. Nothing to do where the
   * node is in a group already, of any size: it never begins a second group beside one of `members` that runs.
   */
  bootstrapGroup(node: EngineNode, members: readonly EngineNode[], credentials: EngineCredentials): Promise<void>;
  /**
   * The node becomes a member by state transfer from one that is in sync; answers when it is in sync and takes writes. An empty
   * node gets everything; one that left or was stopped gets what it lacks. A half transfer of an earlier try is thrown away.
   * One at a time: a donor serves one joiner.
   */
  joinGroup(node: EngineNode, members: readonly EngineNode[], credentials: EngineCredentials, signal: AbortSignal): Promise<void>;
  /** Writes the list of members into the configuration of this member, and into the running server, without restarting it. */
  rememberMembers(node: EngineNode, members: readonly EngineNode[], credentials: EngineCredentials): Promise<void>;
  /**
   * The node says goodbye, so that the group counts one less instead of missing one, and its server stops. Nothing to do where it
   * is stopped. Throws when that takes longer than allowed.
   */
  leaveGroup(node: EngineNode, credentials: EngineCredentials, timeoutMs: number): Promise<void>;
  /** Compares the tables of two members that take writes, while clients write to any member. Takes no lock. */
  compareRows(node: EngineNode, other: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<RowComparison>;
  /** Moves the data of a member that has left aside, so that `joinGroup` copies everything. A repeated call may not say where it is kept. */
  discardData(node: EngineNode, other: EngineNode): Promise<KeptData | undefined>;
  memberHealth(node: EngineNode, credentials: EngineCredentials): Promise<MemberHealth>;
  /** As `ReplicatedEngine.configure`. Users are made by the first member, and the others get them from there. */
  configure(node: EngineNode, settings: NodeSettings, credentials: EngineCredentials): Promise<Configured>;
  /** For watching a member. Opens no connection yet. */
  probe(node: ServerAddress, superuser: EngineCredentials['superuser']): NodeProbe<MemberHealth>;
  /** Clean stop of the server; like leaveGroup to the group. Throws when it does not stop in time. */
  stop(node: EngineNode, credentials: EngineCredentials, timeoutMs: number): Promise<void>;
  /**
   * Makes the group whole, whatever its members do now. Where a group with a quorum runs, it only joins who is missing. Where none does, all were
   * stopped or killed: it stops every server, begins with the member that has the most, and joins the others one after the other. Answers
   * when all are in sync. May be called at any time, again and again.
   *
   * Throws, and changes nothing, where no group runs and a member that is not in `options.lost` cannot be asked: it may have more than the others.
   */
  startGroup(members: readonly EngineNode[], credentials: EngineCredentials, signal: AbortSignal, options?: GroupStartOptions): Promise<GroupStart>;
}

/** One shard as it shall be: who takes its writes, and who copies them. */
export interface Shard {
  readonly primary: EngineNode;
  readonly replicas: readonly EngineNode[];
}

/** What a node says of itself and of the cluster as it sees it. */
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
      /** Slots that are on their way to or from this node: a move was broken off. */
      readonly slotsInMotion: number;
      /** On a replica: the node that it copies, by its name or, where the engine knows no names, as `host:port`. */
      readonly primaryName?: string;
      /** On a replica: its link is up and its first copy is done. */
      readonly streaming: boolean;
      /** On a replica: bytes it is behind its primary's offset; 0 on others. */
      readonly replayLagBytes: number;
      readonly position: LogPosition;
      /** `host:port` of every node that it knows, itself included, sorted; none that was forgotten. */
      readonly knownAddresses: readonly string[];
      /** Those of them that most primaries count as failed. Absent where there is none. */
      readonly failedAddresses?: readonly string[];
      readonly serverVersion: string;
    };

/** How far a move of slots is. */
export interface SlotProgress {
  readonly slotsMoved: number;
  readonly slotsToMove: number;
}

/** How a long move is watched and ended: after the signal it stops between two slots and throws the signal's reason. */
export interface MoveOptions {
  readonly signal: AbortSignal;
  /** Called now and then, at least each few seconds while it moves. */
  readonly onProgress: (progress: SlotProgress) => void;
}

/**
 * The driver of an engine that spreads its data over shards by slots: Valkey and Redis in cluster mode. It knows no provider.
 * Every method may be repeated after it was killed in the middle, and answers the same: a slot that was left open by an earlier
 * try is closed first, and what is moved already is not moved again.
 */
export interface ShardedEngine {
  /** Programs on the machine, in the right version. */
  install(node: EngineNode): Promise<void>;
  /** As `ReplicatedEngine.certify`. */
  certify?(node: EngineNode, identity: ServerIdentity, credentials?: EngineCredentials): Promise<boolean>;
  /**
   * Configuration, users and server in cluster mode; it has no slot and knows nobody. Answers when it answers. Keeps what it has on a
   * repeated call. For as long as it lives, while it is a primary it takes writes only with `required` replicas that have confirmed
   * lately; 0 is asynchronous.
   */
  startEmpty(node: EngineNode, required: number, credentials: EngineCredentials): Promise<void>;
  /**
   * Empty nodes become one cluster: they meet, the slots are spread evenly over the primaries in their order, replicas are attached.
   * Answers when every node says that all slots are served and every replica streams.
   */
  formCluster(shards: readonly Shard[], credentials: EngineCredentials, signal: AbortSignal): Promise<void>;
  /**
   * An empty node meets `primary`, and with it the cluster, and copies it; answers when it streams. Also points a replica of another
   * shard to it. `primary` may be empty and alone as yet.
   */
  attachReplica(node: EngineNode, primary: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<void>;
  /**
   * An empty node meets the cluster of `primaries` and takes its even share of slots from them while clients write. Answers when all
   * primaries hold their even share, to one slot. Its replicas are attached by attachReplica, before: so that no slot is ever alone.
   */
  addShard(primary: EngineNode, primaries: readonly EngineNode[], credentials: EngineCredentials, options: MoveOptions): Promise<void>;
  /** All slots of a shard go to the `others`, evenly, while clients write. Answers when it serves none. */
  drainShard(primary: EngineNode, others: readonly EngineNode[], credentials: EngineCredentials, options: MoveOptions): Promise<void>;
  /**
   * Every node of `others` forgets the node, and the node itself is reset, so that gossip does not bring it back. Refused by an
   * error while it serves a slot. A node that cannot be reached is only forgotten.
   */
  forgetNode(node: EngineNode, others: readonly EngineNode[], credentials: EngineCredentials): Promise<void>;
  /** The members forget every node that they count as failed and that is at none of the addresses (`host:port`): its machine is gone. */
  forgetLostNodes(members: readonly EngineNode[], addresses: readonly string[], credentials: EngineCredentials): Promise<void>;
  /** Where `primaries` do not hold their even share, slots move until they do: the way back of a broken addShard or drainShard. */
  spreadEvenly(primaries: readonly EngineNode[], credentials: EngineCredentials, options: MoveOptions): Promise<void>;
  /** As `ReplicatedEngine.compareRows`. */
  compareRows(node: EngineNode, primary: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<RowComparison>;
  /**
   * Moves the data of a stopped replica aside, so that it copies everything at its next start. A repeated call may not say where it is kept.
   * A node that served slots when it stopped is started again, and the call throws.
   */
  discardData(node: EngineNode, primary: EngineNode, credentials: EngineCredentials): Promise<KeptData | undefined>;
  shardHealth(node: EngineNode, credentials: EngineCredentials): Promise<ShardNodeHealth>;
  /** As `ReplicatedEngine.configure`. */
  configure(node: EngineNode, settings: NodeSettings, credentials: EngineCredentials): Promise<Configured>;
  /** For watching a node. Opens no connection yet. */
  probe(node: ServerAddress, superuser: EngineCredentials['superuser']): NodeProbe<ShardNodeHealth>;
  /**
   * A replica takes its shard over while the primary lives (CLUSTER FAILOVER): the primary pauses its clients until the replica has all
   * its log. Answers when the replica is the primary of the shard and the former primary streams from it. Nothing to do where it
   * is so. Throws at the limit, and the former primary then still serves.
   */
  failOverWithinShard(replica: EngineNode, primary: EngineNode, credentials: EngineCredentials, timeoutMs: number): Promise<void>;
  /**
   * A replica takes its shard over from a primary that is gone, without asking the other shards (CLUSTER FAILOVER TAKEOVER): the one of
   * `replicas` that answers and has what the others lack (see `hasMore` of `ReplicatedEngine`), or the one that the servers chose by themselves.
   * Answers its name when it serves the slots.
   * Changes nothing where `lost` serves them again, and answers that one's name. `lost` is undefined where its machine cannot be reached.
   */
  replaceLostPrimary(lost: EngineNode | undefined, replicas: readonly EngineNode[], credentials: EngineCredentials): Promise<string>;
  /** Clean stop. Throws when it does not stop in time. */
  stop(node: EngineNode, credentials: EngineCredentials, timeoutMs: number): Promise<void>;
  /** Starts a stopped node as what it was; answers when it answers. */
  start(node: EngineNode, credentials: EngineCredentials): Promise<void>;
}
