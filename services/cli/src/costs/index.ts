import { showMoney, showPrice } from '@holdfast/domain/grammar';
import { readNumber } from '@holdfast/domain/grammar';
import type { Command } from 'commander';
import type { components } from '@holdfast/client';
import { HoldfastApi } from '../client/holdfast-api.js';
import type { CliContext } from '../context.js';
import { addLeaf, reasonOption, type Leaf, type Running } from '../leaf.js';
import { escapeLine, renderTable } from '../output/format.js';
import { CliFailure, EXIT } from '../problem.js';

type Costs = components['schemas']['ProjectCosts'];

const totalLine = ({ currency, known, isComplete, limitMicros }: Costs['totals'][number]): string => {
  const sum = isComplete ? showPrice(known, currency) : `unknown, but at least ${showPrice(known, currency)}`;
  if (limitMicros === undefined) return `Total: ${sum}. No monthly limit in ${currency}.`;
  return `Total: ${sum}. Monthly limit: ${showMoney(limitMicros, currency)}${known.perMonthMicros > limitMicros ? ', exceeded' : ''}.`;
};

const report = (context: CliContext, costs: Costs): void => {
  context.document(costs);
  const table = renderTable(
    costs.items,
    [
      { header: 'cluster', cell: ({ name }) => name },
      { header: 'provider', cell: ({ provider }) => provider },
      { header: 'per hour', cell: ({ cost }) => (cost.total ? showMoney(cost.total.perHourMicros, cost.currency, 4) : 'unknown') },
      { header: 'per month', cell: ({ cost }) => (cost.total ? showMoney(cost.total.perMonthMicros, cost.currency) : 'unknown') },
      { header: 'prices of', cell: ({ cost }) => cost.pricedAt.slice(0, 10) },
    ],
    { terminal: context.atTerminal, headers: context.options.headers !== false },
  );
  context.print(costs.items.length === 0 ? 'No cluster of this project is on a cloud.\n' : table);
  for (const total of costs.totals) context.print(`${escapeLine(totalLine(total))}\n`);
};

const show: Leaf<object> = {
  usage: 'show',
  summary: 'Show what the clusters on clouds cost, with the sums and limits',
  examples: ['./holdfast costs show', './holdfast costs show --json'],
  run: async (context) => {
    const api = new HoldfastApi(context);
    report(context, await api.GET('/v1/costs'));
  },
};

const setLimit: Leaf<{ reason?: string }> = {
  usage: 'set-limit <amount> <currency>',
  summary: "Refuse plans that would raise the project's monthly cost above an amount",
  examples: ['./holdfast costs set-limit 200 EUR'],
  options: [reasonOption()],
  run: async (context, [amount = '', currency = ''], { reason }) => {
    const { value = -1, problem = 'It cannot be negative.' } = readNumber(amount);
    if (value < 0)
      throw new CliFailure(EXIT.refused, {
        title: 'Invalid amount',
        code: 'invalid-amount',
        detail: `${JSON.stringify(amount)} is not an amount such as 200 or 49.90. ${problem}`,
      });
    const api = new HoldfastApi(context);
    const body = { perMonthMicros: Math.round(value * 1e6), reason };
    report(context, await api.PUT('/v1/costs/limits/{currency}', { params: { path: { currency } }, body }));
  },
};

const removeLimit: Leaf<{ reason?: string }> = {
  usage: 'remove-limit <currency>',
  summary: 'Remove the monthly limit in a currency',
  examples: ['./holdfast costs remove-limit EUR'],
  options: [reasonOption()],
  run: async (context, [currency = ''], { reason }) => {
    const api = new HoldfastApi(context);
    report(context, await api.DELETE('/v1/costs/limits/{currency}', { params: { path: { currency }, query: { reason } } }));
  },
};

export const addCostCommands = (program: Command, running: Running): void => {
  const summary = 'Cloud costs and the monthly limit: show, set-limit, remove-limit';
  const noun = program.command('costs').summary(summary).description(`${summary}.`);
  addLeaf(noun, running, show);
  addLeaf(noun, running, setLimit);
  addLeaf(noun, running, removeLimit);
};
