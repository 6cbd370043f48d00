import { Option } from 'commander';
import { HoldfastApi } from '../client/holdfast-api.js';
import { addLabel, showLabels } from '../hosts/set-host.js';
import { reasonOption, type Leaf } from '../leaf.js';
import { escapeLine } from '../output/format.js';
import { malformed } from '../problem.js';

export const labelFilter = (): Option => new Option('--label <name=value>', 'only those with this label; repeatable').argParser(addLabel);

export const labelCluster: Leaf<{ unset?: readonly string[]; reason?: string }> = {
  usage: 'label <cluster> [labels...]',
  summary: 'Set or remove labels, by which clusters can be listed; other labels stay',
  examples: ['./holdfast clusters label shop env=prod team=checkout', './holdfast clusters label shop --unset team'],
  options: [new Option('--unset <name>', 'remove a label; repeatable').argParser((name, before: readonly string[] = []) => [...before, name]), reasonOption()],
  run: async (context, [cluster = '', ...given], { unset = [], reason }) => {
    if (given.length + unset.length === 0) throw malformed('Give labels such as env=prod, or --unset NAME.');
    const wrong = given.find((text) => !/^[^=]+=./.test(text));
    if (wrong !== undefined) throw malformed(`Expected NAME=VALUE, such as env=prod, not ${JSON.stringify(wrong)}. To remove a label, use --unset.`);
    const labels = { ...Object.fromEntries(unset.map((name) => [name, null])), ...given.reduce((all, text) => addLabel(text, all), {}) };
    const view = await new HoldfastApi(context).PUT('/v1/clusters/{cluster}/settings', { params: { path: { cluster } }, body: { labels, reason } });
    context.document(view);
    context.print(`Labels of ${escapeLine(view.name)}: ${escapeLine(showLabels(view.labels)) || 'none'}.\n`);
  },
};
