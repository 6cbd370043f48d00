// Keeps the servers of a standby from taking writes. Needs the engine's own driver.
import type { ClusterNode, EngineCredentials, EngineNode } from '@holdfast/domain';
import { meanwhile } from '../calls/poll.js';
import { memberOf, type OpenCluster } from '../cluster/cluster-access.js';
import { replicated } from '../cluster/engine-drivers.js';
import { problemsOn } from '../security/password-changes.js';

const LOOK_INTERVAL_MS = 3_000;

/** Also stops a fenced server that does not answer. One that is read-only goes on, since it may then rejoin without a copy. */
export const haltIfWriting = async (open: OpenCluster, node: EngineNode, credentials: EngineCredentials): Promise<boolean> => {
  const health = await replicated(open).health(node, credentials);
  const mayWrite = health.reachable ? health.role === 'primary' : memberOf(open.cluster, node.name).status === 'fenced';
  if (mayWrite) await replicated(open).halt(node);
  return mayWrite;
};

/** A former primary may return while another node is copied for hours, and no other repair can begin. One that is away is tried again. */
export const whileFencing = <R>(open: OpenCluster, nodes: readonly ClusterNode[], credentials: EngineCredentials, working: Promise<R>): Promise<R> =>
  nodes.length === 0
    ? working
    : meanwhile(working, LOOK_INTERVAL_MS, () => problemsOn(open, nodes, async (node) => void (await haltIfWriting(open, node, credentials))));
