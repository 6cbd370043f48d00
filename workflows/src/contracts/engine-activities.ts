import type { Configured, FailoverFindings, LoginWithOwnPassword, NodeCertificate, NodeSettings, ReplicaDifference, ServerParameters } from '@holdfast/domain';
import type { StepContext } from './activity-context.js';
import type { CredentialCalls } from './credential-activities.js';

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
  /** Starts the copy as a replica and waits until it has caught up. Fact ReplicaJoined. */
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
  /** Waits until a replica has applied what the primary has now. */
  awaitReplica(context: StepContext, nodeId: string, primaryId: string): Promise<void>;
  /** After an interrupted resync, and without the primary: starts replicas that were only stopped, and halts fenced ones that cannot have confirmed commits. */
  settleReplicas(context: StepContext, replicaIds: readonly string[]): Promise<void>;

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
