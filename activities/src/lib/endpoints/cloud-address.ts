// A cloud moves the floating address by a call that may be slow or fail. The watcher finishes what is left here: see AddressWatch in the worker.
import { setTimeout as delay } from 'node:timers/promises';
import { CloudRefused, CloudUnavailable, holderOf, RECOVERIES } from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';
import { endpointIdOf, endpointMachine, type ClusterAccess, type OpenCluster } from '../cluster/cluster-access.js';
import { presentable } from '../calls/failures.js';
import { firstAnswering, unlessSilent } from '../failover/silence.js';

/** Enough for the work on the machine, which the pool needs, and for a holder that already has the address. */
const WAIT_MS_MIN = 5_000;
const LOOK_EVERY_MS = 500;

export const hasCloudAddress = ({ cluster, provider }: OpenCluster): boolean => cluster.endpoint?.isMoving === true && provider.reserveAddress !== undefined;

/** Whether the operation answers a loss or drills that, and so must end although the address has not arrived. */
export const isRecovering = ({ cluster }: OpenCluster): boolean => RECOVERIES.includes(cluster.busyWith?.kind ?? '');

const hold = async (open: OpenCluster): Promise<void> => {
  const machine = await endpointMachine(open);
  await machine.movingAddress?.hold(machine.address);
};

/** Starts the move to the holder, and does not wait for it. */
export const sendAddress = (open: OpenCluster): void => {
  const { log } = Context.current();
  hold(open).catch((error: unknown) => void log.warn('The floating address was not moved. The watcher will retry.', { problem: presentable(String(error)) }));
};

export interface AddressDelay {
  readonly notice: string;
  /** A former holder that still serves, and probably still has the address. */
  readonly fallbackId: string | undefined;
}

/**
 * Moves the address to the holder, and returns undefined once it has arrived. A planned move waits for that, and throws the cloud's errors,
 * unless it can no longer be cancelled for a failover. Any other waits only while a former holder serves.
 */
export const awaitAddress = async (clusters: ClusterAccess, context: StepContext, open: OpenCluster, isPlanned: boolean): Promise<AddressDelay | undefined> => {
  const { cluster } = open;
  const formers = cluster.nodes.filter(({ id, status }) => status === 'active' && cluster.endpoint?.formerHolderIds?.includes(id) === true);
  const fallbackId = isPlanned ? undefined : (await firstAnswering(open, formers))?.id;
  const isCommitted = async (): Promise<boolean> => (await clusters.ledger.journalOf(context)).some(({ type }) => type === 'PointOfNoReturnPassed');
  const mustEnd = async (): Promise<boolean> =>
    (await clusters.isPrimaryUnreachable(cluster)) ? !isPlanned || isCommitted() : !isPlanned && fallbackId === undefined;
  const delayed = (why: string): AddressDelay => {
    const next = fallbackId === undefined ? 'Holdfast keeps trying.' : 'The former holder keeps it.';
    return { fallbackId, notice: `The address has not arrived at ${holderOf(cluster)?.name}. ${why} ${next}` };
  };
  const arrived = unlessSilent(open, endpointIdOf(cluster), () => hold(open)).then(() => true);
  const { cancellationSignal } = Context.current();
  try {
    for (let waitMs = WAIT_MS_MIN; !(await Promise.race([arrived, delay(waitMs, false, { ref: false })])); waitMs = LOOK_EVERY_MS) {
      cancellationSignal.throwIfAborted();
      if (await mustEnd()) return delayed('The cloud has not confirmed the move yet.');
    }
    return undefined;
  } catch (error) {
    if (!(error instanceof CloudUnavailable || error instanceof CloudRefused) || (isPlanned && !(await mustEnd()))) throw error;
    return delayed(error.message);
  }
};
