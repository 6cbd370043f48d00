import { setTimeout as delay } from 'node:timers/promises';
import type { EngineCredentials, EngineNode } from '@holdfast/domain';
import { Context } from '@temporalio/activity';
import { answeringOf } from '../nodes/answering.js';
import { engineNode, memberOf, type OpenCluster } from '../cluster/cluster-access.js';
import { replicated } from '../cluster/engine-drivers.js';
import { problemOf } from '../calls/failures.js';
import { whilePrimaryLives } from './lost-node.js';
import { forAll, onEach } from '../calls/poll.js';

/** Clients are routed to the new primary only afterwards, so a replica must not hold that up. */
const EARLY_MS = 1_000;

/** A replica that differs may be unable to follow. A repair or a resync attaches it. */
const ableAmong = ({ cluster }: OpenCluster, ids: readonly string[]): string[] => ids.filter((id) => memberOf(cluster, id).differs === undefined);

const attach = async (open: OpenCluster, primary: EngineNode, node: EngineNode, credentials: EngineCredentials, isProvisional = false): Promise<void> => {
  await node.machine.assertFencingToken();
  await replicated(open).followUpstream(node, primary, credentials, { isProvisional });
};

/** Lets the replicas that answer follow the primary. Returns the names of the others. */
export const attachAnswering = async (open: OpenCluster, primaryId: string, ids: readonly string[], credentials: EngineCredentials): Promise<string[]> => {
  const answering = (await answeringOf(open, ableAmong(open, ids), credentials)).map(({ node }) => node);
  await whilePrimaryLives(open, primaryId, credentials, async () => {
    const primary = await engineNode(open, primaryId);
    await onEach(answering, async (node) => {
      await replicated(open).reserveReplica(primary, node.name, credentials);
      await attach(open, primary, node, credentials);
    });
  });
  return ids.map((id) => memberOf(open.cluster, id).name).filter((name) => !answering.some((node) => node.name === name));
};

/**
 * Runs `promote`, and then tries once to attach the replicas, since synchronous commits wait for one. Waits only briefly for that.
 * The attempt is provisional, since the next step may fence it at any point. `attachAnswering` must follow: it completes it, and reports what fails.
 */
export const withEarlyFollowers = async <T>(
  open: OpenCluster,
  { primary, ids, credentials }: { readonly primary: EngineNode; readonly ids: readonly string[]; readonly credentials: EngineCredentials },
  promote: () => Promise<T>,
): Promise<T> => {
  if (open.cluster.replication !== 'sync') return promote();
  const promoted = promote();
  const deadline = promoted.then(() => performance.now() + EARLY_MS);
  const attempts = forAll(ableAmong(open, ids), async (id) => {
    const problem = await problemOf(async () => {
      const [[found], until] = await Promise.all([answeringOf(open, [id], credentials), deadline]);
      if (found !== undefined && performance.now() < until) await attach(open, primary, found.node, credentials, true);
    });
    if (problem !== undefined) Context.current().log.warn('A replica is not replicating yet. A later step will retry.', { nodeId: id, problem });
  });
  await Promise.race([attempts, deadline.then(() => delay(EARLY_MS, undefined, { ref: false }))]);
  return promoted;
};
