// Parts of a rolling change, for operations that undo it on all nodes, and for plans of earlier releases.
import { replicasOf, servingPrimaryOf, topologyOf, type ClusterNode, type Topology } from '@holdfast/domain';
import { NOBODY } from '../../../contracts/activity-context.js';
import type { RunbookGiven, StepTools } from '../../../lib/operation.js';
import { ONLY_READS, shardsOf } from '../common-steps.js';

export const checkNodes = ({ cluster, step }: Pick<RunbookGiven, 'cluster' | 'step'>, name = 'check-nodes'): void => {
  const { nodes } = cluster;
  const idsOf = (some: readonly ClusterNode[]): string[] => some.map(({ id }) => id);
  step(name, {
    title: 'Check that every node is up.',
    nodes,
    deadline: '1m',
    do: ({ engine, group, shards, peers }) => {
      const checks: Record<Topology, () => Promise<unknown>> = {
        'primary-replica': () => engine.verifyReplication(servingPrimaryOf(cluster).id, idsOf(replicasOf(cluster)), 'before-a-change'),
        group: () => group.verifyGroup(idsOf(nodes)),
        slots: () => shards.verifyShards(shardsOf(nodes)),
        peers: () => peers.verifyPeers(),
      };
      return checks[topologyOf(cluster).name]();
    },
    noUndo: ONLY_READS,
  });
};

/** Does work that may restart a replica on one node after the other, each only while all are healthy and the one before has caught up. */
export const oneAtATime = async <R>({ engine, patched }: StepTools, nodes: readonly ClusterNode[], work: (node: ClusterNode) => Promise<R>): Promise<R[]> => {
  const guarded = nodes.filter(({ role }) => role === 'replica' && patched('restarts-only-while-healthy'));
  // An earlier attempt may have ended between a stop and its start.
  for (const { id, status } of guarded) await engine.startNode(id, status === 'fenced' ? 'unless-fenced' : 'unless-lost');
  const results: R[] = [];
  for (const node of nodes) {
    if (guarded.includes(node)) await engine.expectHealthy();
    results.push(await work(node));
    if (guarded.includes(node)) await engine.bringBackNode(node.id);
  }
  return results;
};

/** Lists the forward steps that restart the primary without a switchover. @param isNeeded asked when they run */
export const restartPrimary = ({ cluster, forwardStep }: Pick<RunbookGiven, 'cluster' | 'forwardStep'>, isNeeded?: () => boolean): void => {
  const primary = servingPrimaryOf(cluster);
  const common = { nodes: [primary], skippable: 'by-watcher' } as const;
  forwardStep('prepare-restart', {
    ...common,
    title: `Prepare ${primary.name}, to shorten the write pause.`,
    deadline: '15m',
    do: async ({ engine }) => (isNeeded?.() === false ? undefined : engine.prepareRestart(primary.id)),
  });
  forwardStep('restart-primary', {
    ...common,
    title: `Restart ${primary.name}${isNeeded === undefined ? '' : ' if a parameter needs it'}. New connections wait meanwhile.`,
    deadline: '10m',
    writes: 'paused',
    do: async ({ engine, endpoint }) => {
      if (isNeeded?.() === false) return;
      await (cluster.pool === undefined ? endpoint.routeEndpoint({ writesTo: NOBODY }) : endpoint.holdPooledWrites());
      await engine.stopNode(primary.id, 'writes-wait');
      await engine.startNode(primary.id);
    },
  });
  forwardStep('open-endpoint', { ...common, title: `Route clients to ${primary.name} again.`, deadline: '2m', do: ({ endpoint }) => endpoint.routeEndpoint() });
};
