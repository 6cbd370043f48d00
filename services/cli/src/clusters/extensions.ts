import type { Command } from 'commander';
import { HoldfastApi } from '../client/holdfast-api.js';
import { addLeaf, type Leaf, type Running } from '../leaf.js';

const listExtensions: Leaf<object> = {
  usage: 'list <cluster>',
  summary: 'List the extensions that a cluster has, and those that can be added',
  examples: ['./holdfast clusters extensions list shop', './holdfast clusters extensions list shop --json'],
  run: async (context, [cluster = '']) => {
    const answer = await new HoldfastApi(context).GET('/v1/clusters/{cluster}/extensions', { params: { path: { cluster } } });
    context.rows(
      answer.items,
      [
        { header: 'name', cell: (row) => row.name },
        { header: 'status', cell: (row) => row.status },
        { header: 'version', cell: (row) => row.version },
        { header: 'restart', cell: (row) => (row.needsRestart ? 'yes' : 'no') },
        { header: 'description', cell: (row) => row.description },
      ],
      answer,
    );
  },
};

/** Adds the group with `list`. Its operation is added with the other operations of `clusters`. */
export const addExtensionCommands = (clusters: Command, running: Running): void => {
  const group = clusters.command('extensions').summary('Extensions of a cluster: list, add').description('Extensions of a cluster: list, add.');
  addLeaf(group, running, listExtensions);
};
