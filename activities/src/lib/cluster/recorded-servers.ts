import type { ClusterNode, ServerAddress } from '@holdfast/domain';

/** The servers of the nodes that have a machine. Uses only the facts, since the machines may be unreachable. */
export const recordedServers = (nodes: readonly ClusterNode[], like: Pick<ServerAddress, 'port' | 'authority'>): ServerAddress[] =>
  nodes.flatMap(({ name, address, addresses, port = like.port }) =>
    address === undefined ? [] : [{ ...like, name, port, machine: { address, ...(addresses && { addresses }) } }],
  );
