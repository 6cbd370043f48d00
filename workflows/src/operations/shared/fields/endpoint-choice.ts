import { ADDRESS_PLACES, followsPrimary, topologyOf, traitsOfProvider, type ClusterShape } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import type { RunbookSummary } from '../../../lib/operation.js';

/** The fields by which a request says where the endpoint is. */
export const ENDPOINT_FIELDS = {
  address: {
    type: 'text',
    option: '--address <ip>',
    description: 'A floating address: a spare address in the hosts’ network that moves between nodes.',
    example: '10.0.0.100',
  },
  dnsName: {
    type: 'text',
    option: '--dns-name <name>',
    description: 'A DNS name that the DNS hook points at the node that holds the endpoint.',
    example: 'db.example.com',
  },
  addressOn: {
    type: 'choice',
    of: ADDRESS_PLACES,
    description:
      'With `primary`, losing a replica pauses no write. With `replica`, pooled connections survive a switchover. ' +
      'Default: `primary` with an address of your own, three or more nodes and no transaction pool.',
  },
  endpoint: {
    type: 'choice',
    of: ['nodes', 'machine'],
    description: 'Where the proxy runs. Default: on the nodes with a cloud, an address, a DNS name or no free host; otherwise on a dedicated machine.',
  },
} as const;

export const endpointDemand = ({ endpointOnNodes }: ClusterShape): Pick<RunbookSummary, 'makesEndpoint'> =>
  endpointOnNodes === undefined ? { makesEndpoint: true } : {};

const PRIVATE_WARNING =
  'Clients must be in the cluster’s private network. The machines keep public addresses for SSH, leases and updates, ' +
  'at which only Holdfast reaches the database.';

/** What the choice costs when a server is lost. */
export const endpointWarnings = (cluster: ClusterShape): string[] => [
  ...(cluster.private ? [PRIVATE_WARNING] : []),
  ...reachWarnings(cluster),
  ...(followsPrimary(cluster) ? followingWarnings(cluster) : []),
];

/** What it costs that the address follows the primary. */
export const followingWarnings = (cluster: ClusterShape): string[] => [
  'The address follows the primary: each switchover drops all connections through it, read-only and pooled ones too. ' +
    'Losing the primary together with a replica needs an operator.',
  ...(cluster.cloud === undefined || cluster.private ? [] : ['Every failover has to wait for the cloud’s API to move the address.']),
];

const reachWarnings = (cluster: ClusterShape): string[] => {
  const { endpointOnNodes, provider, engine } = cluster;
  if (!topologyOf(cluster).hasEndpoint || endpointOnNodes?.address !== undefined || endpointOnNodes?.isFromCloud === true) return [];
  if (endpointOnNodes?.dnsName !== undefined)
    return [`No floating address: if the endpoint's node is lost, clients wait until their cached DNS record for ${endpointOnNodes.dnsName} expires.`];
  if (endpointOnNodes !== undefined && cluster.private) {
    return ['A private cluster has no floating address: only one node accepts clients, so they must try all nodes. --dns-name avoids this.'];
  }
  if (endpointOnNodes !== undefined && traitsOf(engine).client.severalHosts === undefined) {
    return [`No floating address, and most ${engine} clients accept only one: they cannot reconnect if the endpoint moves. Use --address or --dns-name.`];
  }
  if (endpointOnNodes !== undefined) {
    return [
      'No floating address: only one node accepts clients, so they must try all nodes, and a lost one costs them a connect timeout. --address avoids this.',
    ];
  }
  if (cluster.cloud !== undefined)
    return ['The endpoint gets a dedicated machine: losing it blocks clients for minutes and changes the address. A failover then needs the cloud’s API.'];
  if (!traitsOfProvider(provider).hasHosts) return [];
  return ['The endpoint gets a dedicated server: losing it blocks clients for minutes and changes the address. --address or --endpoint nodes avoids this.'];
};
