import { servingPrimaryOf, type ClusterNode } from '@holdfast/domain';
import type { RunbookGiven, RunbookSummary } from '../lib/operation.js';
import { leaving, moveEndpointAway } from './endpoint-steps.js';

const STAYS_OFF = 'A machine that was powered off stays off, with its data.';

/**
 * Replaces a lost replica on a cloud. Only a power-off before the copy can fail the operation, since the replica's whole zone may be down.
 * @param addReplica lists the steps that add the new one
 */
export const replaceReplica = (
  given: Pick<RunbookGiven, 'cluster' | 'step' | 'forwardStep'>,
  lost: ClusterNode,
  addReplica: (beforeCatchUp: () => unknown) => RunbookSummary,
): RunbookSummary => {
  const { cluster, step, forwardStep } = given;
  const primary = servingPrimaryOf(cluster);
  step('preflight', {
    title: `Check that neither Holdfast nor ${primary.name} reaches ${lost.name}. Power it off if nothing else keeps it from acknowledging commits.`,
    nodes: [primary, lost],
    deadline: '5m',
    do: ({ engine }) => engine.expectReplicaSilent(lost.id, primary.id),
    noUndo: STAYS_OFF,
  });
  moveEndpointAway(given, lost);
  const summary = addReplica(() =>
    step('power-off', {
      title: `Check that again, and try to power ${lost.name} off.`,
      nodes: [lost],
      deadline: '10m',
      do: ({ engine }) => engine.expectReplicaSilent(lost.id, primary.id, 'power-off'),
      noUndo: STAYS_OFF,
    }),
  );
  const staying = [...cluster.nodes.filter(({ id }) => id !== lost.id), ...(summary.makes ?? [])];
  forwardStep('leave-endpoint', {
    title: `Stop routing reads to ${lost.name}.`,
    deadline: '1m',
    do: ({ endpoint }) => endpoint.routeEndpoint({ ...leaving(cluster, lost), unlessLost: true }),
  });
  forwardStep('release-replica', {
    title: `Remove the replication state for ${lost.name}.`,
    nodes: staying,
    deadline: '2m',
    do: async ({ engine }) => {
      if (cluster.replication === 'sync') await engine.applySyncPolicy(staying.map(({ id }) => id));
      if (cluster.replication === 'sync') await engine.handOverCommits(lost.id, primary.id);
      await engine.releaseReplicas(primary.id, [lost.id]);
    },
    // A lost primary must not block its failover.
    skippable: true,
  });
  return summary;
};
