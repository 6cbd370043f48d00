// What the facts alone say against a cluster whose nodes are all healthy.
import type { ExistingCluster } from '../cluster/cluster.state.js';

export const whyPending = ({ name, endpoint }: ExistingCluster): string[] =>
  endpoint?.isPending === true
    ? [
        'The endpoint has missed a routing update, so clients may not reach the primary. ' +
          `If it is not replaced automatically, run ./holdfast clusters replace-endpoint ${name}`,
      ]
    : [];

/** No warning for a single node: it has no replica by its owner's choice. */
export const whyUnconfirmed = ({ replication, unconfirmed, nodes }: ExistingCluster): string[] =>
  replication === 'sync' && unconfirmed === true && nodes.length > 1
    ? ['No replica acknowledges commits: until one replicates, they exist only on the primary and would be lost with it.']
    : [];
