import { NODE_ROLES } from '@holdfast/domain';
import { z } from 'zod';
import { operationKind } from '../operations/operation-request.js';
import { costView, plannedMachine } from './cost.view.js';

const undo = z.union([z.object({ how: z.string() }), z.object({ none: z.string().meta({ description: 'Why it need not be undone.' }) })]);

const plannedStep = z
  .object({
    name: z.string(),
    title: z.string(),
    nodes: z.array(z.string()),
    deadlineMs: z.int(),
    whenOverdue: z.enum(['ask', 'undo']),
    undo,
    afterPointOfNoReturn: z.boolean(),
    writes: z.enum(['possible', 'paused', 'none']),
    dispensable: z.literal(true).optional().meta({ description: 'A cleanup that can be skipped while it runs. The watcher skips it for a failover or a new endpoint.' }),
  })
  .meta({ id: 'PlannedStep' });

const planSubject = z
  .object({
    nodeId: z.string(),
    name: z.string(),
    ordinal: z.int(),
    role: z.enum(NODE_ROLES).meta({ description: 'Its role before the operation, or the role that a new node gets.' }),
    shard: z.int().optional(),
    size: z.string(),
    target: z.boolean().meta({ description: 'Whether the operation creates or destroys it, or was requested for this node.' }),
  })
  .meta({ id: 'PlanSubject' });

const valueChange = z.object({ name: z.string(), from: z.string(), to: z.string() }).meta({ id: 'ValueChange', description: 'The values are in words.' });

/** What people are shown in place of `warnings`. No hash covers these fields, and what an earlier release has stored lacks them. */
export const reviewFields = {
  changes: z.array(valueChange).optional().meta({ description: 'The values that change.' }),
  dangers: z.array(z.string()).optional().meta({ description: 'The warnings about lost data, no way back, clients that stay shut out, or wider access.' }),
  notes: z.array(z.string()).optional().meta({ description: 'The other warnings, as far as they apply to this cluster.' }),
};

export const operationPlan = z
  .object({
    kind: operationKind,
    mode: z.enum(['multi-primary', 'sharded']).optional().meta({ description: 'Absent for a single node, and for one primary with replicas.' }),
    steps: z.array(plannedStep),
    subjects: z.array(planSubject).meta({ description: 'Every node of the cluster and those that are created, by ordinal.' }),
    nodesTouched: z.array(z.string()),
    hosts: z
      .array(z.object({ machineId: z.string(), name: z.string(), hostId: z.string(), zone: z.string().optional() }))
      .optional()
      .meta({ description: 'Provider ssh: the host of each new node, and of the machine named `endpoint`.' }),
    expectedWritePauseMs: z.int(),
    dataAtRisk: z.string(),
    machines: z.array(plannedMachine).optional().meta({ description: 'Clouds: the machine of each new node, and the one named `endpoint`.' }),
    cost: costView.optional().meta({ description: 'Clouds: the change in cost.' }),
    costChange: z
      .object({ perHourMicroUsd: z.int(), perMonthMicroUsd: z.int() })
      .meta({ description: 'Millionths of a US dollar. Zero if `cost` is unknown or in another currency.' }),
    warnings: z.array(z.string()).meta({ description: 'All remarks on the plan, whatever their weight. See `dangers` and `notes`.' }),
    ...reviewFields,
    undo: z.string(),
  })
  .meta({ id: 'OperationPlan' });

/** A plan, and the hash with which a request agrees to it. */
export const planAnswer = z
  .object({
    plan: operationPlan,
    planHash: z.string(),
    cluster: z.object({ id: z.string(), name: z.string() }),
    whyNotNow: z.string().optional().meta({ description: 'Why its first step would refuse it now. Absent if no obstacle is known.' }),
  })
  .meta({ id: 'PlanAnswer' });
export type PlanAnswer = z.infer<typeof planAnswer>;

export const operationState = z.enum(['accepted', 'running', 'stuck', 'succeeded', 'failed', 'cancelled', 'undone']);
export const operatorVerb = z.enum(['cancel', 'retry', 'skip', 'abort']);

export const stepProblem = z
  .object({
    code: z.string(),
    message: z.string(),
    node: z.string().optional(),
    command: z.string().optional(),
    outputTail: z.string().optional(),
  })
  .meta({ id: 'StepProblem' });

export const stepView = z
  .object({
    name: z.string(),
    title: z.string(),
    nodes: z.array(z.string()),
    deadlineMs: z.int(),
    afterPointOfNoReturn: z.boolean(),
    status: z.enum(['pending', 'running', 'completed', 'failed', 'skipped', 'undone']),
    progress: z.object({ doneBytes: z.int(), totalBytes: z.int().optional(), remainingMs: z.int().optional() }).optional().meta({ description: 'While a backup is written or read. Total and remaining time are estimates.' }),
    attempt: z.int().meta({ description: '0: not started.' }),
    startedAt: z.iso.datetime().optional(),
    endedAt: z.iso.datetime().optional(),
    durationMs: z.int().optional(),
    problem: stepProblem.optional(),
    notice: z.string().optional().meta({ description: 'Findings that users should know about.' }),
  })
  .meta({ id: 'Step' });
export type StepView = z.infer<typeof stepView>;

const givenAnswer = z.object({ verb: operatorVerb, step: z.string(), actor: z.string(), reason: z.string().optional(), at: z.iso.datetime() });

const operationFields = {
  id: z.string(),
  kind: operationKind,
  state: operationState,
  cluster: z.object({ id: z.string(), name: z.string() }),
  actor: z.string(),
  reason: z.string().optional(),
};

export const operationView = z
  .object({
    ...operationFields,
    acceptedAt: z.iso.datetime(),
    endedAt: z.iso.datetime().optional(),
    durationMs: z.int().optional(),
    input: z.record(z.string(), z.unknown()),
    plan: operationPlan,
    planHash: z.string(),
    steps: z.array(stepView),
    pointOfNoReturnPassed: z.boolean(),
    stuck: z
      .object({ step: z.string(), undoing: z.boolean(), problem: stepProblem, since: z.iso.datetime() })
      .optional()
      .meta({ description: 'It is waiting for an answer.' }),
    allowedAnswers: z.array(operatorVerb),
    answers: z.array(givenAnswer).meta({ description: 'The answers given so far.' }),
    interruptions: z.array(z.object({ by: z.string(), detail: z.string(), at: z.iso.datetime() })),
    failedStep: z.string().optional(),
    problem: stepProblem.optional().meta({ description: 'Why it failed.' }),
    cause: z.string().optional().meta({ description: 'Why it was undone.' }),
    undone: z.array(z.string()).optional().meta({ description: 'Steps that were undone.' }),
    temporalUrl: z.string().optional().meta({ description: 'The workflow in Temporal’s web UI. Absent if the address of the UI is not configured.' }),
    position: z.string(),
  })
  .meta({ id: 'Operation' });
export type OperationView = z.infer<typeof operationView>;

export const workflowView = z
  .object({
    explanationUrl: z
      .string()
      .optional()
      .meta({ description: 'The User Metadata tab of its newest run. Absent if there is no UI or run, or Temporal does not respond.' }),
  })
  .meta({ id: 'OperationWorkflow' });

/** An operation in a list. */
export const operationRow = z
  .object({
    ...operationFields,
    step: z.string().optional().meta({ description: 'The current step, or the one at which it ended.' }),
    acceptedAt: z.iso.datetime(),
    endedAt: z.iso.datetime().optional(),
  })
  .meta({ id: 'OperationRow' });
export type OperationRow = z.infer<typeof operationRow>;
