import { Body, Controller, Get, Inject, Param, Post, Query } from '@nestjs/common';
import { ApiBody, ApiTags } from '@nestjs/swagger';
import { FAILOVER, type EventStore, type OperatorVerb } from '@holdfast/domain';
import { z } from 'zod';
import { EVENT_STORE, READ_MODELS, type Page, type ReadModels } from '../api-dependencies.js';
import { ClusterLocator } from '../clusters/cluster-locator.js';
import { waitFor } from '../facts/wait-for-position.js';
import { Answers, flag, listOf, pageFields, pageOf, reason } from '../http/schemas.js';
import { Context, type RequestContext } from '../http/request-context.js';
import { notFound } from '../problems/problem.js';
import { failoverReport, type FailoverReport } from '../views/cluster.view.js';
import { operationState, operationView, operatorVerb, operationRow, type OperationView, type OperationRow } from '../views/operation.view.js';
import { OperationAnswers } from './operation-answers.js';
import { OperationReader } from './operation-history.js';
import { reportFailover } from './report-failover.js';
import { viewOperation } from './view-operation.js';

/** How far a report looks ahead for the fact that the old primary has rejoined. */
const REPORT_FACTS_MAX = 1_000;

const listQuery = z.strictObject({
  ...pageFields,
  cluster: z.string().max(200).optional().meta({ description: 'Id or name.' }),
  state: operationState.optional(),
  stuck: flag.optional().meta({ description: '`true`: only those that wait for an answer.' }),
});

const answerBody = z
  .strictObject({
    step: z.string().max(200).optional().meta({ description: 'The step that it is meant for; refused when the operation is at another one. Required except for `cancel`.' }),
    reason,
  })
  .meta({ id: 'AnswerBody' })
  .optional();
type AnswerBody = z.infer<typeof answerBody>;

const answerTaken = z
  .object({ operation: z.object({ id: z.string() }), verb: operatorVerb, step: z.string() })
  .meta({ id: 'AnswerTaken', description: 'The workflow has taken the answer; the operation shows what it does.' });
type AnswerTaken = z.infer<typeof answerTaken>;

@ApiTags('operations')
@Controller('v1/operations')
export class OperationsController {
  constructor(
    @Inject(OperationReader) private readonly reader: OperationReader,
    @Inject(READ_MODELS) private readonly readModels: ReadModels,
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
    @Inject(OperationAnswers) private readonly answers: OperationAnswers,
    @Inject(EVENT_STORE) private readonly store: EventStore,
  ) {}

  @Get()
  @Answers(200, 'Lists operations, newest first.', listOf('OperationList', operationRow))
  async list(@Query({ schema: listQuery }) query: z.infer<typeof listQuery>): Promise<Page<OperationRow>> {
    await waitFor(this.readModels, query.minPosition, 'operations');
    if (query.cluster !== undefined) await this.locator.findOr404(query.cluster);
    return this.readModels.operations({ ...pageOf(query), cluster: query.cluster, state: query.state, stuck: query.stuck });
  }

  @Get(':operation')
  @Answers(200, 'Shows an operation: plan, steps, problem, and what may be answered.', operationView)
  async show(@Param('operation') operation: string): Promise<OperationView> {
    return viewOperation(await this.reader.read(operation));
  }

  @Get(':operation/failover-report')
  @Answers(200, 'Explains a failover, also one that was refused: readings, rule, candidates, fencing, possible loss, phases.', failoverReport)
  async failoverReport(@Param('operation') operation: string): Promise<FailoverReport> {
    const history = await this.reader.read(operation);
    const { stream, version, data } = history.accepted;
    if (data.kind !== FAILOVER) throw notFound('not-a-failover', `Operation ${operation} is ${data.kind}; only a failover has a report.`);
    return reportFailover(history, await this.store.readStream(stream, { fromVersion: version, limit: REPORT_FACTS_MAX }));
  }

  @Post(':operation/cancel')
  @ApiBody({ required: false })
  @Answers(202, 'Stops it and undoes what it has done; before the point of no return.', answerTaken)
  cancel(@Context() context: RequestContext, @Param('operation') operation: string, @Body({ schema: answerBody }) body: AnswerBody): Promise<AnswerTaken> {
    return this.answer(context, operation, 'cancel', body);
  }

  @Post(':operation/retry')
  @ApiBody({ required: false })
  @Answers(202, 'Tries the stuck step again.', answerTaken)
  retry(@Context() context: RequestContext, @Param('operation') operation: string, @Body({ schema: answerBody }) body: AnswerBody): Promise<AnswerTaken> {
    return this.answer(context, operation, 'retry', body);
  }

  @Post(':operation/skip')
  @ApiBody({ required: false })
  @Answers(202, 'Goes on as if the stuck step were done.', answerTaken)
  skip(@Context() context: RequestContext, @Param('operation') operation: string, @Body({ schema: answerBody }) body: AnswerBody): Promise<AnswerTaken> {
    return this.answer(context, operation, 'skip', body);
  }

  @Post(':operation/abort')
  @ApiBody({ required: false })
  @Answers(202, 'Gives up at the stuck step and undoes what was done.', answerTaken)
  abort(@Context() context: RequestContext, @Param('operation') operation: string, @Body({ schema: answerBody }) body: AnswerBody): Promise<AnswerTaken> {
    return this.answer(context, operation, 'abort', body);
  }

  /** Hands a person's answer to the running operation. It is only taken at the step that the person saw. */
  private async answer({ actor }: RequestContext, id: string, verb: OperatorVerb, body: AnswerBody = {}): Promise<AnswerTaken> {
    return { operation: { id }, verb, step: await this.answers.give(id, { verb, actor, ...body }) };
  }
}
