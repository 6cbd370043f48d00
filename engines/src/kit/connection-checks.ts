import { readFile } from 'node:fs/promises';
import type { Socket } from 'node:net';
import { type ConnectionOptions, createSecureContext, type SecureContext } from 'node:tls';
import type { EngineNode, ServerAddress, ServerIdentity } from '@holdfast/domain';
import { EngineNodeError } from './node-errors.js';

/** Kept outside the server's data, so that a copy or rewind cannot bring in another node's files. */
export const CERTIFICATE_FILES = {
  /** The server's key and certificate in one file, so that a server never starts with one that does not fit the other. */
  identity: 'server.pem',
  /** CA certificate with which a node verifies the servers that it connects to. */
  authority: 'authority.pem',
} as const;

export const isOnLoopback = ({ machine }: Pick<ServerAddress, 'machine'>): boolean => machine.address.startsWith('127.') || machine.address === '::1';

/** Thrown before any password is sent, when whatever listens on a node's port does not prove that it is this node's server. */
export class ServerNotProven extends EngineNodeError {
  override readonly name = 'ServerNotProven';
  constructor({ name, machine, port }: ServerAddress, reason: string) {
    super(name, `the process on ${machine.address}:${port} did not present this node's certificate, so no password was sent: ${reason}. Identify the process; for an expired certificate, run ./holdfast clusters renew-certificates.`);
  }
}

/** Making a context takes longer than a handshake. The limit allows for more clusters than a worker is designed for. */
const CONTEXTS_MAX = 2_000;
const contexts = new Map<string, SecureContext>();

const contextTrusting = (authority: string): SecureContext => {
  const context = contexts.get(authority) ?? createSecureContext({ ca: authority });
  if (contexts.size >= CONTEXTS_MAX) contexts.clear();
  contexts.set(authority, context);
  return context;
};

/** Returns the TLS options that verify a server; undefined if it has no certificate. */
export const tlsTo = ({ authority, machine }: Pick<ServerAddress, 'authority' | 'machine'>): ConnectionOptions | undefined =>
  authority === undefined ? undefined : { secureContext: contextTrusting(authority), host: machine.address };

/** Error codes of OpenSSL and Node for a bad certificate or a peer without TLS. */
const REFUSALS = /^(?:CERT_|HANDSHAKE_(?:NO_SSL_SUPPORT|SSL_ERROR)|DEPTH_ZERO_SELF_SIGNED_CERT|EPROTO|ERR_SSL_|ERR_TLS_|INVALID_|SELF_SIGNED_CERT_IN_CHAIN|UNABLE_TO_)/;

/** Converts a failed certificate check to ServerNotProven; returns other errors unchanged. @param code of the error */
export const unprovenOr = (node: ServerAddress, error: unknown, code: string): unknown =>
  node.authority !== undefined && REFUSALS.test(code) ? new ServerNotProven(node, (error as Partial<Error>).message ?? code) : error;

/** Thrown before any password is sent. */
export class ListenerNotOurs extends EngineNodeError {
  override readonly name = 'ListenerNotOurs';
  constructor({ name, machine, port }: ServerAddress, uid: number) {
    super(name, `a process of user ${uid} is listening on ${machine.address}:${port}, but Holdfast runs no server as that user. No password was sent. Identify the process.`);
  }
}

/** The user that servers run as when Holdfast runs as root. */
const SERVERS_USER = 'holdfast';
const LISTENING = '0A';

/**
 * Checks which user owns the listening socket of a local server, which without TLS cannot prove its identity. Any user can take the port of a
 * stopped server. Does nothing for addresses other than loopback.
 */
export const requireOwnListener = async (node: ServerAddress): Promise<void> => {
  if (!/^127\.\d+\.\d+\.\d+$/.test(node.machine.address) || process.platform !== 'linux') return;
  const [table, users] = await Promise.all([readFile('/proc/net/tcp', 'latin1'), readFile('/etc/passwd', 'utf8')]);
  const uid = listenerIn(table, node.machine.address, node.port);
  const own = Number(users.split('\n').find((line) => line.startsWith(`${SERVERS_USER}:`))?.split(':')[2] ?? 0);
  if (uid !== undefined && ![0, own, process.getuid?.()].includes(uid)) throw new ListenerNotOurs(node, uid);
};

/** Returns the listener's user ID, or undefined if there is none. Columns: https://www.kernel.org/doc/Documentation/networking/proc_net_tcp.txt */
export const listenerIn = (table: string, address: string, port: number): number | undefined => {
  const hex = (value: number, digits: number): string => value.toString(16).toUpperCase().padStart(digits, '0');
  const bytes = address.split('.').reverse().map((part) => hex(Number(part), 2)).join('');
  const places = [bytes, '00000000'].map((host) => `${host}:${hex(port, 4)}`);
  const rows = table.split('\n').map((line) => line.trim().split(/\s+/));
  // A socket bound to this address takes precedence over a wildcard one.
  const found = places.flatMap((place) => rows.filter(([, local, , state]) => local === place && state === LISTENING))[0];
  return found === undefined ? undefined : Number(found[7]);
};

/** Larger than any response to a driver's statement. */
const ANSWER_BYTES_MAX = 64 * 1024 * 1024;
const LOOK_EVERY_MS = 20;

export class AnswerTooLarge extends Error {}

/** Closes the connection if a response exceeds the limit. Clients buffer a whole row, so an endless one would exhaust memory. */
export const withAnswerLimit = async <T>(nodeName: string, socket: Pick<Socket, 'bytesRead' | 'destroy'>, work: () => Promise<T>): Promise<T> => {
  const before = socket.bytesRead;
  const timer = setInterval(() => {
    if (socket.bytesRead - before <= ANSWER_BYTES_MAX) return;
    clearInterval(timer);
    socket.destroy(new AnswerTooLarge(`${nodeName}: its server sent more than ${ANSWER_BYTES_MAX} bytes in one response, which Holdfast servers never do. Check what is on its port.`));
  }, LOOK_EVERY_MS);
  try {
    return await work();
  } finally {
    clearInterval(timer);
  }
};

/** Writes key and certificates to the machine. Returns the node as it is once its server uses them. */
export const writeIdentity = async (node: EngineNode, { key, certificate, authority, onlyEncrypted }: ServerIdentity): Promise<EngineNode> => {
  await node.machine.writeFile(CERTIFICATE_FILES.authority, authority);
  await node.machine.writeFile(CERTIFICATE_FILES.identity, key + certificate, { mode: 0o600 });
  return { ...node, authority, onlyEncrypted };
};
