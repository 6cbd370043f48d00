import type { ClusterView } from '../client/holdfast-api.js';
import { readersOf } from './max-lag.js';

type Endpoint = NonNullable<ClusterView['endpoint']>;

/** The addresses of a cluster, where they lead, and which machines serve them. */
export const endpointLines = (endpoint: Endpoint | undefined, isStandby = false): string[] => {
  const main = isStandby ? 'Main address ' : 'Read-write   ';
  if (endpoint === undefined) return [`${main} -`, 'Read-only     -'];
  // The API of an earlier release has no `host`.
  const { address, host = address, readWriteNode = 'nobody', pooledPort, poolMode, publicCertificate: shown } = endpoint;
  const pooled = `${shown?.name ?? host}:${pooledPort}`;
  return [
    `${main} ${host}:${endpoint.readWritePort} → ${readWriteNode}${isStandby ? ' (refuses writes until it takes over)' : ''}`,
    `Read-only     ${host}:${endpoint.readOnlyPort} → ${readersOf(endpoint)}`,
    ...(pooledPort === undefined ? [] : [`Pooled        ${pooled} → ${readWriteNode}${poolMode === 'session' ? ' (session mode)' : ''}`]),
    ...(shown === undefined ? [] : [`ACME          the pooled address has a public certificate, valid until ${shown.expiresAt.slice(0, 10)}`]),
    ...roleLines(endpoint, isStandby),
  ];
};

const roleLines = ({ address, hosts, moving, dnsName, addressOn, holder, grantor, grantors, formerHolders }: Endpoint, isStandby: boolean): string[] => {
  if (holder === undefined) return [];
  const follows = addressOn === 'primary' ? `; it follows the ${isStandby ? 'first replica' : 'primary'}` : '';
  return [
    `Endpoint      ${holder} ${moving === true ? `holds the floating address ${address}` : `listens on its own address, ${address}`}${follows}`,
    ...(dnsName === undefined ? [] : [`DNS name      ${dnsName} → ${address}`]),
    ...(hosts === undefined ? [] : [`All nodes     ${hosts.join(', ')}: list all in clients, since the endpoint can move to any`]),
    ...(grantor === undefined ? [] : [`Leases        granted by ${grantors?.join(' or ') ?? grantor}`]),
    ...(formerHolders === undefined ? [] : [`Not closed    the former endpoint on ${formerHolders.join(', ')}; it is closed once that machine is reachable`]),
  ];
};
