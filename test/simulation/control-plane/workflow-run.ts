import { randomUUID } from 'node:crypto';
import { WorkflowNotFoundError, WorkflowUpdateFailedError } from '@temporalio/client';
import { TypedSearchAttributes, type Payload, type PayloadConverter, type Workflow } from '@temporalio/common';
import { tsToMs } from '@temporalio/common/time';
import type { coresdk } from '@temporalio/proto';
import { setActivator } from '@temporalio/workflow/lib/global-attributes';
import { Activator } from '@temporalio/workflow/lib/internals';
import { tryUnblockConditions } from '@temporalio/workflow/lib/worker-interface';
import operationWorkflow from '../../../workflows/src/index.js';
import { OUTSIDE } from '../kernel/scheduler.js';
import { ActivityTask, type ActivityOrder, type Pollers } from './activity-task.js';

/** JSON, as in production, but not encoded as bytes. */
const JSON_PAYLOADS: PayloadConverter = {
  toPayload: (value) => ({ json: JSON.stringify(value) }) as Payload,
  fromPayload: <T>(payload: Payload): T => {
    const { json } = payload as { json?: string };
    return (json === undefined ? undefined : JSON.parse(json)) as T;
  },
};

/** Runs the product's workflow on the SDK's own workflow library, and carries out its commands as Temporal would. It is never replayed. */
export class WorkflowRun {
  readonly runId = randomUUID();
  status: 'RUNNING' | 'COMPLETED' | 'FAILED' | 'TERMINATED' = 'RUNNING';
  historyLength = 0;
  private readonly activator: Activator;
  private readonly jobs: (() => void)[] = [];
  private isActive = false;
  private readonly timers = new Map<number, NodeJS.Timeout>();
  private readonly tasks = new Map<number, ActivityTask>();
  private readonly updates = new Map<string, (error?: Error) => void>();

  constructor(
    private readonly pollers: Pollers,
    workflowType: string,
    private readonly workflowId: string,
    input: unknown,
  ) {
    const { runId } = this;
    const ids = { workflowType, workflowId, runId, firstExecutionRunId: runId, originalExecutionRunId: runId };
    const attributes = { searchAttributes: {}, typedSearchAttributes: new TypedSearchAttributes() };
    const info = { ...ids, ...attributes, startTime: new Date(), historyLength: 0, historySize: 0, unsafe: { isReplaying: false } };
    const options = { info, now: Date.now(), randomnessSeed: [1], registeredActivityNames: new Set(['default']), getTimeOfDay: () => 0n };
    this.activator = new Activator(options as unknown as ConstructorParameters<typeof Activator>[0]);
    // The SDK's worker sets it for every activation that has more than updates.
    this.activator.checkConditions = true;
    this.activator.payloadConverter = JSON_PAYLOADS;
    this.activator.workflow = operationWorkflow as Workflow;
    this.activate(() => this.activator.startWorkflow({ arguments: [JSON_PAYLOADS.toPayload(input)] }));
  }

  get pendingActivities(): object[] {
    return [...this.tasks.values()].map(({ lastHeartbeatTime }) => ({ lastHeartbeatTime }));
  }

  update(name: string, argument: unknown): Promise<void> {
    const id = randomUUID();
    this.activate(() => this.activator.doUpdate({ id, protocolInstanceId: id, name, runValidator: true, input: [JSON_PAYLOADS.toPayload(argument)] }));
    return new Promise((resolve, reject) => this.updates.set(id, (error) => (error === undefined ? resolve() : reject(error))));
  }

  close(status: WorkflowRun['status']): void {
    if (this.status !== 'RUNNING') return;
    this.status = status;
    for (const task of this.tasks.values()) task.abandon();
    for (const end of this.updates.values()) end(new WorkflowNotFoundError('The workflow has ended.', this.workflowId, this.runId));
  }

  private activate(job: () => void): void {
    this.jobs.push(job);
    if (!this.isActive) OUTSIDE.run(() => setTimeout(() => this.advance(), 1));
    this.isActive = true;
  }

  /** The scheduler lets the workflow's promises settle between two calls, so no other run sees this activator. */
  private advance(): void {
    if (this.status !== 'RUNNING') return;
    if (this.pollers.pick() === undefined) return void setTimeout(() => this.advance(), 250);
    this.historyLength += 1;
    setActivator(this.activator);
    this.activator.now = Date.now();
    if (tryUnblockConditions() === 0) {
      for (const command of this.activator.concludeActivation().commands) this.carryOut(command);
      this.isActive = this.jobs.length > 0;
      this.jobs.shift()?.();
    }
    if (this.isActive) setImmediate(() => this.advance());
  }

  /** Patch markers and search attributes need nothing. */
  private carryOut(command: coresdk.workflow_commands.IWorkflowCommand): void {
    const { startTimer, cancelTimer, scheduleActivity, scheduleLocalActivity, requestCancelActivity, updateResponse } = command;
    if (startTimer) {
      const fire = (): void => this.activate(() => this.activator.fireTimer(startTimer));
      this.timers.set(startTimer.seq!, setTimeout(fire, tsToMs(startTimer.startToFireTimeout)));
    }
    if (cancelTimer) clearTimeout(this.timers.get(cancelTimer.seq!));
    if (scheduleActivity) this.schedule(scheduleActivity, false);
    if (scheduleLocalActivity) this.schedule(scheduleLocalActivity, true);
    if (requestCancelActivity) this.tasks.get(requestCancelActivity.seq!)?.cancel();
    if (updateResponse && !updateResponse.accepted) {
      const { protocolInstanceId, rejected } = updateResponse;
      this.updates.get(protocolInstanceId!)?.(rejected ? new WorkflowUpdateFailedError('Refused.', this.activator.failureToError(rejected)) : undefined);
    }
    if (command.completeWorkflowExecution) this.close('COMPLETED');
    if (command.failWorkflowExecution) this.close('FAILED');
  }

  private schedule(order: ActivityOrder, isLocal: boolean): void {
    const seq = order.seq!;
    const args = (): unknown[] => (order.arguments ?? []).map((payload) => JSON_PAYLOADS.fromPayload(payload));
    const task = new ActivityTask(this.pollers, order, { isLocal, runId: this.runId, args }, (end) => {
      this.tasks.delete(seq);
      const result =
        'error' in end ? { failed: { failure: this.activator.errorToFailure(end.error) } } : { completed: { result: JSON_PAYLOADS.toPayload(end.result) } };
      this.activate(() => this.activator.resolveActivity({ seq, result }));
    });
    this.tasks.set(seq, task);
  }
}
