import { findProvider, type ClusterNode } from '@holdfast/domain';
import type { RunbookGiven } from '../lib/operation.js';

/** Lists the steps that follow the creation of machines on a cloud. */
export const settleOnCloud = ({ cluster, step }: Pick<RunbookGiven, 'cluster' | 'step'>, nodes: readonly ClusterNode[]): void => {
  if (cluster.endpointOnNodes?.isFromCloud === true && cluster.status === 'deploying') {
    step('reserve-address', {
      title: 'Reserve a floating address for clients.',
      deadline: '1h',
      isChained: false,
      do: ({ machines }) => machines.reserveAddress(),
      noUndo: 'It is released with the last machine.',
    });
  }
  if (findProvider(cluster.provider)?.cannotSpread !== true) return;
  step('check-spread', {
    title: 'Check whether nodes share a physical host.',
    nodes,
    deadline: '1h',
    isChained: false,
    do: ({ machines }) => machines.checkSpread(nodes.map(({ id }) => id)),
    noUndo: 'It only reads.',
  });
};
