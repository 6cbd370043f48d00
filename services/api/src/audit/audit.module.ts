import { Readable } from 'node:stream';
import { auditStream, type EventStore } from '@holdfast/domain';
import { isDatabaseUnavailable } from '@holdfast/infra/access';
import type { AuditEntry, AuditFilter } from '@holdfast/infra/read-models';
import { Controller, Get, Inject, Module, Query, Res } from '@nestjs/common';
import { ApiOperation, ApiProduces, ApiResponse, ApiTags } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import { z } from 'zod';
import { allows, hiddenStreams, SEE_QUERY_TEXTS } from '../access/permissions.js';
import { API_DEPENDENCIES, EVENT_STORE, READ_MODELS, type ApiDependencies, type Page, type PageRequest, type ReadModels } from '../api-dependencies.js';
import { ClusterLocator } from '../clusters/cluster-locator.js';
import { ClustersModule } from '../clusters/clusters.module.js';
import { factTypes } from '../facts/facts.module.js';
import { waitFor } from '../facts/wait-for-position.js';
import { Answers, Context, factOf, instant, listOf, pageFields, pageOf, type RequestContext } from '../http/requests.js';
import { notFound, unavailable } from '../problems/problem.js';
import { factView, withTextsIf } from '../views/fact.view.js';
import { AvailabilityController } from './availability.controller.js';

const filterFields = {
  cluster: z.string().max(200).optional().meta({ description: 'Id or name.' }),
  node: z.string().max(200).optional().meta({ description: 'Id or name.' }),
  actor: z.string().max(200).optional(),
  operation: z.string().max(200).optional().meta({ description: 'Id.' }),
  type: factTypes.optional(),
  exceptType: factTypes.optional().meta({ description: 'Event types to exclude, separated by commas.' }),
  since: instant.optional(),
  until: instant.optional().meta({ description: 'Exclusive.' }),
  text: z.string().max(200).regex(/[\p{L}\p{N}]/u, 'Expected at least one word.').optional().meta({ description: 'Whole words of the sentence, reason, actor or type, in any order and case.' }),
  minPosition: pageFields.minPosition,
};
const listQuery = z.strictObject({ ...pageFields, ...filterFields });
const exportQuery = z.strictObject({ ...filterFields, format: z.enum(['csv', 'jsonl']) });

const auditEntry = factView
  .extend({ sentence: z.string().meta({ description: 'What happened. Its wording may change.' }), cluster: z.object({ id: z.string(), name: z.string() }).optional() })
  .meta({ id: 'AuditEntry' });

const checkpointView = z
  .object({
    number: z.int(),
    size: z.int().meta({ description: 'How many events of all projects are sealed.' }),
    root: z.string(),
    previous: z.string(),
    position: z.string().meta({ description: 'Of the newest sealed event.' }),
    at: z.iso.datetime(),
    recoveredFrom: z.string().optional(),
    nextKey: z.string().optional().meta({ description: 'The public key that signs all later checkpoints.' }),
    signature: z.string(),
  })
  .meta({ id: 'AuditCheckpoint' });

const EXPORT_PAGE = 1_000;

const COLUMNS: Readonly<Record<string, (entry: AuditEntry) => string | number | undefined>> = {
  at: ({ at }) => at,
  actor: ({ meta }) => meta.actor,
  cluster: ({ cluster }) => cluster?.name,
  sentence: ({ sentence }) => sentence,
  reason: ({ meta }) => meta.reason,
  type: ({ type }) => type,
  stream: ({ stream }) => stream,
  version: ({ version }) => version,
  id: ({ id }) => id,
  correlationId: ({ meta }) => meta.correlationId,
  data: ({ data }) => JSON.stringify(data),
};

/**
 * A field of RFC 4180. Spreadsheets run a cell that begins like a formula, also after blanks and in full-width form, so an apostrophe is put
 * before it. Where the list separator is a semicolon, a cell can begin after one too.
 */
const csvField = (value: string | number = ''): string =>
  `"${String(value).replaceAll(/\p{Cc}/gu, ' ').replaceAll(/(^|;)(?=[\s"]*[=+\-@＝＋－＠])/gu, "$1'").replaceAll('"', '""')}"`;
const csvLine = (values: readonly (string | number | undefined)[]): string => `${values.map(csvField).join(',')}\r\n`;

const FORMATS = {
  // The byte order mark makes Excel read UTF-8.
  csv: { type: 'text/csv', head: `\ufeff${csvLine(Object.keys(COLUMNS))}`, line: (entry: AuditEntry) => csvLine(Object.values(COLUMNS).map((cell) => cell(entry))) },
  jsonl: { type: 'application/x-ndjson', head: '', line: (entry: AuditEntry) => `${JSON.stringify(entry)}\n` },
};

@ApiTags('audit')
@Controller('v1/audit')
class AuditController {
  constructor(
    @Inject(API_DEPENDENCIES) private readonly ports: ApiDependencies,
    @Inject(EVENT_STORE) private readonly store: EventStore,
    @Inject(READ_MODELS) private readonly readModels: ReadModels,
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
  ) {}

  @Get()
  @Answers(200, 'Lists who did what, when and why, newest first. Covers the events that the token may read.', listOf('AuditList', auditEntry))
  async list(@Context() context: RequestContext, @Query({ schema: listQuery }) query: z.infer<typeof listQuery>): Promise<Page<AuditEntry>> {
    return this.page(context, { ...(await this.filterOf(context, query)), ...pageOf(query) });
  }

  @Get('export')
  @ApiOperation({ summary: 'Streams all events that match, newest first, as CSV or JSON lines. The export is recorded as an event. A failure midway aborts the connection.' })
  @ApiProduces(FORMATS.csv.type, FORMATS.jsonl.type)
  @ApiResponse({ status: 200, description: 'The file.', schema: { type: 'string' } })
  async export(@Context() context: RequestContext, @Query({ schema: exportQuery }) query: z.infer<typeof exportQuery>, @Res() reply: FastifyReply): Promise<void> {
    const { format, minPosition: _, ...asked } = query;
    const filter = { ...(await this.filterOf(context, query)), limit: EXPORT_PAGE };
    const pageAt = (cursor?: string): Promise<Page<AuditEntry>> => this.page(context, { ...filter, cursor });
    const { type, head, line } = FORMATS[format];
    // The first page is read before the answer begins, so that its failure is a problem document.
    let page = await pageAt();
    await this.store.append(auditStream(context.project), 'any', [factOf({ type: 'AuditExported', data: { project: context.project, format, filter: asked } }, context)]);
    async function* chunks(): AsyncIterable<string> {
      yield head + page.items.map(line).join('');
      while (page.nextCursor !== undefined) {
        if ((await reply.request.isStillValid?.()) !== true) throw new Error('The token was revoked during an audit export.');
        page = await pageAt(page.nextCursor);
        yield page.items.map(line).join('');
      }
    }
    await reply
      .type(`${type}; charset=utf-8`)
      .headers({ 'content-disposition': `attachment; filename="audit.${format}"`, 'cache-control': 'no-store' })
      .send(Readable.from(chunks(), { objectMode: false }));
  }

  @Get('checkpoint')
  @Answers(200, 'Shows the newest signed checkpoint. A copy kept elsewhere can later prove which events existed.', checkpointView)
  async checkpoint(): Promise<z.infer<typeof checkpointView>> {
    const checkpoint = await this.ports.audit.lastCheckpoint();
    if (checkpoint.number === 0) throw notFound('nothing-sealed', 'No event is sealed yet. Workers seal events; check that one is running.');
    return checkpoint;
  }

  /** After an upgrade the tables are those of the former version, until the projector has rebuilt them. */
  private async page({ token }: RequestContext, filter: AuditFilter & PageRequest): Promise<Page<AuditEntry>> {
    const { trail } = this.ports.audit;
    try {
      const page = await trail.list(filter);
      return { ...page, items: page.items.map((entry) => withTextsIf(allows(token, SEE_QUERY_TEXTS), entry)) };
    } catch (error) {
      if (isDatabaseUnavailable(error) || (await trail.position()) !== undefined) throw error;
      throw unavailable(
        'read-model-behind',
        'The audit log is being rebuilt after an upgrade. Try again later; ./holdfast status shows when the projector is ready.',
      );
    }
  }

  /** Throws 404 for an unknown cluster or node, for which an empty list would be misleading. */
  private async filterOf({ token }: RequestContext, query: Omit<z.infer<typeof exportQuery>, 'format'>): Promise<AuditFilter> {
    const { cluster, node, actor, operation, type: types, exceptType: hiddenTypes, since, until, text, minPosition } = query;
    await waitFor(this.readModels, minPosition, 'audit');
    if (cluster !== undefined) {
      await waitFor(this.readModels, minPosition, 'clusters');
      await this.locator.findOr404(token, cluster);
    }
    if (node !== undefined) {
      await waitFor(this.readModels, minPosition, 'nodes');
      if ((await this.readModels.clusterOfNode(node, token.project)) === undefined) throw notFound('unknown-node', `There is no node ${node}.`);
    }
    return { project: token.project, ofInstallation: token.role === undefined, cluster, node, actor, operation, types, hiddenTypes, since, until, text, hiddenStreams: hiddenStreams(token) };
  }
}

@Module({ imports: [ClustersModule], controllers: [AuditController, AvailabilityController] })
export class AuditModule {}
