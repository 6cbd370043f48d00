import {
  CLUSTER_FOLD,
  CLUSTER_STREAM_PREFIX,
  messageOf,
  projectOfCluster,
  usesAddress,
  type AddressProblem,
  type EndpointChoice,
  type EventStore,
  type ExistingCluster,
} from '@holdfast/domain';
import { inNetworks } from '@holdfast/infra/networks';
import { Problem, unavailable } from '../problems/problem.js';

/** What a plan needs to know about the addresses of hosts. */
export interface HostAddresses {
  /** Whether a registered host has this address. */
  isOfHost(address: string): Promise<boolean>;
  /** Asks the hosts that are chosen by their ids, or by the machines that they serve. Throws if none of them answers. */
  check(address: string, hosts: { readonly hostIds: readonly string[]; readonly machineIds: readonly string[] }): Promise<AddressProblem | undefined>;
}

export interface EndpointCheckParts {
  readonly store: Pick<EventStore, 'listStreams' | 'readState'>;
  /** The only networks from which a cluster may get an address. Empty or absent: no such limit. */
  readonly addressNetworks?: readonly string[];
  /** The domains under which clusters may have names. Absent without a DNS hook. */
  readonly dnsSuffixes?: readonly string[] | undefined;
  readonly hostAddresses?: HostAddresses | undefined;
}

/** The cluster that asks for an address or a name. */
export interface Asking {
  readonly project: string;
  /** Absent for a deployment. */
  readonly cluster: ExistingCluster | undefined;
  /** The hosts that the plan has chosen. */
  readonly hostIds: readonly string[];
}

export const refusal = (field: keyof EndpointChoice, code: string, detail: string): Problem =>
  new Problem(422, code, detail, { errors: [{ field, code, detail }] });

/** Throws a Problem unless a cluster can have the address and the DNS name that a request asks for. What it has already is not checked again. */
export const checkEndpoint = async (parts: EndpointCheckParts, wanted: EndpointChoice, { project, cluster, hostIds }: Asking): Promise<void> => {
  // Also that of the endpoint's own host, which would be lost to the installation.
  if (wanted.address !== undefined && wanted.address !== cluster?.endpointOnNodes?.address) checkNetwork(wanted.address, parts.addressNetworks);
  const address = mayKeep(cluster, wanted.address) ? undefined : wanted.address;
  const dnsName = wanted.dnsName === cluster?.endpointOnNodes?.dnsName ? undefined : wanted.dnsName;
  if (address === undefined && dnsName === undefined) return;
  if (dnsName !== undefined) checkSuffix(dnsName, parts.dnsSuffixes);
  // From the facts, since a stopped cluster answers no ARP request.
  for await (const other of clustersIn(parts.store)) {
    const whose = projectOfCluster(other) === project ? `cluster ${other.name}` : 'a cluster of another project';
    if (dnsName !== undefined && other.endpointOnNodes?.dnsName === dnsName) {
      throw refusal('dnsName', 'dns-name-in-use', `The name ${dnsName} belongs to ${whose}. Choose another name.`);
    }
    if (address !== undefined && usesAddress(other, address)) {
      throw refusal('address', 'address-in-use', `The address ${address} belongs to ${whose}. Choose an unused one.`);
    }
  }
  if (address === undefined || parts.hostAddresses === undefined) return;
  await checkOnHosts(parts.hostAddresses, address, { hostIds, machineIds: cluster?.nodes.map(({ id }) => id) ?? [] });
};

/** The address of the endpoint's own machine can become the one that moves. That of a node cannot, although the endpoint listens there. */
const mayKeep = (cluster: ExistingCluster | undefined, address: string | undefined): boolean =>
  cluster !== undefined &&
  [cluster.endpoint?.address, cluster.endpointOnNodes?.address].includes(address) &&
  cluster.nodes.every((node) => node.address !== address);

/** ARP cannot tell a spare address from that of a server which is restarting. */
const checkNetwork = (address: string, networks: readonly string[] = []): void => {
  if (networks.length === 0 || inNetworks(networks)(address)) return;
  const detail = `The address ${address} is not in ${networks.join(', ')}, as this installation requires (HOLDFAST_ADDRESS_NETWORKS).`;
  throw refusal('address', 'address-not-allowed', `${detail} Choose a spare address there, or ask its operator to add the network.`);
};

const checkSuffix = (name: string, suffixes: readonly string[] | undefined): void => {
  if (suffixes === undefined) {
    const detail =
      `This installation has no DNS hook, so nothing could keep ${name} up to date. ` +
      'Its operator must set HOLDFAST_DNS_HOOK: see docs/how-to/connect-applications.md.';
    throw refusal('dnsName', 'no-dns-hook', detail);
  }
  if (suffixes.some((suffix) => name.endsWith(`.${suffix}`))) return;
  const allowed = suffixes.map((suffix) => `.${suffix}`).join(' or ');
  const detail = `The name ${name} does not end in ${allowed}, as this installation requires (HOLDFAST_DNS_SUFFIXES).`;
  throw refusal('dnsName', 'dns-name-not-allowed', `${detail} Choose a name that does, or ask its operator to add the domain.`);
};

const checkOnHosts = async (hosts: HostAddresses, address: string, chosen: Parameters<HostAddresses['check']>[1]): Promise<void> => {
  if (await hosts.isOfHost(address)) {
    throw refusal('address', 'address-in-use', `The address ${address} belongs to a registered host. Choose a spare one in the hosts' network.`);
  }
  const problem = await hosts.check(address, chosen).catch((error: unknown) => {
    throw unavailable('provider-unavailable', `No host could check the address ${address}: ${messageOf(error)}`);
  });
  if (problem !== undefined) throw refusal('address', problem.code, problem.detail);
};

export async function* clustersIn(store: EndpointCheckParts['store']): AsyncGenerator<ExistingCluster> {
  for (const stream of await store.listStreams(CLUSTER_STREAM_PREFIX)) {
    const cluster = (await store.readState(stream, CLUSTER_FOLD))?.state;
    if (cluster !== undefined && cluster.status !== 'absent' && cluster.status !== 'deleted') yield cluster;
  }
}
