import type { Command } from 'commander';
import { HoldfastApi } from '../client/holdfast-api.js';
import { nodeColumns } from '../clusters/render-cluster.js';
import { maintainNode } from '../clusters/settings.js';
import type { Leaf, Running } from '../leaf.js';
import { addWithOperations } from '../operations/add-with-operations.js';

export const addNodeCommands = (program: Command, running: Running, verb?: string): Promise<void> => {
  const noun = program.command('nodes').summary('Nodes of a cluster: add, promote, drain, reboot, remove').description('Nodes of a cluster: add, promote, drain, reboot, remove.');
  return addWithOperations(noun, running, verb, [listNodes, maintainNode]);
};

const listNodes: Leaf<object> = {
  usage: 'list <cluster>',
  summary: "List a cluster's nodes",
  examples: ['./holdfast nodes list shop', './holdfast nodes list shop --json'],
  run: async (context, [cluster = '']) => {
    const api = new HoldfastApi(context);
    const answer = await api.answer(api.http.GET('/v1/clusters/{cluster}/nodes', { params: { path: { cluster } } }));
    context.rows(answer.items, nodeColumns, answer);
  },
};
