import { servingPrimaryOf, topologyOf, type ClusterNode } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import type { RunbookGiven } from '../../../lib/operation.js';
import { slotWarnings } from '../../../lib/slot-warnings.js';
import { ONLY_READS } from '../common-steps.js';
import type { NodeWork } from './rolling-work.js';

type Given = Pick<RunbookGiven<{ readonly allowDataLoss?: true }>, 'cluster' | 'input' | 'step'>;

/**
 * For an operation that changes other things before it switches over: refuses at the start what the switchover's own preflight would refuse late.
 * @param successor undefined if there is no switchover
 * @param isNeeded asked about the primary when the step runs
 */
export const checkSwitchover = ({ cluster, input, step }: Given, successor: ClusterNode | 'new-node' | undefined, isNeeded?: NodeWork<boolean>): void => {
  if (successor === undefined || input.allowDataLoss === true || !topologyOf(cluster).hasOnePrimary) return;
  if (traitsOf(cluster.engine).localTables === undefined && slotWarnings(cluster, true).length === 0) return;
  const primary = servingPrimaryOf(cluster);
  step('check-switchover', {
    title: `Check that a switchover would lose nothing that only ${primary.name} has.`,
    nodes: cluster.nodes,
    deadline: isNeeded === undefined ? '5m' : '2h',
    do: async (tools) => {
      await tools.engine.expectHealthy();
      if ((await isNeeded?.(tools, primary)) === false) return;
      await tools.engine.preflightPromotion((successor === 'new-node' ? primary : successor).id, primary.id, { dataLoss: false, isEarly: true });
    },
    noUndo: ONLY_READS,
  });
};
