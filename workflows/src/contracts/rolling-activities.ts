import type { Told } from '@holdfast/domain';
import type { StepContext } from './activity-context.js';

/** What a rolling change does with one node, in any topology. Roles come from the facts, so they follow a switchover. */
export interface RollingActivities {
  /** Throws the non-retryable `cluster-not-healthy` unless every node, or every node but this one, serves in its role. */
  expectHealthy(context: StepContext, exceptId?: string): Promise<void>;
  /** Moves the endpoint to `toId` if the node holds it. */
  vacateNode(context: StepContext, nodeId: string, toId: string, server?: 'stopped'): Promise<Told>;
  /** Stops the server cleanly. A synchronous replica is fenced once another one has its commits, so that a failover does not need it. */
  takeOutNode(context: StepContext, nodeId: string, how?: 'even-if-unhealthy'): Promise<void>;
  /** As `rebootNode`, but throws the non-retryable `node-not-back` if the machine stays down. */
  restartMachine(context: StepContext, nodeId: string): Promise<void>;
  /** Starts the server, and waits until it has caught up. Throws the non-retryable `node-not-back` if it does not start or its machine is lost. */
  bringBackNode(context: StepContext, nodeId: string): Promise<void>;
  /** Stops the server so that its change can be reverted. Returns false instead if its machine is lost, or a failover is waiting. */
  stopForRevert(context: StepContext, nodeId: string): Promise<boolean>;
  /** Tries `bringBackNode` once. If that fails, it leaves the node to a repair, with a notice, and commits stop waiting for it. */
  recoverNode(context: StepContext, nodeId: string): Promise<Told>;
}
