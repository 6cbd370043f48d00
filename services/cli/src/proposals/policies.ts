import { POLICIES } from '@holdfast/domain/grammar';
import { Argument, type Command } from 'commander';
import type { components } from '@holdfast/client';
import { HoldfastApi } from '../client/holdfast-api.js';
import { addLeaf, reasonOption, type Leaf, type Running } from '../leaf.js';
import { escapeLine } from '../output/format.js';

type Policy = components['schemas']['Policy'];

const listPolicies: Leaf<object> = {
  usage: 'policies',
  summary: "List the project's policies, and the clusters that break them",
  examples: ['./holdfast projects policies', './holdfast projects policies --project shop --json'],
  run: async (context) => {
    const page = await new HoldfastApi(context).GET('/v1/policies');
    context.rows(
      page.items,
      [
        { header: 'policy', cell: (row) => row.name },
        { header: 'state', cell: (row) => (row.enabled ? 'on' : 'off') },
        { header: 'ends', cell: (row) => row.endsAt },
        { header: 'not met by', cell: (row) => row.violations.map(({ cluster }) => cluster.name).join(', ') || undefined },
      ],
      page,
    );
  },
};

const setPolicy: Leaf<{ reason?: string }> = {
  usage: 'policy',
  summary: 'Show a policy of the project with the clusters that break it, or turn it on or off',
  examples: ['./holdfast projects policy require-backups', './holdfast projects policy require-allowlist on'],
  options: [reasonOption()],
  run: async (context, [name = '', setting], { reason }) => {
    const api = new HoldfastApi(context);
    const policies =
      setting === undefined
        ? (await api.GET('/v1/policies')).items
        : [await api.PUT('/v1/policies/{policy}', { params: { path: { policy: name } }, body: { enabled: setting === 'on', reason } })];
    for (const policy of policies.filter((each) => each.name === name)) {
      context.document(policy);
      context.print(renderPolicy(policy));
    }
  },
};

const renderPolicy = ({ name, enabled, endsAt, endedBy, violations }: Policy): string => {
  const ending = endsAt === undefined ? '' : ` until ${endsAt}, or until a second owner besides ${endedBy} turns it off`;
  const lines = [`The policy ${name} is ${enabled ? 'on' : 'off'}${ending}.`, ...violations.map(({ detail }) => `  ${detail}`)];
  return `${lines.map(escapeLine).join('\n')}\n`;
};

export const addPolicyCommands = (noun: Command, running: Running): void => {
  addLeaf(noun, running, listPolicies);
  addLeaf(noun, running, setPolicy)
    .addArgument(new Argument('<policy>', 'its name').choices(POLICIES))
    .addArgument(new Argument('[setting]', 'on, or off as an owner').choices(['on', 'off']));
};
