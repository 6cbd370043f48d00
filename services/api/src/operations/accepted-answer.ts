import type { OperationAcceptedData, OperationPlan } from '@holdfast/domain';
import { operationNamed } from '@holdfast/workflows/operations';
import { z } from 'zod';
import { costView } from '../views/cost.view.js';
import { reviewFields } from '../views/operation.view.js';
import { operationKind } from './operation-request.js';

/** The body of a 202 response. It is built only from the acceptance facts, so a retry always gets the same response. */
export const acceptedOperation = z
  .object({
    operation: z.object({
      id: z.string(),
      kind: operationKind,
      state: z.literal('accepted'),
      cluster: z.object({ id: z.string(), name: z.string() }),
      planHash: z.string(),
    }),
    position: z.string().meta({ description: 'The event’s position; use it as `minPosition` in lists.' }),
    scheduledFor: z.iso.datetime().optional().meta({ description: 'With `inWindow`: its earliest start. Until then it is only in the cluster’s schedule.' }),
    removes: z.string().optional().meta({ description: 'What the operation removes or replaces without the request naming it, as in its plan.' }),
    warnings: z.array(z.string()).optional().meta({ description: 'The plan’s warnings. Absent if there are none.' }),
    ...reviewFields,
    cost: costView.optional().meta({ description: 'Clouds: the change in cost, as in the plan.' }),
  })
  .meta({ id: 'AcceptedOperation' });
export type AcceptedOperation = z.infer<typeof acceptedOperation>;

export const answerOf = (data: OperationAcceptedData, clusterName: string, position: string): AcceptedOperation => ({
  operation: { id: data.operationId, kind: data.kind, state: 'accepted', cluster: { id: data.clusterId, name: clusterName }, planHash: data.planHash },
  position,
  removes: data.cluster && operationNamed(data.kind).removes?.({ cluster: data.cluster, input: data.input }),
  ...(data.plan.warnings.length === 0 ? {} : { warnings: [...data.plan.warnings] }),
  ...reviewIn(data.plan),
  ...(data.plan.cost && { cost: data.plan.cost }),
});

/** `dangers` and `notes` come with `warnings`, unless an earlier release made the plan. */
const reviewIn = ({ warnings, changes = [], dangers, notes = [] }: OperationPlan): Pick<AcceptedOperation, keyof typeof reviewFields> => ({
  ...(changes.length > 0 && { changes: [...changes] }),
  ...(warnings.length > 0 && dangers !== undefined && { dangers: [...dangers], notes: [...notes] }),
});
