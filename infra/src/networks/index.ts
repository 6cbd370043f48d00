import { createSocket } from 'node:dgram';
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { BlockList, isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import ipaddr from 'ipaddr.js';

/** System codes of a failed or lost connection to an IP address, such as a node's. */
export const ADDRESS_UNREACHABLE_CODES: readonly string[] = ['ECONNREFUSED', 'ECONNRESET', 'EPIPE', 'ETIMEDOUT', 'EHOSTUNREACH', 'ENETUNREACH'];
/** System codes of a failed or lost connection to a host name, such as the event store's. */
export const HOST_UNREACHABLE_CODES: readonly string[] = [...ADDRESS_UNREACHABLE_CODES, 'ENOTFOUND', 'EAI_AGAIN'];
/** System codes of a Unix socket that does not exist, is not listened on, or was closed because its program ended. */
export const SOCKET_UNREACHABLE_CODES: readonly string[] = ['ENOENT', 'ECONNREFUSED', 'ECONNRESET', 'EPIPE'];

/** Thrown by `within`. A server that is frozen accepts connections and answers nothing. */
export class NoAnswer extends Error {
  override readonly name = 'NoAnswer';
}

/** Throws NoAnswer if the work takes longer. The work itself is not stopped. */
export const within = async <T>(limitMs: number, work: Promise<T>): Promise<T> => {
  let timer: NodeJS.Timeout | undefined;
  try {
    return await Promise.race([work, new Promise<never>((_, reject) => (timer = setTimeout(() => reject(new NoAnswer(`No answer within ${limitMs} ms.`)), limitMs)))]);
  } finally {
    clearTimeout(timer);
  }
};

interface Network {
  readonly address: ipaddr.IPv4 | ipaddr.IPv6;
  readonly bytes: Uint8Array;
  readonly bits: number;
}

/** Normalizes and sorts IP addresses and ranges, dropping those contained in another. Reports invalid entries by index, with a message. */
export const canonicalNetworks = (texts: readonly string[]): { readonly networks: readonly string[]; readonly faults: readonly { readonly at: number; readonly code: string; readonly detail: string }[] } => {
  const faults: { at: number; code: string; detail: string }[] = [];
  const read = texts.flatMap((text, at) => {
    const found = readNetwork(text.trim());
    if ('address' in found) return [found];
    faults.push({ at, ...found });
    return [];
  });
  const kept: Network[] = [];
  // Two ranges are disjoint or nested, and the enclosing one sorts first.
  for (const network of read.sort(inOrder)) {
    const last = kept.at(-1);
    if (last === undefined || !holds(last, network)) kept.push(network);
  }
  return { networks: kept.map(textOf), faults };
};

const EXAMPLES = 'such as 203.0.113.5, 203.0.113.0/24 or 2001:db8::/32';

const readNetwork = (text: string): Network | { readonly code: string; readonly detail: string } => {
  const [written = '', prefix, ...rest] = text.split('/');
  const version = written.includes('%') ? 0 : isIP(written);
  const bitsMax = version === 6 ? 128 : 32;
  const bits = prefix === undefined ? bitsMax : /^\d{1,3}$/.test(prefix) ? Number(prefix) : Infinity;
  if (version === 0 || rest.length > 0 || bits > bitsMax) return { code: 'not-a-network', detail: `${JSON.stringify(text)} is neither an IP address nor a range ${EXAMPLES}.` };
  const network = networkOf(ipaddr.parse(written), bits);
  if (isFirst(network)) return network;
  const range = `${network.address.toString()}/${network.bits}`;
  const first = network.address.kind() === 'ipv4' ? ipaddr.IPv4.networkAddressFromCIDR(range) : ipaddr.IPv6.networkAddressFromCIDR(range);
  return { code: 'host-bits-set', detail: `${text} has host bits set. To specify the range, use ${first.toString()}/${network.bits}.` };
};

/** Converts IPv4-mapped IPv6 addresses (RFC 4291, 2.5.5.2) to IPv4, as they appear in packets. */
const networkOf = (address: ipaddr.IPv4 | ipaddr.IPv6, bits: number): Network =>
  address instanceof ipaddr.IPv6 && address.isIPv4MappedAddress() && bits >= 96 ? networkOf(address.toIPv4Address(), bits - 96) : { address, bytes: Uint8Array.from(address.toByteArray()), bits };

/** Whether nothing but zeros follows the prefix. */
const isFirst = ({ bytes, bits }: Network): boolean => bytes.every((byte, at) => (byte & (0xff >> Math.min(8, Math.max(0, bits - at * 8)))) === 0);

const textOf = ({ address, bytes, bits }: Network): string => (bits === bytes.length * 8 ? address.toString() : `${address.toString()}/${bits}`);

const inOrder = (one: Network, other: Network): number => one.bytes.length - other.bytes.length || Buffer.compare(one.bytes, other.bytes) || one.bits - other.bits;

const holds = (range: Network, other: Network): boolean => range.bytes.length === other.bytes.length && range.bits <= other.bits && other.address.match(range.address, range.bits);

/** Tells whether one of these networks, in canonical form, holds an address. */
export const inNetworks = (networks: readonly string[]): ((address: string) => boolean) => {
  const list = new BlockList();
  for (const network of networks) {
    const [address = '', bits] = network.split('/');
    const family = familyOf(address);
    list.addSubnet(address, Number(bits ?? (family === 'ipv6' ? 128 : 32)), family);
  }
  return (address) => list.check(address, familyOf(address));
};

const familyOf = (address: string): 'ipv4' | 'ipv6' => (isIP(address) === 6 ? 'ipv6' : 'ipv4');

/** Link-local ranges, and the other addresses of clouds' metadata services. */
export const isLinkLocal = inNetworks(['169.254.0.0/16', 'fe80::/10', 'fd00:ec2::254', '100.100.100.200']);

/** A connection to one of these reaches the computer that makes it. */
const isLoopback = inNetworks(['127.0.0.0/8', '::1', '0.0.0.0/8', '::']);
const isThisComputer = (address: string): boolean => isLoopback(address) || Object.values(networkInterfaces()).some((own) => own?.some((each) => each.address === address));
const DEFAULT_PORTS: Readonly<Record<string, number>> = { postgres: 5432, postgresql: 5432, esdb: 2113, http: 80, https: 443 };

/**
 * Returns the function that says why the source of a migration may not be at an address and port.
 *
 * @param networks the only ones that are allowed; all if empty
 * @param services the control plane's own, each a URL with one or more hosts, or `host:port`
 */
export const sourceRule = (networks: readonly string[], services: readonly string[]): ((address: string, port: number) => Promise<string | undefined>) => {
  const isAllowed = inNetworks(networks);
  const places = services.flatMap((service) => {
    const [, scheme = '', hosts = ''] = /^(?:(\w+)[\w+]*:\/\/)?(?:[^/]*@)?([^/?]*)/.exec(service) ?? [];
    return hosts.split(',').map((each) => {
      const [, host, port = DEFAULT_PORTS[scheme]] = /^\[?(.*?)\]?(?::(\d+))?$/.exec(each) ?? [];
      return { host: host || 'localhost', port: Number(port) };
    });
  });
  return async (written, port) => {
    if (isIP(written) === 0) return `${written} is not an IP address.`;
    const address = ipaddr.process(written).toString();
    if (isLinkLocal(address)) return `${address} is a link-local or metadata address.`;
    if (networks.length > 0 && !isAllowed(address)) return `${address} is not in HOLDFAST_MIGRATION_NETWORKS.`;
    const own = (await Promise.all(places.filter((place) => place.port === port).map(({ host }) => lookup(host, { all: true })))).flat();
    // A service on this computer may listen on all its addresses.
    return own.some((each) => each.address === address || (isThisComputer(each.address) && isThisComputer(address))) ? 'That is a service of Holdfast itself.' : undefined;
  };
};

/** Returns this computer's source address for a destination; undefined if there is no route. Sends nothing. */
export const sourceTowards = async (address: string): Promise<string | undefined> => {
  const socket = createSocket(familyOf(address) === 'ipv6' ? 'udp6' : 'udp4');
  try {
    // Any port will do: only the route is asked for.
    socket.connect(9, address);
    await once(socket, 'connect');
    return socket.address().address;
  } catch {
    return undefined;
  } finally {
    socket.close();
  }
};

export { keepingConnections, keptConnections, type Closable } from './kept-connections.js';
