import type { EventStore } from '@holdfast/domain';
import { judgeCost, reserveCost, wantedBy, type PlannedOperation } from '@holdfast/infra/cloud-accounts';
import { metaOf, type RequestContext } from '../http/requests.js';
import { refused } from '../problems/problem.js';

export { cloudClustersOf } from '@holdfast/infra/cloud-accounts';
import pLimit, { type LimitFunction } from 'p-limit';

/** Throws a Problem if the plan would exceed its project's limit. */
export const checkMonthlyLimit = async (store: EventStore, project: string, planned: PlannedOperation): Promise<void> => {
  const { refusal } = await judgeCost(store, project, planned);
  if (refusal !== undefined) throw refused(refusal);
};

/** Sets money aside for operations that are about to be accepted. */
export class CostReservations {
  /** By project. One at a time in a process, since all but one of them would have to check again. */
  private readonly turns = new Map<string, LimitFunction>();

  /** Throws as `checkMonthlyLimit` does. */
  async reserve(store: EventStore, context: RequestContext, planned: PlannedOperation, operationId: string): Promise<void> {
    const { project } = context;
    if (wantedBy(planned) === undefined) return;
    const work = async (): Promise<void> => {
      const refusal = await reserveCost(store, project, planned, operationId, metaOf(context));
      if (refusal !== undefined) throw refused(refusal);
    };
    const inTurn = this.turns.get(project) ?? pLimit(1);
    this.turns.set(project, inTurn);
    await inTurn(work);
  }
}
