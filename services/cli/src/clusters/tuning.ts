import { HoldfastApi } from '../client/holdfast-api.js';
import type { Leaf } from '../leaf.js';
import { escapeLine } from '../output/format.js';

export const showTuning: Leaf<object> = {
  usage: 'tuning <cluster>',
  summary: 'List the settings tuned to each node’s size, and what `clusters retune` would change',
  examples: ['./holdfast clusters tuning shop', './holdfast clusters tuning shop --json'],
  run: async (context, [cluster = '']) => {
    const answer = await new HoldfastApi(context).GET('/v1/clusters/{cluster}/tuning', { params: { path: { cluster } } });
    context.rows(
      answer.items.flatMap(({ node, plan, notMeasured, settings }) => settings.map((setting) => ({ node, plan, notMeasured, ...setting }))),
      [
        { header: 'node', cell: (row) => row.node },
        { header: 'setting', cell: (row) => row.name },
        { header: 'value', cell: (row) => row.value },
        { header: 'from', cell: (row) => (row.setByUser ? 'parameter' : row.plan) },
        { header: 'after retuning', cell: (row) => (row.notMeasured === undefined ? row.afterRetuning : 'unknown') },
      ],
      answer,
    );
    for (const { node, notMeasured } of answer.items) {
      if (notMeasured !== undefined) context.say(escapeLine(`The host of ${node} could not be measured. ${notMeasured}`));
    }
  },
};
