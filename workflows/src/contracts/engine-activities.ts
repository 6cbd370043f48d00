import type {
  ClusterEvent, Configured, FailoverFindings, LoginWithOwnPassword, Migration, NodeCertificate, NodeReading, NodeSettings, ReplicaDifference, ServerParameters,
  ShownLogin, Side, Told,
} from '@holdfast/domain';
import type { AuthorityActivities } from './authority-activities.js';
import type { CaptureCalls } from './capture-activities.js';
import type { PasswordActivities } from './password-activities.js';
import type { ReleaseActivities } from './release-activities.js';
import type { ReplicationModeActivities } from './replication-mode-activities.js';
import type { RollingActivities } from './rolling-activities.js';
import type { SqlCalls } from './sql-activities.js';
import type { StepContext } from './activity-context.js';
import type { ExtensionActivities } from './extension-activities.js';
import type { InPlaceActivities } from './in-place-activities.js';
import type { TuningActivities } from './tuning-activities.js';

export interface PromotionCheck {
  readonly dataLoss: boolean;
  /** Checks only what would be lost. The primary stands in for a candidate that does not exist yet. */
  readonly isEarly?: true;
}

/** A step returns this as its result, and the failover report reads it from the journal. */
export interface Reported {
  readonly findings?: FailoverFindings;
}

/** What the operator has confirmed about a lost primary. */
export interface FailoverAllowances {
  /** Its machine is switched off, or no client reaches it. */
  readonly primaryIsOff: boolean;
  /** Commits that only unreachable replicas have may be lost. */
  readonly dataLoss: boolean;
  /** The provider may cut its power. */
  readonly powerOff?: true;
}

export interface FailoverCheck extends Reported {
  /** Neither the primary's machine nor a lease can fence it, but the provider can. */
  readonly needsPowerOff?: true;
  /** Its server runs, but not as a primary. The watcher will take the fence for its loss. */
  readonly primaryAnswers?: true;
}

/**
 * Engine actions on nodes. Addresses, ports and versions come from the cluster's facts, passwords from Secrets. An activity that needs the primary
 * throws the non-retryable `primary-lost` if the primary is lost and a replica could take over.
 */
export interface EngineActivities extends AuthorityActivities, CredentialCalls, CaptureCalls, ReplicationModeActivities, RollingActivities, SqlCalls,
  InPlaceActivities, ExtensionActivities, PasswordActivities, ReleaseActivities, TuningActivities {
  /** Installs the engine and a certificate. Facts NodeCertified (if the server supports TLS) and NodeConfigured. */
  installEngine(context: StepContext, nodeId: string): Promise<void>;
  /**
   * Gives the server a new certificate. Returns null if it has no TLS support, or if it is unreachable and already has a certificate.
   * `refuseClear` makes it refuse unencrypted connections. Use that only after a certificate is recorded, so that Holdfast and the other nodes use TLS.
   */
  certifyNode(context: StepContext, nodeId: string, refuseClear: boolean): Promise<NodeCertificate | null>;
  /** Generates any missing passwords. Fact PrimaryStarted. */
  startPrimary(context: StepContext, nodeId: string): Promise<{ notice: string } | undefined>;
  /** Makes the upstream retain log for these replicas (PostgreSQL: replication slots). */
  reserveReplicas(context: StepContext, upstreamId: string, replicaIds: readonly string[]): Promise<void>;
  /** Undoes `reserveReplicas`. Does nothing if the upstream is gone, or is both inactive and stopped. */
  releaseReplicas(context: StepContext, upstreamId: string, replicaIds: readonly string[]): Promise<void>;
  cloneReplica(context: StepContext, nodeId: string, upstreamId: string): Promise<void>;
  /** Starts the copy as a replica and waits until it has caught up. Fact ReplicaJoined; first NodeReturning, if it confirms commits at once. */
  startReplica(context: StepContext, nodeId: string, upstreamId: string): Promise<void>;
  /** Sets the same policy on every running node, so that it stays correct after a promotion. `memberIds`: all nodes in the policy. */
  applySyncPolicy(context: StepContext, memberIds: readonly string[]): Promise<void>;
  /** Throws `verification-failed` unless exactly the primary is writable and each replica streams from it. */
  verifyReplication(context: StepContext, primaryId: string, replicaIds: readonly string[], before?: 'before-a-change'): Promise<void>;

  /**
   * Throws `replica-not-streaming`, `replica-behind` or `disk-full` if the candidate must not be promoted. Throws `local-tables` if rows would be
   * lost without consent. `allowed` is absent in operations from before version 0.2, whose plans warned of that loss.
   */
  preflightPromotion(context: StepContext, candidateId: string, primaryId: string, allowed?: PromotionCheck): Promise<void>;
  /** Returns `hasSoleCopy` if the cluster is synchronous and has other replicas, none of which will get the primary's last commits. */
  prepareSwitchover(context: StepContext, candidateId: string, primaryId: string): Promise<{ readonly hasSoleCopy: true } | undefined>;
  /** Clean stop of the primary. Fact NodeFenced. Returns its last log position once the candidate has replayed it. */
  fencePrimary(context: StepContext, nodeId: string, candidateId?: string): Promise<{ logPosition: string }>;
  /** Starts a stopped primary as the primary again. Fact NodeUnfenced; one that is lost stays fenced. */
  unfencePrimary(context: StepContext, nodeId: string): Promise<void>;
  waitForLogPosition(context: StepContext, nodeId: string, logPosition: string): Promise<void>;
  /** Returns when the node accepts writes. */
  promote(context: StepContext, nodeId: string): Promise<{ readonly notice: string } | undefined>;
  /** Stops a candidate that left recovery, so that no second primary serves; no client has reached it. One still in recovery stays as it is. */
  retreatFromPromotion(context: StepContext, candidateId: string): Promise<void>;
  /**
   * Once the primary serves again: makes the candidate its replica (unchanged, by rewind or by copy), and releases the reservations
   * for `replicaIds` on the candidate. If either node is lost, the other is left ready for a failover.
   */
  restoreCandidate(context: StepContext, candidateId: string, primaryId: string, replicaIds: readonly string[]): Promise<void>;
  /** Lets running replicas follow another node, without a restart. Leaves out those that are fenced or whose machines do not answer; in a synchronous cluster also those whose servers do not. */
  repointReplicas(context: StepContext, upstreamId: string, replicaIds: readonly string[]): Promise<{ readonly leftOutIds?: readonly string[]; readonly notice?: string } | undefined>;
  /** Fact NodeRejoined. An unreachable node is skipped with a notice. */
  rejoinAsReplica(context: StepContext, nodeId: string, upstreamId: string): Promise<{ notice?: string }>;

  /**
   * Throws `primary-serves` if the primary still works, `no-replica-answers`, `machine-unreachable` if the primary's machine is unreachable and
   * not declared off, and `data-at-risk` if a synchronous commit may be missing from all reachable replicas.
   */
  preflightFailover(context: StepContext, primaryId: string, replicaIds: readonly string[], allowed: FailoverAllowances): Promise<FailoverCheck>;
  /** Returns the most advanced replica. Throws like preflightFailover. `beforeFence` replaces the watcher's present readings. */
  findSuccessors(
    context: StepContext,
    primaryId: string,
    replicaIds: readonly string[],
    allowed: FailoverAllowances,
    beforeFence?: readonly NodeReading[],
  ): Promise<{ successorId: string } & Reported>;
  /** Stops the failed primary's server, so that it cannot come back as a second primary. */
  haltPrimary(context: StepContext, nodeId: string, allowed: FailoverAllowances): Promise<Reported>;
  /** Starts a read-only server on a new copy of the node's kept data. The notice says how to connect. */
  startInspection(context: StepContext, nodeId: string): Promise<{ notice: string }>;
  /** Removes that server and its copy. */
  endInspection(context: StepContext, nodeId: string): Promise<void>;
  /** Undoes haltPrimary if the machine is reachable, or may have been powered off. */
  unhaltPrimary(context: StepContext, nodeId: string, how?: 'power-on'): Promise<{ readonly notice: string } | undefined>;
  /**
   * Throws `machine-answers` unless both Holdfast and the primary have lost this replica. Powers it off if nothing else keeps it from acknowledging commits.
   * With `power-off` it tries that in any case, and a failure gives only a notice.
   */
  expectReplicaSilent(context: StepContext, nodeId: string, primaryId: string, then?: 'power-off'): Promise<{ readonly notice: string } | undefined>;
  /** Makes this replica the primary. Its commits wait for one of the others. Fails with `successor-gone` if its machine was destroyed. */
  promoteSuccessor(context: StepContext, successorId: string, otherIds: readonly string[]): Promise<{ nodeId: string; notice?: string }>;
  /** Lets the replicas follow the primary. Those that do not answer are left out. */
  attachFollowers(context: StepContext, primaryId: string, replicaIds: readonly string[]): Promise<{ leftOut: readonly string[] }>;
  /**
   * Enables synchronous commits if a replica streams from the primary within a few seconds. Fact SyncPolicyChanged if the policy changes.
   */
  confirmByFollowers(context: StepContext, primaryId: string): Promise<{ confirming: readonly string[] }>;
  /** Returns the replicas that shall acknowledge no commits, unless nothing is to change. */
  findLostReplicas(context: StepContext): Promise<{ readonly lostIds?: readonly string[] }>;
  /** Lets all replicas but these acknowledge commits. Facts NodeQuorumChanged. Returns a notice if the watcher has to try again. */
  setQuorum(context: StepContext, lostIds: readonly string[]): Promise<{ readonly notice?: string } | undefined>;
  /**
   * Starts the primary, unfencing it if needed. After an unclean stop it adopts newer data from its replicas (Valkey, Redis). If a stopped cluster's
   * primary is unreachable and `withoutSilent` is set, starts the replicas so that one can take over, and returns a notice.
   */
  startPrimaryAgain(context: StepContext, nodeId: string, replicaIds: readonly string[], withoutSilent: boolean): Promise<{ notice?: string }>;
  /** Rejoins every replica that is not following the primary: unchanged, by rewind or by a new copy. Skips unreachable machines. Facts NodeRejoined. */
  mendReplicas(context: StepContext, primaryId: string, replicaIds: readonly string[]): Promise<{ leftOut: readonly string[] }>;

  /**
   * Returns the replicas that differ from the primary, those that do not follow it first. `rows` also compares row hashes; with `copy` every replica counts
   * as different. Replicas whose machines do not answer are left out, and the notice says so.
   */
  compareReplicas(context: StepContext, primaryId: string, replicaIds: readonly string[], depth: 'log' | 'rows' | 'copy'): Promise<{ differences: readonly ReplicaDifference[]; notice: string }>;
  /**
   * Throws `disk-full` if a needed copy would not fit. Where no other replica follows, commits stop waiting for one (fact SyncPolicyChanged). Unless that is
   * allowed, throws `last-replica` instead if this one follows or commits are still confirmed.
   */
  prepareWithdrawal(context: StepContext, nodeId: string, primaryId: string, allowNoReplica: boolean, needsCopy: boolean): Promise<void>;
  /** Stops a replica and excludes it from failovers, once another one has the commits that it confirmed. Fact NodeFenced. With `needsCopy`, mendReplicas then replaces its data. */
  withdrawReplica(context: StepContext, nodeId: string, primaryId: string, needsCopy: boolean): Promise<void>;
  /** For a replica removed from the sync policy: stops it from confirming commits, and waits until another replica has those it confirmed. settleReplicas undoes this. */
  handOverCommits(context: StepContext, nodeId: string, primaryId: string): Promise<void>;
  /**
   * As handOverCommits and releaseReplicas, for a replica whose addition is undone. Facts NodeReturning, then NodeFenced. If the primary is lost or no other
   * replica follows, the node stays returning and confirms commits, and the rest of the undo neither destroys nor releases it.
   */
  dismissNewReplica(context: StepContext, nodeId: string, primaryId: string): Promise<void>;
  /** Waits until a replica has applied what the primary has now. */
  awaitReplica(context: StepContext, nodeId: string, primaryId: string): Promise<void>;
  /** After an interrupted resync, and without the primary: starts replicas that were only stopped, and halts fenced ones that cannot have confirmed commits. */
  settleReplicas(context: StepContext, replicaIds: readonly string[]): Promise<void>;
  /** As `compareReplicas`: members with the majority of their group, or replicas with the primaries of their shards. Fact NodeCompared. */
  compareNodes(context: StepContext, nodeIds: readonly string[], depth: 'log' | 'rows' | 'copy'): Promise<{ differences: readonly ReplicaDifference[]; notice: string }>;
  /** Checks that its group or shard can do without the node, and that a needed copy fits. Fact NodeFenced. */
  fenceNode(context: StepContext, nodeId: string, needsCopy: boolean, allowNoReplica: boolean): Promise<void>;
  /** Stops the fenced node, and moves its data aside if it needs a copy. */
  withdrawNode(context: StepContext, nodeId: string, needsCopy: boolean, allowNoReplica: boolean): Promise<{ notice?: string }>;
  /** Lets a fenced node join its group or shard again. Fact NodeUnfenced. With `if-possible` it stays fenced where its machine, its source or the endpoint is lost. */
  returnNode(context: StepContext, nodeId: string, how?: 'if-possible'): Promise<void>;

  /**
   * Applies the recorded parameters, the changes in `settings` and the standard users to a node. Logins in `resetPasswords` get
   * a new password, identical on all nodes, which is shown after `activatePasswords`. Throws `parameter-refused`.
   */
  configureNode(context: StepContext, nodeId: string, settings: NodeSettings): Promise<Configured>;
  /** Makes the new passwords of these users those that Holdfast shows. */
  activatePasswords(context: StepContext, logins: readonly LoginWithOwnPassword[]): Promise<void>;
  /** Sets parameters back to what they were before a change, of which the node may have refused any part. Stored histories may lack the result. */
  restoreParameters(context: StepContext, nodeId: string, former: ServerParameters): Promise<{ readonly restored: readonly string[] } | undefined>;
  /** Shortens the stop of a primary that is about to be restarted. */
  prepareRestart(context: StepContext, nodeId: string): Promise<void>;
  /** Restarts a replica if that puts a recorded parameter in force. `after-primary`: it first replays the primary's log, which tells it of lowered limits. */
  restartReplica(context: StepContext, nodeId: string, when?: 'after-primary'): Promise<void>;

  /**
   * `unless-lost`, for undos, skips a node that is unreachable or does not start. A later failover or repair handles that node.
   * A server that flushes gets up to an hour, but with `writes-wait` only two minutes. `fail-if-lost` throws `node-lost` instead of retrying.
   */
  stopNode(context: StepContext, nodeId: string, how?: 'unless-lost' | 'fail-if-lost' | 'writes-wait' | 'for-good'): Promise<Told>;
  /** `unless-fenced` leaves a fenced replica to a repair: it may be a former primary, and would start as one. */
  startNode(context: StepContext, nodeId: string, how?: 'unless-lost' | 'unless-fenced'): Promise<void>;
}

export interface Rotation {
  readonly login: ShownLogin;
  /** The user name that goes with the new password. */
  readonly user: string;
  readonly graceMs: number;
}

/** The engine's activities that rotate clients' passwords. An operation has one new password, which no activity returns. */
export interface CredentialCalls {
  /** With a grace period, checks that every server has the current password. Without one, checks that a server that can change the password is reachable. */
  preflightRotation(context: StepContext, rotation: Rotation): Promise<void>;
  /** Returns when every server accepts the new password beside the present one. */
  addPassword(context: StepContext, rotation: Rotation): Promise<void>;
  /** Removes the new password from the reachable servers, and destroys it. */
  withdrawPassword(context: StepContext, login: ShownLogin): Promise<{ readonly notice: string } | undefined>;
  /** Makes the new password the one that Holdfast shows, and begins the grace period. Fact CredentialsRotated. */
  publishPassword(context: StepContext, rotation: Rotation): Promise<{ formerValidUntil: string }>;
  /** Removes old passwords from all reachable servers and ends inspections (fact InspectionEnded). Then throws `password-not-retired` if any server was missed. */
  removeFormerPassword(context: StepContext, login: ShownLogin): Promise<void>;
  /** As `removeFormerPassword`, and ends the login's sessions and all pooled ones. Returns a notice instead of throwing when servers were left out. */
  revokePasswords(context: StepContext, login: ShownLogin): Promise<{ notice?: string }>;
  destroyPasswords(context: StepContext, references: readonly string[]): Promise<void>;
}

/**
 * Engine actions on a multi-primary group. `memberIds` is always the complete desired group; the
 * rest comes from the cluster's facts.
 */
export interface GroupActivities {
  /** Bootstraps the group and generates any missing passwords. Fact MemberJoined. */
  bootstrapGroup(context: StepContext, nodeId: string, memberIds: readonly string[]): Promise<{ notice: string } | undefined>;
  /** The node gets the group's state and takes writes. Fact MemberJoined. With `how`, a group that has no majority is left to a repair. */
  joinGroup(context: StepContext, nodeId: string, memberIds: readonly string[], how?: 'unless-group-is-down'): Promise<{ notice?: string } | undefined>;
  /** Updates the member list on each running node of `nodeIds`, without a restart. */
  rememberMembers(context: StepContext, nodeIds: readonly string[], memberIds: readonly string[]): Promise<void>;
  /** The node leaves the group cleanly and stops. Does nothing if its machine is gone. With `for-good`, it first archives its log. */
  leaveGroup(context: StepContext, nodeId: string, how?: 'for-good'): Promise<void>;
  /** Throws `verification-failed` unless every member is writable, has a quorum, and sees exactly these members. */
  verifyGroup(context: StepContext, memberIds: readonly string[]): Promise<void>;
  /** Throws `quorum-at-risk` unless the remaining members are writable and form a majority of the current group. */
  preflightLeave(context: StepContext, stayingIds: readonly string[]): Promise<void>;
  /**
   * Checks that a member is lost. Throws `member-serves` if it is in the group, `member-still-in-group` if another member still
   * lists it, and `quorum-lost` unless the serving members are a majority of all members, or all others are unreachable and evicted too.
   */
  preflightLost(context: StepContext, lostId: string, stayingIds: readonly string[]): Promise<void>;
  /** As `preflightLost`, and throws `machine-answers`. Returns the members whose machines answer. */
  expectMemberLost(context: StepContext, lostId: string): Promise<{ answeringIds: readonly string[] }>;
  /** Throws `member-not-serving` unless the member takes writes. */
  expectServing(context: StepContext, nodeId: string): Promise<void>;
  /** Updates the member list on each serving member. Other lost members are skipped, and must be removed separately. */
  forgetLost(context: StepContext, stayingIds: readonly string[]): Promise<void>;
  /**
   * Starts a fully stopped group from its most advanced member; a serving group is not restarted. Waits for unreachable members unless
   * `withoutSilent` is set (data that only they have is then lost) or the member that stopped last is reachable.
   */
  startGroup(context: StepContext, memberIds: readonly string[], withoutSilent?: boolean): Promise<void>;
}

/** Nodes of one shard. */
export interface ShardOrder {
  readonly primaryId: string;
  readonly replicaIds: readonly string[];
}

/** What the driver of a sharded engine does on nodes. Addresses, ports and versions come from the cluster's facts. */
export interface ShardActivities {
  /** Starts a server in cluster mode without slots, and generates any missing passwords. */
  startEmptyNode(context: StepContext, nodeId: string): Promise<void>;
  /** Facts ShardNodeJoined of every node, SlotsSpread. */
  formCluster(context: StepContext, shards: readonly ShardOrder[]): Promise<void>;
  /** Waits until the node has caught up. Fact ShardNodeJoined; first NodeReturning, if the shard has data. */
  attachReplica(context: StepContext, nodeId: string, primaryId: string): Promise<void>;
  /** Moves an even share of the slots to an empty primary, while clients write. `primaryIds`: those that serve. Facts ShardNodeJoined, SlotsSpread. */
  moveSlotsTo(context: StepContext, primaryId: string, primaryIds: readonly string[]): Promise<void>;
  /** Moves all slots of a primary to the others, while clients write. Fact SlotsSpread. */
  drainShard(context: StepContext, primaryId: string, otherPrimaryIds: readonly string[]): Promise<void>;
  /** Rebalances the slots over these primaries. Fact SlotsSpread. */
  spreadSlots(context: StepContext, primaryIds: readonly string[]): Promise<void>;
  /**
   * Makes `otherIds` forget the nodes permanently, including nodes whose machines are gone. In the undo of add-node it records NodeFenced, which allows
   * the new replicas to be destroyed, and keeps a replica whose primary does not serve (NodeReturning if its copy may be incomplete).
   */
  forgetNodes(context: StepContext, nodeIds: readonly string[], otherIds: readonly string[], how?: 'even-if-silent'): Promise<void>;
  /** Throws `machine-answers`, `not-the-primary`, and `node-still-in-shard` unless the servers count the replica as failed. */
  expectReplicaLost(context: StepContext, lostId: string, primaryId: string): Promise<void>;
  /** A replica takes its shard over from a primary that serves. */
  takeShardOver(context: StepContext, replicaId: string, primaryId: string): Promise<void>;
  /**
   * Throws `primary-serves` if the node still serves its shard. Unless the servers have elected a replica, also throws `machine-unreachable` if an unreachable machine
   * is not declared off, `no-replica-answers`, `data-at-risk`, and `primary-connected` while a replica is still connected. Within a minute that connection ends or the primary recovers.
   */
  expectShardLost(context: StepContext, primaryId: string, primaryIsOff: boolean, replicaIds?: readonly string[], allowsLoss?: boolean): Promise<void>;
  /**
   * Promotes a replica in place of a shard's lost primary. Returns the node that serves the shard: the old primary, if it came back first.
   * Throws `successor-gone` if a takeover now needs a consent that was not given.
   */
  replaceShardPrimary(context: StepContext, replicaIds: readonly string[], primaryId?: string, allowed?: FailoverAllowances): Promise<{ nodeId: string; notice?: string }>;
  /**
   * Throws `verification-failed` unless all slots are served, each primary has slots, and each replica streams from its primary.
   * If several layouts are given, one must match.
   */
  verifyShards(context: StepContext, ...ways: (readonly ShardOrder[])[]): Promise<void>;
}

/** Each acts on the cluster's migration as the facts have it. */
export interface MigrationActivities {
  /** Records a new migration, and destroys the secrets of the one before. */
  configureMigration(context: StepContext, order: Pick<Migration, 'source' | 'wanted'>): Promise<void>;
  /** Runs the prechecks and records them. Throws if one is red, or amber and not accepted. */
  validateMigration(context: StepContext, accepted: readonly string[] | 'all'): Promise<void>;
  /** Runs the prechecks of a migration that replicates. Throws if one has become worse, or the comparison is old, and that is not accepted. */
  recheckMigration(context: StepContext, accepted: readonly string[]): Promise<void>;
  /** Says what to do next. */
  describeMigration(context: StepContext): Promise<{ notice: string }>;
  /** Returns the source's IP address. One that is not pinned is looked up on the endpoint's machine, and must be allowed. */
  resolveSource(context: StepContext): Promise<string>;
  copyFromSource(context: StepContext): Promise<void>;
  /** Compares both sides and records the result. Throws if they differ; `before` an operation, only if that would do harm. */
  compareWithSource(context: StepContext, before?: 'roll-back' | 'cancel' | 'finish'): Promise<{ notice: string }>;
  prepareHandOver(context: StepContext, from: Side, options: { readonly reverse: boolean }): Promise<void>;
  /** Fences a side, drains it and turns replication round. Returns its last log position. Every failure is final, since clients are waiting. */
  handOver(context: StepContext, from: Side, options: { readonly reverse: boolean }): Promise<string>;
  /** Undoes `handOver`. If replication cannot be restored, records a doubt and opens the side all the same. */
  takeBack(context: StepContext, from: Side): Promise<void>;
  /** Removes what a hand-over has prepared and no longer needs. A side that is away is only a notice. */
  settleMigration(context: StepContext): Promise<{ notice?: string }>;
  fenceSource(context: StepContext): Promise<void>;
  /** Throws unless the facts say that this side takes the writes. */
  openSide(context: StepContext, side: Side): Promise<{ readonly notice: string } | undefined>;
  /** Records the facts, opens the side and routes the endpoint. It is one call, since clients wait during each round trip to Temporal. */
  switchWrites(context: StepContext, to: Side, facts: readonly ClusterEvent[]): Promise<{ readonly notice: string } | undefined>;
  cleanUpSide(context: StepContext, side: Side): Promise<void>;
  /** Throws if the copy has rows, and the source does not answer or has none in those tables. */
  requireSourceData(context: StepContext): Promise<void>;
  eraseCopy(context: StepContext): Promise<void>;
  /** Records the end, and destroys the migration's secrets. */
  endMigration(context: StepContext, phase: 'finished' | 'cancelled'): Promise<{ readonly notice: string } | undefined>;
}
