import {
  presentQuery,
  rehearsalReference,
  SecretNotFound,
  STATEMENT_VERDICTS,
  type ClusterEvent,
  type DeployClusterInput,
  type OperationEvent,
  type Rehearsal,
  type RehearsalFindings,
  type Secrets,
} from '@holdfast/domain';
import { Controller, Get, Inject, Param } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import { z } from 'zod';
import { allows, SEE_QUERY_TEXTS } from '../access/permissions.js';
import { SECRETS } from '../api-dependencies.js';
import { ClusterLocator } from '../clusters/cluster-locator.js';
import { Answers, Context, type RequestContext } from '../http/requests.js';
import { Problem } from '../problems/problem.js';
import { OperationReader, stateOf, type OperationHistory } from './view-operation.js';

export const guarded = z
  .string()
  .optional()
  .meta({ description: `Only with the permission \`${SEE_QUERY_TEXTS}\`.` });
const plan = z.array(z.string()).readonly().optional().meta({ description: 'The lines of a plan that has changed.' });

export const comparedQueryView = z.object({
  verdict: z.enum(STATEMENT_VERDICTS).meta({ description: '`unknown`: it could not be planned before the change either.' }),
  database: z.string(),
  user: z.string().optional(),
  calls: z.number(),
  totalMs: z.number(),
  text: guarded,
  error: guarded,
  before: plan,
  after: plan,
});

/** The worst first. */
export const viewQueries = (queries: RehearsalFindings['statements'], shown: (text?: string) => string | undefined): z.infer<typeof comparedQueryView>[] =>
  queries
    .map((each) => ({ ...each, text: shown(each.text), error: shown(each.error) }))
    .sort((one, other) => STATEMENT_VERDICTS.indexOf(one.verdict) - STATEMENT_VERDICTS.indexOf(other.verdict));

const rehearsalView = z
  .object({
    operationId: z.string(),
    state: z.string().meta({ description: 'That of its operation.' }),
    startedAt: z.iso.datetime(),
    from: z.string(),
    to: z.string(),
    method: z.enum(['live', 'rolling', 'offline']),
    failure: z.object({ phase: z.string(), code: z.string(), message: z.string() }).optional(),
    phases: z.array(z.object({ name: z.string(), durationMs: z.number(), notice: z.string().optional() })).meta({ description: 'The completed steps.' }),
    statements: z.array(comparedQueryView),
  })
  .meta({ id: 'Rehearsal' });
type RehearsalView = z.infer<typeof rehearsalView>;

const viewRun = (operation: OperationHistory): Omit<RehearsalView, 'statements'> => {
  const { accepted } = operation;
  const [journal, end] = [operation.journalFacts as readonly OperationEvent[], operation.end as ClusterEvent | undefined];
  const { version: from, source } = accepted.data.input as DeployClusterInput;
  const { version: to, method } = source?.rehearsal as Rehearsal;
  const phases = journal.flatMap(({ type, data }) =>
    type === 'StepCompleted' ? { name: data.step, durationMs: data.durationMs, notice: (data.result as { notice?: string } | undefined)?.notice } : [],
  );
  const failure = end?.type === 'OperationFailed' ? { phase: end.data.step, code: end.data.problem.code, message: end.data.problem.message } : undefined;
  return { operationId: accepted.data.operationId, state: stateOf(operation), startedAt: accepted.at, from, to, method, failure, phases };
};

@ApiTags('clusters')
@Controller('v1/clusters/:cluster/upgrade/rehearsal')
export class RehearsalController {
  constructor(
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
    @Inject(OperationReader) private readonly operations: OperationReader,
    @Inject(SECRETS) private readonly secrets: Secrets,
  ) {}

  @Get()
  @Answers(200, 'Shows the report of the newest rehearsal of an upgrade.', rehearsalView)
  async show(@Context() context: RequestContext, @Param('cluster') named: string): Promise<RehearsalView> {
    const { id, name } = (await this.locator.findOr404(context, named)).cluster;
    const stored = await this.secrets.get(rehearsalReference(id)).catch((error: unknown) => {
      if (!(error instanceof SecretNotFound)) throw error;
      throw new Problem(404, 'no-rehearsal', `No upgrade of ${name} was rehearsed. Run ./holdfast clusters upgrade ${name} --version VERSION --rehearse`);
    });
    const { operationId, statements } = JSON.parse(stored) as RehearsalFindings;
    const shown = (text?: string): string | undefined => (text !== undefined && allows(context.token, SEE_QUERY_TEXTS) ? presentQuery(text) : undefined);
    return {
      ...viewRun(await this.operations.read(context, operationId)),
      statements: viewQueries(statements, shown),
    };
  }
}
