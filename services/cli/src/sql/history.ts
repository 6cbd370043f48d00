import type { components } from '@holdfast/client';
import { Option } from 'commander';
import { pastTime } from '../client/arguments.js';
import { HoldfastApi } from '../client/holdfast-api.js';
import type { Leaf } from '../leaf.js';
import { escapeLine, showBytes, showTime, type Column } from '../output/format.js';
import { shortText, showMs } from './statement-text.js';

type History = components['schemas']['LoadHistory'];
type Item = History['items'][number];
type Change = components['schemas']['ClusterChanges']['items'][number];

interface HistoryOptions {
  readonly metric: History['metric'];
  readonly node?: string;
  readonly from: string;
  readonly to?: string;
  readonly points: string;
  readonly limit?: string;
}

const BARS = '▁▂▃▄▅▆▇█';
const CHANGES_SHOWN_MAX = 20;

/** One character for each step, scaled to the line's own peak. A dot stands for unknown. */
const trendOf = ({ series }: Item): string => {
  const peak = Math.max(...series.map((value) => value ?? 0)) || 1;
  return series.map((value) => (value === null ? '·' : BARS.charAt(Math.round((value / peak) * (BARS.length - 1))))).join('');
};

const marksOf = ({ times, stepSeconds }: History, changes: readonly Change[]): string => {
  const hasChange = (fromMs: number): boolean => changes.some(({ at }) => Date.parse(at) >= fromMs && Date.parse(at) < fromMs + stepSeconds * 1000);
  return times.map((time) => (hasChange(Date.parse(time)) ? '▲' : '·')).join('');
};

const columnsOf = (metric: History['metric'], atTerminal: boolean): Column<Item>[] => {
  const figure = (header: string, name: keyof Item, show: (value: number) => string = String): Column<Item> => ({
    header,
    cell: ({ [name]: value }) => (typeof value !== 'number' ? undefined : atTerminal ? show(value) : value),
  });
  const named = (header: string): Column<Item> => ({ header, cell: ({ name }) => name ?? '(other)' });
  const database: Column<Item> = { header: 'database', cell: (item) => item.database };
  const sizes = [figure('size', 'bytes', showBytes), figure('growth', 'growthBytes', (bytes) => `${bytes < 0 ? '-' : '+'}${showBytes(Math.abs(bytes))}`)];
  if (metric === 'waits') return [figure('sessions', 'meanSessions', (count) => count.toFixed(2)), named('wait')];
  if (metric === 'databases') return [...sizes, named('database')];
  if (metric === 'tables') return [...sizes, database, named('table')];
  return [
    { header: 'id', cell: ({ id }) => id },
    ...[figure('total', 'totalMs', showMs), figure('mean', 'meanMs', showMs), figure('calls', 'calls'), database],
    { header: 'statement', cell: ({ id, text }) => (id === 'other' ? '(other)' : shortText(text)) },
  ];
};

export const showHistory: Leaf<HistoryOptions> = {
  usage: 'history <cluster>',
  summary: 'Show the history of statements, waits or sizes, with the changes that Holdfast made',
  examples: [
    './holdfast queries history shop',
    './holdfast queries history shop --metric waits --from 6h',
    './holdfast queries history shop --metric tables --from 7d --json',
  ],
  options: [
    new Option('--metric <metric>', 'statements by total time, calls or mean time; waits; or sizes')
      .choices(['time', 'calls', 'latency', 'waits', 'databases', 'tables'])
      .default('time'),
    new Option('--node <node>', 'only this node (default: all)'),
    new Option('--from <time>', 'a time, or how long ago: 30m, 2h, 7d').argParser(pastTime).default(pastTime('1h'), '1h'),
    new Option('--to <time>', 'end time (default: now)').argParser(pastTime),
    new Option('--points <count>', 'maximum number of steps').default('24'),
    new Option('--limit <number>', 'at most this many rows besides the rest (default: 10)'),
  ],
  run: async (context, [cluster = ''], { metric, node, from, to, points, limit }) => {
    const [api, path] = [new HoldfastApi(context), { cluster }];
    const [history, changes] = await Promise.all([
      api.GET('/v1/clusters/{cluster}/load', { params: { path, query: { metric, node, from, to, points, limit } } }),
      api.GET('/v1/clusters/{cluster}/changes', { params: { path, query: { from, to } } }),
    ]);
    const { atTerminal } = context;
    context.rows(
      history.items,
      [...(atTerminal ? [{ header: 'trend', cell: trendOf }] : []), ...columnsOf(metric, atTerminal)],
      { ...history, changes },
      'Nothing is recorded for this period. Statements and waits are collected every minute, and sizes every ten minutes.',
    );
    if (atTerminal && history.items.length > 0 && changes.items.length > 0) context.say(`${marksOf(history, changes.items)}  Changes:`);
    for (const { at, operation, details } of changes.items.slice(0, CHANGES_SHOWN_MAX).toReversed()) {
      context.say(escapeLine([showTime(at, atTerminal), ...(operation ? [`${operation.id} (${operation.state})`] : []), ...details].join('  ')));
    }
    if (changes.items.length > CHANGES_SHOWN_MAX) context.say('Earlier changes are left out; --json has them.');
    for (const note of history.notes) context.say(`Note: ${escapeLine(note)}`);
  },
};
