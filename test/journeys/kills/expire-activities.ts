import type { TemporalClient } from '@holdfast/infra/temporal';

/** The gRPC status for a workflow or activity that has ended meanwhile. */
const NOT_FOUND = 5;
/** Temporal's PENDING_ACTIVITY_STATE_STARTED. */
const STARTED = 2;

/**
 * Makes Temporal notice at once that the only worker is dead. The workflow gets the same heartbeat timeouts as it would after ten seconds,
 * and its next task does not wait for the dead worker.
 */
export const expireActivities = async ({ workflowService, options: { namespace } }: TemporalClient, workflowId: string): Promise<void> => {
  const workflow = { namespace, execution: { workflowId } };
  const change = { activityOptions: { heartbeatTimeout: { nanos: 1_000_000 } }, updateMask: { paths: ['heartbeat_timeout'] } };
  try {
    await workflowService.resetStickyTaskQueue(workflow);
    const { pendingActivities } = await workflowService.describeWorkflowExecution(workflow);
    for (const { activityId } of pendingActivities.filter(({ state }) => Number(state) === STARTED)) {
      await workflowService.updateActivityOptions({ ...workflow, ...change, id: activityId! });
    }
  } catch (problem) {
    if ((problem as { code?: number }).code !== NOT_FOUND) throw problem;
  }
};
