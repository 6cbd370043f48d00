import { Option } from 'commander';
import { HoldfastApi } from '../client/holdfast-api.js';
import type { Leaf } from '../leaf.js';
import { escapeLine } from '../output/format.js';

export const listParameters: Leaf<{ search?: string }> = {
  usage: 'parameters <cluster>',
  summary: 'List the server parameters that can be set, with their values and defaults',
  examples: ['./holdfast clusters parameters shop', './holdfast clusters parameters shop --search vacuum --json'],
  options: [new Option('--search <words>', 'only those with all these words in their name or description')],
  run: async (context, [cluster = ''], { search = '' }) => {
    const answer = await new HoldfastApi(context).GET('/v1/clusters/{cluster}/parameters', { params: { path: { cluster } } });
    const words = search.toLowerCase().split(/\s+/);
    const items = answer.items.filter(({ name, description = '' }) => words.every((word) => `${name} ${description}`.toLowerCase().includes(word)));
    context.rows(
      items,
      [
        { header: 'name', cell: (row) => row.name },
        { header: 'value', cell: (row) => row.value },
        { header: 'default', cell: (row) => row.default },
        { header: 'set to', cell: (row) => row.setTo },
        { header: 'needs restart', cell: (row) => (row.needsRestart ? 'yes' : 'no') },
      ],
      { ...answer, items },
      'No parameter that can be set matches.',
    );
    if (answer.notRead !== undefined) context.say(escapeLine(`Only recorded values are shown. ${answer.notRead}`));
  },
};
