// Log that a server retains for a node that does not replicate from it.
import { allNodesOf, nodeIdFor, nodeNameFor, numberedNodeName, type EngineCredentials, type ExistingCluster } from '@holdfast/domain';
import { nodePrefixOf, traitsOf } from '@holdfast/engines/specs';
import type { StepContext } from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';
import { answeringOf } from './answering.js';
import type { ClusterAccess, OpenCluster } from '../cluster/cluster-access.js';
import { replicated } from '../cluster/engine-drivers.js';
import { problemOf } from '../calls/failures.js';
import { cancellationSignal, forAll } from '../calls/poll.js';

/** Releases what undos and late workers have left: on these servers for removed nodes, and on replicas for any node. A failure is only logged. */
export const releaseUnused = async (
  { ledger }: ClusterAccess,
  open: OpenCluster,
  nodeIds: readonly string[],
  credentials: EngineCredentials,
): Promise<void> => {
  const [{ cluster }, engine] = [open, replicated(open)];
  if (engine.releaseIdle === undefined) return;
  let recorded: Promise<string[]> | undefined;
  const active = cluster.nodes.filter(({ id, status }) => status === 'active' && nodeIds.includes(id));
  await forAll(active, async ({ id, role }) => {
    const others = role === 'replica' ? cluster.nodes.filter((other) => other.id !== id) : [];
    const problem = await problemOf(async () => {
      const [found] = await answeringOf(open, [id], credentials);
      if (found?.health.role !== role) return;
      // The state does not name former standbys. One that could not release its log has requested this repair.
      const known = cluster.requestedRepairId === cluster.busyWith?.operationId ? await (recorded ??= ledger.nodeNames(cluster.id)) : [];
      const names = [...formerNames(cluster), ...known.filter((name) => !presentNames(cluster).includes(name)), ...others.map(({ name }) => name)];
      await engine.releaseIdle?.(found.node, names, credentials, async (name) => {
        cancellationSignal().throwIfAborted();
        // A user's own slot may have a name that a node could have had.
        const isOwn = (await (recorded ??= ledger.nodeNames(cluster.id))).includes(name);
        await found.node.machine.assertFencingToken();
        return isOwn;
      });
    });
    if (problem !== undefined) Context.current().log.warn('Log that no replica needs could not be released.', { nodeId: id, problem });
  });
};

/** Requests a repair if these reservations have become useless. They carry no fencing token, so a paused worker can make them after their undo. */
export const repairIfUnused = async ({ ledger }: ClusterAccess, context: StepContext, upstreamId: string, replicaIds: readonly string[]): Promise<void> => {
  const cluster = await ledger.current(context);
  if (cluster.status !== 'running') return;
  const roleOf = (nodeId: string): string | undefined => allNodesOf(cluster).find(({ id }) => id === nodeId)?.role;
  const isLeftOnReplica = roleOf(upstreamId) === 'replica' && cluster.busyWith?.operationId !== context.operationId;
  if (!isLeftOnReplica && replicaIds.every((id) => roleOf(id) !== undefined)) return;
  await ledger.requestRepair(context, 'a late worker reserved log that no replica needs');
};

const presentNames = (cluster: ExistingCluster): string[] => [
  ...allNodesOf(cluster).map(({ name }) => name),
  ...(cluster.standbys ?? []).flatMap(({ nodeNames }) => nodeNames),
];

/** In both forms, since the state does not tell which one a removed node had. A digest may collide with that of a present node. */
const formerNames = (cluster: ExistingCluster): string[] =>
  Array.from({ length: cluster.nodesEverReserved }, (_, at) => at + 1)
    .filter((ordinal) => allNodesOf(cluster).every((node) => node.ordinal !== ordinal))
    .flatMap((ordinal) => [
      numberedNodeName(cluster, ordinal, traitsOf(cluster.engine).nodeNameLengthMax),
      nodeNameFor(nodePrefixOf(cluster.engine), nodeIdFor(cluster.id, ordinal)),
    ])
    .filter((name) => allNodesOf(cluster).every((node) => node.name !== name));
