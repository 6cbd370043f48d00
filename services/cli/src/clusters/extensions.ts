import { Option, type Command } from 'commander';
import { HoldfastApi } from '../client/holdfast-api.js';
import { addLeaf, type Leaf, type Running } from '../leaf.js';

const listExtensions: Leaf<{ readonly search?: string }> = {
  usage: 'list <cluster>',
  summary: 'List the extensions that a cluster has, and those that can be added',
  examples: ['./holdfast clusters extensions list shop', './holdfast clusters extensions list shop --search partition --json'],
  options: [new Option('--search <text>', 'only those with this text in their name, package or description')],
  run: async (context, [cluster = ''], { search = '' }) => {
    const answer = await new HoldfastApi(context).GET('/v1/clusters/{cluster}/extensions', { params: { path: { cluster } } });
    const items = answer.items.filter((row) => [row.name, row.package, row.description].join(' ').toLowerCase().includes(search.toLowerCase()));
    context.rows(
      items,
      [
        { header: 'name', cell: (row) => row.name },
        { header: 'status', cell: (row) => (row.status === 'available' && row.isInSources === false ? 'not in sources' : row.status) },
        { header: 'version', cell: (row) => row.version },
        { header: 'restart', cell: (row) => (row.needsRestart ? 'yes' : 'no') },
        { header: 'consent', cell: (row) => (row.risk === undefined ? 'no' : row.needsConsent ? 'needed' : 'given') },
        { header: 'description', cell: (row) => row.description },
      ],
      { ...answer, items },
    );
  },
};

/** Adds the group with `list`. Its operation is added with the other operations of `clusters`. */
export const addExtensionCommands = (clusters: Command, running: Running): void => {
  const group = clusters.command('extensions').summary('Extensions of a cluster: list, add').description('Extensions of a cluster: list, add.');
  addLeaf(group, running, listExtensions);
};
