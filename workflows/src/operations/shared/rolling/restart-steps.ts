// For restarts within one step of an operation.
import type { ClusterNode, Configured } from '@holdfast/domain';
import type { StepTools } from '../../../lib/operation.js';

/** What each node waits to be restarted for, by its id. */
export type Restarts = Readonly<Record<string, Pick<Configured, 'restartNeeded' | 'stillHigher'>>>;

export const restartsOf = (nodes: readonly ClusterNode[], found: readonly Configured[]): Restarts =>
  Object.fromEntries(
    found.map(({ restartNeeded, stillHigher }, at) => [(nodes[at] as ClusterNode).id, { restartNeeded, ...(stillHigher && { stillHigher }) }]),
  );

/**
 * Restarts one replica after the other, each only if that puts a parameter in force. Higher limits go to the replicas before the primary
 * is restarted, and lower ones `after-primary`.
 */
export const restartReplicas = async ({ engine }: StepTools, primary: ClusterNode, replicas: readonly ClusterNode[], when?: 'after-primary'): Promise<void> => {
  for (const { id } of replicas) {
    await (when === undefined ? engine.restartReplica(id) : engine.restartReplica(id, when));
    await engine.verifyReplication(primary.id, [id]);
  }
};

/** Does work that may restart a replica on one node after the other, each only while all are healthy and the one before has caught up. */
export const oneAtATime = async <R>({ engine, patched }: StepTools, nodes: readonly ClusterNode[], work: (node: ClusterNode) => Promise<R>): Promise<R[]> => {
  const guarded = nodes.filter(({ role }) => role === 'replica' && patched('restarts-only-while-healthy'));
  // An earlier attempt may have ended between a stop and its start.
  for (const { id, status } of guarded) await engine.startNode(id, status === 'fenced' ? 'unless-fenced' : 'unless-lost');
  const results: R[] = [];
  for (const node of nodes) {
    if (guarded.includes(node)) await engine.expectHealthy();
    results.push(await work(node));
    if (guarded.includes(node)) await engine.bringBackNode(node.id);
  }
  return results;
};
