import { endpointMachineId, MachineUnreachable, type EngineCredentials, type EngineNode, type ReplicatedEngine } from '@holdfast/domain';
import { Context } from '@temporalio/activity';
import { isGone, memberOf, nodesInReach, type OpenCluster } from './cluster-access.js';
import { ConditionNotMet } from './failures.js';

/** The same time that a failover allows a hung server: see `neededFailover`. */
const SILENT_MS = 10_000;
const LOOK_INTERVAL_MS = 500;

/**
 * Reports whether a node appears lost: its machine is gone or stays unreachable, or its server does not respond and is neither starting nor full.
 * @param credentials omit for a stopped server, to check only the machine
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

/**
 * Checks that the most advanced of a lost primary's replicas is known for certain. If not, throws `data-at-risk` in a synchronous cluster
 * unless a loss is accepted, and returns a notice otherwise.
 */
export const expectNoRival = async ({ cluster }: OpenCluster, engine: Pick<ReplicatedEngine, 'findRival'>, replicas: readonly EngineNode[], allowsLoss: boolean, credentials: EngineCredentials): Promise<{ notice?: string }> => {
  const rival = await engine.findRival?.(replicas, credentials);
  if (rival === undefined) return {};
  const doubt = `${rival} may have writes that the most likely successor lacks: their data cannot be compared, as happens after a restart.`;
  if (cluster.replication !== 'sync' || allowsLoss) return { notice: doubt };
  throw new ConditionNotMet('data-at-risk', `${doubt} Bring the primary back, or accept the loss (--allow-data-loss).`, rival, true);
};

/** Reports whether the endpoint's machine is gone or stays unreachable. */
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
 * Runs work that needs the primary. If the work fails, the primary is lost and a replica could take over, throws the non-retryable
 * `primary-lost`: retries would only keep the cluster locked.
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
