import { PassThrough, pipeline, Readable } from 'node:stream';
import { clusterStream, FACT_TYPES, ownerOfFact, PositionLost, projectOfCluster, type EventStore, type NodeSample, type RecordedFact } from '@holdfast/domain';
import type { AuthenticatedToken } from '@holdfast/infra/access';
import { Controller, Get, Headers, Inject, Injectable, Module, Param, Query, Req, Res } from '@nestjs/common';
import { ApiHeader, ApiOperation, ApiProduces, ApiResponse, ApiTags } from '@nestjs/swagger';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import { allows, maySee, requireStream, SEE_QUERY_TEXTS, STREAM_NAMES } from '../access/permissions.js';
import { EVENT_STORE, type Page } from '../api-dependencies.js';
import { ClusterLocator } from '../clusters/cluster-locator.js';
import { ClustersModule } from '../clusters/clusters.module.js';
import { Answers, commaList, Context, flag, listOf, pageFields, pageOf, type RequestContext } from '../http/requests.js';
import { NodeGateway } from '../nodes/node-gateway.js';
import { NodesModule } from '../nodes/nodes.module.js';
import { malformed, notFound, Problem } from '../problems/problem.js';
import { factView, viewFact, withTextsIf, type FactView } from '../views/fact.view.js';
import { EventFeed, eventStream, HealthEvents } from './event-stream.js';

/** Bounds the memory of FactScope. */
const CLUSTERS_REMEMBERED_MAX = 100_000;

/** Decides who sees a fact that was read from the event store. */
@Injectable()
export class FactScope {
  /** By the cluster's id. A cluster never changes its project. */
  private readonly projects = new Map<string, string>();

  constructor(@Inject(EVENT_STORE) private readonly store: EventStore) {}

  /** A fact that belongs to no project is only for tokens of the installation. */
  async shows(token: AuthenticatedToken, fact: RecordedFact): Promise<boolean> {
    if (!maySee(token, fact)) return false;
    const { clusterId, project = clusterId === undefined ? undefined : await this.projectOf(clusterId) } = ownerOfFact(fact);
    return project === undefined ? token.role === undefined : project === token.project;
  }

  private async projectOf(clusterId: string): Promise<string | undefined> {
    if (this.projects.size >= CLUSTERS_REMEMBERED_MAX) this.projects.clear();
    const [requested] = this.projects.has(clusterId) ? [] : await this.store.readStream(clusterStream(clusterId), { limit: 1 });
    if (requested !== undefined) this.projects.set(clusterId, projectOfCluster(requested.data));
    return this.projects.get(clusterId);
  }
}

/** Reads the facts that a token may see. */
@Injectable()
class FactsService {
  constructor(
    @Inject(EVENT_STORE) private readonly store: EventStore,
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
    @Inject(FactScope) private readonly scope: FactScope,
  ) {}

  /** Facts of one stream from the event store itself, oldest first; a cluster's id or name stands for its stream. The cursor is the next version. */
  async stream(token: AuthenticatedToken, stream: string, page: { readonly limit?: number | undefined; readonly cursor?: string | undefined }): Promise<Page<FactView>> {
    requireStream(token, stream);
    const { limit, cursor } = pageOf(page);
    if (cursor !== undefined && !/^\d{1,9}$/.test(cursor)) throw malformed([{ field: 'cursor', code: 'wrong-format', detail: 'It is not a cursor of this list.' }]);
    // One fact more than asked for shows whether there is a next page.
    const read = await this.store.readStream(stream, { fromVersion: Number(cursor ?? 0), limit: limit + 1 });
    // Facts of another project are treated as absent.
    const facts: RecordedFact[] = [];
    for (const fact of read) if (await this.scope.shows(token, fact)) facts.push(fact);
    if (facts.length === 0) {
      const named = allows(token, 'cluster.read') ? await this.locator.find(token, stream) : undefined;
      if (named !== undefined) return this.stream(token, clusterStream(named.clusterId), page);
      if (cursor === undefined) throw notFound('unknown-stream', `There is no stream or cluster ${stream}. Streams: ${STREAM_NAMES}.`);
    }
    const next = facts.length === 0 ? undefined : read[limit];
    const items = facts.filter((fact) => fact !== next).map((fact) => viewFact(withTextsIf(allows(token, SEE_QUERY_TEXTS), fact)));
    return { items, ...(next === undefined ? {} : { nextCursor: String(next.version) }) };
  }
}

const unknownAmong = (types: readonly string[]): string[] => types.filter((type) => !FACT_TYPES.includes(type));

/** Refuses misspelt types, which would give an empty list. */
export const factTypes = commaList
  .refine((types) => unknownAmong(types).length === 0, {
    error: ({ input }) => `There is no event type ${unknownAmong(input as string[]).join(', ')}. Types: ${FACT_TYPES.join(', ')}.`,
  })
  .meta({ description: 'Event types, separated by commas.' });

const streamQuery = z.strictObject({ limit: pageFields.limit, cursor: pageFields.cursor });
const eventsQuery = z.strictObject({
  health: flag.optional().meta({
    description:
      'Also sends an event `health` with the `clusterIds` whose health has changed, which is not always a stored event, ' +
      'and an event `sampled` when new node metrics are stored.',
  }),
  stream: z.string().max(300).optional().meta({ description: 'One stream, or a prefix followed by `*`.' }),
  types: factTypes.optional(),
  samples: commaList.optional().meta({
    description: 'Up to 50 clusters, separated by commas. A `sample` event is sent for their nodes about every second. Needs `cluster.metrics`.',
  }),
  after: z.string().max(200).optional().meta({ description: 'Starts after this position, or with the next event if omitted. Last-Event-ID takes precedence.' }),
});

const factList = listOf('FactList', factView);

/** A slow client slows down the reading and does not fill the memory. */
const BUFFER_BYTES = 64 * 1024;
/** Each open stream costs a connection and reads of its own. */
export const STREAMS_PER_TOKEN_MAX = 200;
const SAMPLED_CLUSTERS_MAX = 50;

@ApiTags('facts')
@Controller('v1')
class FactsController {
  private readonly open = new Map<string, number>();

  constructor(
    @Inject(HealthEvents) private readonly health: HealthEvents,
    @Inject(FactsService) private readonly facts: FactsService,
    @Inject(EVENT_STORE) private readonly store: EventStore,
    @Inject(EventFeed) private readonly feed: EventFeed,
    @Inject(NodeGateway) private readonly nodes: NodeGateway,
    @Inject(FactScope) private readonly scope: FactScope,
  ) {}

  @Get('facts/:stream')
  @Answers(200, 'Lists the events of one stream, oldest first; the id or name of a cluster stands for its stream. Also needs permission to read the stream’s subject.', factList)
  stream(@Context() { token }: RequestContext, @Param('stream') stream: string, @Query({ schema: streamQuery }) query: z.infer<typeof streamQuery>): Promise<Page<FactView>> {
    return this.facts.stream(token, stream, query);
  }

  @Get('events')
  @ApiOperation({
    summary:
      'Streams the events that the token may read as server-sent events: `id` is the position, `event` the type, `data` the event. Heartbeat every 15 s.',
  })
  @ApiHeader({ name: 'Last-Event-ID', required: false, description: 'Resumes after this position.' })
  @ApiProduces('text/event-stream')
  @ApiResponse({ status: 200, description: 'The stream.', schema: { type: 'string' } })
  async follow(
    @Context() { token }: RequestContext,
    @Query({ schema: eventsQuery }) query: z.infer<typeof eventsQuery>,
    @Headers('last-event-id') lastEventId: string | undefined,
    @Req() request: FastifyRequest,
    @Res() reply: FastifyReply,
  ): Promise<void> {
    if (query.stream?.endsWith('*') === false) requireStream(token, query.stream);
    const after = lastEventId === undefined ? await this.checked('after', query.after) : await this.checked('Last-Event-ID', lastEventId);
    const gone = this.whenGone(token.id, request, reply);
    const withHealth = (facts: AsyncGenerator<string>) => (query.health === true ? this.health.among(facts, token.project) : facts);
    const events = withHealth(eventStream(this.store, this.feed, { after, stream: query.stream, types: query.types }, {
      signal: gone,
      isStillValid: () => request.isStillValid?.() ?? Promise.resolve(false),
      maySee: (fact) => this.scope.shows(token, fact),
      seesTexts: allows(token, SEE_QUERY_TEXTS),
    }));
    const body = new PassThrough({ highWaterMark: BUFFER_BYTES });
    // Samples have no id, and a client that is behind gets none.
    const sendSamples = (samples: readonly NodeSample[]): unknown => body.writable && !body.writableNeedDrain && body.write(samples.map((sample) => `event: sample\ndata: ${JSON.stringify(sample)}\n\n`).join(''));
    if (allows(token, 'cluster.metrics')) await this.nodes.follow(token, query.samples?.slice(0, SAMPLED_CLUSTERS_MAX) ?? [], sendSamples, gone);
    // An error destroys the body, which Fastify reports.
    pipeline(Readable.from(events, { objectMode: false, highWaterMark: BUFFER_BYTES }), body, () => undefined);
    await reply
      .type('text/event-stream; charset=utf-8')
      // Tells proxies not to buffer events.
      .headers({ 'cache-control': 'no-cache, no-transform', 'x-accel-buffering': 'no' })
      .send(body);
  }

  /** Counts the stream as open until the connection or the response closes. Throws 429 when the token has too many. */
  private whenGone(tokenId: string, request: FastifyRequest, reply: FastifyReply): AbortSignal {
    const open = this.open.get(tokenId) ?? 0;
    if (open >= STREAMS_PER_TOKEN_MAX) throw new Problem(429, 'too-many-streams', `The token has ${open} open event streams; close one first.`, {}, { 'retry-after': '15' });
    this.open.set(tokenId, open + 1);
    const gone = new AbortController();
    gone.signal.addEventListener('abort', () => {
      const left = (this.open.get(tokenId) ?? 1) - 1;
      if (left === 0) this.open.delete(tokenId);
      else this.open.set(tokenId, left);
    });
    request.raw.socket.once('close', () => gone.abort());
    reply.raw.once('close', () => gone.abort());
    return gone.signal;
  }

  /** Returns the given position, or the head if it is absent or was lost in a restore. Positions are opaque, so the store validates it. */
  private async checked(field: string, position: string | undefined): Promise<string> {
    if (position === undefined) return this.store.head();
    try {
      await this.store.readAll({ after: position, limit: 1 });
      return position;
    } catch (error) {
      if (error instanceof PositionLost) return this.store.head();
      if (!(error instanceof RangeError)) throw error;
      throw malformed([{ field, code: 'wrong-format', detail: 'It is not a position.' }]);
    }
  }
}

@Module({
  imports: [ClustersModule, NodesModule],
  controllers: [FactsController],
  exports: [FactScope],
  providers: [FactsService, HealthEvents, FactScope, { provide: EventFeed, inject: [EVENT_STORE], useFactory: (store: EventStore) => new EventFeed(store) }],
})
export class FactsModule {}
