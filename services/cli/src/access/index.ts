import { restrictAccess } from '@holdfast/workflows/operations';
import type { Command } from 'commander';
import { HoldfastApi } from '../client/holdfast-api.js';
import { addLeaf, type Leaf, type Running } from '../leaf.js';
import { addOperationsOf, leafOf } from '../operations/request-operation.js';
import { escapeLine } from '../output/format.js';

const listAllowed: Leaf<object> = {
  usage: 'list <cluster>',
  summary: 'List the addresses and ranges that may connect to a cluster, one per line',
  examples: ['./holdfast access list shop', './holdfast access allow shop $(./holdfast access list shop) 203.0.113.5'],
  run: async (context, [cluster = '']) => {
    const api = new HoldfastApi(context);
    const answer = await api.answer(api.http.GET('/v1/clusters/{cluster}/allowlist', { params: { path: { cluster } } }));
    const { allow, you, youMayConnect, notYetOn } = answer;
    context.document(answer);
    context.print(allow.map((network) => `${network}\n`).join(''));
    if (allow.length === 0) context.say(`Everybody may connect to ${escapeLine(cluster)}.`);
    if (you !== undefined) context.say(`You would connect from ${you}, which is ${youMayConnect === true ? '' : 'not '}allowed.`);
    if (notYetOn.length > 0) context.say(`The list is not yet enforced on ${notYetOn.join(', ')}, which did not answer.`);
  },
};

/** The same operation with an empty list. */
const openCluster = (): Leaf<Parameters<ReturnType<typeof leafOf>['run']>[2]> => ({
  ...leafOf(restrictAccess),
  usage: 'open <cluster>',
  summary: 'Remove the allowlist, so that any address can connect',
  examples: ['./holdfast access open shop --plan-only', './holdfast access open shop --reason "behind a firewall now"'],
});

export const addAccessCommands = (program: Command, running: Running): void => {
  const noun = program.command('access').summary('Who may connect to a cluster: allow, list, open').description('Who may connect to a cluster: allow, list, open.');
  addOperationsOf(noun, running);
  addLeaf(noun, running, listAllowed);
  addLeaf(noun, running, openCluster());
};
