import { InvalidArgumentError, Option, type Command } from 'commander';
import { HoldfastApi, listOptions, pageQuery, type ClusterView, type FailoverReport, type ListOptions } from '../client/holdfast-api.js';
import type { Leaf, Running } from '../leaf.js';
import { addWithOperations } from '../operations/add-with-operations.js';
import { escapeLine, showTime } from '../output/format.js';
import { CliFailure, EXIT } from '../problem.js';
import { showCredentials } from './credentials.js';
import { alternativeNames, autoFailover, autoReplace, maintainCluster, protectCluster, supportLevel } from './settings.js';
import { paintClusterStatus, paintHealth, renderCluster } from './render-cluster.js';

export const addClusterCommands = (program: Command, running: Running, verb?: string): Promise<void> => {
  const noun = program.command('clusters').summary('Clusters: deploy, look at, connect to, protect, configure, fail over, repair, stop, start, delete').description('Clusters: deploy, look at, connect to, protect, configure, fail over, repair, stop, start, delete.');
  return addWithOperations(noun, running, verb, [listClusters, showCluster, showCredentials('connect <cluster>', 'clusters connect'), supportLevel, protectCluster, autoFailover, autoReplace, showFailoverReport, alternativeNames, maintainCluster]);
};

const listClusters: Leaf<ListOptions & { status?: string; deleted?: boolean }> = {
  usage: 'list',
  summary: 'List clusters',
  examples: ['./holdfast clusters list', './holdfast clusters list --status changing', './holdfast clusters list --json'],
  options: [new Option('--status <status>', 'only those in this state'), new Option('--deleted', 'deleted ones too'), ...listOptions()],
  run: async (context, _args, options) => {
    const api = new HoldfastApi(context);
    const query = { ...pageQuery(options), ...(options.status === undefined ? {} : { status: options.status }), ...(options.deleted === true ? { deleted: 'true' } : {}) };
    const page = await api.answer(api.http.GET('/v1/clusters', { params: { query: query as never } }));
    context.rows(
      page.items,
      [
        { header: 'name', cell: (row) => row.name },
        { header: 'status', cell: (row) => row.status, paint: (text, row) => paintClusterStatus(context, row.status, text) },
        { header: 'engine', cell: (row) => `${row.engine} ${row.version}` },
        { header: 'mode', cell: (row) => row.mode },
        { header: 'nodes', cell: (row) => row.nodeCount },
        { header: 'provider', cell: (row) => `${row.provider}/${row.region}` },
        { header: 'plan', cell: (row) => row.plan },
        { header: 'changed', cell: (row) => showTime(row.changedAt, context.atTerminal) },
        { header: 'health', cell: (row) => row.health, paint: (text, row) => paintHealth(context, row.health ?? '', text) },
      ],
      page,
    );
  },
};

/** Any time that JavaScript reads, as RFC 3339 in UTC; a time without a zone is local. */
const instant = (text: string): string => {
  const time = new Date(text);
  if (Number.isNaN(time.getTime())) throw new InvalidArgumentError('Expected a time such as 2026-11-21T12:00:01Z.');
  return time.toISOString();
};

const showCluster: Leaf<{ at?: string }> = {
  usage: 'show <cluster>',
  summary: 'Show a cluster: endpoints, running operation, nodes; now or at any instant',
  examples: ['./holdfast clusters show shop', './holdfast clusters show shop --at 2026-11-21T12:00:01Z', './holdfast clusters show shop --json'],
  options: [new Option('--at <time>', 'show the state at this time').argParser(instant)],
  run: async (context, [cluster = ''], { at }) => {
    const api = new HoldfastApi(context);
    const query = at === undefined ? {} : { at };
    const view = await api.answer(api.http.GET('/v1/clusters/{cluster}', { params: { path: { cluster }, query } }));
    context.document(view);
    context.print(renderCluster(view, context, at));
  },
};

const showFailoverReport: Leaf<{ operation?: string }> = {
  usage: 'failover-report <cluster>',
  summary: 'Explain the newest failover: why it began, who took over, what could be lost, how long it took',
  examples: ['./holdfast clusters failover-report shop', './holdfast clusters failover-report shop --json'],
  options: [new Option('--operation <id>', 'an earlier failover, from ./holdfast operations list')],
  run: async (context, [cluster = ''], options) => {
    const api = new HoldfastApi(context);
    const operation = options.operation ?? (await newestFailover(api, cluster));
    const report = await api.answer(api.http.GET('/v1/operations/{operation}/failover-report', { params: { path: { operation } } }));
    if (![report.cluster.id, report.cluster.name].includes(cluster)) throw new CliFailure(EXIT.refused, { title: 'Another cluster', code: 'other-cluster', detail: `${operation} is a failover of ${report.cluster.name}, not of ${cluster}.` });
    // The report is shown also when the cluster is gone, or this token may not read it.
    const current = report.kept && (await api.http.GET('/v1/clusters/{cluster}', { params: { path: { cluster: report.cluster.id } } })).data;
    context.document(report);
    context.print(renderReport(report, current && (await commandToRead(current, report))));
  },
};

const newestFailover = async (api: HoldfastApi, cluster: string, cursor?: string): Promise<string> => {
  // Loaded late: the other commands of `clusters` start faster without it.
  const { FAILOVER } = await import('@holdfast/domain');
  const { items, nextCursor } = await api.answer(api.http.GET('/v1/operations', { params: { query: { cluster, ...(cursor === undefined ? {} : { cursor }) } } }));
  const found = items.find(({ kind }) => kind === FAILOVER);
  if (found !== undefined) return found.id;
  if (nextCursor !== undefined) return newestFailover(api, cluster, nextCursor);
  throw new CliFailure(EXIT.refused, { title: 'No failover', code: 'no-failover', detail: `No failover of ${cluster} has begun.` }, `./holdfast clusters show ${cluster}`);
};

/** Returns undefined if an inspection would be refused, or would open other data than this failover left. */
export const commandToRead = async ({ engine, status, nodes }: ClusterView, { oldPrimary, kept }: Pick<FailoverReport, 'oldPrimary' | 'kept'>): Promise<string | undefined> => {
  const { traitsOf } = await import('@holdfast/domain');
  const node = nodes.find(({ name }) => name === oldPrimary);
  if (node?.kept?.contents !== 'data' || node.kept.path !== kept?.path || Date.parse(node.kept.keptUntil) < Date.now()) return undefined;
  if (traitsOf(engine).inspectionPort === undefined || status === 'stopped' || status === 'deleted') return undefined;
  return node.role === 'replica' && node.status === 'active' && node.inspectionPort === undefined ? `./holdfast nodes inspect ${node.name} --wait` : undefined;
};

const renderReport = ({ problem, fencing, loss, kept, oldPrimary = 'unknown', newPrimary, ...report }: FailoverReport, readCommand: string | undefined): string => {
  const sections: Record<string, readonly string[] | undefined> = {
    Failover: [`${report.cluster.name}: ${report.state}`],
    Because: problem && [`${problem.message} (${problem.code})`],
    Operation: [report.operation],
    Accepted: [`${report.acceptedAt}, from ${report.actor}`],
    Primary: [newPrimary === undefined ? `${oldPrimary}; no promotion is recorded` : `${oldPrimary} → ${newPrimary}`],
    Rule: [`${report.rule.text} (${report.rule.code})`],
    Readings: report.readings.flatMap(({ node, condition, since, evidence }) => [`${node} ${condition} since ${since}`, ...(evidence === '' ? [] : [`  ${evidence.replace(`${node}: `, '')}`])]),
    Candidates: report.candidates.map(({ node, chosen, text, position }) => `${node}${position === undefined ? '' : ` at ${position}`}: ${chosen ? 'chosen' : 'not chosen'}. ${text}`),
    Fencing: [fencing === undefined ? 'None is recorded.' : `${fencing.text}${fencing.undone ? ' This was undone.' : ''} (${fencing.code})`],
    'May be lost': loss && [loss.text],
    Kept: kept && [`${kept.path} until ${kept.keptUntil}${kept.contents === 'log' ? ' (only the log)' : ''}`, ...(readCommand === undefined ? [] : [`To read it: ${readCommand}`])],
    Phases: report.phases.map(({ name, status, durationMs }) => `${name.padEnd(17)}${String(durationMs ?? '-').padStart(6)} ms${status === 'completed' ? '' : `, ${status}`}`),
  };
  return Object.entries(sections).flatMap(([title, lines = []]) => lines.map((line, at) => `${(at === 0 ? title : '').padEnd(13)}${escapeLine(line)}\n`)).join('');
};
