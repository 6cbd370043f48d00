// What the rotations of clients' passwords and of Holdfast's own have in common.
import type { ClusterNode, EngineNode } from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';
import { tolerating } from '../backups/backup-checks.js';
import { closeInspection } from '../backups/backup-inspection.js';
import { accessFor, type Ports } from '../backups/backup-jobs.js';
import { problemOf } from '../calls/failures.js';
import { claimedNode, type ClusterAccess, type OpenCluster } from '../cluster/cluster-access.js';
import { replicated } from '../cluster/engine-drivers.js';
import { unlessSilent } from '../failover/silence.js';

/** The server of an inspection is read-only, and keeps the passwords that it was started with. Returns what went wrong. */
export const endInspections = async ({ ledger }: ClusterAccess, ports: Ports, context: StepContext, open: OpenCluster): Promise<string[]> => {
  const problems = Object.values(await tolerating(() => closeInspection(accessFor(ports, context), open.cluster), 'The backup inspection could not be ended.'));
  for (const inspected of open.cluster.nodes.filter(({ inspectionPort }) => inspectionPort !== undefined)) {
    const failed = await problemsOn(open, [inspected], async (node) => replicated(open).endInspection?.(node));
    if (failed.length === 0) await ledger.record(context, [{ type: 'InspectionEnded', data: { clusterId: context.clusterId, nodeId: inspected.id } }]);
    problems.push(...failed);
  }
  return problems;
};

/**
 * Does the work on all nodes at once, and returns a sentence for each on which it failed:
 * a broken node must not keep a leaked password valid on the others.
 */
export const problemsOn = async (open: OpenCluster, nodes: readonly ClusterNode[], work: (node: EngineNode) => Promise<void>): Promise<string[]> => {
  const attempt = async ({ id, name }: ClusterNode): Promise<string[]> => {
    const problem = await problemOf(() => unlessSilent(open, id, async () => work(await claimedNode(open, id))));
    if (problem === undefined) return [];
    return [problem.includes(name) ? problem : `${name}: ${problem}`];
  };
  const problems = await Promise.all(nodes.map(attempt));
  Context.current().cancellationSignal.throwIfAborted();
  return problems.flat();
};
