import { HOUR_MS, isSize, LOAD_METRICS, LOAD_RULES, QUERY_CHARACTERS_MAX } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { CHANGES_MAX, WHOLE_CLUSTER } from '@holdfast/infra/read-models';
import { Controller, Get, Inject, Param, Query } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import { z } from 'zod';
import { allows, hiddenStreams, SEE_QUERY_TEXTS } from '../access/permissions.js';
import { API_DEPENDENCIES, type ApiDependencies } from '../api-dependencies.js';
import { ClusterLocator } from '../clusters/cluster-locator.js';
import { waitFor } from '../facts/wait-for-position.js';
import { Answers, Context, instant, pageFields, wholeNumber, type RequestContext } from '../http/requests.js';
import { asName } from '../http/values.js';
import { malformed, Problem } from '../problems/problem.js';
import { SqlNodes } from '../sql/sql-nodes.js';

const [POINTS_MAX, POINTS_DEFAULT] = [1_000, 180];
const [ITEMS_MAX, ITEMS_DEFAULT] = [50, 10];

const since1970 = instant.refine((time) => time.getTime() >= 0, 'Expected a time after 1970.');
const range = {
  from: since1970.optional().meta({ description: 'Default: an hour before `to`.' }),
  to: since1970.optional().meta({ description: 'Default: now.' }),
};
const loadQuery = z.strictObject({
  metric: z
    .enum(LOAD_METRICS)
    .optional()
    .meta({
      description:
        'Statements by their total `time` (the default) or their `calls`; the `latency` of those that took the most time; ' +
        'the `waits` of sessions; or the sizes of `databases` or `tables`.',
    }),
  node: asName(z.string().max(100)).optional().meta({ description: 'Id or name. Default: all nodes, also former ones. Sizes are always the primary’s.' }),
  ...range,
  points: wholeNumber(1, POINTS_MAX)
    .optional()
    .meta({ description: `Maximum number of steps: 1 to ${POINTS_MAX}. Default: ${POINTS_DEFAULT}.` }),
  limit: wholeNumber(1, ITEMS_MAX)
    .optional()
    .meta({ description: `Items besides \`other\`: 1 to ${ITEMS_MAX}. Default: ${ITEMS_DEFAULT}.` }),
});
const changesQuery = z.strictObject({ ...range, minPosition: pageFields.minPosition });

const figure = (description: string) => z.number().optional().meta({ description });
const loadView = z
  .object({
    metric: z.enum(LOAD_METRICS),
    unit: z
      .enum(['sessions', 'calls/s', 'ms', 'bytes'])
      .meta({ description: 'Of `series`. `sessions` is the average number that ran the statement or waited: seconds per second.' }),
    stepSeconds: z.int(),
    times: z.array(z.iso.datetime()).meta({ description: 'The beginning of each step.' }),
    items: z
      .array(
        z.object({
          id: z.string().meta({ description: 'The same in every range. `other` is the sum of everything that is not listed.' }),
          name: z.string().optional().meta({ description: 'Of a wait, database or table.' }),
          text: z
            .string()
            .optional()
            .meta({
              description: `A statement’s first ${QUERY_CHARACTERS_MAX} characters, up to a password. Only with the permission \`${SEE_QUERY_TEXTS}\`.`,
            }),
          database: z.string().optional(),
          user: z.string().optional(),
          totalMs: figure('Of a statement, in the range.'),
          meanMs: figure('Of a statement’s calls.'),
          calls: figure('Of a statement, in the range.'),
          rows: figure('Returned or changed by a statement, in the range.'),
          meanSessions: figure('Of a wait, in the range.'),
          bytes: figure('The size at the end of the range. Absent if it is gone, or no longer among the largest.'),
          growthBytes: figure('Since the first step that has its size.'),
          series: z.array(z.number().nullable()).meta({ description: 'The average of each step (for sizes, the last value); null if unknown.' }),
        }),
      )
      .meta({ description: 'The largest first, and `other` last.' }),
    notes: z.array(z.string()).meta({ description: 'What was missing at the end of the range and why, such as a server that keeps no statistics.' }),
  })
  .meta({ id: 'LoadHistory' });

const changesView = z
  .object({
    items: z.array(
      z.object({
        at: z.iso.datetime(),
        actor: z.string(),
        operation: z
          .object({ id: z.string(), kind: z.string(), state: z.string(), endedAt: z.iso.datetime().optional() })
          .optional()
          .meta({ description: 'Absent for a change that needed no operation.' }),
        details: z.array(z.string()).meta({ description: 'A sentence for each setting or role that changed.' }),
      }),
    ),
    hasMore: z.boolean().meta({ description: `Only the newest ${CHANGES_MAX} are listed.` }),
  })
  .meta({ id: 'ClusterChanges' });

/** Throws 400. */
const rangeOf = (query: { from?: Date | undefined; to?: Date | undefined }): { from: Date; to: Date } => {
  const { to = new Date(), from = new Date(Math.max(0, to.getTime() - HOUR_MS)) } = query;
  if (from >= to) throw malformed([{ field: 'from', code: 'too-big', detail: 'It must be earlier than `to`, which defaults to now.' }]);
  return { from, to };
};

const rounded = (value: number | null): number | null => (value === null || Number.isInteger(value) ? value : Number(value.toPrecision(5)));

@ApiTags('databases')
@Controller('v1/clusters/:cluster')
export class LoadController {
  constructor(
    @Inject(API_DEPENDENCIES) private readonly dependencies: ApiDependencies,
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
    @Inject(SqlNodes) private readonly nodes: SqlNodes,
  ) {}

  /** Asks no server, so it also answers for a cluster that is stopped or down. */
  @Get('load')
  @Answers(200, 'Returns the history of statements, waits or sizes, from the last 30 days.', loadView)
  async load(
    @Context() context: RequestContext,
    @Param('cluster') name: string,
    @Query({ schema: loadQuery }) query: z.output<typeof loadQuery>,
  ): Promise<z.infer<typeof loadView>> {
    const { metric = 'time', points = POINTS_DEFAULT, limit = ITEMS_DEFAULT } = query;
    const { cluster } = await this.locator.findOr404(context, name);
    if (traitsOf(cluster.engine).administeredBy !== 'holdfast') {
      const advice = 'For its nodes’ metrics, run ./holdfast nodes metrics NODE.';
      throw new Problem(409, 'not-an-sql-engine', `Holdfast keeps no history of statements, waits and sizes for ${cluster.engine}. ${advice}`);
    }
    const { kind, unit } = LOAD_RULES[metric];
    const node = query.node === undefined ? undefined : this.nodes.node(cluster, query.node);
    const nodeId = node === undefined || isSize(kind) ? WHOLE_CLUSTER : node.id;
    const { stepSeconds, times, lines, notes } = await this.dependencies.load.history.series(cluster.id, nodeId, metric, { ...rangeOf(query), points, limit });
    const withTexts = allows(context.token, SEE_QUERY_TEXTS);
    const items = lines.map(({ id, subject, series, ...totals }) => ({
      id: subject === undefined ? 'other' : id,
      ...(kind === 'statements' ? { text: withTexts ? subject?.name : undefined } : { name: subject?.name }),
      database: subject?.database,
      user: subject?.user,
      ...totals,
      series: series.map(rounded),
    }));
    return { metric, unit, stepSeconds, times: times.map((time) => time.toISOString()), items, notes: [...notes] };
  }

  @Get('changes')
  @Answers(200, 'Lists the operations, failovers and changed settings of a period, newest first.', changesView)
  async changes(
    @Context() context: RequestContext,
    @Param('cluster') name: string,
    @Query({ schema: changesQuery }) query: z.output<typeof changesQuery>,
  ): Promise<z.infer<typeof changesView>> {
    const { cluster } = await this.locator.findOr404(context, name);
    for (const model of ['operations', 'audit'] as const) await waitFor(this.dependencies.readModels, query.minPosition, model);
    const { from, to } = rangeOf(query);
    return this.dependencies.load.changes.between(cluster.id, from, to, hiddenStreams(context.token));
  }
}
