import type { Command } from 'commander';
import type { components } from '@holdfast/client';
import { HoldfastApi } from '../client/holdfast-api.js';
import type { CliContext } from '../context.js';
import type { Leaf, Running } from '../leaf.js';
import { addWithOperations } from '../operations/add-with-operations.js';
import { escapeLine, showTime } from '../output/format.js';

type Comparison = NonNullable<components['schemas']['ComparedRows']['comparison']>;
type Table = Comparison['tables'][number];
type Sample = NonNullable<Table['samples']>[number];

export const addRowCommands = async (program: Command, running: Running, verb?: string): Promise<void> => {
  await addWithOperations(program.command('rows'), running, verb, [showRows]);
};

const showRows: Leaf<object> = {
  usage: 'show <cluster>',
  summary: 'Show which rows are missing, changed, in conflict, restored or skipped',
  examples: ['./holdfast rows show shop', './holdfast rows show shop --json'],
  run: async (context, [cluster = '']) => {
    const answer = await new HoldfastApi(context).GET('/v1/clusters/{cluster}/rows', { params: { path: { cluster } } });
    const { comparison } = answer;
    const lines = comparison ? [...headLines(comparison, context), ...comparison.tables.flatMap(tableLines)] : [`No tables of ${cluster} are compared.`];
    context.document(answer);
    context.print(lines.map((line) => `${escapeLine(line)}\n`).join(''));
  },
};

const headLines = ({ id, state, database, at, until, node, expiresAt }: Comparison, { atTerminal }: CliContext): string[] => [
  `Comparison  ${id}: ${state}`,
  `Database    ${database}`,
  `Past        ${at === undefined ? `the preserved data of ${node}` : showTime(at, atTerminal)}${until ? `, mistake until ${showTime(until, atTerminal)}` : ''}`,
  ...(state === 'comparing' ? [] : [`Expires     ${showTime(expiresAt, atTerminal)}`]),
];

const tableLines = ({ name, isDropped, added, counts, notes, samples }: Table): string[] => {
  const { missing, changed, conflict, later, restored, skipped } = counts;
  const found = restored > 0 ? { 'found missing': missing, 'found changed': changed } : { missing, changed };
  const numbers = Object.entries({ ...found, 'in conflict': conflict, 'written later': later + added, restored, skipped }).filter(([, count]) => count > 0);
  const unlisted = missing + changed + conflict - (samples?.length ?? 0);
  const rest = samples ? `and ${unlisted} more` : 'Rows are shown only with the permissions query.text and credentials.administrator.';
  return [
    '',
    `${name}${isDropped ? ' (dropped)' : ''}: ${numbers.map(([what, count]) => `${count} ${what}`).join(', ') || 'no row differs'}`,
    ...[...notes, ...(samples ?? []).map(sampleLine), ...(unlisted > 0 ? [rest] : [])].map((line) => `  ${line}`),
  ];
};

const sampleLine = ({ kind, isRestored, problem, key, past, present }: Sample): string => {
  const listed = (values: Sample['key']): string =>
    Object.entries(values)
      .map(([column, value]) => `${column}=${JSON.stringify(value)}`)
      .join(' ');
  const state = problem === undefined ? (isRestored ? 'restored' : kind) : `${isRestored ? 'kept' : 'skipped'} (${problem})`;
  return `${state.padEnd(8)}  ${listed(key)}  ${present ? `was ${listed(past)}, is ${listed(present)}` : listed(past)}`.trimEnd();
};
