import { isCloudProvider, traitsOfProvider } from '../catalogue/providers.js';
import type { Fault } from '../kernel/decision.js';
import { freeMachinesFor, type PlacementRequest } from '../host/host-offer.js';
import type { MachineSupply } from '../ports/provider.js';
import type { AddressPlace } from './address-place.js';
import { allNodesOf, type ClusterShape, type EndpointOnNodes } from './cluster.shape.js';
import { topologyOf } from './topology.js';

/** What a request says about the endpoint. */
export interface EndpointChoice extends Omit<EndpointOnNodes, 'addressOn'> {
  readonly addressOn?: AddressPlace;
  readonly endpoint?: 'nodes' | 'machine';
}

type Kind = Pick<ClusterShape, 'engine' | 'mode' | 'provider'>;
type Deployment = EndpointChoice & PlacementRequest & Kind & Pick<ClusterShape, 'private'> & { readonly nodes: number };

/**
 * Where a new cluster's endpoint goes; undefined for a machine of its own. A request that does not say gets a machine, as it did in earlier
 * releases, unless the free hosts suffice only for the nodes. On a cloud it gets the nodes, and a floating address unless it is private.
 */
export const endpointOnNodesFor = (input: Deployment, machines?: MachineSupply): EndpointOnNodes | undefined => {
  const { endpoint, address, dnsName } = input;
  const isShort = machines !== undefined && freeMachinesFor(input, machines) <= input.nodes;
  const isOnCloud = isCloudProvider(input.provider);
  const isFromCloud = isOnCloud && input.private !== true;
  const isOnNodes = endpoint === undefined ? (address ?? dnsName ?? input.addressOn) !== undefined || isShort || isOnCloud : endpoint === 'nodes';
  if (!isOnNodes || !topologyOf(input).hasEndpoint) return undefined;
  return { ...(address !== undefined && { address }), ...(dnsName !== undefined && { dnsName }), ...(isFromCloud && { isFromCloud }), ...addressOnFor(input) };
};

/** Only an address that the nodes move themselves is quick enough by default. Without one, each switchover would outdate URLs or DNS caches. */
const addressOnFor = (input: Deployment): Pick<EndpointOnNodes, 'addressOn'> => {
  if (input.addressOn !== undefined) return input.addressOn === 'primary' ? { addressOn: 'primary' } : {};
  return input.address !== undefined && input.nodes >= 3 && topologyOf(input).hasOnePrimary ? { addressOn: 'primary-by-default' } : {};
};

const OCTET = '(?:25[0-5]|2[0-4]\\d|1\\d\\d|[1-9]?\\d)';
const IPV4 = new RegExp(`^${OCTET}(?:\\.${OCTET}){3}$`);
const DNS_NAME = /^(?=.{1,253}$)(?:[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?\.)+[a-z](?:[a-z0-9-]{0,61}[a-z0-9])?$/;

/** Returns the fields as facts have them: a name in lower case, and without its final dot. */
export const canonicalEndpointChoice = ({
  endpoint,
  address,
  dnsName,
  addressOn,
}: { readonly [K in keyof EndpointChoice]?: EndpointChoice[K] | undefined }): EndpointChoice => ({
  ...(endpoint !== undefined && { endpoint }),
  ...(addressOn !== undefined && { addressOn }),
  ...(address !== undefined && { address: address.trim() }),
  ...(dnsName !== undefined && { dnsName: dnsName.trim().toLowerCase().replace(/\.$/, '') }),
});

/** Returns what is wrong with the choice, as far as that can be told without asking a machine. */
export const endpointFaults = (input: EndpointChoice & Kind): Fault[] => {
  const { endpoint, address, dnsName, mode, provider } = input;
  const field = (['address', 'dnsName', 'addressOn'] as const).find((name) => input[name] !== undefined) ?? 'endpoint';
  const fault = (code: string, detail: string, of: string = field): Fault[] => [{ field: of, code, detail }];
  if (field === 'endpoint' && endpoint !== 'nodes') return [];
  if (!topologyOf(input).hasEndpoint) return fault('no-endpoint', `Mode ${mode} has no endpoint: clients connect to its nodes.`);
  if (traitsOfProvider(provider).isOnLoopback)
    return fault('endpoint-not-on-nodes', `On provider ${provider} the endpoint has its own address on this host. Choose provider ssh or docker.`);
  if (endpoint === 'machine')
    return fault('endpoint-not-on-nodes', 'An endpoint on a dedicated machine uses that machine’s address. Leave out one of the two options.');
  if (input.addressOn !== undefined && !topologyOf(input).hasOnePrimary)
    return fault('no-primary', `Mode ${mode} has neither a primary nor replicas: any member holds the address. Leave out --address-on.`, 'addressOn');
  if (address !== undefined && isCloudProvider(provider))
    return fault('address-from-cloud', `On ${provider} the cloud assigns the floating address when a cluster is deployed. Leave out --address.`);
  if (address !== undefined && !IPV4.test(address)) {
    return fault(
      'invalid-address',
      `${JSON.stringify(address)} is not an IPv4 address. Give an unused address in the hosts’ network, without a prefix length, such as 10.0.0.100.`,
    );
  }
  return dnsName === undefined || DNS_NAME.test(dnsName)
    ? []
    : fault('invalid-dns-name', `${JSON.stringify(dnsName)} is not a DNS name such as db.example.com.`, 'dnsName');
};

/** Whether the cluster has asked for this address, or its endpoint or one of its nodes has it. No other cluster may then take it. */
export const usesAddress = (cluster: ClusterShape, address: string): boolean =>
  cluster.endpointOnNodes?.address === address ||
  [cluster.endpoint, ...allNodesOf(cluster)].some((machine) => [machine?.address, ...Object.values<string>({ ...machine?.addresses })].includes(address));
