import { createHash } from 'node:crypto';
import { HostRefused, type HostProblemCode } from '@holdfast/domain';
import ssh2, { type ConnectConfig, type ServerHostKeyAlgorithm } from 'ssh2';
import { TransportFailed } from '../debian/transport.js';

/** A server's address, the login, and the check of its host key. */
export interface SshTarget {
  readonly hostId: string;
  readonly address: string;
  readonly port: number;
  readonly user: string;
  /** Called for each new connection, so that the key is not cached. */
  readonly privateKey: () => Promise<string>;
  /** Called with the host key's fingerprint before login. Rejects if it is not the known one. */
  readonly acceptHostKey: (fingerprint: string) => Promise<void>;
}

/** Timeouts; tests use shorter ones. */
export interface SshLimits {
  /** TCP, key exchange and login. */
  readonly connectMs: number;
  /** Interval of keepalive messages, and how many may stay unanswered. */
  readonly keepAliveMs: number;
  readonly keepAliveCountMax: number;
  /** An unused connection is closed after this. */
  readonly idleMs: number;
}

export const DEFAULT_SSH_LIMITS: SshLimits = { connectMs: 15_000, keepAliveMs: 5_000, keepAliveCountMax: 3, idleMs: 120_000 };

/** The connection failed; `code` is one of those of a host's check. */
export class SshConnectFailed extends TransportFailed {
  constructor(
    readonly code: Extract<HostProblemCode, 'host-unreachable' | 'host-login-refused' | 'host-key-changed'>,
    message: string,
    options: ErrorOptions = {},
  ) {
    super(message, { ...options, ...(code === 'host-unreachable' ? {} : { unreachableCode: code }) });
  }
}

/**
 * This order determines which host key a server presents. It is fixed here, because a change in the library's default would look like a changed key.
 */
const HOST_KEY_ORDER: ServerHostKeyAlgorithm[] = ['ssh-ed25519', 'ecdsa-sha2-nistp256', 'ecdsa-sha2-nistp384', 'ecdsa-sha2-nistp521', 'rsa-sha2-512', 'rsa-sha2-256'];

/** As OpenSSH shows it: `SHA256:` and the digest in base64 without padding. */
export const fingerprintOf = (hostKey: Buffer): string => `SHA256:${createHash('sha256').update(hostKey).digest('base64').replace(/=+$/, '')}`;

/** Connects and logs in. Throws SshConnectFailed, or what `acceptHostKey` threw when that is no refusal. */
export const openConnection = async (target: SshTarget, limits: SshLimits): Promise<ssh2.Client> => {
  const privateKey = await target.privateKey();
  return new Promise((resolve, reject) => {
    const client = new ssh2.Client();
    let refusal: unknown;
    const verify = (key: Buffer, answer: (isIt: boolean) => void): void => {
      target.acceptHostKey(fingerprintOf(key)).then(
        () => answer(true),
        (problem: unknown) => {
          refusal = problem;
          answer(false);
        },
      );
    };
    // After the handshake, an error closes the connection, and callers see their channels close.
    client.on('error', (problem) => reject(refusal === undefined ? failureOf(target, problem) : refusalOf(refusal)));
    client.once('close', () => reject(new SshConnectFailed('host-unreachable', `${placeOf(target)} closed the connection before the login was done.`)));
    client.once('ready', () => resolve(client));
    connect(client, { ...configurationOf(target, limits), privateKey, hostVerifier: verify }, reject);
  });
};

const connect = (client: ssh2.Client, configuration: ConnectConfig, reject: (problem: unknown) => void): void => {
  try {
    client.connect(configuration);
  } catch {
    // The library's message may contain parts of the key.
    reject(new SshConnectFailed('host-login-refused', 'The private key that is kept for this host cannot be read. Remove the host, and add it with another key.'));
  }
};

const configurationOf = ({ address, port, user }: SshTarget, limits: SshLimits): ConnectConfig => ({
  host: address,
  port,
  username: user,
  readyTimeout: limits.connectMs,
  keepaliveInterval: limits.keepAliveMs,
  keepaliveCountMax: limits.keepAliveCountMax,
  algorithms: { serverHostKey: HOST_KEY_ORDER },
  authHandler: ['publickey'],
});

/** The address for use in messages. */
export const placeOf = ({ address, port }: Pick<SshTarget, 'address' | 'port'>): string => `${address} port ${port}`;

const refusalOf = (refusal: unknown): Error => {
  if (refusal instanceof HostRefused && refusal.code === 'host-key-changed') return new SshConnectFailed('host-key-changed', refusal.message, { cause: refusal });
  return refusal instanceof Error ? refusal : new Error('The host key could not be verified.', { cause: refusal });
};

const failureOf = (target: SshTarget, problem: Error & ssh2.ClientErrorExtensions): SshConnectFailed => {
  if (problem.level === 'client-authentication') {
    return new SshConnectFailed('host-login-refused', `${placeOf(target)} does not let ${target.user} in with this key. Add the public key to ~${target.user}/.ssh/authorized_keys.`);
  }
  return new SshConnectFailed('host-unreachable', `${placeOf(target)} cannot be reached: ${problem.message || 'the connection failed'}.`, { cause: problem });
};

/** Returns why a private key is unusable, without revealing any of it; undefined if it is usable. */
export const faultOfPrivateKey = (text: string): string | undefined => {
  const parsed = ssh2.utils.parseKey(text);
  if (parsed instanceof Error) {
    if (/passphrase|encrypted/i.test(parsed.message)) return 'The private key is protected by a passphrase. Create an unprotected key for Holdfast: ssh-keygen -t ed25519 -N "" -f FILE.';
    return 'It is not a private key in the OpenSSH or PEM format. Make one: ssh-keygen -t ed25519 -N "" -f FILE.';
  }
  return parsed.isPrivateKey() ? undefined : 'It is a public key; the private one is needed, and stays in Holdfast, encrypted.';
};
