import { MachineUnreachable, primaryOf, topologyOf, type EngineCredentials, type EngineNode } from '@holdfast/domain';
import { engineNode, type OpenCluster } from '../cluster/cluster-access.js';
import { replicated } from '../cluster/engine-drivers.js';
import { toApplicationFailure } from '../calls/failures.js';
import { cancellationSignal } from '../calls/poll.js';

/** A clean shutdown flushes memory to disk. */
export const STOP_TIMEOUT_MS = 120_000;

/** Applies the recorded parameters to a running server, and restarts it if that puts any of them in force. Reports whether it has. */
export const restartIfNeeded = async (open: OpenCluster, node: EngineNode, credentials: EngineCredentials): Promise<boolean> => {
  const [{ cluster }, engine] = [open, replicated(open)];
  const { restartNeeded } = await engine.configure(node, { parameters: cluster.parameters ?? {} }, credentials);
  if (restartNeeded.length === 0) return false;
  await engine.stop(node, credentials, STOP_TIMEOUT_MS);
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
  const [{ cluster }, engine] = [open, replicated(open)];
  const leader = primaryOf(cluster);
  if (leader === undefined || (leader.name === node.name && cluster.standby === undefined)) return;
  const primary = await engineNode(open, leader.id);
  await engine.waitUntilCaughtUp(node, primary, credentials, cancellationSignal());
  await turn(async () => {
    if (await restartIfNeeded(open, node, credentials)) await engine.waitUntilCaughtUp(node, primary, credentials, cancellationSignal());
  });
};

/** Applies the cluster's parameters to a node that joined or rejoined, and restarts a replica if one needs that. Parameters are not replicated. */
export const adoptParameters = async (open: OpenCluster, node: EngineNode, credentials: EngineCredentials, turn?: Turn): Promise<void> => {
  const { parameters } = open.cluster;
  if (parameters === undefined) return;
  const { restartNeeded } = await open.engine.server.configure(node, { parameters }, credentials);
  if (restartNeeded.length === 0 || !topologyOf(open.cluster).hasOnePrimary) return;
  // The successor in a failover does not stream, and its promotion must not wait.
  const health = await replicated(open).health(node, credentials);
  if (health.reachable && health.streaming) await restartFollower(open, node, credentials, turn);
};

/** As `adoptParameters`, for a node that may also have missed a change of the extensions, or its undo. */
export const adoptRecorded: typeof adoptParameters = async (open, node, credentials, turn) => {
  if (open.cluster.extensions !== undefined) await open.engine.extensions?.apply(node, credentials);
  await adoptParameters(open, node, credentials, turn);
};

/** Starts the node. Returns false if it cannot start, as when the loss of the primary interrupted a copy or rewind, or its data disk is missing. */
export const starts = async (open: OpenCluster, node: EngineNode, credentials: EngineCredentials, signal?: AbortSignal): Promise<boolean> => {
  try {
    await replicated(open).start(node, credentials, signal);
    return true;
  } catch (error) {
    if (['server-did-not-start', 'wrong-node-state'].includes(toApplicationFailure(error).type ?? '')) return false;
    // If the check fails too, the first error is the one to report.
    if (error instanceof MachineUnreachable || !(await lacksDataDirectory(node).catch(() => false))) throw error;
    return false;
  }
};

/** A command begins in the data directory. */
const lacksDataDirectory = async ({ machine }: EngineNode): Promise<boolean> => (await machine.exec({ argv: ['true'], timeoutMs: 10_000 })).exitCode !== 0;
