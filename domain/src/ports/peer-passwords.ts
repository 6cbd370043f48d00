import type { EngineCredentials, EngineNode } from './engine.js';
import type { PeerNode, Peers } from './peers.js';

/**
 * What peers need besides `InternalPasswords` to replace their secrets. Every call may be repeated.
 * Secrets that a server reads only when it starts are replaced in the rounds of restarts that the trait `passwordRestarts` counts.
 * Members that are one round apart work together, so a round begins when all have passed the previous one. A single node needs only the last.
 */
export interface PeerPasswords {
  /** Replaces on all members at once a secret of which a server can have only one. */
  useTogether?(peers: Peers): Promise<void>;
  /** The last round that the node has entered on the way to these passwords, or 0. */
  roundOf?(node: EngineNode, credentials: EngineCredentials): Promise<number>;
  /** Makes every later start of a stopped server one of this round. Rounds count from 1. */
  enterRound?(node: PeerNode, peers: Peers, round: number): Promise<void>;
}
