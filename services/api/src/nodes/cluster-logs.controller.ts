import { setTimeout as delay } from 'node:timers/promises';
import { allNodesOf, LOG_LEVELS, type ExistingCluster } from '@holdfast/domain';
import type { LogKey, LogSearch, StoredLogLine } from '@holdfast/infra/read-models';
import { Controller, Get, Inject, Param, Query } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import { z } from 'zod';
import { API_DEPENDENCIES, type ApiDependencies } from '../api-dependencies.js';
import { ClusterLocator } from '../clusters/cluster-locator.js';
import { Answers, Context, flag, instant, wholeNumber, type RequestContext } from '../http/requests.js';
import { notFound } from '../problems/problem.js';
import { FOLLOW_INTERVAL_MS, FOLLOW_MS_MAX, LINES_DEFAULT, LINES_MAX, SEARCH_MS_MAX } from './log-limits.js';

const since1970 = instant.refine((time) => time.getTime() >= 0, 'Expected a time after 1970.');
const logQuery = z
  .strictObject({
    contains: z
      .string()
      .max(200)
      .refine((text) => !text.includes('\0'), 'It must not contain NUL.')
      .optional()
      .meta({ description: 'Only lines that contain this text, ignoring case.' }),
    node: z.string().max(200).optional().meta({ description: 'Only the lines of this node, by its name or id. It may have been removed.' }),
    level: z.enum(LOG_LEVELS).optional().meta({ description: 'Only this level and the more severe ones.' }),
    since: since1970.optional().meta({ description: 'Only lines of this time or later.' }),
    until: since1970.optional().meta({ description: 'Only lines before this time.' }),
    before: z
      .string()
      .regex(/^\d{1,14}-\d{1,15}$/, 'It is not the `previous` of an answer.')
      .optional()
      .meta({ description: 'The `previous` of an answer, or the id of a line. By default, the newest lines.' }),
    after: z
      .string()
      .regex(/^\d{1,15}$/, 'It is not the `next` of an answer.')
      .optional()
      .meta({ description: 'The `next` of an answer: the lines that were collected since. With 0, all from the beginning.' }),
    limit: wholeNumber(1, LINES_MAX)
      .optional()
      .meta({ description: `1 to ${LINES_MAX}. Default: ${LINES_DEFAULT}.` }),
    follow: flag.optional().meta({ description: 'With `after`: if there is no such line yet, waits up to 5 s for one.' }),
  })
  .refine(({ after, before }) => after === undefined || before === undefined, 'Give only one of after and before.')
  .refine(({ after, follow }) => after !== undefined || follow !== true, { path: ['follow'], message: 'It needs `after`.' })
  .refine(({ since, until }) => since === undefined || until === undefined || since < until, { path: ['since'], message: 'It must be earlier than the end.' });
type LogQuery = z.infer<typeof logQuery>;

const lineView = z
  .object({
    id: z.string(),
    at: z.iso.datetime(),
    node: z.string().meta({ description: 'The name of the node.' }),
    level: z.enum(LOG_LEVELS),
    text: z.string(),
    dropped: z.int().optional().meta({ description: 'Only on Holdfast’s own notes: about how many lines are missing here; 0 if that is unknown.' }),
  })
  .meta({ id: 'ClusterLogLine' });

const logView = z
  .object({
    items: z.array(lineView).meta({ description: 'Oldest first.' }),
    next: z.string().meta({ description: 'The `after` for lines that are collected later.' }),
    previous: z.string().optional().meta({ description: 'The `before` for older lines. Absent once the beginning is reached, and with `after`.' }),
    nodes: z.array(z.object({ id: z.string(), name: z.string(), isRemoved: z.boolean() })).meta({ description: 'The nodes of which lines are kept.' }),
    storedBytes: z.int().meta({ description: 'What the cluster’s lines take of its limit.' }),
    dropped: z.int().meta({ description: 'About how many lines floods have cost between those that are kept, whatever the filters.' }),
  })
  .meta({ id: 'ClusterLog' });
type LogView = z.infer<typeof logView>;

interface Found {
  readonly lines: readonly StoredLogLine[];
  readonly nextId: number;
  readonly rest?: LogKey | undefined;
}

@ApiTags('nodes')
@Controller('v1/clusters/:cluster')
export class ClusterLogsController {
  constructor(
    @Inject(API_DEPENDENCIES) private readonly dependencies: ApiDependencies,
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
  ) {}

  @Get('logs')
  @Answers(200, 'Searches the collected logs of all nodes of a cluster, also of removed ones, without terminal codes and passwords.', logView)
  async search(@Context() context: RequestContext, @Param('cluster') name: string, @Query({ schema: logQuery }) query: LogQuery): Promise<LogView> {
    const { cluster } = await this.locator.findOr404(context, name);
    const deadline = performance.now() + FOLLOW_MS_MAX;
    for (let { after } = query; ;) {
      // Also before the first read, since a follower asks again at once.
      if (query.follow === true) await delay(FOLLOW_INTERVAL_MS);
      const page = await this.read(cluster, { ...query, after });
      if (query.follow !== true || page.items.length > 0 || performance.now() > deadline) return page;
      after = page.next;
    }
  }

  private async read(cluster: ExistingCluster, query: LogQuery): Promise<LogView> {
    const { node, after, before, limit = LINES_DEFAULT } = query;
    const logged = await this.dependencies.nodes.logs.nodesOf(cluster.id);
    const present = cluster.status === 'deleted' ? [] : allNodesOf(cluster);
    const isWanted = ({ id, name }: { id: string; name: string }): boolean => node === undefined || node === id || node === name;
    if (node !== undefined && ![...logged, ...present].some(isWanted)) throw notFound('unknown-node', `Cluster ${cluster.name} has no log of a node ${node}.`);
    const lastId = Math.max(0, ...logged.map((each) => each.lastId));
    const search = { ...query, clusterId: cluster.id, nodeIds: logged.filter(isWanted).map(({ id }) => id), lastId };
    const { lines, nextId, rest } = await (after === undefined ? this.backwards(search, before, limit) : this.forwards(search, Number(after), limit));
    const names = new Map(logged.map(({ id, name }) => [id, name]));
    return {
      items: lines.map(({ id, at, nodeId, level, text, dropped }) => ({
        ...{ id: writeKey({ id, at }), at: at.toISOString(), node: names.get(nodeId) ?? nodeId, level, text },
        ...(dropped !== null && { dropped }),
      })),
      next: String(nextId),
      previous: rest && writeKey(rest),
      nodes: logged.filter(({ bytes }) => bytes > 0).map(({ id, name }) => ({ id, name, isRemoved: !present.some((each) => each.id === id) })),
      storedBytes: logged.reduce((sum, { bytes }) => sum + bytes, 0),
      dropped: logged.reduce((sum, { dropped }) => sum + dropped, 0),
    };
  }

  /** Reads until it has enough lines, the log ends, or the time is up. */
  private async backwards(search: LogSearch, before: string | undefined, limit: number): Promise<Found> {
    const deadline = performance.now() + SEARCH_MS_MAX;
    const lines: StoredLogLine[] = [];
    let rest = before === undefined ? undefined : readKey(before);
    do {
      const page = await this.dependencies.nodes.logs.before(search, rest, limit - lines.length);
      lines.push(...page.lines);
      rest = page.rest;
    } while (rest !== undefined && lines.length < limit && performance.now() < deadline);
    return { lines: lines.reverse(), nextId: search.lastId, rest };
  }

  private async forwards(search: LogSearch, afterId: number, limit: number): Promise<Found> {
    const deadline = performance.now() + SEARCH_MS_MAX;
    const lines: StoredLogLine[] = [];
    let nextId = Math.min(afterId, search.lastId);
    while (nextId < search.lastId && lines.length < limit && performance.now() < deadline) {
      const page = await this.dependencies.nodes.logs.after(search, nextId, limit - lines.length);
      lines.push(...page.lines);
      nextId = page.reachedId;
    }
    return { lines: lines.sort((one, other) => one.at.getTime() - other.at.getTime()), nextId };
  }
}

const writeKey = ({ at, id }: LogKey): string => `${at.getTime()}-${id}`;

const readKey = (text: string): LogKey => {
  const [ms, id = ''] = text.split('-');
  return { at: new Date(Number(ms)), id };
};
