import { endpointMachineId, MachineUnreachable, type EngineCredentials } from '@holdfast/domain';
import { Context } from '@temporalio/activity';
import { isGone, memberOf, nodesInReach, type OpenCluster } from './cluster-access.js';
import { ConditionNotMet } from './failures.js';

/** A failover gives a server that hangs as much time: see `neededFailover`. */
const SILENT_MS = 10_000;
const LOOK_INTERVAL_MS = 500;

/**
 * Whether a node is lost, as far as it can be told from here: its machine is gone or stays silent, or no server answers there that is not just starting.
 * @param credentials absent where its server is stopped: then only its machine is asked
 */
export const isLost = async (open: OpenCluster, nodeId: string, credentials?: EngineCredentials): Promise<boolean> => {
  const deadline = performance.now() + SILENT_MS;
  for (;;) {
    if (await isGone(open.provider, nodeId)) return true;
    const [node] = await nodesInReach(open, [nodeId]);
    const health = node && credentials && (await open.engine.health(node, credentials));
    if (node !== undefined && (health === undefined || health.reachable || health.because === 'starting' || health.because === 'full')) return false;
    if (performance.now() >= deadline) return true;
    await Context.current().sleep(LOOK_INTERVAL_MS);
  }
};

/** Throws `machine-answers`: a node whose machine answers is repaired, not replaced. */
export const expectMachineSilent = async (open: OpenCluster, nodeId: string): Promise<void> => {
  const [node] = await nodesInReach(open, [nodeId]);
  if (node === undefined) return;
  throw new ConditionNotMet('machine-answers', `The machine of ${node.name} answers, so the node is not replaced. If its server does not serve: ./holdfast clusters resync ${open.cluster.name}`, node.name, true);
};

/** Whether the endpoint's machine is gone or stays silent. */
export const isEndpointLost = async ({ cluster, provider, fencing }: OpenCluster): Promise<boolean> => {
  const id = endpointMachineId(cluster.id);
  if (await isGone(provider, id)) return true;
  for (const deadline = performance.now() + SILENT_MS; performance.now() < deadline; await Context.current().sleep(LOOK_INTERVAL_MS)) {
    try {
      // Connecting to a dead machine may take longer than the activity has.
      return (await Promise.race([provider.get(id, fencing).then((machine) => machine.metrics()), Context.current().sleep(SILENT_MS)])) === undefined;
    } catch (error) {
      if (!(error instanceof MachineUnreachable)) throw error;
    }
  }
  return true;
};

/**
 * Does work that needs the primary. Where the work fails, the primary is lost, and a replica could take over, trying again would only keep the cluster
 * locked: the failure is final then, with the code `primary-lost`.
 */
export const whilePrimaryLives = async <R>(open: OpenCluster, primaryId: string, credentials: EngineCredentials, work: () => Promise<R>): Promise<R> => {
  try {
    return await work();
  } catch (error) {
    const { name, role } = memberOf(open.cluster, primaryId);
    const mayBeReplaced = open.cluster.status === 'running' && role === 'primary' && open.cluster.nodes.some((node) => node.role === 'replica' && (node.status === 'active' || node.returning));
    if (!mayBeReplaced || !(await isLost(open, primaryId, credentials))) throw error;
    throw new ConditionNotMet('primary-lost', `The primary ${name} does not answer any more, so the step cannot be done. A replica can take over.`, name, true);
  }
};
