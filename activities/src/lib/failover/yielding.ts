// How a running operation gets out of a failover's way. See docs/explanation/failover.md.
import { setTimeout as delay } from 'node:timers/promises';
import { confirmsCommits, findNode, type ExistingCluster } from '@holdfast/domain';
import { PRIMARY_LOST, type StepContext } from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';
import { CancelledFailure } from '@temporalio/common';
import type { ClusterAccess } from '../cluster/cluster-access.js';
import { ConditionNotMet, toApplicationFailure } from '../calls/failures.js';
import { cancelledBy } from '../calls/inner-calls.js';

const LOOK_EVERY_MS = 1_000;

/** Activities that may be left unfinished: none changes which server takes writes, or which replicas a failover must ask. */
const YIELDING = [
  ...(['provisionNode', 'destroyNode', 'freeEndpointMachine', 'growDisk', 'checkSpread', 'checkAddress', 'awaitFreeAddress', 'expectUnrouted'] as const),
  ...(['installEngine', 'installEndpoint', 'installPool', 'downloadExtensions', 'installExtensions', 'applyExtensions', 'prepareInPlace'] as const),
  ...(['finishUpdates', 'downloadUpdates', 'readUpdates', 'orderCertificate'] as const),
  ...(['verifyReplication', 'awaitReplica', 'compareReplicas', 'preflightPromotion', 'prepareSwitchover', 'prepareRestart'] as const),
  ...(['cloneReplica', 'rejoinAsReplica', 'releaseReplicas'] as const),
];
/** These leave the server of their node stopped. */
const YIELDING_UNLESS_NEEDED = ['stopNode', 'rebootNode', 'installUpdates', 'recoverFromResize', 'startNode'] as const;

type Name = (typeof YIELDING)[number] | (typeof YIELDING_UNLESS_NEEDED)[number];
type Activity = (...args: unknown[]) => Promise<unknown>;

/** A failover must ask every replica that may have confirmed a commit. A primary that is only slow to restart has more than any replica. */
const isNeeded = (cluster: ExistingCluster, nodeId: string, hasFailed: boolean): boolean => {
  const node = findNode(cluster, nodeId);
  return node?.role === 'primary' ? !hasFailed : confirmsCommits(cluster) && (node?.status === 'active' || node?.returning === true);
};

/** Makes those activities end with `primary-lost` when they fail or last while a failover waits for their operation. */
export const yieldingToFailovers = <A extends Record<Name, unknown>>(clusters: ClusterAccess, activities: A): A => {
  const yielding =
    (name: Name, activity: Activity) =>
    async (context: StepContext, ...rest: unknown[]): Promise<unknown> => {
      // The endpoint cannot move on without it, and the failover needs the endpoint.
      if (name === 'freeEndpointMachine' && rest[0] === 'lost') return activity(context, ...rest);
      const mustYield = async (hasFailed: boolean): Promise<boolean> =>
        (await clusters.isFailoverWaiting(context)) &&
        (YIELDING.some((each) => each === name) || !isNeeded(await clusters.ledger.held(context), String(rest[0]), hasFailed));
      const leaving = new AbortController();
      const working = cancelledBy(leaving.signal, () => activity(context, ...rest));
      const ended = working.then(
        () => 'settled',
        (error: unknown) => (toApplicationFailure(error).nonRetryable === true ? 'settled' : 'failed'),
      );
      for (;;) {
        const end = await Promise.race([ended, delay(LOOK_EVERY_MS, undefined, { ref: false })]);
        if (end !== 'settled' && (await mustYield(end === 'failed').catch(goOn))) break;
        if (end !== undefined) return working;
      }
      leaving.abort(new CancelledFailure('CANCELLED'));
      // If the primary returns instead, nothing else would finish the work.
      await clusters.ledger.requestRepair(context, `${context.step} was left unfinished for a failover`);
      throw new ConditionNotMet(PRIMARY_LOST, `The primary is lost, so ${context.step} was left unfinished for a replica to take over.`, undefined, true);
    };
  return { ...activities, ...Object.fromEntries([...YIELDING, ...YIELDING_UNLESS_NEEDED].map((name) => [name, yielding(name, activities[name] as Activity)])) };
};

const goOn = (error: unknown): false => {
  Context.current().log.warn('Cannot tell whether a failover is waiting, so the step goes on.', { err: error });
  return false;
};
