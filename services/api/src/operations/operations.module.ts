import { FAILOVER, remainingMsOf, type EventStore, type NodeReading, type OperatorVerb } from '@holdfast/domain';
import { operationNamed, OPERATIONS, workflowIdOf, type Operation } from '@holdfast/workflows/operations';
import { applyDecorators, Body, Controller, Delete, Get, Inject, Module, Param, Post, Put, Query, Res, type Type } from '@nestjs/common';
import { ApiBody, ApiParam, ApiTags } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import { z } from 'zod';
import { requirePermission } from '../access/permissions.js';
import { API_DEPENDENCIES, EVENT_STORE, READ_MODELS, type ApiDependencies, type Page, type ReadModels } from '../api-dependencies.js';
import { ScheduledWork } from '../backups/give-way.js';
import { withDefaultBackups } from '../backups/new-clusters.js';
import { PatientPlanner } from '../backups/patient-planner.js';
import { CatalogueModule } from '../catalogue/catalogue.module.js';
import { Offers } from '../catalogue/offers.js';
import { withMachineSizes } from '../nodes/machine-sizes.js';
import { NodeGateway } from '../nodes/node-gateway.js';
import { ClusterLocator } from '../clusters/cluster-locator.js';
import { ClustersModule } from '../clusters/clusters.module.js';
import { CloudOrders } from '../costs/cloud-orders.js';
import { withMonthlyLimit } from '../costs/limited-planner.js';
import { waitFor } from '../facts/wait-for-position.js';
import { Answers, Context, flag, listOf, pageFields, pageOf, reason, validated, type RequestContext } from '../http/requests.js';
import { notFound } from '../problems/problem.js';
import { withPolicies } from '../proposals/policy-checks.js';
import { Schedules } from '../schedule/schedules.service.js';
import { failoverReport, type FailoverReport } from '../views/cluster.view.js';
import { operationRow, operationState, operationView, operatorVerb, planAnswer, type OperationRow, type OperationView, type PlanAnswer, workflowView } from '../views/operation.view.js';
import { OperationAcceptance, OperationAnswers, OperationPlanner } from './accept-operation.js';
import { acceptedOperation, type AcceptedOperation } from './accepted-answer.js';
import { withEndpointChecks } from './checked-planner.js';
import { SchemaController } from '../sql/schema.controller.js';
import { RehearsalController } from './rehearsal.controller.js';
import { withSinglePoints } from '../what-if/single-point-planner.js';
import { withSuperuserScope } from './superuser-planner.js';
import { OperationReader, reportFailover, viewOperation } from './view-operation.js';
import { bodyOf, confirmedQuery, pascalCase, planOrderOf, requestOf, splitSecrets, type RequestBody } from './operation-request.js';
import { OperationStarter } from '../temporal/temporal-gateway.js';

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
    step: z.string().max(200).optional().meta({ description: 'The step that it applies to; refused if the operation is at another step. Required except for `cancel`.' }),
    reason,
  })
  .meta({ id: 'AnswerBody' })
  .optional();
type AnswerBody = z.infer<typeof answerBody>;

const answerTaken = z
  .object({ operation: z.object({ id: z.string() }), verb: operatorVerb, step: z.string() })
  .meta({ id: 'AnswerTaken', description: 'The workflow accepted the answer; see the operation for the result.' });
type AnswerTaken = z.infer<typeof answerTaken>;

@ApiTags('operations')
@Controller('v1/operations')
class OperationsController {
  constructor(
    @Inject(OperationReader) private readonly reader: OperationReader,
    @Inject(READ_MODELS) private readonly readModels: ReadModels,
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
    @Inject(OperationAnswers) private readonly answers: OperationAnswers,
    @Inject(EVENT_STORE) private readonly store: EventStore,
    @Inject(API_DEPENDENCIES) private readonly ports: ApiDependencies,
  ) {}

  @Get()
  @Answers(200, 'Lists operations, newest first.', listOf('OperationList', operationRow))
  async list(@Context() context: RequestContext, @Query({ schema: listQuery }) query: z.infer<typeof listQuery>): Promise<Page<OperationRow>> {
    // The list of clusters says which project an operation belongs to.
    for (const model of ['operations', 'clusters'] as const) await waitFor(this.readModels, query.minPosition, model);
    if (query.cluster !== undefined) await this.locator.findOr404(context, query.cluster);
    return this.readModels.operations({ ...pageOf(query), project: context.project, cluster: query.cluster, state: query.state, stuck: query.stuck });
  }

  @Get(':operation')
  @Answers(200, 'Shows an operation: plan, steps, problem, and the allowed answers.', operationView)
  async show(@Context() context: RequestContext, @Param('operation') operation: string): Promise<OperationView> {
    const view = viewOperation(await this.reader.read(context, operation));
    if (this.ports.temporalWorkflowsUrl !== undefined) view.temporalUrl = `${this.ports.temporalWorkflowsUrl}/${encodeURIComponent(workflowIdOf(view.id))}`;
    const { progress, awaited } = view.endedAt === undefined ? await this.ports.backups.readings.read(view.cluster.id) : {};
    const waiting = view.steps.find(({ name, status }) => awaited?.operationId === view.id && name === awaited.step && status === 'running');
    if (waiting !== undefined) waiting.notice = `Waiting: ${awaited?.text}`;
    if (progress?.operationId !== view.id) return view;
    const { doneBytes, totalBytes = 0, elapsedMs } = progress;
    const remainingMs = remainingMsOf(doneBytes / totalBytes, elapsedMs);
    const rest = remainingMs !== undefined && { totalBytes, remainingMs };
    return { ...view, steps: view.steps.map((step) => (step.name === progress.step && step.status === 'running' ? { ...step, progress: { doneBytes, ...rest } } : step)) };
  }

  @Get(':operation/workflow')
  @Answers(200, 'Finds the page of Temporal’s web UI that explains an operation. Unlike the operation itself, this asks Temporal.', workflowView)
  async workflow(@Context() context: RequestContext, @Param('operation') operation: string): Promise<z.infer<typeof workflowView>> {
    const { id } = viewOperation(await this.reader.read(context, operation));
    const { temporalWorkflowsUrl, temporal } = this.ports;
    const run = temporalWorkflowsUrl === undefined ? undefined : await temporal.runOf(id);
    return run === undefined ? {} : { explanationUrl: `${temporalWorkflowsUrl}/${encodeURIComponent(workflowIdOf(id))}/${run}/user-metadata` };
  }

  @Get(':operation/failover-report')
  @Answers(200, 'Explains a failover, even a refused one: probe results, rule, candidates, fencing, possible loss, phases.', failoverReport)
  async failoverReport(@Context() context: RequestContext, @Param('operation') operation: string): Promise<FailoverReport> {
    const history = await this.reader.read(context, operation);
    const { stream, version, data } = history.accepted;
    if (data.kind !== FAILOVER) throw notFound('not-a-failover', `Operation ${operation} is ${data.kind}; only a failover has a report.`);
    return reportFailover(history, await this.store.readStream(stream, { fromVersion: version, limit: REPORT_FACTS_MAX }));
  }

  @Post(':operation/cancel')
  @ApiBody({ required: false })
  @Answers(202, 'Cancels the operation and undoes its steps. Only before the point of no return.', answerTaken)
  cancel(@Context() context: RequestContext, @Param('operation') operation: string, @Body({ schema: answerBody }) body: AnswerBody): Promise<AnswerTaken> {
    return this.answer(context, operation, 'cancel', body);
  }

  @Post(':operation/retry')
  @ApiBody({ required: false })
  @Answers(202, 'Retries the stuck step.', answerTaken)
  retry(@Context() context: RequestContext, @Param('operation') operation: string, @Body({ schema: answerBody }) body: AnswerBody): Promise<AnswerTaken> {
    return this.answer(context, operation, 'retry', body);
  }

  @Post(':operation/skip')
  @ApiBody({ required: false })
  @Answers(202, 'Continues as if the stuck step had succeeded.', answerTaken)
  skip(@Context() context: RequestContext, @Param('operation') operation: string, @Body({ schema: answerBody }) body: AnswerBody): Promise<AnswerTaken> {
    return this.answer(context, operation, 'skip', body);
  }

  @Post(':operation/abort')
  @ApiBody({ required: false })
  @Answers(202, 'Aborts at the stuck step and undoes the completed steps.', answerTaken)
  abort(@Context() context: RequestContext, @Param('operation') operation: string, @Body({ schema: answerBody }) body: AnswerBody): Promise<AnswerTaken> {
    return this.answer(context, operation, 'abort', body);
  }

  /** Sends an operator's answer to the running operation, which accepts it only at the step that the operator saw. */
  private async answer(context: RequestContext, id: string, verb: OperatorVerb, body: AnswerBody = {}): Promise<AnswerTaken> {
    // Otherwise an operator could drive a deletion on. A token's own list needs only the permission to answer.
    const { role } = context.token;
    if (role !== undefined) requirePermission({ role }, operationNamed((await this.reader.read(context, id)).accepted.data.kind).permission);
    return { operation: { id }, verb, step: await this.answers.give(context, id, { verb, actor: context.actor, ...body }) };
  }
}

const METHODS = { POST: Post, PUT: Put, DELETE: Delete } as const;

/** Route and method of a declaration: `POST /v1/clusters/{cluster}/nodes`. */
const routeOf = ({ route }: Operation): { method: keyof typeof METHODS; path: string; parameters: string[] } => {
  const [method = '', path = ''] = route.split(' ');
  return { method: method as keyof typeof METHODS, path: path.replaceAll(/\{([a-z]+)\}/g, ':$1'), parameters: [...path.matchAll(/\{([a-z]+)\}/g)].map(([, name = '']) => name) };
};

/** The controller of one operation, made from its declaration. */
const controllerFor = (operation: Operation): Type => {
  const { method, path, parameters } = routeOf(operation);
  const schema = bodyOf(operation);
  const byQuery = method === 'DELETE';
  // The body is optional if no field is required. DELETE also accepts its fields in the query string.
  const isOptional = byQuery || schema.safeParse({}).success;
  const body = (byQuery ? (schema as unknown as z.ZodObject).partial().meta({ id: `Partial${pascalCase(operation.name)}Body` }) : schema) as z.ZodType<RequestBody>;

  @ApiTags('operations')
  @Controller()
  class OperationController {
    constructor(
      @Inject(OperationAcceptance) private readonly acceptance: OperationAcceptance,
      @Inject(Schedules) private readonly schedules: Schedules,
    ) {}

    @(METHODS[method](path))
    @Answers(202, operation.summary, acceptedOperation)
    @applyDecorators(...parameters.map((name) => ApiParam({ name, type: String, description: 'Id or name.' })), ...(isOptional ? [ApiBody({ required: false })] : []))
    async request(
      @Context() context: RequestContext,
      @Param() { cluster, node }: Readonly<Record<string, string | undefined>>,
      @Query({ schema: byQuery ? confirmedQuery : z.unknown() }) query: unknown,
      @Body({ schema: isOptional ? body.optional() : body }) sent: RequestBody | undefined,
      @Res({ passthrough: true }) reply: FastifyReply,
    ): Promise<AcceptedOperation> {
      const given = byQuery ? validated(schema, { ...(query as object), ...sent }) : (sent ?? {});
      const further = operation.furtherPermission?.(given as never);
      if (further !== undefined) requirePermission(context.token, further);
      const { secrets, rest } = splitSecrets(operation, given);
      const accepted = await (given.inWindow === true ? this.schedules : this.acceptance).accept({
        kind: operation.name,
        context,
        target: cluster === undefined ? { newName: String(given['name']) } : { cluster },
        request: (state) => requestOf(operation, state, given, { node, confirm: given.confirm }),
        body: rest,
        secrets,
        reason: given.reason,
        planHash: given.planHash,
      });
      void reply.header('location', given.inWindow === true ? `/v1/clusters/${accepted.operation.cluster.id}/schedule` : `/v1/operations/${accepted.operation.id}`);
      return accepted;
    }
  }
  // The OpenAPI operation id is derived from the controller's name.
  Object.defineProperty(OperationController, 'name', { value: `${pascalCase(operation.name)}Controller` });
  return OperationController;
};

const OPERATION_CONTROLLERS: readonly Type[] = OPERATIONS.map(controllerFor);

const ofNewCluster = OPERATIONS.filter(({ route }) => !route.includes('{cluster}')).map(planOrderOf);
const ofCluster = OPERATIONS.filter(({ route }) => route.includes('{cluster}')).map(planOrderOf);
type PlanOrders = [ReturnType<typeof planOrderOf>, ...ReturnType<typeof planOrderOf>[]];
const newClusterPlanBody = z.discriminatedUnion('operation', ofNewCluster as PlanOrders).meta({ id: 'DeploymentPlanBody' });
const clusterPlanBody = z.discriminatedUnion('operation', ofCluster as PlanOrders).meta({ id: 'ClusterPlanBody' });

@ApiTags('operations')
@Controller('v1')
class PlansController {
  constructor(
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
    @Inject(OperationPlanner) private readonly planner: OperationPlanner,
    @Inject(READ_MODELS) private readonly readModels: ReadModels,
  ) {}

  @Post('plans')
  @Answers(200, 'Shows what a deployment would do. Changes nothing.', planAnswer)
  deployment(@Context() context: RequestContext, @Body({ schema: newClusterPlanBody }) body: z.infer<typeof newClusterPlanBody>): Promise<PlanAnswer> {
    return this.plan(context, body);
  }

  @Post('clusters/:cluster/plans')
  @Answers(200, 'Shows what an operation on this cluster would do. Changes nothing.', planAnswer)
  change(@Context() context: RequestContext, @Param('cluster') cluster: string, @Body({ schema: clusterPlanBody }) body: z.infer<typeof clusterPlanBody>): Promise<PlanAnswer> {
    return this.plan(context, body, cluster);
  }

  private async plan(caller: RequestContext, { operation: name, input = {} }: z.infer<typeof clusterPlanBody>, cluster?: string): Promise<PlanAnswer> {
    const operation = operationNamed(name);
    const fields: Readonly<Record<string, unknown>> = input;
    const history = await (cluster === undefined ? this.locator.findByName(caller, String(fields['name'])) : this.locator.find(caller, cluster));
    const node = typeof fields['node'] === 'string' ? fields['node'] : undefined;
    const { plan, planHash, context, clusterName, request } = await this.planner.plan((state) => requestOf(operation, state, fields, { node }), history, caller, cluster ?? '');
    const whyNotNow = operation.whyNotNow && history && operation.whyNotNow({ cluster: history.cluster, input: request.input }, await this.seenOf(history.clusterId));
    return { plan: structuredClone(plan) as PlanAnswer['plan'], planHash, cluster: { id: context.clusterId, name: clusterName }, ...(whyNotNow === undefined ? {} : { whyNotNow }) };
  }

  /** Returns no readings if the cluster has lost its watcher. */
  private async seenOf(clusterId: string): Promise<readonly NodeReading[]> {
    const { nodes, lostAt } = await this.readModels.readingsOf(clusterId);
    return lostAt === undefined ? nodes : [];
  }
}

@Module({
  imports: [ClustersModule, CatalogueModule],
  controllers: [...OPERATION_CONTROLLERS, PlansController, OperationsController, RehearsalController, SchemaController],
  exports: [OperationPlanner, OperationAcceptance, Schedules],
  providers: [
    OperationReader,
    OperationAnswers,
    Schedules,
    { provide: OperationStarter, inject: [API_DEPENDENCIES], useFactory: ({ startWorkflow }: ApiDependencies) => new OperationStarter(startWorkflow) },
    {
      provide: OperationPlanner,
      inject: [Offers, ClusterLocator, API_DEPENDENCIES],
      useFactory: (offers: Offers, locator: ClusterLocator, ports: ApiDependencies) => {
        const WithinPolicies = withPolicies(ports.backsUpByDefault === true ? PatientPlanner : OperationPlanner, ports.store);
        const Planner = withSinglePoints(withMonthlyLimit(withEndpointChecks(withSuperuserScope(WithinPolicies, ports), ports), ports.store), ports.store);
        const measured = withMachineSizes.bind(undefined, new NodeGateway(ports, locator));
        const orders = new CloudOrders(ports, offers, locator);
        return new Planner(offers, locator, (project, request) => withDefaultBackups(ports, project, request), measured, orders, (id) => ports.readModels.readingsOf(id));
      },
    },
    {
      provide: OperationAcceptance,
      inject: [EVENT_STORE, ClusterLocator, OperationPlanner, OperationStarter, OperationAnswers, API_DEPENDENCIES],
      useFactory: (store: EventStore, locator: ClusterLocator, planner: OperationPlanner, starter: OperationStarter, answers: OperationAnswers, { secrets }: ApiDependencies) =>
        new OperationAcceptance(store, locator, planner, starter, answers, secrets, new ScheduledWork(new OperationReader(store), answers)),
    },
  ],
})
export class OperationsModule {}
