import type { Command } from 'commander';
import { HoldfastApi, type FactView } from '../client/holdfast-api.js';
import type { CliContext } from '../context.js';
import { addLeaf, type Leaf, type Running } from '../leaf.js';
import { showTime, toSafeJsonLine, type Column } from '../output/format.js';

/** The API's largest page. */
const PAGE = 500;

const showFacts: Leaf<object> = {
  usage: 'facts <stream>',
  summary: "Show a stream's events, oldest first: a cluster's name, operation-<id>, health-<id>, …",
  examples: ['./holdfast facts shop', './holdfast facts health-cl-0123456789abcdef', './holdfast facts operation-promote-node.shop.4f1c… --json'],
  run: async (context, [stream = '']) => {
    context.rows(await readStream(new HoldfastApi(context), stream), factColumns(context));
  },
};

/** Reads all pages of a stream. */
export const readStream = async (api: HoldfastApi, stream: string): Promise<readonly FactView[]> => {
  const items: FactView[] = [];
  for await (const fact of api.list('/v1/facts/{stream}', { params: { path: { stream }, query: { limit: String(PAGE) } } })) items.push(fact);
  return items;
};

const DATA_CHARACTERS_MAX = 80;

const factColumns = (context: CliContext): readonly Column<FactView>[] => [
  { header: 'at', cell: (fact) => showTime(fact.at, context.atTerminal) },
  { header: 'event', cell: (fact) => fact.type },
  { header: 'stream', cell: (fact) => fact.stream },
  { header: 'actor', cell: (fact) => fact.meta.actor },
  { header: 'step', cell: (fact) => fact.meta.step },
  { header: 'reason', cell: (fact) => fact.meta.reason },
  { header: 'data', cell: (fact) => (context.atTerminal ? shorten(toSafeJsonLine(fact.data)) : toSafeJsonLine(fact.data)) },
  // Last, so that the fields that scripts cut out keep their places.
  { header: 'version', cell: (fact) => fact.version },
];

const shorten = (text: string): string => (text.length <= DATA_CHARACTERS_MAX ? text : `${text.slice(0, DATA_CHARACTERS_MAX - 1)}…`);

export const addFactCommands = (program: Command, running: Running): void => {
  addLeaf(program, running, showFacts);
};
