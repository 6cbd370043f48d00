// A restore in place or a live upgrade without spare servers. The two sets of nodes share the cluster's servers, and the set that serves gets the larger half.
import { allNodesOf, type ClusterNode, type ClusterShape } from './cluster.shape.js';
import { modeWithNodes } from './topology.js';

/** How many nodes the cluster has once its borrowed servers are back. */
export const fullNodeCountOf = ({ nodes, borrowing }: Pick<ClusterShape, 'nodes' | 'borrowing'>): number => Math.max(nodes.length, borrowing?.nodes ?? 0);

/** How many of the servers the set that does not serve may have. */
export const standbyShareOf = (cluster: ClusterShape): number => Math.floor(fullNodeCountOf(cluster) / 2);

/** Whether a borrowed server has no node of either set, so that the watcher adds one. */
export const isNodeOwed = (cluster: ClusterShape): boolean => allNodesOf(cluster).length < fullNodeCountOf(cluster);

/** Whether no other cluster may take the host with this address. */
export const keepsServer = ({ status, borrowing }: ClusterShape, address: string): boolean =>
  status !== 'deleted' && borrowing?.servers.some((server) => server.address === address) === true;

const serverOf = ({ address, priority }: ClusterNode): { address: string } & Pick<ClusterNode, 'priority'> => ({
  address: String(address),
  ...(priority && { priority }),
});

export const withBorrowing = <C extends ClusterShape>(cluster: C, nodes: number): C => ({
  ...cluster,
  borrowing: { nodes, servers: cluster.nodes.map(serverOf) },
});

/** A priority belongs to the server, so it passes to the next node there, unless that node was given one. */
export const priorityOnServer = ({ borrowing, nodes }: ClusterShape, nodeId: string, address: string): Pick<ClusterNode, 'priority'> => {
  const priority = nodes.find(({ id }) => id === nodeId)?.priority ?? borrowing?.servers.find((server) => server.address === address)?.priority;
  return { ...(priority && { priority }) };
};

/** Notes the node's priority for the next node on its server. */
export const withPriorityKept = <C extends ClusterShape>(cluster: C, nodeId: string): C => {
  const [{ borrowing }, node] = [cluster, cluster.nodes.find(({ id }) => id === nodeId)];
  if (borrowing === undefined || node === undefined) return cluster;
  return { ...cluster, borrowing: { ...borrowing, servers: borrowing.servers.map((server) => (server.address === node.address ? serverOf(node) : server)) } };
};

/** At the end of an operation. A node that a user has removed is not added again. */
export const withBorrowingSettled = <C extends ClusterShape>(cluster: C, hasRemovedNode: boolean): C => {
  const { borrowing, ...whole } = cluster;
  if (borrowing === undefined) return cluster;
  const nodes = borrowing.nodes - Number(hasRemovedNode);
  if (cluster.aside !== undefined || cluster.nodes.length < nodes) return { ...cluster, borrowing: { ...borrowing, nodes } };
  return { ...whole, mode: modeWithNodes(cluster, cluster.nodes.length) } as C;
};
