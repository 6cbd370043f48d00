import type { components } from '@holdfast/client';
import { Option } from 'commander';
import { pastTime } from '../client/arguments.js';
import { HoldfastApi } from '../client/holdfast-api.js';
import type { CliContext } from '../context.js';
import type { Leaf } from '../leaf.js';
import { escapeLine, showTime } from '../output/format.js';

type Line = components['schemas']['ClusterLogLine'];
type Filter = { level?: Line['level']; contains?: string; node?: string; since?: string; until?: string };

/** The API's largest page, and longer than it searches and waits. */
const LINES_MAX = '5000';
const ANSWER_MS_MAX = 30_000;

export const showClusterLogs: Leaf<Filter & { before?: string; lines: string; follow?: boolean }> = {
  usage: 'logs <cluster>',
  summary: 'Search the collected logs of all nodes, also of removed ones',
  examples: [
    './holdfast clusters logs shop --follow',
    './holdfast clusters logs shop --level error --since 2h',
    './holdfast clusters logs shop --node shop-2 --contains deadlock --json',
  ],
  options: [
    new Option('--contains <text>', 'only lines containing this text (case-insensitive)'),
    new Option('--node <node>', 'only the lines of this node'),
    new Option('--level <level>', 'only this level and the more severe ones').choices(['info', 'warning', 'error']),
    new Option('--since <time>', 'a time, or how long ago: 30m, 2h, 7d').argParser(pastTime),
    new Option('--until <time>', 'only lines before this time').argParser(pastTime).conflicts('follow'),
    new Option('--before <id>', 'the lines before the one with this id').conflicts('follow'),
    new Option('--lines <count>', 'maximum number of lines, up to 5000').default('200'),
    new Option('-f, --follow', 'keep printing new lines; with --json, one document for each'),
  ],
  run: async (context, [cluster = ''], { level, contains, node, since, until, before, lines, follow }) => {
    const api = new HoldfastApi(context, ANSWER_MS_MAX);
    const read = (query: { after?: string; before?: string; limit: string; follow?: 'true' }) =>
      api.GET('/v1/clusters/{cluster}/logs', { params: { path: { cluster }, query: { level, contains, node, since, until, ...query } } });
    let page = await read({ before, limit: lines });
    while (follow === true) {
      for (const line of page.items) {
        context.documentLine(line);
        printLine(context, line);
      }
      page = await read({ after: page.next, limit: LINES_MAX, follow: 'true' });
    }
    context.document(page);
    for (const line of page.items) printLine(context, line);
    if (page.previous !== undefined) context.say(`For older lines, add: --before ${page.previous}`);
    else if (page.items.length === 0) context.say(page.nodes.length === 0 ? 'No lines are kept. A running worker collects them.' : 'No line matches.');
    if (page.dropped > 0) context.say(`About ${page.dropped.toLocaleString('en')} lines of this cluster were dropped in floods.`);
  },
};

const printLine = (context: CliContext, { at, node, level, text }: Line): void => {
  const shown = text.split('\t').map(escapeLine).join('\t');
  context.printData(`${showTime(at, context.atTerminal)}  ${node}  ${level === 'info' ? shown : context.paint(level === 'error' ? 'red' : 'yellow', shown)}\n`);
};
