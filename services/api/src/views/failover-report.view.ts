import { NODE_CONDITIONS } from '@holdfast/domain';
import { z } from 'zod';
import { keptData } from './cluster.view.js';
import { operationState, stepProblem } from './operation.view.js';

const logBytes = z.number().optional().meta({ description: 'How much log the node had. Absent where the engine does not count bytes.' });

export const failoverReport = z
  .object({
    operation: z.string(),
    cluster: z.object({ id: z.string(), name: z.string() }),
    state: operationState,
    problem: stepProblem.optional().meta({ description: 'Why it was refused, has failed, or is stuck.' }),
    actor: z.string(),
    acceptedAt: z.iso.datetime(),
    oldPrimary: z.string().optional(),
    newPrimary: z.string().optional(),
    rule: z.object({ code: z.enum(['server-down', 'machine-silent', 'no-answer', 'shard-primary-lost', 'requested', 'not-recorded']), text: z.string() }),
    readings: z.array(z.object({ node: z.string(), condition: z.enum(NODE_CONDITIONS), evidence: z.string(), since: z.iso.datetime(), logBytes })),
    candidates: z.array(z.object({ node: z.string(), chosen: z.boolean(), code: z.string(), text: z.string(), position: z.string().optional(), logBytes })),
    fencing: z.object({ code: z.enum(['server-stopped', 'lease-expired', 'machine-gone', 'declared-off']), text: z.string(), at: z.iso.datetime(), undone: z.boolean() }).optional(),
    loss: z
      .object({
        possible: z.boolean(),
        text: z.string(),
        afterPosition: z.string().optional().meta({ description: 'No write up to this position in the log is lost.' }),
        until: z.iso.datetime().optional().meta({ description: 'The old primary acknowledged nothing after this time.' }),
        bytesMin: z.number().optional().meta({ description: 'Log that the old primary was seen to have and the new one lacks. A lower bound.' }),
      })
      .optional()
      .meta({ description: 'Acknowledged writes that could be lost. Absent while no promotion is recorded.' }),
    kept: keptData.optional(),
    phases: z.array(z.object({ name: z.string(), status: z.string(), durationMs: z.int().optional() })).meta({ description: '`detect` from the first failed probe, `dispatch`, then the steps that began.' }),
  })
  .meta({ id: 'FailoverReport' });
export type FailoverReport = z.infer<typeof failoverReport>;
