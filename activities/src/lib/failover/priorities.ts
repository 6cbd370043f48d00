import { allTold, howToAllowPromotion, mayBePromoted, type EngineCredentials, type FailoverCandidate } from '@holdfast/domain';
import { interruptBackup } from '../backups/backup-access.js';
import { ConditionNotMet, problemOf } from '../calls/failures.js';
import { memberOf, type OpenCluster } from '../cluster/cluster-access.js';
import { replicated } from '../cluster/engine-drivers.js';
import { answeringOf } from '../nodes/answering.js';
import { NoSuccessor, type Choice } from './successors.js';

/** Clients wait this long for a preferred replica. */
const PREFERRED_MS = 3_000;
/** Where the alternative is no failover. It must fit in the step's minute. */
const REQUIRED_MS = 30_000;
/** Short, because clients are waiting. A promotion that needs the backup's locks waits for them anyway. */
export const BACKUP_END_MS = 200;

/**
 * Lets the wanted replica fetch what it lacks from the most advanced one, and chooses it. A priority never costs a write: if that fails,
 * the most advanced replica stays the choice, or the failover is refused even if a loss was accepted. The primary must be fenced.
 */
export const applyPriorities = async (open: OpenCluster, { wanted, ...choice }: Choice, credentials: EngineCredentials): Promise<Omit<Choice, 'wanted'>> => {
  if (wanted === undefined) return choice;
  const { successor: donor, candidates } = choice;
  const isOptional = mayBePromoted(memberOf(open.cluster, donor.name));
  await interruptBackup(open, [donor.machine.id, wanted.machine.id], BACKUP_END_MS);
  const problem = await problemOf(async () => {
    await wanted.machine.assertFencingToken();
    await replicated(open).catchUpFrom(wanted, donor, credentials, isOptional ? PREFERRED_MS : REQUIRED_MS);
  });
  const told = (notice: string): Pick<Choice, 'notice'> => ({ ...allTold(choice.notice, notice) });
  const most = candidates.find(({ nodeId }) => nodeId === donor.machine.id);
  const caughtUp = (found: FailoverCandidate): FailoverCandidate => {
    if (found === most) return { ...found, verdict: 'not-ahead' };
    return found.nodeId === wanted.machine.id ? { ...found, ...most, nodeId: found.nodeId, verdict: 'most-advanced' } : found;
  };
  if (problem === undefined) {
    return { successor: wanted, candidates: candidates.map(caughtUp), ...told(`${wanted.name} has fetched the last writes from ${donor.name}.`) };
  }
  const lack = `${wanted.name} could not fetch the last writes from ${donor.name}. ${problem}`;
  // The cause may be a lost replica, for which a promotion would wait without end. The next attempt chooses anew.
  const chosen = isOptional ? donor : wanted;
  if ((await answeringOf(open, [chosen.machine.id], credentials)).length === 0) throw new ConditionNotMet('no-replica-answers', lack, chosen.name, false);
  if (isOptional) return { ...choice, ...told(`${lack} ${donor.name} takes over instead.`) };
  const advice = `Bring the primary back, or let ${donor.name} take over: ${howToAllowPromotion(donor.name)}`;
  throw new NoSuccessor(new ConditionNotMet('data-at-risk', `${lack} ${advice}`, donor.name, true), candidates);
};

/** Call it before replicas are compared: the donor of an earlier attempt would pass for one that is already promoted. */
export const endEarlierCatchUp = async (open: OpenCluster, replicaIds: readonly string[], credentials: EngineCredentials): Promise<void> => {
  if (replicated(open).endCatchUp === undefined || open.cluster.nodes.every(({ priority }) => priority === undefined)) return;
  for (const { node } of await answeringOf(open, replicaIds, credentials)) await replicated(open).endCatchUp?.(node, credentials);
};
