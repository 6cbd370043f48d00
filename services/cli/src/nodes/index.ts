import { Option } from 'commander';
import type { components } from '@holdfast/client';
import { pastTime } from '../client/arguments.js';
import { HoldfastApi } from '../client/holdfast-api.js';
import type { CliContext } from '../context.js';
import type { Leaf } from '../leaf.js';
import { escapeLines, showBytes, showDuration, showTime, type Column } from '../output/format.js';

type Metric = components['schemas']['NodeMetrics']['ofComputer'][number];
type LogLine = components['schemas']['LogLine'];

const pathOf = async (api: HoldfastApi, node: string): Promise<{ cluster: string; node: string }> => {
  const found = await api.GET('/v1/nodes/{node}', { params: { path: { node } } });
  return { cluster: found.cluster.id, node };
};

const inBytes = (bytes: number): string => showBytes(Math.round(bytes));
const COLUMNS: readonly (readonly [header: string, metric: Metric, show: (value: number) => string])[] = [
  ['cpu', 'cpuPercent', (percent) => `${percent.toFixed(1)} %`],
  ['memory', 'memoryUsedBytes', inBytes],
  ['disk', 'diskUsedBytes', inBytes],
  ['in/s', 'networkInBytesPerSecond', inBytes],
  ['out/s', 'networkOutBytesPerSecond', inBytes],
  ['connections', 'connections', (count) => count.toFixed(0)],
  ['writes/s', 'writesPerSecond', (count) => count.toFixed(1)],
  ['lag', 'lagSeconds', (seconds) => showDuration(seconds * 1000)],
  ['lag size', 'lagBytes', inBytes],
  ['queued', 'lagTransactions', (count) => count.toFixed(0)],
  ['read/s', 'diskReadBytesPerSecond', inBytes],
  ['written/s', 'diskWriteBytesPerSecond', inBytes],
  ['iops', 'diskOperationsPerSecond', (count) => count.toFixed(0)],
  ['busy', 'diskBusyPercent', (percent) => `${percent.toFixed(0)} %`],
];

export const showMetrics: Leaf<{ from: string; to?: string; points: string }> = {
  usage: 'metrics <node>',
  summary: 'Show the CPU, memory, disk, disk I/O, network, connections and lag of a node',
  examples: ['./holdfast nodes metrics shop-2', './holdfast nodes metrics shop-2 --from 7d --points 28', './holdfast nodes metrics shop-2 --json'],
  options: [
    new Option('--from <time>', 'a time, or how long ago: 30m, 2h, 7d').argParser(pastTime).default(pastTime('15m'), '15m'),
    new Option('--to <time>', 'end time (default: now)').argParser(pastTime),
    new Option('--points <count>', 'maximum number of rows').default('15'),
  ],
  run: async (context, [node = ''], { from, to, points }) => {
    const api = new HoldfastApi(context);
    const answer = await api.GET('/v1/clusters/{cluster}/nodes/{node}/metrics', { params: { path: await pathOf(api, node), query: { from, to, points } } });
    const valueOf = (metric: Metric, step: number): number | undefined => answer.nodes[0]?.series[metric]?.[step] ?? undefined;
    const steps = [...answer.times.keys()];
    // In a terminal the table begins with the first sample, since the node may be younger than the range.
    const first = context.atTerminal ? steps.findIndex((step) => COLUMNS.some(([, metric]) => valueOf(metric, step) !== undefined)) : 0;
    const columns = COLUMNS.map(([header, metric, show]): Column<number> => ({
      header,
      cell: (step) => {
        const value = valueOf(metric, step);
        return value !== undefined && context.atTerminal ? show(value) : value;
      },
    }));
    const time: Column<number> = { header: 'time', cell: (step) => showTime(answer.times[step] ?? '', context.atTerminal).replace(/\.000$/, '') };
    context.rows(
      first < 0 ? [] : steps.slice(first),
      [time, ...columns],
      answer,
      'The node has no metrics for this period. Running nodes are measured every ten seconds.',
    );
    if (first >= 0 && answer.ofComputer.length > 0 && context.atTerminal) context.say('Disk and network figures cover the whole host. A dash means unknown.');
  },
};

/** The API's largest page, and longer than it searches and waits for a worker. */
const LINES_MAX = '5000';
const ANSWER_MS_MAX = 30_000;

export const showLogs: Leaf<{ level?: LogLine['level']; contains?: string; after?: string; before?: string; lines: string; follow?: boolean }> = {
  usage: 'logs <node>',
  summary: "Show the log of a node's server",
  examples: ['./holdfast nodes logs shop-2 --follow', './holdfast nodes logs shop-2 --level error --lines 20', './holdfast nodes logs shop-2 --contains checkpoint --json'],
  options: [
    new Option('--level <level>', 'only this level and the more severe ones').choices(['info', 'warning', 'error']),
    new Option('--contains <text>', 'only lines containing this text (case-insensitive)'),
    new Option('--after <id>', 'the lines after the one with this id'),
    new Option('--before <id>', 'the lines before the one with this id').conflicts(['after', 'follow']),
    new Option('--lines <count>', 'maximum number of lines, up to 5000').default('200'),
    new Option('-f, --follow', 'keep printing new lines; with --json, one document for each'),
  ],
  run: async (context, [node = ''], { level, contains, after, before, lines, follow }) => {
    const api = new HoldfastApi(context, ANSWER_MS_MAX);
    const path = await pathOf(api, node);
    const read = (query: { after?: string; before?: string; limit: string; follow?: 'true' }) =>
      api.GET('/v1/clusters/{cluster}/nodes/{node}/logs', { params: { path, query: { level, contains, ...query } } });
    let page = await read({ after, before, limit: lines });
    if (follow !== true) {
      context.document(page);
      page.items.forEach((line) => printLine(context, line));
      if (page.previous !== undefined && page.items.length < Number(lines)) context.say(`Older lines were not searched. Continue with: --before '${page.previous}'`);
      return;
    }
    for (;;) {
      for (const line of page.items) {
        context.documentLine(line);
        printLine(context, line);
      }
      page = await read({ after: page.next, limit: LINES_MAX, follow: 'true' });
    }
  },
};

const printLine = (context: CliContext, { level, text }: LogLine): void =>
  context.printData(`${level === 'info' ? escapeLines(text) : context.paint(level === 'error' ? 'red' : 'yellow', escapeLines(text))}\n`);
