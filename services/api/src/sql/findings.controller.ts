import { FINDING_KINDS, FINDING_SEVERITIES, FINDINGS_PER_KIND_MAX, findingsOfCluster } from '@holdfast/domain';
import { Controller, Get, Inject, Param, Query } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import { z } from 'zod';
import { allows, SEE_QUERY_TEXTS } from '../access/permissions.js';
import { READ_MODELS, type ReadModels } from '../api-dependencies.js';
import { ClusterLocator } from '../clusters/cluster-locator.js';
import { Answers, Context, type RequestContext } from '../http/requests.js';

const findingsQuery = z.strictObject({
  texts: z.enum(['true', 'false']).optional().meta({ description: '`false` leaves out users’ data, whatever the token may see.' }),
});

const findingsView = z
  .object({
    items: z.array(
      z.object({
        kind: z.enum(FINDING_KINDS),
        severity: z.enum(FINDING_SEVERITIES),
        title: z.string(),
        node: z.string().optional().meta({ description: 'Absent for what all nodes share, such as an index. Its statement is for the primary.' }),
        database: z.string().optional(),
        evidence: z.string(),
        advice: z.string(),
        statement: z.string().optional().meta({ description: 'For the engine’s own client, on that node and in that database. Holdfast never runs it.' }),
        command: z.string().optional().meta({ description: 'For a shell.' }),
        text: z
          .string()
          .optional()
          .meta({ description: `A query, a key’s name or a command’s arguments. Only with the permission \`${SEE_QUERY_TEXTS}\`.` }),
        isTextHidden: z.boolean().meta({ description: 'The text is left out, and so is a statement that quotes it.' }),
        checkedAt: z.string(),
      }),
    ),
    omitted: z.number().meta({ description: `How many are left out. Of each kind, at most the ${FINDINGS_PER_KIND_MAX} worst are listed.` }),
    unchecked: z.array(z.string()).meta({ description: 'What was not checked, and why. No findings mean no trouble only if this is empty.' }),
    checkedAt: z.string().optional().meta({ description: 'Of the newest check.' }),
    databasesCheckedAt: z.string().optional().meta({ description: 'Of the oldest check of a database’s keys, bloat and indexes, which runs less often.' }),
  })
  .meta({ id: 'Findings' });

@ApiTags('databases')
@Controller('v1/clusters/:cluster/findings')
export class FindingsController {
  constructor(
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
    @Inject(READ_MODELS) private readonly readModels: ReadModels,
  ) {}

  @Get()
  @Answers(200, 'Lists the trouble that the latest checks have found in a cluster’s databases, the most severe first. It asks no server.', findingsView)
  async list(
    @Context() context: RequestContext,
    @Param('cluster') name: string,
    @Query({ schema: findingsQuery }) { texts }: z.output<typeof findingsQuery>,
  ): Promise<z.infer<typeof findingsView>> {
    const { cluster } = await this.locator.findOr404(context, name);
    const reports = await this.readModels.checksOf(cluster.id);
    const { items, unchecked, ...rest } = findingsOfCluster(cluster, reports, new Date());
    const databases = new Set(reports.find(({ scope }) => scope === 'databases')?.databases);
    const [databasesCheckedAt] = reports.flatMap(({ scope, name: each, at }) => (scope === 'database' && databases.has(each) ? at : [])).sort();
    const seesData = texts !== 'false' && allows(context.token, SEE_QUERY_TEXTS);
    return {
      items: items.map(({ data, weight: _, ...finding }) => ({ ...finding, ...(seesData && data), isTextHidden: data !== undefined && !seesData })),
      unchecked: [...unchecked],
      ...rest,
      ...(rest.checkedAt !== undefined && { databasesCheckedAt }),
    };
  }
}
