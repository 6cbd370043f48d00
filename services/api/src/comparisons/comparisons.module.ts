import { Body, Controller, Get, Inject, Module, Param, Post, Req } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { ClustersModule } from '../clusters/clusters.module.js';
import { Answers, Context, type RequestContext } from '../http/requests.js';
import { OperationsModule } from '../operations/operations.module.js';
import { SqlModule } from '../sql/sql.module.js';
import { checkedComparisonBody } from './check-body.js';
import { clusterFileSchema, type ComparisonBody } from './cluster-file.js';
import { comparisonList, exportView, type ClusterExport, type Comparison } from './comparison.view.js';
import { ComparisonsService } from './comparisons.service.js';
import { PlanBudget } from './plan-budget.js';

@ApiTags('clusters')
@Controller('v1')
class ComparisonsController {
  constructor(@Inject(ComparisonsService) private readonly comparisons: ComparisonsService) {}

  @Post('comparisons')
  @Answers(200, 'Compares documents with their clusters, and returns the changes in order. Changes nothing. Also needs `cluster.read`.', comparisonList)
  async compare(
    @Context() context: RequestContext,
    @Body({ schema: checkedComparisonBody }) body: ComparisonBody,
    @Req() request: FastifyRequest,
  ): Promise<{ items: Comparison[] }> {
    return { items: await this.comparisons.compare(context, body, new PlanBudget(() => request.raw.socket.destroyed)) };
  }

  @Get('clusters/:cluster/document')
  @Answers(200, 'Exports a cluster as a document that compares as unchanged. It holds no secret.', exportView)
  export(@Context() context: RequestContext, @Param('cluster') cluster: string): Promise<ClusterExport> {
    return this.comparisons.export(context, cluster);
  }

  @Get('cluster-file-schema')
  @Answers(200, 'Returns the JSON Schema of a cluster file, for editors.', z.record(z.string(), z.unknown()))
  schema(): Record<string, unknown> {
    return (this.described ??= clusterFileSchema());
  }

  private described: Record<string, unknown> | undefined;
}

@Module({ imports: [ClustersModule, OperationsModule, SqlModule], controllers: [ComparisonsController], providers: [ComparisonsService] })
export class ComparisonsModule {}
