import { withoutPriceDate } from '@holdfast/domain';
import { digestOf } from '@holdfast/infra/digest';
import { CONSENTS, sentenceOf, sorted, type ClusterComparison, type PlannedChange } from '@holdfast/workflows/operations';
import { z } from 'zod';
import { operationKind } from '../operations/operation-request.js';
import { costView } from '../views/cost.view.js';
import { operationPlan, reviewFields } from '../views/operation.view.js';

/** A schema that the API describes as a request's. Converted again for a response, it would replace that description. */
const describedAs = (id: string): z.ZodType<object> => z.custom<object>().meta({ $ref: `#/components/schemas/${id}` });

const changeRequest = z
  .object({
    method: z.enum(['POST', 'PUT', 'DELETE']),
    path: z.string().meta({ description: 'Begins with `/v1/`.' }),
    headers: z.record(z.string(), z.string()),
    body: z.record(z.string(), z.unknown()),
  })
  .meta({ id: 'ChangeRequest', description: 'Only that of the first change may be sent: its If-Match holds, and it has an operation’s `planHash`.' });

const change = z
  .object({
    key: z.string().meta({ description: 'Names what is done. It stays the same while earlier changes are carried out.' }),
    field: z.string().meta({ description: 'The path in the document, such as `databases.1.name`.' }),
    summary: z.string(),
    operation: operationKind.optional().meta({ description: 'Absent if the change takes effect at once.' }),
    expectedWritePauseMs: z.int(),
    cost: costView.optional(),
    dataAtRisk: z.string().optional().meta({ description: 'Of an operation.' }),
    undo: z.string().optional().meta({ description: 'How to undo the operation.' }),
    opensCluster: z.literal(true).optional().meta({ description: 'It removes the allowlist, so that any address can connect.' }),
    warnings: z.array(z.string()),
    ...reviewFields,
    isEstimate: z.literal(true).optional().meta({ description: 'It was planned for a state that does not exist yet.' }),
    plan: operationPlan.optional().meta({ description: 'Only of the first change.' }),
    destroys: z.string().optional().meta({ description: 'What is irreversibly removed, such as `the database shop with all its data`.' }),
    request: changeRequest,
    secrets: z
      .array(z.object({ field: z.string(), env: z.string().optional(), file: z.string().optional() }))
      .optional()
      .meta({ description: 'Fields of the request’s body that the client fills in.' }),
    proposal: describedAs('ProposalBody').optional().meta({ description: 'For `POST /v1/proposals`. Only of an operation without secrets.' }),
  })
  .meta({ id: 'Change' });
type Change = z.infer<typeof change>;

const refusal = z
  .object({
    field: z.string().meta({ description: 'The path in the document.' }),
    code: z.string(),
    detail: z.string(),
    consent: z.enum(CONSENTS).optional().meta({ description: 'With the code `consent-required`: what `allow` lacks.' }),
    retryable: z.literal(true).optional().meta({ description: 'A node, worker or cloud did not answer. The same comparison may succeed later.' }),
  })
  .meta({ id: 'ComparisonRefusal' });

const comparison = z
  .object({
    name: z.string(),
    id: z.string().optional().meta({ description: 'Absent if the name is free.' }),
    result: z.enum(['unchanged', 'create', 'change', 'refused']),
    changes: z.array(change).meta({ description: 'In order. Empty if it is refused, and possibly while it is busy.' }),
    refusals: z.array(refusal),
    notes: z.array(z.string()),
    busyWith: z.string().optional().meta({ description: 'The id of a running operation. Wait for it, and compare again.' }),
    hash: z.string().meta({ description: 'Differs if the cluster or its changes do.' }),
  })
  .meta({ id: 'Comparison' });
export type Comparison = z.infer<typeof comparison>;

export const comparisonList = z.object({ items: z.array(comparison).meta({ description: 'In the order of the documents.' }) }).meta({ id: 'ComparisonList' });

export const exportView = z
  .object({ id: z.string(), document: describedAs('ClusterDocument'), notes: z.array(z.string()).meta({ description: 'What was left out, and why.' }) })
  .meta({ id: 'ClusterExport' });
export type ClusterExport = z.infer<typeof exportView>;

export interface Compared extends ClusterComparison {
  readonly name: string;
  readonly id: string | undefined;
  readonly busyWith: string | undefined;
  readonly precondition: Readonly<Record<string, string>>;
  /** It is a new standby, and earlier documents change its source first. */
  readonly awaitsSource?: boolean;
}

export const viewComparison = (compared: Compared): Comparison => {
  const { name, id, result, refusals, notes, busyWith, precondition } = compared;
  const changes = compared.changes.map((each, at) => viewChange(each, compared, at === 0 && busyWith === undefined && compared.awaitsSource !== true));
  const agreed = compared.changes.map(({ key, secrets = [], planned }, at) => [
    key,
    changes[at]?.request,
    secrets,
    planned && withoutPriceDate(planned.plan).cost,
  ]);
  return { name, id, result, changes, refusals: refusals.map(withRetryable), notes: [...notes], busyWith, hash: digestOf([precondition, result, agreed]) };
};

/** Problems with these codes say nothing about the document. */
const UNANSWERED = ['node-not-available', 'no-worker', 'provider-unavailable', 'cloud-unavailable'];

const withRetryable = (refused: Compared['refusals'][number]): Comparison['refusals'][number] =>
  UNANSWERED.includes(refused.code) ? { ...refused, retryable: true } : refused;

const viewChange = (planned: PlannedChange, { name, id, precondition }: Compared, isReady: boolean): Change => {
  const { key, field, summary, destroys, call, secrets = [], warnings: marked = [], changes = [], opensCluster } = planned;
  const warnings = marked.map(sentenceOf);
  const { dangers, notes } = sorted(warnings, marked);
  const other = 'on' in call ? call.on?.cluster.id : undefined;
  // A standby's source need not be as it was: the plan's hash covers what matters of it, and a name that is no longer free is refused.
  const [target, headers] = other === undefined ? [id ?? name, precondition] : [other, {}];
  const requestTo = (route: string, body: object, nodeId = ''): Change['request'] => {
    const [method, path = ''] = route.split(' ');
    return { method: method as 'POST', path: path.replace('{cluster}', target).replace('{node}', nodeId), headers, body: { ...body } };
  };
  const estimated = !isReady && { isEstimate: true as const };
  const common = { key, field, summary, destroys, opensCluster, ...estimated, ...(secrets.length > 0 && { secrets: [...secrets] }) };
  if ('route' in call) {
    const review = { changes: [...changes], dangers: [...dangers], notes: [...notes] };
    return { ...common, expectedWritePauseMs: 0, warnings, ...review, request: requestTo(call.route, call.body) };
  }

  const { operation, input, nodeId } = call;
  const { plan, planHash, input: completed } = planned.planned as NonNullable<PlannedChange['planned']>;
  const agreement = isReady ? { planHash } : {};
  const { confirm } = completed as { readonly confirm?: string };
  const cluster = operation.route.includes('{cluster}') ? { cluster: target } : {};
  const atRisk = destroys !== undefined || plan.dataAtRisk.startsWith('Nothing') ? [] : [`At risk: ${plan.dataAtRisk}`];
  return {
    ...common,
    operation: operation.name,
    expectedWritePauseMs: plan.expectedWritePauseMs,
    cost: plan.cost,
    warnings: [...warnings, ...plan.warnings, ...atRisk],
    dataAtRisk: plan.dataAtRisk,
    undo: plan.undo,
    changes: [...(plan.changes ?? [])],
    dangers: [...dangers, ...(plan.dangers ?? plan.warnings)],
    notes: [...notes, ...(plan.notes ?? [])],
    ...(isReady && { plan: plan as Change['plan'] }),
    request: requestTo(operation.route, { ...input, ...(confirm !== undefined && { confirm }), ...agreement }, nodeId),
    ...(secrets.length === 0 && { proposal: { operation: operation.name, ...cluster, input: { ...input, ...(nodeId && { node: nodeId }) }, ...agreement } }),
  };
};
