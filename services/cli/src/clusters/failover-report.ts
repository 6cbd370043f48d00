import { Option } from 'commander';
import { HoldfastApi, type ClusterView, type FailoverReport } from '../client/holdfast-api.js';
import type { Leaf } from '../leaf.js';
import { escapeLine } from '../output/format.js';
import { CliFailure, EXIT } from '../problem.js';

export const showFailoverReport: Leaf<{ operation?: string }> = {
  usage: 'failover-report <cluster>',
  summary: "Show the latest failover's cause, new primary, possible data loss and duration",
  examples: ['./holdfast clusters failover-report shop', './holdfast clusters failover-report shop --json'],
  options: [new Option('--operation <id>', 'an earlier failover, from ./holdfast operations list')],
  run: async (context, [cluster = ''], options) => {
    const api = new HoldfastApi(context);
    const operation = options.operation ?? (await newestFailover(api, cluster));
    const report = await api.GET('/v1/operations/{operation}/failover-report', { params: { path: { operation } } });
    if (![report.cluster.id, report.cluster.name].includes(cluster))
      throw new CliFailure(EXIT.refused, {
        title: 'Another cluster',
        code: 'other-cluster',
        detail: `${operation} is a failover of ${report.cluster.name}, not of ${cluster}.`,
      });
    // The report is shown also when the cluster is gone, or this token may not read it.
    const current = report.kept && (await api.findCluster(report.cluster.id));
    context.document(report);
    context.print(renderReport(report, current && (await commandToRead(current, report))));
  },
};

const newestFailover = async (api: HoldfastApi, cluster: string, cursor?: string): Promise<string> => {
  // Loaded late: the other commands of `clusters` start faster without it.
  const { FAILOVER } = await import('@holdfast/domain');
  const { items, nextCursor } = await api.GET('/v1/operations', { params: { query: { cluster, ...(cursor === undefined ? {} : { cursor }) } } });
  const found = items.find(({ kind }) => kind === FAILOVER);
  if (found !== undefined) return found.id;
  if (nextCursor !== undefined) return newestFailover(api, cluster, nextCursor);
  throw new CliFailure(
    EXIT.refused,
    { title: 'No failover', code: 'no-failover', detail: `No failover of ${cluster} has started.` },
    `./holdfast clusters show ${cluster}`,
  );
};

/** Returns undefined if an inspection would be refused, or would open other data than this failover left. */
export const commandToRead = async (
  { engine, status, nodes }: ClusterView,
  { oldPrimary, kept }: Pick<FailoverReport, 'oldPrimary' | 'kept'>,
): Promise<string | undefined> => {
  const { traitsOf } = await import('@holdfast/engines/specs');
  const node = nodes.find(({ name }) => name === oldPrimary);
  if (node?.kept?.contents !== 'data' || node.kept.path !== kept?.path || Date.parse(node.kept.keptUntil) < Date.now()) return undefined;
  if (traitsOf(engine).inspectionPort === undefined || status === 'stopped' || status === 'deleted') return undefined;
  return node.role === 'replica' && node.status === 'active' && node.inspectionPort === undefined ? `./holdfast nodes inspect ${node.name} --wait` : undefined;
};

const renderReport = (
  { problem, fencing, loss, kept, oldPrimary = 'unknown', newPrimary, ...report }: FailoverReport,
  readCommand: string | undefined,
): string => {
  const sections: Record<string, readonly string[] | undefined> = {
    Failover: [`${report.cluster.name}: ${report.state}`],
    Error: problem && [`${problem.message} (${problem.code})`],
    Operation: [report.operation],
    Accepted: [`${report.acceptedAt}, from ${report.actor}`],
    Primary: [newPrimary === undefined ? `${oldPrimary}; no promotion is recorded` : `${oldPrimary} → ${newPrimary}`],
    Rule: [`${report.rule.text} (${report.rule.code})`],
    Probes: report.readings.flatMap(({ node, condition, since, evidence }) => [
      `${node} ${condition} since ${since}`,
      ...(evidence === '' ? [] : [`  ${evidence.replace(`${node}: `, '')}`]),
    ]),
    Candidates: report.candidates.map(
      ({ node, chosen, text, position }) => `${node}${position === undefined ? '' : ` at ${position}`}: ${chosen ? 'chosen' : 'not chosen'}. ${text}`,
    ),
    Fencing: [fencing === undefined ? 'None is recorded.' : `${fencing.text}${fencing.undone ? ' This was undone.' : ''} (${fencing.code})`],
    'Data at risk': loss && [loss.text],
    Preserved: kept && [
      `${kept.path} until ${kept.keptUntil}${kept.contents === 'log' ? ' (only the log)' : ''}`,
      ...(readCommand === undefined ? [] : [`To read it: ${readCommand}`]),
    ],
    Phases: report.phases.map(
      ({ name, status, durationMs }) => `${name.padEnd(17)}${String(durationMs ?? '-').padStart(6)} ms${status === 'completed' ? '' : `, ${status}`}`,
    ),
  };
  return Object.entries(sections)
    .flatMap(([title, lines = []]) => lines.map((line, at) => `${(at === 0 ? title : '').padEnd(13)}${escapeLine(line)}\n`))
    .join('');
};
