// What the facts alone say against a cluster whose nodes are all healthy.
import { fullNodeCountOf, isNodeOwed } from '../cluster/borrowing.js';
import type { ExistingCluster } from '../cluster/cluster.state.js';

export const whyPending = ({ name, endpoint }: ExistingCluster): string[] =>
  endpoint?.isPending === true
    ? [
        'The endpoint has missed a routing update, so clients may not reach the primary. ' +
          `If it is not replaced automatically, run ./holdfast clusters replace-endpoint ${name}`,
      ]
    : [];

/** No warning while the serving nodes have their share of borrowed servers, or an operation is at work. */
export const whyShortOfNodes = (cluster: ExistingCluster): string[] => {
  const [{ name, nodes, busyWith }, full] = [cluster, fullNodeCountOf(cluster)];
  if (busyWith !== undefined) return [];
  const lack = `It has ${nodes.length} of its ${full} nodes, since servers were borrowed.`;
  if (isNodeOwed(cluster)) return [`${lack} If no node is added automatically, run ./holdfast nodes add ${name}`];
  return 2 * nodes.length < full ? [`${lack} To free them, accept the restore or finish the upgrade.`] : [];
};

/** No warning for a single node: it has no replica by its owner's choice. */
export const whyUnconfirmed = ({ replication, unconfirmed, nodes }: ExistingCluster): string[] =>
  replication === 'sync' && unconfirmed === true && nodes.length > 1
    ? ['No replica acknowledges commits: until one replicates, they exist only on the primary and would be lost with it.']
    : [];
