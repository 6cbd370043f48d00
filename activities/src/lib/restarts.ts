import { primaryOf, type EngineCredentials, type EngineNode } from '@holdfast/domain';
import { engineNode, type OpenCluster } from './cluster-access.js';
import { cancellationSignal } from './poll.js';

/** A clean shutdown flushes memory to disk. */
export const STOP_TIMEOUT_MS = 120_000;

/** Applies the recorded parameters to a running server, and restarts it if that puts any of them in force. Reports whether it has. */
export const restartIfNeeded = async ({ cluster, engine }: OpenCluster, node: EngineNode, credentials: EngineCredentials): Promise<boolean> => {
  const { restartNeeded } = await engine.configure(node, { parameters: cluster.parameters ?? {} }, credentials);
  if (restartNeeded.length === 0) return false;
  await engine.stopCleanly(node, credentials, STOP_TIMEOUT_MS);
  await engine.start(node, credentials);
  return true;
};

export type Turn = (work: () => Promise<void>) => Promise<void>;

/** Runs each work after the one before. After a failure it runs no more, since that server may have stayed down. */
export const oneAtATime = (): Turn => {
  let last = Promise.resolve();
  return (work) => (last = last.then(work));
};

/**
 * As `restartIfNeeded`, for a replica that follows the cluster's primary. It knows how low it may go only once it has replayed the primary's log.
 * Does nothing for the primary itself.
 */
export const restartFollower = async (open: OpenCluster, node: EngineNode, credentials: EngineCredentials, turn = oneAtATime()): Promise<void> => {
  const { cluster, engine } = open;
  const leader = primaryOf(cluster);
  if (leader === undefined || leader.name === node.name) return;
  const primary = await engineNode(open, leader.id);
  await engine.waitUntilCaughtUp(node, primary, credentials, cancellationSignal());
  await turn(async () => {
    if (await restartIfNeeded(open, node, credentials)) await engine.waitUntilCaughtUp(node, primary, credentials, cancellationSignal());
  });
};
