import type { ServerParameters, Told } from '@holdfast/domain';
import type { StepContext } from './activity-context.js';

export interface PeersScope {
  /** Ids of members that count as unreachable. */
  readonly leaveOut?: readonly string[];
  /** The call fails for good after this long. */
  readonly limitMs?: number;
  /** For `settlePeers`: starts the servers that do not answer with these changes, and waits only if there are any. */
  readonly startingWith?: ServerParameters;
}

/** What peers do in a rotation of Holdfast's own passwords, in place of `useNextPasswords`. */
export interface PeerPasswordActivities {
  /** Fact PasswordRotationBegun, unless a rotation is unfinished. Then switches what running servers can to the new passwords. */
  usePeerPasswords(context: StepContext): Promise<void>;
  /** Whether the node has yet to enter this round of restarts. */
  needsPasswordRound(context: StepContext, nodeId: string, round: number): Promise<boolean>;
  /** The node's server must be stopped. */
  enterPasswordRound(context: StepContext, nodeId: string, round: number): Promise<void>;
}

/** A cluster whose servers are peers. `PeersDriver` states the order of the calls. A check that does not pass soon fails for good. */
export interface PeersActivities extends PeerPasswordActivities {
  /** Starts all nodes of a new cluster. */
  bootstrapPeers(context: StepContext): Promise<Told>;
  /** Waits for a quorum and creates the users. Facts MemberJoined. */
  formPeers(context: StepContext): Promise<void>;
  settlePeers(context: StepContext, scope?: PeersScope): Promise<void>;
  /** Undoes the preparation of a stop, and any drain that is not recorded. */
  resumePeers(context: StepContext, scope?: PeersScope): Promise<void>;
  rebalancePeers(context: StepContext): Promise<void>;

  /** Checks that every member serves and sees the others. */
  verifyPeers(context: StepContext, exceptId?: string): Promise<void>;
  expectSafeToAdd(context: StepContext): Promise<void>;
  /** With `allowsDowntime`, the engine's objection becomes a notice. */
  expectSafeToStop(context: StepContext, nodeId: string, allowsDowntime: boolean): Promise<Told>;
  expectSafeToRemove(context: StepContext, nodeId: string): Promise<void>;
  /** Checks that neither Holdfast nor the other members reach the node, and, unless `allowsLoss`, that they serve all data without it. */
  expectPeerLost(context: StepContext, nodeId: string, allowsLoss?: boolean): Promise<void>;

  /** Starts and admits a new node. The fact NodeReturning comes first, so that no undo destroys a node that may have data. */
  joinPeer(context: StepContext, nodeId: string, lostId?: string): Promise<void>;
  /** Undoes `joinPeer`. Fact NodeFenced. */
  dismissPeer(context: StepContext, nodeId: string): Promise<void>;
  drainPeer(context: StepContext, nodeId: string): Promise<void>;
  /** Fact NodeFenced. */
  decommissionPeer(context: StepContext, nodeId: string): Promise<void>;
  /** Fact NodeFenced, before the engine is told. */
  forgetPeer(context: StepContext, nodeId: string): Promise<void>;

  /** Returns the first of these that is not the leader, or else the first. */
  chooseNextPeer(context: StepContext, nodeIds: readonly string[]): Promise<string>;
  /** Prepares the cluster for a short absence of the node, and stops its server. */
  stopPeer(context: StepContext, nodeId: string): Promise<void>;
  /** Starts those of these members whose servers are down, and waits for no quorum. */
  startPeers(context: StepContext, nodeIds: readonly string[], how?: 'unless-lost'): Promise<Told>;
}
