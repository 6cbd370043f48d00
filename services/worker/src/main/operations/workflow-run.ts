import { ensureSearchAttributes, GRPC, hasStatus, PayloadRefused, startAgain, startInstead, startOnce, withinCallTimeout, type StartOrder, type WantedAttributes } from '@holdfast/infra/temporal';
import { ANSWER_UPDATE, operationStart, SEARCH_ATTRIBUTES, workflowIdOf, type OperationWorkflowInput, type SignedAnswer } from '@holdfast/workflows/contracts';
import { isGrpcServiceError, ServiceError, type Client } from '@temporalio/client';
import { decodeOptionalFailureToOptionalError, loadDataConverter } from '@temporalio/common/internal/internal-non-workflow';
import proto from '@temporalio/proto';

/** Search attributes that must exist in Temporal's namespace before a workflow starts. */
export const WANTED_ATTRIBUTES: WantedAttributes = {
  [SEARCH_ATTRIBUTES.cluster]: 'Keyword',
  [SEARCH_ATTRIBUTES.operation]: 'Keyword',
  [SEARCH_ATTRIBUTES.step]: 'Keyword',
  [SEARCH_ATTRIBUTES.stuck]: 'Bool',
};

/** Starts operation workflows and sends them answers. Recreates the search attributes if Temporal's database was lost or replaced. */
export class OperationStarter {
  constructor(private readonly client: Client) {}

  /** Starts the workflow. Returns false if it was ever started before. Passes on client errors. */
  once(input: OperationWorkflowInput): Promise<boolean> {
    return this.start(input, startOnce);
  }

  /** Starts the workflow. Returns false if one with its id is running. Passes on client errors. */
  again(input: OperationWorkflowInput): Promise<boolean> {
    return this.start(input, startAgain);
  }

  /** Terminates the operation's running workflow and starts a new one. Passes on client errors. */
  instead(input: OperationWorkflowInput): Promise<boolean> {
    return this.start(input, startInstead);
  }

  /** Returns when the operation has accepted the answer. Throws if the answer is refused or the call fails. */
  async answer(signed: SignedAnswer): Promise<void> {
    const operation = this.client.workflow.getHandle(workflowIdOf(signed.answer.operationId));
    await withinCallTimeout(this.client, () => operation.executeUpdate<void, [SignedAnswer]>(ANSWER_UPDATE, { args: [signed] }));
  }

  /** Returns a text that changes with every event of the operation's workflow, and every attempt and heartbeat of its activities. */
  async progressOf(operationId: string): Promise<string> {
    const { client } = this;
    const asked = { namespace: client.options.namespace, execution: { workflowId: workflowIdOf(operationId) } };
    try {
      const { workflowExecutionInfo: run, pendingActivities } = await withinCallTimeout(client, () => client.workflowService.describeWorkflowExecution(asked));
      return JSON.stringify([run?.execution?.runId, run?.historyLength, pendingActivities.map(({ attempt, lastHeartbeatTime }) => [attempt, lastHeartbeatTime])]);
    } catch (error) {
      // Temporal may fail for this workflow alone, as when its shard is stuck.
      if (isTemporalAway(error)) return operationId;
      throw error;
    }
  }

  private async start(input: OperationWorkflowInput, how: (client: Client, order: StartOrder) => Promise<boolean>): Promise<boolean> {
    try {
      return await how(this.client, operationStart(input));
    } catch (error) {
      if (!isRefusedCall(error)) throw error;
      await ensureSearchAttributes(this.client, WANTED_ATTRIBUTES);
      return await how(this.client, operationStart(input));
    }
  }
}

/** Reports whether Temporal rejected the call as invalid, so that a retry cannot help. */
export const isRefusedCall = (error: unknown): boolean => hasStatus(error, GRPC.invalidArgument);

/** Temporal cannot be reached, or does not serve. */
export const isTemporalAway = (error: unknown): boolean => (error instanceof ServiceError || isGrpcServiceError(error)) && !isRefusedCall(error);

const { HistoryEventFilterType, WorkflowExecutionStatus, WorkflowTaskFailedCause } = proto.temporal.api.enums.v1;

/** A run that is over. */
export interface ClosedRun {
  readonly state: 'closed';
  readonly runId: string;
  /** The workflow succeeded. It records its outcome first, so a missing outcome means that the event store was restored to an earlier state. */
  readonly completed: boolean;
  /** Temporal itself terminated it, for a history or state above its limits. Nobody wanted the operation to end. */
  readonly exceededLimit: boolean;
  /** Describes how the run ended and who ended it. */
  readonly sentence: string;
}

/** A run whose history holds a payload not signed by this installation. Workers refuse to continue it. */
export interface RefusedRun {
  readonly state: 'refused';
  readonly runId: string;
  readonly sentence: string;
}

/** A run whose next workflow task keeps failing, because of a bug or a Holdfast version that cannot replay it. */
export interface FailingRun {
  readonly state: 'failing';
  readonly runId: string;
  readonly since: Date;
  /** What Temporal says of the first failure. */
  readonly message: string;
}

/** `lost`: Temporal has no workflow of this id. `pinnedTo`: the only build that may continue a run that is not closed. */
export type RunState = ({ readonly state: 'open' } | { readonly state: 'lost' } | FailingRun | RefusedRun | ClosedRun) & { readonly pinnedTo?: string | undefined };

/** How many recent events are searched for a task failure. Temporal records only the first failed attempt as an event. */
const LAST_EVENTS = 50;

/** Matches what `whoAndWhy` returns for such a termination. */
const EXCEEDED_LIMIT = /^ by history-service: Workflow .* exceeds limit$/;

const HOW: Readonly<Record<number, string>> = {
  [WorkflowExecutionStatus.WORKFLOW_EXECUTION_STATUS_TERMINATED]: 'was terminated in Temporal',
  [WorkflowExecutionStatus.WORKFLOW_EXECUTION_STATUS_CANCELED]: 'was cancelled in Temporal',
  [WorkflowExecutionStatus.WORKFLOW_EXECUTION_STATUS_TIMED_OUT]: 'timed out in Temporal',
  [WorkflowExecutionStatus.WORKFLOW_EXECUTION_STATUS_FAILED]: 'failed',
  [WorkflowExecutionStatus.WORKFLOW_EXECUTION_STATUS_COMPLETED]: 'completed without ending the operation',
};

/** Returns the state of the newest run. Reads no input or result, since a foreign payload would be refused. Throws if Temporal is unreachable. */
export const lookAtRun = async (client: Client, workflowId: string): Promise<RunState> => {
  const { namespace } = client.options;
  try {
    const { workflowExecutionInfo, pendingWorkflowTask } = await withinCallTimeout(client, () => client.workflowService.describeWorkflowExecution({ namespace, execution: { workflowId } }));
    const runId = workflowExecutionInfo?.execution?.runId ?? '';
    const status = workflowExecutionInfo?.status ?? WorkflowExecutionStatus.WORKFLOW_EXECUTION_STATUS_UNSPECIFIED;
    const how = HOW[status];
    if (how !== undefined) {
      const completed = Number(status) === Number(WorkflowExecutionStatus.WORKFLOW_EXECUTION_STATUS_COMPLETED);
      const cause = await whoAndWhy(client, workflowId, runId);
      return { state: 'closed', runId, completed, exceededLimit: EXCEEDED_LIMIT.test(cause), sentence: `The operation's workflow ${how}${cause}.` };
    }
    const { versioningOverride, deploymentVersion } = workflowExecutionInfo?.versioningInfo ?? {};
    const pinnedTo = (versioningOverride == null ? deploymentVersion : versioningOverride.pinned?.version)?.buildId ?? undefined;
    return { ...((pendingWorkflowTask?.attempt ?? 1) <= 1 ? { state: 'open' } : await lookAtTasks(client, workflowId, runId)), pinnedTo };
  } catch (error) {
    // A missing namespace has the same code, and means that Temporal cannot be used.
    if (hasStatus(error, GRPC.notFound) && !/Namespace \S+ is not found/.test(String(error))) return { state: 'lost' };
    throw error;
  }
};

/** Finds out why the run's next workflow task is being retried. */
const lookAtTasks = async (client: Client, workflowId: string, runId: string): Promise<RunState> => {
  const { history } = await withinCallTimeout(client, () =>
    client.workflowService.getWorkflowExecutionHistoryReverse({ namespace: client.options.namespace, execution: { workflowId, runId }, maximumPageSize: LAST_EVENTS }),
  );
  const events = history?.events ?? [];
  const failed = events.filter(({ workflowTaskFailedEventAttributes: failure }) => failure != null);
  const failureOf = (event: (typeof events)[number] | undefined) => event?.workflowTaskFailedEventAttributes?.failure;
  // Workers refuse a run that was reset, because its activity results belong to the previous run.
  const isReset = failed.some((event) => Number(event.workflowTaskFailedEventAttributes?.cause) === Number(WorkflowTaskFailedCause.WORKFLOW_TASK_FAILED_CAUSE_RESET_WORKFLOW));
  if (isReset || failureOf(failed[0])?.applicationFailureInfo?.type === PayloadRefused.TYPE) {
    return {
      state: 'refused',
      runId,
      sentence:
        "The operation's workflow has a payload in Temporal that is not signed for this run: it began in a version that did not sign, was reset, " +
        "or someone else can reach Temporal's port.",
    };
  }
  const [last] = events.filter((event) => event.workflowTaskCompletedEventAttributes != null || event.workflowTaskFailedEventAttributes != null);
  if (last === undefined || last !== failed[0]) return { state: 'open' };
  return { state: 'failing', runId, since: new Date(Number(last.eventTime?.seconds ?? 0) * 1000), message: await messageOf(client, workflowId, failureOf(last)) };
};

/** Decodes a failure's message, even if encrypted. The SDK encodes some failures with the workflow as context and others without, so both are tried. */
const messageOf = async (client: Client, workflowId: string, failure: proto.temporal.api.failure.v1.IFailure | null | undefined): Promise<string> => {
  const { namespace, dataConverter } = client.options;
  for (const context of [undefined, { type: 'workflow', namespace, workflowId }] as const) {
    const error = await decodeOptionalFailureToOptionalError(loadDataConverter(dataConverter), failure, context).catch(() => undefined);
    if (error !== undefined) return error.message;
  }
  return 'See the worker log for the reason.';
};

/** Returns who terminated the run and why. The identity is self-reported by the Temporal client. */
const whoAndWhy = async (client: Client, workflowId: string, runId: string): Promise<string> => {
  const { history } = await withinCallTimeout(client, () =>
    client.workflowService.getWorkflowExecutionHistory({
      namespace: client.options.namespace,
      execution: { workflowId, runId },
      historyEventFilterType: HistoryEventFilterType.HISTORY_EVENT_FILTER_TYPE_CLOSE_EVENT,
    }),
  );
  const end = history?.events?.at(-1)?.workflowExecutionTerminatedEventAttributes;
  if (end == null) return '';
  const why = end.reason == null || end.reason === '' ? '' : `: ${end.reason.replace(/[.\s]+$/, '')}`;
  return `${end.identity == null || end.identity === '' ? '' : ` by ${end.identity}`}${why}`;
};
