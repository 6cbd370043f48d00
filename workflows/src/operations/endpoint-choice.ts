import { topologyOf, type ClusterShape } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import type { RunbookSummary } from '../lib/operation.js';

/** The fields by which a request says where the endpoint is. */
export const ENDPOINT_FIELDS = {
  address: {
    type: 'text',
    option: '--address <ip>',
    description: 'A spare address of the hosts’ network. One node has it, and another takes it over.',
    example: '10.0.0.100',
  },
  dnsName: {
    type: 'text',
    option: '--dns-name <name>',
    description: 'A name that the DNS hook points at the node that takes clients.',
    example: 'db.example.com',
  },
  endpoint: {
    type: 'choice',
    of: ['nodes', 'machine'],
    description: 'Where the proxy runs. When absent: on nodes with an address or a DNS name, or if no host is left; else on a machine of its own.',
  },
} as const;

export const endpointDemand = ({ endpointOnNodes }: ClusterShape): Pick<RunbookSummary, 'makesEndpoint'> =>
  endpointOnNodes === undefined ? { makesEndpoint: true } : {};

/** What the choice costs when a server is lost. */
export const endpointWarnings = (cluster: ClusterShape): string[] => {
  const { endpointOnNodes, provider, engine } = cluster;
  if (!topologyOf(cluster).hasEndpoint || endpointOnNodes?.address !== undefined) return [];
  if (endpointOnNodes?.dnsName !== undefined)
    return [`No address moves: when its node is lost, clients wait until their cached answer for ${endpointOnNodes.dnsName} expires.`];
  if (endpointOnNodes !== undefined && traitsOf(engine).client.severalHosts === undefined) {
    return [`No address moves, and most clients of ${engine} take only one: they lose the cluster when the endpoint moves. Give --address or --dns-name.`];
  }
  if (endpointOnNodes !== undefined) {
    return [
      'No address moves: one node at a time takes clients, so they must try all nodes, and a lost one costs them a connect timeout. --address avoids this.',
    ];
  }
  if (provider !== 'ssh') return [];
  return ['The endpoint gets a server of its own: its loss stops clients for minutes and changes the address. --address or --endpoint nodes avoids this.'];
};
