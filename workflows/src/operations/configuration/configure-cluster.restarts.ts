import { replicasOf, servingPrimaryOf, type ClusterNode } from '@holdfast/domain';
import type { RunbookGiven } from '../../lib/operation.js';
import { oneAtATime, restartReplicas } from '../shared/rolling/restart-steps.js';
import { rollNodes, type NodeWork, type Rolled, type RollingInput } from '../shared/rolling/rolling-change.js';

type Given = RunbookGiven<RollingInput>;

/** The functions read what the servers answered, so only steps may call them. */
export interface Restarting {
  /** Those that may be restarted. */
  readonly nodes: readonly ClusterNode[];
  readonly concerns: (node: ClusterNode) => boolean;
  readonly isAnyPending: () => boolean;
}

const RESTART = { verb: 'configure', stops: 'server', deadline: '30m' } as const;

export const restartWithSwitchover = (given: Given, { concerns }: Restarting): Rolled => rollNodes(given, { ...RESTART, concerns });

/** Higher limits go to the replicas before the primary, and lower ones after it. A failover in between is safe: a node starts with what its log needs. */
export const restartInPlace = (given: Given, restarting: Restarting): void => {
  if (given.plan?.steps.some(({ name }) => name === 'restart-replicas')) return listFormerStep(given, restarting);
  const { nodes, concerns } = restarting;
  if (nodes.length === 0) return;
  rollNodes(given, { ...RESTART, manner: 'forward', nodes, concerns });
  const [primary, replicas] = [servingPrimaryOf(given.cluster), replicasOf(given.cluster)];
  if (!nodes.some(({ id }) => id === primary.id) || replicas.length === 0) return;
  const isNeeded: NodeWork<boolean> = async ({ engine }, { id }) => {
    // A replica knows how low it may go only once it has replayed the primary's restart.
    await engine.awaitReplica(id, primary.id);
    return (await engine.configureNode(id, {})).restartNeeded.length > 0;
  };
  rollNodes(given, { ...RESTART, manner: 'forward', nodes: replicas, concerns: () => concerns(primary), isNeeded, round: 'again' });
};

/** For plans of the release b7a1cc57. */
const listFormerStep = ({ cluster, forwardStep }: Given, { concerns, isAnyPending }: Restarting): void => {
  const [primary, replicas] = [servingPrimaryOf(cluster), replicasOf(cluster)];
  const replicaIds = replicas.map(({ id }) => id);
  forwardStep('restart-replicas', {
    title: 'Restart the replicas one at a time, if a new value needs it.',
    nodes: replicas,
    deadline: '30m',
    do: async (tools) => {
      const { engine } = tools;
      if (tools.patched('restarts-by-node')) {
        await oneAtATime(tools, replicas.filter(concerns), (replica) => restartReplicas(tools, primary, [replica]));
      } else {
        for (const id of isAnyPending() ? replicaIds : []) {
          await engine.stopNode(id);
          await engine.startNode(id, 'unless-fenced');
          await engine.verifyReplication(primary.id, [id]);
        }
      }
      await engine.verifyReplication(primary.id, replicaIds);
    },
    skippable: 'by-watcher',
    givesUp: 'operation',
  });
};
