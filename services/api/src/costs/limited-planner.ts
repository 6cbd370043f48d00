import type { EventStore } from '@holdfast/domain';
import type { OperationPlanner, PlannedOperation } from '../operations/accept-operation.js';
import { checkMonthlyLimit } from './monthly-limits.js';

/** Returns a planner that also refuses what would exceed a monthly limit. */
export const withMonthlyLimit = (Planner: typeof OperationPlanner, store: EventStore): typeof OperationPlanner =>
  class extends Planner {
    override async plan(...order: Parameters<OperationPlanner['plan']>): Promise<PlannedOperation> {
      const planned = await super.plan(...order);
      await checkMonthlyLimit(store, order[2].project, planned);
      return planned;
    }
  };
