import { servingPrimaryOf, type ClusterNode } from '@holdfast/domain';
import type { RunbookGiven, RunbookSummary, StepTools } from '../../lib/operation.js';
import { leaving, moveEndpointAway } from '../shared/endpoint-steps.js';

const STAYS_OFF = 'A machine that was powered off stays off, with its data.';

/** List the steps that a replacement has among those of an addition. */
export interface ReplacementSteps {
  readonly beforeCatchUp: () => unknown;
  readonly beforePublish: (added: ClusterNode) => void;
}

/**
 * Replaces a lost replica on a cloud. Only a power-off before the copy can fail the operation, since the replica's whole zone may be down.
 * @param addReplica lists the steps that add the new one
 */
export const replaceReplica = (
  given: Pick<RunbookGiven, 'cluster' | 'plan' | 'step' | 'forwardStep'>,
  lost: ClusterNode,
  addReplica: (more: ReplacementSteps) => RunbookSummary,
): RunbookSummary => {
  const { cluster, plan, step, forwardStep } = given;
  const primary = servingPrimaryOf(cluster);
  step('preflight', {
    title: `Check that neither Holdfast nor ${primary.name} reaches ${lost.name}. Power it off if nothing else keeps it from acknowledging commits.`,
    nodes: [primary, lost],
    deadline: '5m',
    do: ({ engine }) => engine.expectReplicaSilent(lost.id, primary.id),
    noUndo: STAYS_OFF,
  });
  moveEndpointAway(given, lost);
  const beforeCatchUp = (): unknown =>
    step('power-off', {
      title: `Check that again, and try to power ${lost.name} off.`,
      nodes: [lost],
      deadline: '10m',
      do: ({ engine }) => engine.expectReplicaSilent(lost.id, primary.id, 'power-off'),
      noUndo: STAYS_OFF,
    });
  const leavePolicy = async ({ engine }: StepTools, added: readonly ClusterNode[]): Promise<void> => {
    await engine.applySyncPolicy([...cluster.nodes, ...added].map(({ id }) => id).filter((id) => id !== lost.id));
    await engine.handOverCommits(lost.id, primary.id);
  };
  const beforePublish = (added: ClusterNode): void => {
    if (cluster.replication !== 'sync') return;
    const all = [...cluster.nodes, added];
    const staying = all.filter(({ id }) => id !== lost.id);
    // Before the point of no return, so that a failover can cancel it and still counts the lost replica's commits.
    step('leave-sync-policy', {
      title: `Remove ${lost.name} from the synchronous replicas.`,
      nodes: staying,
      deadline: '10m',
      do: (tools) => leavePolicy(tools, [added]),
      undo: {
        title: 'Restore the previous list.',
        do: async ({ engine }) => {
          await engine.settleReplicas([lost.id]);
          await engine.applySyncPolicy(all.map(({ id }) => id));
        },
      },
    });
  };
  const summary = addReplica({ beforeCatchUp, beforePublish });
  forwardStep('leave-endpoint', {
    title: `Stop routing reads to ${lost.name}.`,
    deadline: '1m',
    do: ({ endpoint }) => endpoint.routeEndpoint({ ...leaving(cluster, lost), unlessLost: true }),
    skippable: 'by-watcher',
  });
  forwardStep('release-replica', {
    title: `Remove the replication state for ${lost.name}.`,
    nodes: [primary],
    deadline: '2m',
    do: async (tools) => {
      // The plan of an earlier release has no step for it.
      if (cluster.replication === 'sync' && plan?.steps.every(({ name }) => name !== 'leave-sync-policy')) await leavePolicy(tools, summary.makes ?? []);
      await tools.engine.releaseReplicas(primary.id, [lost.id]);
    },
    // A lost primary must not block its failover.
    skippable: 'by-watcher',
  });
  return summary;
};
