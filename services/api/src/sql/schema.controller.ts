import {
  LOCK_EFFECTS,
  presentQuery,
  progressOf,
  schemaReportReference,
  SecretNotFound,
  type SchemaChanges,
  type SchemaReport,
  type Secrets,
} from '@holdfast/domain';
import { Controller, Get, Inject, Param } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import { z } from 'zod';
import { allows, SEE_ADMINISTRATOR, SEE_QUERY_TEXTS, type Rights } from '../access/permissions.js';
import { SECRETS } from '../api-dependencies.js';
import { ClusterLocator } from '../clusters/cluster-locator.js';
import { Answers, Context, type RequestContext } from '../http/requests.js';
import { comparedQueryView, guarded, viewQueries } from '../operations/rehearsal.controller.js';
import { Problem } from '../problems/problem.js';

const statementView = z.object({
  line: z.int(),
  summary: z.string().meta({ description: 'Its beginning, without literals.' }),
  text: guarded.meta({ description: `Only with \`${SEE_QUERY_TEXTS}\`. Without \`${SEE_ADMINISTRATOR}\`, it ends where a password could begin.` }),
  state: z.enum(['pending', 'in-doubt', 'applied']).meta({ description: 'On the cluster. `in-doubt`: it is running, or was interrupted.' }),
  durationMs: z.number().meta({ description: 'On the copy.' }),
  locks: z.array(z.object({ table: z.string(), mode: z.string(), blocks: z.enum(LOCK_EFFECTS) })).readonly(),
  rewrites: z.array(z.string()).readonly(),
  changedRows: z.number().optional(),
  locksRows: z.literal(true).optional().meta({ description: 'Other writers wait for the changed rows until its transaction ends.' }),
  discardsData: z.literal(true).optional(),
});

const reportView = z
  .object({
    id: z.string().meta({ description: 'That of its operation.' }),
    at: z.iso.datetime(),
    sha256: z.string(),
    user: z.string(),
    database: z.string(),
    state: z.enum(['failed', 'rehearsed', 'begun', 'applied']).meta({ description: '`failed`: on the copy. `begun`: on the cluster.' }),
    failure: z.object({ line: z.int(), code: z.string(), message: guarded }).optional().meta({ description: 'On the copy, or last on the cluster.' }),
    statements: z.array(statementView),
    queries: z.array(comparedQueryView).meta({ description: 'The most expensive ones, the worst first.' }),
  })
  .meta({ id: 'SchemaRehearsal' });
type ReportView = z.infer<typeof reportView>;

@ApiTags('databases')
@Controller('v1/clusters/:cluster/schema/rehearsal')
export class SchemaController {
  constructor(
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
    @Inject(SECRETS) private readonly secrets: Secrets,
  ) {}

  @Get()
  @Answers(200, 'Shows the newest rehearsal of a schema change, and how far it is applied.', reportView)
  async show(@Context() context: RequestContext, @Param('cluster') named: string): Promise<ReportView> {
    const { id, name, schemaChanges } = (await this.locator.findOr404(context, named)).cluster;
    const [rehearsed, applying] = schemaChanges ? await Promise.all([this.find(id, 'rehearsed'), this.find(id, 'applying')]) : [];
    if (rehearsed === undefined || schemaChanges === undefined) {
      throw new Problem(404, 'no-rehearsal', `No schema change of ${name} was rehearsed. Run ./holdfast schema rehearse ${name} --sql-file FILE`);
    }
    const isBegun = applying?.rehearsal.id === rehearsed.rehearsal.id;
    return viewReport(isBegun ? applying : rehearsed, schemaChanges, context.token);
  }

  private async find(clusterId: string, which: 'rehearsed' | 'applying'): Promise<SchemaReport | undefined> {
    try {
      return JSON.parse(await this.secrets.get(schemaReportReference(clusterId, which))) as SchemaReport;
    } catch (error) {
      if (error instanceof SecretNotFound) return undefined;
      throw error;
    }
  }
}

const viewReport = ({ rehearsal, at, units, failureMessage, queries }: SchemaReport, changes: SchemaChanges, rights: Rights): ReportView => {
  const { id, sha256, user, database, failure } = rehearsal;
  const shown = (text?: string): string | undefined => (text !== undefined && allows(rights, SEE_QUERY_TEXTS) ? presentQuery(text) : undefined);
  // Whoever approves must be able to read all of it.
  const isWhole = [SEE_QUERY_TEXTS, SEE_ADMINISTRATOR].every((permission) => allows(rights, permission));
  const [isApplied, { turn, done, mark }] = [changes.appliedId === id, progressOf(changes, rehearsal)];
  const texts = units.flatMap(({ statements }) => statements.map(({ text }) => text));
  const statements = rehearsal.statements.map(({ unit, ...statement }, index) => {
    const state = isApplied || unit < done ? 'applied' : unit === done && mark !== undefined ? 'in-doubt' : 'pending';
    return { ...statement, text: isWhole ? texts[index] : shown(texts[index]), state } as const;
  });
  return {
    ...{ id, at, sha256, user, database, statements, queries: viewQueries(queries, shown) },
    state: isApplied ? 'applied' : turn > 0 ? 'begun' : failure ? 'failed' : 'rehearsed',
    failure: failure && { ...failure, message: shown(failureMessage) },
  };
};
