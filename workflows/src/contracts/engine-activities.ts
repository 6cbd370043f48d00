import type { Configured, FailoverFindings, LoginWithOwnPassword, NodeCertificate, NodeSettings, ReplicaDifference, ServerParameters } from '@holdfast/domain';
import type { StepContext } from './activity-context.js';

/** A step returns this as its result, and the failover report reads it from the journal. */
export interface Reported {
  readonly findings?: FailoverFindings;
}

/** What a person has said about a primary that is lost. */
export interface FailoverAllowances {
  /** Its machine is switched off, or no client reaches it. */
  readonly primaryIsOff: boolean;
  /** Commits that only silent replicas have may be lost. */
  readonly dataLoss: boolean;
}

/**
 * What the engine's driver does on nodes. Addresses, ports and versions come from the cluster's facts, passwords from Secrets. What needs a primary that is
 * lost while a replica could take over throws `primary-lost`, for good.
 */
export interface EngineActivities extends CredentialCalls {
  /** Programs on the machine, and a certificate. Facts NodeCertified, where the server can encrypt, and NodeConfigured. */
  installEngine(context: StepContext, nodeId: string): Promise<void>;
  /**
   * Gives the server a new certificate, without a restart; null where it cannot encrypt, and where its machine does not answer and it has one already. With `refuseClear`, it refuses who does not encrypt from now
   * on: only once its certificate stands in the facts, so that everybody asks for it.
   */
  certifyNode(context: StepContext, nodeId: string, refuseClear: boolean): Promise<NodeCertificate | null>;
  /** Generates the passwords where there are none. Fact PrimaryStarted. */
  startPrimary(context: StepContext, nodeId: string): Promise<void>;
  /** Room for replicas on a node that feeds them (PostgreSQL: slots). */
  reserveReplicas(context: StepContext, upstreamId: string, replicaIds: readonly string[]): Promise<void>;
  /** Gives the room back; an upstream that is stopped or gone has none. */
  releaseReplicas(context: StepContext, upstreamId: string, replicaIds: readonly string[]): Promise<void>;
  cloneReplica(context: StepContext, nodeId: string, upstreamId: string): Promise<void>;
  /** Starts the copy as a replica and waits until it has caught up. Fact ReplicaJoined; first NodeReturning, if it confirms commits at once. */
  startReplica(context: StepContext, nodeId: string, upstreamId: string): Promise<void>;
  /** Sets the same rule on each node that runs, so that it stays right over a promotion. `memberIds`: all nodes that count. */
  applySyncPolicy(context: StepContext, memberIds: readonly string[]): Promise<void>;
  /** Throws `verification-failed` unless exactly the primary is writable and each replica streams from it. */
  verifyReplication(context: StepContext, primaryId: string, replicaIds: readonly string[], before?: 'before-a-change'): Promise<void>;

  /**
   * Throws `replica-not-streaming`, `replica-behind` or `disk-full`: the candidate must not be promoted. Throws `local-tables` where rows would be
   * lost and `allowed` does not say so; it is missing in operations that began before version 0.2, whose plans told of that loss.
   */
  preflightPromotion(context: StepContext, candidateId: string, primaryId: string, allowed?: { readonly dataLoss: boolean }): Promise<void>;
  prepareSwitchover(context: StepContext, candidateId: string, primaryId: string): Promise<void>;
  /** Clean stop of the primary. Fact NodeFenced. Returns its last log position once the candidate has replayed it. */
  fencePrimary(context: StepContext, nodeId: string, candidateId?: string): Promise<{ logPosition: string }>;
  /** Starts a stopped primary as the primary again. Fact NodeUnfenced; one that is lost stays fenced. */
  unfencePrimary(context: StepContext, nodeId: string): Promise<void>;
  waitForLogPosition(context: StepContext, nodeId: string, logPosition: string): Promise<void>;
  /** Answers when the node accepts writes. */
  promote(context: StepContext, nodeId: string): Promise<void>;
  /** Stops a candidate that left recovery, so that no second primary serves; no client has reached it. One still in recovery stays as it is. */
  retreatFromPromotion(context: StepContext, candidateId: string): Promise<void>;
  /**
   * After the primary serves again: lets the candidate follow it as before (as it is, by rewind or by copy), and gives back what
   * was reserved on the candidate for `replicaIds`. Where one of the two is lost, the other is left ready for a failover.
   */
  restoreCandidate(context: StepContext, candidateId: string, primaryId: string, replicaIds: readonly string[]): Promise<void>;
  /** Lets running replicas follow another node, without a restart. */
  repointReplicas(context: StepContext, upstreamId: string, replicaIds: readonly string[]): Promise<void>;
  /** Fact NodeRejoined. A node whose machine does not answer stays as it is, and the answer says so. */
  rejoinAsReplica(context: StepContext, nodeId: string, upstreamId: string): Promise<{ notice?: string }>;

  /**
   * Throws `primary-serves` where the primary answers as one, `no-replica-answers`, `machine-unreachable` where its machine cannot be asked and
   * nobody says that it is off, and `data-at-risk` where a synchronous commit may be on none of the replicas that answer.
   */
  preflightFailover(context: StepContext, primaryId: string, replicaIds: readonly string[], allowed: FailoverAllowances): Promise<Reported>;
  /** Answers the replica that has the most; throws as preflightFailover does. */
  findSuccessors(context: StepContext, primaryId: string, replicaIds: readonly string[], allowed: FailoverAllowances): Promise<{ successorId: string } & Reported>;
  /** Ends the server of a primary that does not serve, so that it cannot come back as a second one. */
  haltPrimary(context: StepContext, nodeId: string, allowed: FailoverAllowances): Promise<Reported>;
  /** Starts a read-only server on a new copy of the node's kept data. The notice says how to connect. */
  startInspection(context: StepContext, nodeId: string): Promise<{ notice: string }>;
  /** Removes that server and its copy. */
  endInspection(context: StepContext, nodeId: string): Promise<void>;
  /** Starts a server that haltPrimary has ended, where its machine answers. */
  unhaltPrimary(context: StepContext, nodeId: string): Promise<void>;
  /** Makes this replica the primary. Its commits wait for one of the others. Fails with `successor-gone` if its machine was destroyed. */
  promoteSuccessor(context: StepContext, successorId: string, otherIds: readonly string[]): Promise<{ nodeId: string }>;
  /** Lets the replicas follow the primary. Those that do not answer are left out. */
  attachFollowers(context: StepContext, primaryId: string, replicaIds: readonly string[]): Promise<{ leftOut: readonly string[] }>;
  /**
   * Lets commits of a synchronous cluster wait for a replica, where one follows the primary; they get some seconds for it. Fact SyncPolicyChanged where that
   * is news.
   */
  confirmByFollowers(context: StepContext, primaryId: string): Promise<{ confirming: readonly string[] }>;
  /**
   * Starts the primary, and lets a fenced one serve. One that was not stopped cleanly takes over what its replicas have more (Valkey, Redis). Where the machine
   * of a stopped cluster's primary is silent, and nobody waits for it, the replicas are started, so that one can take over: the notice says so.
   */
  startPrimaryAgain(context: StepContext, nodeId: string, replicaIds: readonly string[], withoutSilent: boolean): Promise<{ notice?: string }>;
  /** Lets every replica follow the primary that does not: as it is, by rewind or by a new copy. Those whose machines do not answer are left out. Facts NodeRejoined. */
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
  /** For a replica that has left the sync policy: ends its confirming, and waits until another one has the commits that it confirmed. settleReplicas undoes it. */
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
  /** Lets a fenced node join its group or shard again. Fact NodeUnfenced. With `if-possible` it stays fenced where its machine or its source is lost. */
  returnNode(context: StepContext, nodeId: string, how?: 'if-possible'): Promise<void>;

  /**
   * Brings a node to what the facts say of its parameters, with the changes in `settings`, and its users to what they are to be. Those in
   * `resetPasswords` get a new password, the same on each node, which people are shown after `activatePasswords`. Throws `parameter-refused`.
   */
  configureNode(context: StepContext, nodeId: string, settings: NodeSettings): Promise<Configured>;
  /** Makes the new passwords of these users those that Holdfast shows. */
  activatePasswords(context: StepContext, logins: readonly LoginWithOwnPassword[]): Promise<void>;
  /** Sets parameters back to what they were before a change, of which the node may have refused any part. */
  restoreParameters(context: StepContext, nodeId: string, former: ServerParameters): Promise<void>;

  /** With `unless-lost`, as an undo needs it, a node whose machine is silent or whose server does not start is passed over: a later failover or repair is for it. */
  stopNode(context: StepContext, nodeId: string, how?: 'unless-lost'): Promise<void>;
  startNode(context: StepContext, nodeId: string, how?: 'unless-lost'): Promise<void>;
}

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

/**
 * What the driver of a group does in which every node takes writes. `memberIds` is always the whole group as it shall be; the
 * rest comes from the cluster's facts.
 */
export interface GroupActivities {
  /** Begins the group; generates the passwords where there are none. Fact MemberJoined. */
  bootstrapGroup(context: StepContext, nodeId: string, memberIds: readonly string[]): Promise<void>;
  /** The node gets the group's state and takes writes. Fact MemberJoined. */
  joinGroup(context: StepContext, nodeId: string, memberIds: readonly string[]): Promise<void>;
  /** Each of `nodeIds` that runs learns who belongs to the group, without a restart. */
  rememberMembers(context: StepContext, nodeIds: readonly string[], memberIds: readonly string[]): Promise<void>;
  /** The node says goodbye and stops; one whose machine is gone has nothing to say. */
  leaveGroup(context: StepContext, nodeId: string): Promise<void>;
  /** Throws `verification-failed` unless each of them takes writes, has a quorum, and sees exactly these. */
  verifyGroup(context: StepContext, memberIds: readonly string[]): Promise<void>;
  /** Throws `quorum-at-risk` unless those who stay take writes and are, alone, more than half of the group that they see. */
  preflightLeave(context: StepContext, stayingIds: readonly string[]): Promise<void>;
  /**
   * For a member that is lost: throws `member-serves` where it is in the group, `member-still-in-group` where one of the others
   * counts it, and `quorum-lost` unless those of the others that serve are more than half of all, it included.
   */
  preflightLost(context: StepContext, lostId: string, stayingIds: readonly string[]): Promise<void>;
  /** As `preflightLost`, and throws `machine-answers`. Returns the members whose machines answer. */
  expectMemberLost(context: StepContext, lostId: string): Promise<{ answeringIds: readonly string[] }>;
  /** Throws `member-not-serving` unless the member takes writes. */
  expectServing(context: StepContext, nodeId: string): Promise<void>;
  /** Each of them that serves learns that they are the group; another that is lost, too, is told nothing, and is taken out by itself. */
  forgetLost(context: StepContext, stayingIds: readonly string[]): Promise<void>;
  /**
   * Starts a group that was stopped as a whole, from the member that has the most; nothing to do where it serves. Members that do not answer
   * are waited for, unless `withoutSilent`: what only they have is lost then. Nobody is waited for where the member answers that was stopped last.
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
  /** Server in cluster mode without slots; generates the passwords where there are none. */
  startEmptyNode(context: StepContext, nodeId: string): Promise<void>;
  /** Facts ShardNodeJoined of every node, SlotsSpread. */
  formCluster(context: StepContext, shards: readonly ShardOrder[]): Promise<void>;
  /** Waits until the node has caught up. Fact ShardNodeJoined. */
  attachReplica(context: StepContext, nodeId: string, primaryId: string): Promise<void>;
  /** Moves an even share of the slots to an empty primary, while clients write. `primaryIds`: those that serve. Facts ShardNodeJoined, SlotsSpread. */
  moveSlotsTo(context: StepContext, primaryId: string, primaryIds: readonly string[]): Promise<void>;
  /** Moves all slots of a primary to the others, while clients write. Fact SlotsSpread. */
  drainShard(context: StepContext, primaryId: string, otherPrimaryIds: readonly string[]): Promise<void>;
  /** Moves slots until each of them has its even share. Fact SlotsSpread. */
  spreadSlots(context: StepContext, primaryIds: readonly string[]): Promise<void>;
  /** `otherIds` forget the nodes for good. A node that has no machine is forgotten by nobody: nobody knew it. */
  forgetNodes(context: StepContext, nodeIds: readonly string[], otherIds: readonly string[], how?: 'even-if-silent'): Promise<void>;
  /** Throws `machine-answers`, `not-the-primary`, and `node-still-in-shard` unless the servers count the replica as failed. */
  expectReplicaLost(context: StepContext, lostId: string, primaryId: string): Promise<void>;
  /** A replica takes its shard over from a primary that serves. */
  takeShardOver(context: StepContext, replicaId: string, primaryId: string): Promise<void>;
  /**
   * Throws `primary-serves` where the node answers as the primary of its shard, `machine-unreachable` where nobody says that it is off,
   * `no-replica-answers`, and `primary-connected` while a replica still gets changes: that ends within a minute, or the primary serves again.
   */
  expectShardLost(context: StepContext, primaryId: string, primaryIsOff: boolean, replicaIds?: readonly string[]): Promise<void>;
  /** One of the replicas takes the shard over from a primary that is gone. Answers who serves it: the primary itself where it came back first. */
  replaceShardPrimary(context: StepContext, replicaIds: readonly string[], primaryId?: string): Promise<{ nodeId: string; notice?: string }>;
  /**
   * Throws `verification-failed` unless all slots are served, each primary has slots, and each replica streams from its primary.
   * Where several ways are given, one of them will do.
   */
  verifyShards(context: StepContext, ...ways: (readonly ShardOrder[])[]): Promise<void>;
}
