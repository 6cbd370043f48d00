import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { openFiles, processIds } from '../../processes/index.js';
import { programName } from './process-table.js';

/** All of 127.0.0.0/8 is the computer itself on Linux; the first 65536 addresses are used by others (127.0.0.1, 127.0.1.1, 127.0.0.53). */
export const DEFAULT_ADDRESS_RANGE: AddressRange = { first: '127.1.0.1', last: '127.254.255.254' };

/** Both ends belong to it. */
export interface AddressRange {
  readonly first: string;
  readonly last: string;
}

/**
 * Addresses of the range in the order in which an installation tries them: from a place that a hash of its root directory gives,
 * so that two installations on one computer rarely meet, and around. Those that end in 0 or 255 look like networks and are left out.
 */
export function* candidateAddresses(rootDirectory: string, range: AddressRange): Generator<string, undefined> {
  const [first, last] = [toNumber(range.first), toNumber(range.last)];
  if (last < first) throw new Error(`The address range ${range.first} to ${range.last} is empty.`);
  const size = last - first + 1;
  const hash = createHash('sha256').update(rootDirectory).digest().readUInt32BE(0);
  const start = size > 256 ? (hash % Math.floor(size / 256)) * 256 : 0;
  for (let at = 0; at < size; at++) {
    const address = first + ((start + at) % size);
    const lastByte = address & 0xff;
    if (lastByte !== 0 && lastByte !== 255) yield toText(address);
  }
}

const toNumber = (address: string): number => {
  const bytes = address.split('.').map(Number);
  const isLoopback = bytes.length === 4 && bytes[0] === 127 && bytes.every((byte) => Number.isInteger(byte) && byte >= 0 && byte <= 255);
  if (!isLoopback) throw new Error(`${address} is not a loopback address 127.x.y.z.`);
  return bytes.reduce((sum, byte) => sum * 256 + byte, 0);
};

const toText = (address: number): string => [24, 16, 8, 0].map((shift) => (address >>> shift) & 0xff).join('.');

/** Who has a port that is needed. */
export interface PortHolder {
  /** `postgres (pid 4711)`, or that it cannot be seen. */
  readonly holder: string;
  /** It has the port on every address of this computer. */
  readonly everywhere: boolean;
}

const LISTEN = '0A';
/** 0.0.0.0 and :: as in /proc/net/tcp. */
const EVERY_ADDRESS = ['00000000', '0'.repeat(32)];

/** Undefined when the port is free, which is tested by listening on it. */
export const findPortHolder = async (address: string, port: number): Promise<PortHolder | undefined> => {
  if (await canListen(address, port)) return undefined;
  const listeners = listenersOf(port);
  const everywhere = listeners.filter(({ local }) => EVERY_ADDRESS.includes(local));
  const here = listeners.filter(({ local }) => local === inHexadecimal(address) || local.endsWith(`FFFF0000${inHexadecimal(address)}`));
  const found = everywhere.length > 0 ? everywhere : here;
  return { holder: nameHolder(found.map(({ inode }) => inode)), everywhere: everywhere.length > 0 };
};

const canListen = (host: string, port: number): Promise<boolean> =>
  new Promise((resolve, reject) => {
    const server = createServer();
    server.once('error', (problem: NodeJS.ErrnoException) => (problem.code === 'EADDRINUSE' ? resolve(false) : reject(problem)));
    server.listen({ host, port, exclusive: true }, () => server.close(() => resolve(true)));
  });

interface Listener {
  readonly local: string;
  readonly inode: string;
}

/** Lines of /proc/net/tcp: number, local address and port, remote ones, state, …, inode; numbers in hexadecimal, see proc(5). */
const listenersOf = (port: number): Listener[] => {
  const wanted = port.toString(16).toUpperCase().padStart(4, '0');
  return ['/proc/net/tcp', '/proc/net/tcp6']
    .flatMap((table) => readFileSync(table, 'utf8').split('\n').slice(1))
    .map((line) => line.trim().split(/\s+/))
    .filter((fields) => fields[3] === LISTEN && fields[1]?.endsWith(`:${wanted}`))
    .map((fields) => ({ local: fields[1]?.split(':')[0] ?? '', inode: fields[9] ?? '' }));
};

/** 127.1.2.3 as 0302017F, as in /proc/net/tcp on little-endian machines. */
const inHexadecimal = (address: string): string =>
  address.split('.').map((byte) => Number(byte).toString(16).toUpperCase().padStart(2, '0')).reverse().join('');

const nameHolder = (inodes: readonly string[]): string => {
  const sockets = new Set(inodes.map((inode) => `socket:[${inode}]`));
  const pid = processIds().find((candidate) => openFiles(candidate).some((file) => sockets.has(file)));
  return pid === undefined ? 'a process that cannot be seen from here' : `${programName(pid)} (pid ${pid})`;
};
