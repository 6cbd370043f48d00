// Refuses what would break a policy of the project.
import {
  policiesInForce,
  policyRefusal,
  PROPOSALS_FOLD,
  proposalsStream,
  violationsOfBucketKey,
  violationsOfOperation,
  type EventStore,
  type Policy,
  type Violation,
} from '@holdfast/domain';
import { findEngine } from '@holdfast/engines/specs';
import { operationNamed } from '@holdfast/workflows/operations';
import type { OperationPlanner, PlannedOperation } from '../operations/accept-operation.js';
import { refused } from '../problems/problem.js';

type Store = Pick<EventStore, 'readState' | 'now'>;

export const readPolicies = async (store: Store, project: string): Promise<Policy[]> => {
  const known = await store.readState(proposalsStream(project), PROPOSALS_FOLD);
  return known?.state.policies === undefined ? [] : policiesInForce(known.state, await store.now());
};

/** Throws 422 if one of the violated policies is in force. Without a violation it reads nothing, so a failover never waits for it. */
export const requirePolicies = async (store: Store, project: string, violations: readonly Violation[]): Promise<void> => {
  const refusal = violations.length === 0 ? undefined : policyRefusal(await readPolicies(store, project), violations);
  if (refusal !== undefined) throw refused(refusal);
};

/** Returns a planner that also refuses what breaks a policy. Requests, comparisons, approvals and scheduled starts are all planned by it. */
export const withPolicies = (Planner: typeof OperationPlanner, store: Store): typeof OperationPlanner =>
  class extends Planner {
    override async plan(...order: Parameters<OperationPlanner['plan']>): Promise<PlannedOperation> {
      const planned = await super.plan(...order);
      const { cluster, request } = planned;
      const violations = [...violationsOfOperation(cluster, request, operationNamed(request.kind).sets), ...violationsOfBucketKey(findEngine, request)];
      await requirePolicies(store, order[2].project, violations);
      return planned;
    }
  };
