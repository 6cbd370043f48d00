import { asideServedUntil, type ClusterShape } from '@holdfast/domain';
import { operation } from '../lib/operation.js';
import { conflict, namesOf } from '../lib/plan-operation.js';
import { startServers } from './repair-cluster.js';
import { onNodesAside, refuseSwap, stopServers, swapNodes } from './restore-in-place.js';

const INPUT = {
  withoutSilent: { type: 'flag', description: 'Replicas and members whose machines do not answer are not waited for. What only they have is lost.' },
} as const;

/** Starts the nodes that the last swap has replaced, and swaps again. It destroys nothing, so it is its own way back. */
export const revertRestore = operation({
  name: 'revert-restore',
  summary: 'Goes back to the data that a restore in place has replaced, and keeps the present data until that is accepted.',
  route: 'POST /v1/clusters/{cluster}/restore-in-place/revert',
  permission: 'restore.revert',
  command: 'backups revert <cluster>',
  examples: ['shop --plan-only', 'shop --confirm shop --wait'],
  confirm: true,
  input: INPUT,
  refuse: ({ cluster }) =>
    asideServedUntil(cluster) === undefined ? conflict('nothing-aside', `Cluster ${cluster.name} keeps no data that a restore in place has replaced. See ./holdfast backups show ${cluster.name} for the times that can be restored.`) : refuseSwap(cluster),
  runbook: (given) => {
    const { cluster, input } = given;
    const aside = onNodesAside(given);
    const { nodes } = aside.cluster;
    aside.step('restrict-access', { title: `Tell ${namesOf(nodes).join(', ')} who may connect now.`, nodes, deadline: '5m', do: ({ machines }) => machines.enforceAllowlist(), noUndo: 'They have no clients.' });
    startServers({ ...aside, input }, { undo: { title: 'Stop what was started.', skippable: true, do: (tools) => stopServers(tools, aside.cluster) } });
    const { warnings, ...summary } = swapNodes(given);
    return {
      ...summary,
      nodesTouched: nodes,
      dataAtRisk: `Clients lose everything that was written after ${asideServedUntil(cluster)}. It stays on ${namesOf(cluster.nodes).join(', ')} until this is accepted.`,
      warnings: [...warnings, ...(refusesClear(cluster) && !refusesClear(aside.cluster) ? ['These nodes still take connections that are not encrypted. Afterwards, renew the certificates with --refuse-clear.'] : [])],
    };
  },
});

const refusesClear = ({ nodes }: ClusterShape): boolean => nodes.every(({ certificate }) => certificate?.onlyEncrypted === true);
