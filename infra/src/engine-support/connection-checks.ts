import { readFile } from 'node:fs/promises';
import type { Socket } from 'node:net';
import type { ConnectionOptions } from 'node:tls';
import type { ServerAddress } from '@holdfast/domain';
import { EngineNodeError } from './node-errors.js';

/** Files on a node's machine, beside its data: neither a copy nor a rewind brings another node's. */
export const CERTIFICATE_FILES = {
  /** The server's key and certificate in one file, so that a server never starts with one that does not fit the other. */
  identity: 'server.pem',
  /** By which a node knows the servers that it connects to. */
  authority: 'authority.pem',
} as const;

/** What is said to such a node does not leave its computer. */
export const isOnLoopback = ({ machine }: Pick<ServerAddress, 'machine'>): boolean => machine.address.startsWith('127.') || machine.address === '::1';

/** Thrown before any password is sent, when whatever listens on a node's port does not prove that it is this node's server. */
export class ServerNotProven extends EngineNodeError {
  override readonly name = 'ServerNotProven';
  constructor({ name, machine, port }: ServerAddress, reason: string) {
    super(name, `what listens on ${machine.address}:${port} did not show this node's certificate, and got no password: ${reason}. Find out which program it is; for an expired certificate, run ./holdfast clusters renew-certificates.`);
  }
}

/** How Node's client makes sure of a server; undefined for one without a certificate. */
export const tlsTo = ({ authority, machine }: Pick<ServerAddress, 'authority' | 'machine'>): ConnectionOptions | undefined =>
  authority === undefined ? undefined : { ca: authority, host: machine.address };

/** What OpenSSL and Node say of a certificate, and of a program that does not speak TLS. */
const REFUSALS = /^(?:CERT_|HANDSHAKE_(?:NO_SSL_SUPPORT|SSL_ERROR)|DEPTH_ZERO_SELF_SIGNED_CERT|EPROTO|ERR_SSL_|ERR_TLS_|INVALID_|SELF_SIGNED_CERT_IN_CHAIN|UNABLE_TO_)/;

/** The error to throw in place of one that comes of a failed proof; others stay as they are. @param code of the error */
export const unprovenOr = (node: ServerAddress, error: unknown, code: string): unknown =>
  node.authority !== undefined && REFUSALS.test(code) ? new ServerNotProven(node, (error as Partial<Error>).message ?? code) : error;

/** Thrown before any password is sent. */
export class ListenerNotOurs extends EngineNodeError {
  override readonly name = 'ListenerNotOurs';
  constructor({ name, machine, port }: ServerAddress, uid: number) {
    super(name, `a program of user ${uid} listens on ${machine.address}:${port}, which no server of Holdfast is run by. It got no password. Find out which program it is.`);
  }
}

/** The user that servers run as where Holdfast is run by root. */
const SERVERS_USER = 'holdfast';
const LISTENING = '0A';

/**
 * For servers that cannot encrypt, and so cannot prove who they are: they are on this computer, and the system says whose program it is that listens
 * there. Any user may take the port of a server that is stopped. Nothing to do for other addresses.
 */
export const requireOwnListener = async (node: ServerAddress): Promise<void> => {
  if (!/^127\.\d+\.\d+\.\d+$/.test(node.machine.address) || process.platform !== 'linux') return;
  const [table, users] = await Promise.all([readFile('/proc/net/tcp', 'latin1'), readFile('/etc/passwd', 'utf8')]);
  const uid = listenerIn(table, node.machine.address, node.port);
  const own = Number(users.split('\n').find((line) => line.startsWith(`${SERVERS_USER}:`))?.split(':')[2] ?? 0);
  if (uid !== undefined && ![0, own, process.getuid?.()].includes(uid)) throw new ListenerNotOurs(node, uid);
};

/** Who listens there; undefined where nobody does. Columns: https://www.kernel.org/doc/Documentation/networking/proc_net_tcp.txt */
export const listenerIn = (table: string, address: string, port: number): number | undefined => {
  const hex = (value: number, digits: number): string => value.toString(16).toUpperCase().padStart(digits, '0');
  const bytes = address.split('.').reverse().map((part) => hex(Number(part), 2)).join('');
  const places = [bytes, '00000000'].map((host) => `${host}:${hex(port, 4)}`);
  const rows = table.split('\n').map((line) => line.trim().split(/\s+/));
  // A socket for this very address is asked before one for all of them.
  const found = places.flatMap((place) => rows.filter(([, local, , state]) => local === place && state === LISTENING))[0];
  return found === undefined ? undefined : Number(found[7]);
};

/** No statement of a driver has an answer of this length. */
const ANSWER_BYTES_MAX = 64 * 1024 * 1024;
const LOOK_EVERY_MS = 20;

export class AnswerTooLarge extends Error {}

/** Ends the connection when more comes while `work` waits for an answer: clients keep a row until it is whole, and one that never ends would use up this process's memory. */
export const withAnswerLimit = async <T>(nodeName: string, socket: Pick<Socket, 'bytesRead' | 'destroy'>, work: () => Promise<T>): Promise<T> => {
  const before = socket.bytesRead;
  const timer = setInterval(() => {
    if (socket.bytesRead - before <= ANSWER_BYTES_MAX) return;
    clearInterval(timer);
    socket.destroy(new AnswerTooLarge(`${nodeName}: its server sent more than ${ANSWER_BYTES_MAX} bytes as one answer, as no server of Holdfast does. Find out what listens there.`));
  }, LOOK_EVERY_MS);
  try {
    return await work();
  } finally {
    clearInterval(timer);
  }
};
