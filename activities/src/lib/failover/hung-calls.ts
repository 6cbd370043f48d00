import { setTimeout as delay } from 'node:timers/promises';
import type { OpenCluster } from '../cluster/cluster-access.js';
import { ConditionNotMet } from '../calls/failures.js';
import { CALL_TIMED_OUT, currentCancellation } from '../calls/inner-calls.js';

const LOOK_EVERY_MS = 1_000;
const PATIENCE_MS_MIN = 5_000;

/**
 * Runs a call to the endpoint or a grantor, and lets it time out early while a failover waits for the operation. The step is then undone or repeated,
 * so nothing counts as done that is not. The call may still take effect until a later fencing token reaches its machine.
 */
export const unlessHung = async <T>({ cluster, failoverWaitsSince }: OpenCluster, call: () => Promise<T>): Promise<T> => {
  const begunAt = Date.now();
  const working = call();
  const ended = Promise.allSettled([working]).then(() => 'ended' as const);
  while ((await Promise.race([ended, delay(LOOK_EVERY_MS, undefined, { ref: false })])) === undefined) {
    const waitedMs = currentCancellation().aborted ? Infinity : Date.now() - begunAt;
    if (waitedMs < PATIENCE_MS_MIN) continue;
    // A check that fails decides nothing.
    const lostAt = await Promise.race([ended, failoverWaitsSince?.().catch(() => undefined)]);
    // Each repeat gets as long as all before it, so that a machine that is only slow finishes.
    if (typeof lostAt === 'number' && waitedMs >= begunAt - lostAt) {
      const sentence = `The endpoint of ${cluster.name} has not answered, and its primary is unreachable. If this persists, check the endpoint's machine.`;
      throw new ConditionNotMet(CALL_TIMED_OUT, sentence, undefined, false);
    }
  }
  return working;
};
