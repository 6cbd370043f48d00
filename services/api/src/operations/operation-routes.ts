import { applyDecorators, Body, Controller, Delete, Inject, Param, Post, Put, Query, Res, type Type } from '@nestjs/common';
import { ApiBody, ApiParam, ApiTags } from '@nestjs/swagger';
import type { NodeReading } from '@holdfast/domain';
import { OPERATIONS, operationNamed, type Operation } from '@holdfast/workflows/operations';
import type { FastifyReply } from 'fastify';
import { z } from 'zod';
import { allows } from '../access/permissions.js';
import { READ_MODELS, type ReadModels } from '../api-dependencies.js';
import { ClusterLocator } from '../clusters/cluster-locator.js';
import { Answers, validated } from '../http/schemas.js';
import { Context, type RequestContext } from '../http/request-context.js';
import { Problem } from '../problems/problem.js';
import { planAnswer, type PlanAnswer } from '../views/operation.view.js';
import { acceptedOperation, OperationAcceptance, OperationPlanner, type AcceptedOperation } from './accept-operation.js';
import { bodyOf, confirmedQuery, pascalCase, planOrderOf, requestOf, type RequestBody } from './operation-request.js';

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
  // Where nothing is required a body is not either; with DELETE the rest may stand in the query.
  const isOptional = byQuery || schema.safeParse({}).success;
  const body = (byQuery ? (schema as unknown as z.ZodObject).partial().meta({ id: `Partial${pascalCase(operation.name)}Body` }) : schema) as z.ZodType<RequestBody>;

  @ApiTags('operations')
  @Controller()
  class OperationController {
    constructor(@Inject(OperationAcceptance) private readonly acceptance: OperationAcceptance) {}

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
      if (further !== undefined && !allows(context.token, further)) throw new Problem(403, 'forbidden', `The token does not have the permission ${further}.`);
      const accepted = await this.acceptance.accept({
        kind: operation.name,
        context,
        target: cluster === undefined ? { newName: String(given['name']) } : { cluster },
        request: (state) => requestOf(operation, state, given, { node, confirm: given.confirm }),
        body: given,
        reason: given.reason,
        planHash: given.planHash,
      });
      void reply.header('location', `/v1/operations/${accepted.operation.id}`);
      return accepted;
    }
  }
  // The description names each request by its controller.
  Object.defineProperty(OperationController, 'name', { value: `${pascalCase(operation.name)}Controller` });
  return OperationController;
};

export const OPERATION_CONTROLLERS: readonly Type[] = OPERATIONS.map(controllerFor);

const ofNewCluster = OPERATIONS.filter(({ route }) => !route.includes('{cluster}')).map(planOrderOf);
const ofCluster = OPERATIONS.filter(({ route }) => route.includes('{cluster}')).map(planOrderOf);
type PlanOrders = [ReturnType<typeof planOrderOf>, ...ReturnType<typeof planOrderOf>[]];
const newClusterPlanBody = z.discriminatedUnion('operation', ofNewCluster as PlanOrders).meta({ id: 'DeploymentPlanBody' });
const clusterPlanBody = z.discriminatedUnion('operation', ofCluster as PlanOrders).meta({ id: 'ClusterPlanBody' });

@ApiTags('operations')
@Controller('v1')
export class PlansController {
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

  private async plan({ address }: RequestContext, { operation: name, input = {} }: z.infer<typeof clusterPlanBody>, cluster?: string): Promise<PlanAnswer> {
    const operation = operationNamed(name);
    const fields: Readonly<Record<string, unknown>> = input;
    const history = await (cluster === undefined ? this.locator.findByName(String(fields['name'])) : this.locator.find(cluster));
    const node = typeof fields['node'] === 'string' ? fields['node'] : undefined;
    const { plan, planHash, context, clusterName, request } = await this.planner.plan((state) => requestOf(operation, state, fields, { node }), history, address);
    const whyNotNow = operation.whyNotNow && history && operation.whyNotNow({ cluster: history.cluster, input: request.input }, await this.seenOf(history.clusterId));
    return { plan: structuredClone(plan) as PlanAnswer['plan'], planHash, cluster: { id: context.clusterId, name: clusterName }, ...(whyNotNow === undefined ? {} : { whyNotNow }) };
  }

  /** Nothing where nobody watches the cluster any more. */
  private async seenOf(clusterId: string): Promise<readonly NodeReading[]> {
    const { nodes, lostAt } = await this.readModels.readingsOf(clusterId);
    return lostAt === undefined ? nodes : [];
  }
}
