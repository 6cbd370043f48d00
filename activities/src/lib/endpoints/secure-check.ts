import { hasOpenCheck, logsIn, type ClusterNode, type Told } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import type { StepContext } from '@holdfast/workflows/contracts';
import { startCluster } from '@holdfast/workflows/operations';
import { ConditionNotMet, problemOf } from '../calls/failures.js';
import { forAll } from '../calls/poll.js';
import { claimedNode, engineNode, nodesInReach, type ClusterAccess, type OpenCluster } from '../cluster/cluster-access.js';

/**
 * Makes the servers require the health check's password. The endpoint must be opened next, which restarts the proxy.
 * Unless it is asked for, this therefore happens only while no client is connected: at a deployment and at a start.
 */
export const secureCheck = async (clusters: ClusterAccess, context: StepContext, isAsked: boolean): Promise<{ open: OpenCluster; told?: Told }> => {
  const before = await clusters.open(context);
  const { cluster } = before;
  const check = traitsOf(cluster.engine).memberChecks?.[cluster.mode];
  if (logsIn(check) && cluster.status === 'deploying') return { open: await secureNew(clusters, context, before) };
  // The other set of an upgrade or a restore would keep the former account.
  const isStart = cluster.busyWith?.kind === startCluster.name && hasOpenCheck(cluster, check) && cluster.aside === undefined && cluster.upgrade === undefined;
  if (!logsIn(check) || !(isAsked || isStart)) return { open: before };
  const ids = cluster.nodes.filter(({ status }) => status === 'active').map(({ id }) => id);
  if ((await nodesInReach(before, ids)).length < ids.length) {
    // A start must not keep clients waiting for a node that is down.
    if (!isAsked) return { open: before };
    throw new ConditionNotMet('machine-unreachable', `A node of ${cluster.name} is unreachable. Bring it back or remove it, and try again.`, undefined, true);
  }
  await clusters.ledger.record(context, [{ type: 'EndpointCheckSecured', data: { clusterId: cluster.id } }]);
  const open = await clusters.open(context);
  const problems: string[] = [];
  for (const id of ids) {
    const problem = await problemOf(async () => open.engine.server.configure(await claimedNode(open, id), {}, await clusters.credentials(context)));
    if (problem !== undefined) problems.push(problem);
  }
  const again = `Repair the node, and run ./holdfast clusters repair ${cluster.name} --health-check.`;
  return { open, ...(problems.length > 0 && { told: { notice: `A server keeps its former health check account: ${problems.join(' ')} ${again}` } }) };
};

/** A deployment may have begun before an upgrade of Holdfast, so its nodes are asked how they were made. */
const secureNew = async (clusters: ClusterAccess, context: StepContext, before: OpenCluster): Promise<OpenCluster> => {
  const { cluster, engine } = before;
  const isOpen = async ({ id }: ClusterNode): Promise<boolean | undefined> => engine.internalPasswords?.isCheckOpen?.(await engineNode(before, id));
  // An earlier attempt may have changed a node's files, and not yet its server.
  const mayBeOpen = cluster.isCheckSecured === true || (await forAll(cluster.nodes, isOpen)).includes(true);
  await clusters.ledger.record(context, [{ type: 'EndpointCheckSecured', data: { clusterId: cluster.id } }]);
  const open = await clusters.open(context);
  if (mayBeOpen) for (const { id } of cluster.nodes) await engine.server.configure(await claimedNode(open, id), {}, await clusters.credentials(context));
  return open;
};
