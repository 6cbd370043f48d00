import {
  ADDRESS_PLACES,
  addressPlaceOf,
  allNodesOf,
  clientAddressOf,
  clientHostsOf,
  endpointMachineId,
  forwardingOf,
  grantorOf,
  grantorsOf,
  holderOf,
  topologyOf,
  type ClusterEndpoint,
  type ClusterNode,
  type ExistingCluster,
} from '@holdfast/domain';
import { z } from 'zod';

export const endpointView = z
  .object({
    address: z.string().meta({ description: 'The IP address at which it listens now.' }),
    host: z.string().meta({ description: 'What clients are given: `address`, or `dnsName` where no address moves.' }),
    hosts: z.array(z.string()).optional().meta({ description: 'Only if `host` is lost with its node: the addresses of all nodes, which clients try in turn.' }),
    place: z.enum(['machine', 'nodes']).meta({ description: 'Whether it has a machine of its own, or is a role of nodes.' }),
    moving: z.literal(true).optional().meta({ description: '`address` moves with the role.' }),
    dnsName: z.string().optional().meta({ description: 'The name that the DNS hook points at `address`.' }),
    addressOn: z.enum(ADDRESS_PLACES).optional().meta({ description: 'On nodes, with a primary: whether it follows the primary, or stays in a switchover.' }),
    holder: z.string().optional().meta({ description: 'Name of the node that has the address, and runs the proxy and the pool.' }),
    grantor: z.string().optional().meta({ description: 'Name of the node that grants the primary’s leases.' }),
    grantors: z.array(z.string()).optional().meta({ description: 'Names of all nodes that grant them, `grantor` first. One of them is enough.' }),
    formerHolders: z
      .array(z.string())
      .optional()
      .meta({ description: 'Machines that may still run the proxy or have the address. Each is released once it is reachable.' }),
    readWritePort: z.int(),
    readOnlyPort: z.int(),
    pooledPort: z.int().optional().meta({ description: 'Only after enable-pool.' }),
    poolMode: z.enum(['session', 'transaction']).optional().meta({ description: 'Only after enable-pool.' }),
    publicCertificate: z
      .object({ name: z.string(), issuedAt: z.string(), expiresAt: z.string() })
      .optional()
      .meta({ description: 'Only after enable-acme: what the pooled address shows. Its clients must connect by this name.' }),
    readWriteNode: z.string().optional().meta({ description: 'Name of the node.' }),
    readOnlyNodes: z.array(z.string()),
    withheldNodes: z.array(z.string()).optional().meta({ description: 'The `readOnlyNodes` that get no reads because their data is stale.' }),
  })
  .meta({ id: 'Endpoint' });
type EndpointView = z.infer<typeof endpointView>;

export const viewEndpoint = (cluster: ExistingCluster, endpoint: ClusterEndpoint, withheld: readonly ClusterNode[]): EndpointView => {
  const { readWritePort, readOnlyPort, readWriteNodeId, readOnlyNodeIds } = endpoint;
  const nameOf = (id: string): string => cluster.nodes.find((node) => node.id === id)?.name ?? id;
  return {
    address: clientAddressOf(cluster, endpoint),
    ...placeOf(cluster, endpoint),
    readWritePort,
    readOnlyPort,
    ...(cluster.pool === undefined ? {} : { pooledPort: cluster.pool.port, poolMode: cluster.pool.mode ?? ('transaction' as const) }),
    ...(cluster.pool?.publicCertificate && { publicCertificate: cluster.pool.publicCertificate }),
    ...(readWriteNodeId === undefined ? {} : { readWriteNode: forwardingOf(cluster) === undefined ? nameOf(readWriteNodeId) : 'the source of the migration' }),
    readOnlyNodes: readOnlyNodeIds.map(nameOf),
    ...(withheld.length === 0 ? {} : { withheldNodes: withheld.map(({ name }) => name) }),
  };
};

type Place = Pick<EndpointView, 'host' | 'hosts' | 'place' | 'moving' | 'dnsName' | 'addressOn' | 'holder' | 'grantor' | 'grantors' | 'formerHolders'>;

const placeOf = (cluster: ExistingCluster, endpoint: ClusterEndpoint): Place => {
  const { host, all } = clientHostsOf(cluster, endpoint);
  const [holder, grantor, dnsName] = [holderOf(cluster), grantorOf(cluster), cluster.endpointOnNodes?.dnsName];
  const machines = [...allNodesOf(cluster), { id: endpointMachineId(cluster.id), name: `${cluster.name}-endpoint` }];
  const formerHolders = endpoint.formerHolderIds?.map((former) => machines.find(({ id }) => id === former)?.name ?? former);
  return {
    host,
    ...(all && { hosts: [...all] }),
    place: holder === undefined ? 'machine' : 'nodes',
    ...(endpoint.isMoving && { moving: true }),
    ...(dnsName !== undefined && { dnsName }),
    ...(holder && topologyOf(cluster).hasOnePrimary && { addressOn: addressPlaceOf(cluster) }),
    ...(holder && { holder: holder.name }),
    ...(grantor && { grantor: grantor.name, grantors: grantorsOf(cluster).map(({ name }) => name) }),
    ...(formerHolders && { formerHolders }),
  };
};
