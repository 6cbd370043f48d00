import { Option, type Command } from 'commander';
import { HoldfastApi } from '../client/holdfast-api.js';
import { addLeaf, reasonOption, type Leaf, type Running } from '../leaf.js';
import { escapeLine } from '../output/format.js';
import { showHistory } from './history.js';
import { runStatement } from './run-statement.js';
import { shortText, showMs } from './statement-text.js';

interface ListOptions {
  readonly node?: string;
  readonly limit?: string;
}

const listQueries: Leaf<ListOptions> = {
  usage: 'list <cluster>',
  summary: 'List the queries that are running, the longest first',
  examples: ['./holdfast queries list shop', './holdfast queries list shop --node shop-2 --json'],
  options: [new Option('--node <node>', 'only on this node (default: all)'), new Option('--limit <number>', 'at most this many rows (default: 100)')],
  run: async (context, [cluster = ''], { node, limit }) => {
    const answer = await new HoldfastApi(context).GET('/v1/clusters/{cluster}/queries', { params: { path: { cluster }, query: { node, limit } } });
    context.rows(
      answer.items,
      [
        { header: 'id', cell: (row) => row.id },
        { header: 'user', cell: (row) => row.user },
        { header: 'database', cell: (row) => row.database },
        { header: 'duration', cell: (row) => showMs(row.durationMs) },
        { header: 'state', cell: (row) => row.state },
        { header: 'query', cell: (row) => shortText(row.text) },
      ],
      answer,
      'No query is running.',
    );
    if (answer.hasMore) context.say('Shorter queries are left out.');
    for (const problem of answer.problems) context.say(`Warning: ${escapeLine(problem)}`);
  },
};

const topStatements: Leaf<ListOptions & { readonly order?: 'total' | 'mean' | 'calls' }> = {
  usage: 'top <cluster>',
  summary: 'List the most expensive statements',
  examples: ['./holdfast queries top shop', './holdfast queries top shop --order mean --limit 5'],
  options: [
    new Option('--node <node>', 'of this node (default: the primary)'),
    new Option('--order <order>', 'by total time, mean time or number of calls (default: total)').choices(['total', 'mean', 'calls']),
    new Option('--limit <number>', 'at most this many rows (default: 20)'),
  ],
  run: async (context, [cluster = ''], { node, order, limit }) => {
    const answer = await new HoldfastApi(context).GET('/v1/clusters/{cluster}/queries/top', { params: { path: { cluster }, query: { node, order, limit } } });
    if (answer.howToEnable !== undefined) {
      context.document(answer);
      context.say(escapeLine(answer.howToEnable));
      return;
    }
    context.rows(
      answer.items,
      [
        { header: 'total', cell: (row) => showMs(row.totalMs) },
        { header: 'mean', cell: (row) => showMs(row.meanMs) },
        { header: 'calls', cell: (row) => String(row.calls) },
        { header: 'rows', cell: (row) => String(row.rows) },
        { header: 'database', cell: (row) => row.database },
        { header: 'statement', cell: (row) => shortText(row.text) },
      ],
      answer,
      'No statement is recorded yet.',
    );
  },
};

const cancelQuery: Leaf<{ readonly reason?: string }> = {
  usage: 'cancel <cluster> <id>',
  summary: 'Cancel a running query; its session stays connected',
  examples: ['./holdfast queries cancel shop shop-2:4711-1798368000000000 --reason "blocks checkout"'],
  options: [reasonOption()],
  run: async (context, [cluster = '', id = ''], { reason }) => {
    const answer = await new HoldfastApi(context).POST('/v1/clusters/{cluster}/queries/cancel', { params: { path: { cluster } }, body: { id, reason } });
    context.document(answer);
    context.print(answer.cancelled ? 'The query was cancelled.\n' : 'Nothing was cancelled: the query has ended, or cannot be cancelled.\n');
  },
};

export const addQueriesCommands = (program: Command, running: Running): void => {
  const summary = 'Running queries, expensive statements and load: list, top, history, cancel';
  const noun = program.command('queries').summary(summary).description(`${summary}.`);
  addLeaf(noun, running, listQueries);
  addLeaf(noun, running, topStatements);
  addLeaf(noun, running, showHistory);
  addLeaf(noun, running, cancelQuery);
  addLeaf(noun, running, runStatement);
};
