import type { Told } from '@holdfast/domain';
import { engineNode, type OpenCluster } from '../cluster/cluster-access.js';
import { cancellationSignal } from '../calls/poll.js';

/** Well within the deadline of the step that stops the node. */
const WAIT_MS = 2 * 60_000;

/** Before a node is removed: a former primary may have log that no other node can archive. */
export const awaitUnarchivedLog = async (open: OpenCluster, nodeId: string): Promise<Told> => {
  const node = await engineNode(open, nodeId);
  if ((await open.engine.backups?.log?.awaitRest?.(node, WAIT_MS, cancellationSignal())) !== false) return undefined;
  const remedy = `Check the repository, and run ./holdfast backups create ${open.cluster.name}`;
  return { notice: `${node.name} has not archived the last log that it wrote as the primary, so the archive may have a gap. ${remedy}` };
};
