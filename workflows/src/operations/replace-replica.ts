import { servingPrimaryOf, type ClusterNode } from '@holdfast/domain';
import type { RunbookGiven, RunbookSummary } from '../lib/operation.js';
import { ONLY_READS } from './common-steps.js';
import { leaving, moveEndpointAway } from './endpoint-steps.js';

/**
 * Replaces a lost replica on a cloud. It is powered off before the new one catches up, which therefore has every commit that it has acknowledged.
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
    title: `Check that the machine of ${lost.name} is unreachable, and that ${primary.name} is up and has lost it too.`,
    nodes: [primary, lost],
    deadline: '2m',
    do: ({ engine }) => engine.expectReplicaSilent(lost.id, primary.id),
    noUndo: ONLY_READS,
  });
  moveEndpointAway(given, lost);
  const summary = addReplica(() =>
    step('power-off', {
      title: `Check that again, and power ${lost.name} off.`,
      nodes: [lost],
      deadline: '10m',
      do: ({ engine }) => engine.expectReplicaSilent(lost.id, primary.id, 'power-off'),
      noUndo: 'The machine stays off, with its data.',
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
      await engine.releaseReplicas(primary.id, [lost.id]);
    },
    // A lost primary must not block its failover.
    skippable: true,
  });
  return summary;
};
