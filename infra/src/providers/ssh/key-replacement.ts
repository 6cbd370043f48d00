// Replaces SSH keys, for hosts and for cloud machines. At every moment, each server accepts the stored login key and shows a recorded host key.
import { PassThrough } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';
import { KeysNotReplaced, SecretNotFound, type Secrets } from '@holdfast/domain';
import { readScript } from '../../scripts/index.js';
import { askHost } from './hosts.js';
import { isSameKey, newKey, publicKeyOf } from './key-pairs.js';
import { SshConnectFailed, SshTransport, type SshTarget } from './ssh-transport.js';

const KEYS = readScript(import.meta.url, 'scripts/keys.sh');
const BUSY = 75;
const ASK_MS = 60_000;
/** A server drops the lock after this time, in case its holder's computer is lost. */
const HOLD_SECONDS = 300;
const RESTART_MS = 30_000;
const RETRY_MS = 500;

export type KeyStore = Pick<Secrets, 'get' | 'put' | 'destroy'>;

/** A server whose keys are replaced. Every call opens a connection, since one that is open proves neither key. */
export class KeyedServer {
  /** @param hostKeys the fingerprints that it may show, the pinned one first */
  constructor(
    readonly name: string,
    private readonly target: Omit<SshTarget, 'privateKey' | 'acceptHostKey'>,
    public hostKeys: readonly string[],
  ) {}

  /** Runs a function of scripts/keys.sh, and returns the lines that it prints. */
  async run(privateKey: string, verb: string, ...args: readonly string[]): Promise<string[]> {
    const transport = this.connect(privateKey);
    try {
      const { exitCode, stdout, stderr } = await askHost(transport, { script: KEYS, args: [verb, ...args], timeoutMs: ASK_MS });
      if (exitCode === 0) return stdout.split('\n');
      throw new KeysNotReplaced('keys-not-replaced', `The keys of ${this.name} cannot be changed: ${stderr.trim().slice(-1000)} Fix that, and repeat.`);
    } finally {
      await transport.close();
    }
  }

  /** What scripts/keys.sh finds about the account and this key. */
  look(privateKey: string, about = privateKey): Promise<string[]> {
    return this.run(privateKey, 'look', this.user, publicKeyOf(about).blob);
  }

  async accepts(privateKey: string): Promise<boolean> {
    const transport = this.connect(privateKey);
    try {
      await askHost(transport, { script: 'true', as: 'login', timeoutMs: ASK_MS });
      return true;
    } catch (error) {
      // A refusal by the jump host has a cause, and says nothing about this server.
      if (error instanceof SshConnectFailed && error.code === 'host-login-refused' && error.cause === undefined) return false;
      throw error;
    } finally {
      await transport.close();
    }
  }

  get user(): string {
    return this.target.user;
  }

  connect(privateKey: string): SshTransport {
    return new SshTransport({ ...this.target, privateKey: async () => privateKey, acceptHostKey: onlyHostKeys(this.name, this.hostKeys) });
  }
}

export const onlyHostKeys =
  (name: string, known: readonly (string | undefined)[]): SshTarget['acceptHostKey'] =>
  async (shown) => {
    if (!known.includes(shown)) throw new SshConnectFailed('host-key-changed', `${name} shows the host key ${shown}, not ${known[0]}. Nothing was sent to it.`);
  };

/** Waits for all servers, also after a failure, so that no work outlives the locks. */
export const onAll = async <S, T>(servers: readonly S[], work: (server: S) => Promise<T>): Promise<T[]> => {
  const working = servers.map(work);
  await Promise.allSettled(working);
  return Promise.all(working);
};

/** Runs `work` while no other rotation can. It must call `assertHeld` right before it stores a key. A server that is down stops it before any change. */
export const whileLocked = async <T>(servers: readonly KeyedServer[], privateKey: string, work: (assertHeld: () => void) => Promise<T>): Promise<T> => {
  const locks = servers.map((server) => ({ server, transport: server.connect(privateKey), stdin: new PassThrough() }));
  const heldUntil = Date.now() + HOLD_SECONDS * 1000 - ASK_MS;
  let isLost = false;
  const lock = ({ server, transport, stdin }: (typeof locks)[number]): Promise<void> =>
    new Promise((resolve, reject) => {
      let said = '';
      const onOutput = (_: string, piece: Uint8Array): void => {
        said = (said + Buffer.from(piece).toString()).slice(-1000);
        if (said.includes('holdfast-holds\n')) resolve();
      };
      const onEnd = (exitCode: number): void =>
        reject(
          exitCode === BUSY
            ? new KeysNotReplaced('rotation-running', `Another rotation is changing the keys of ${server.name}. Repeat this one when it has ended.`)
            : new KeysNotReplaced('keys-not-replaced', `Holdfast cannot work as root on ${server.name}: ${said.trim()} Fix that, and repeat.`),
        );
      transport
        .exec({ argv: ['sh', '-c', KEYS, 'sh', 'hold', String(HOLD_SECONDS)], stdin, onOutput, signal: AbortSignal.timeout(HOLD_SECONDS * 1000) })
        .finally(() => (isLost = true))
        .then(onEnd, reject);
    });
  try {
    await onAll(locks, lock);
    return await work(() => {
      if (isLost || Date.now() > heldUntil) throw new KeysNotReplaced('rotation-running', 'The rotation has lost its lock on a server. Repeat it.');
    });
  } finally {
    for (const { stdin } of locks) stdin.end();
    await Promise.all(locks.map(({ transport }) => transport.close()));
  }
};

/** The key with which Holdfast logs in to some servers. Call its methods while they are locked. */
export class LoginKey {
  /** Lists every key that a server may accept and that must go. A key is listed before a server gets it, so the next rotation removes what a killed one left. */
  private readonly formerReference: string;

  constructor(
    private readonly secrets: KeyStore,
    private readonly reference: string,
    private readonly servers: readonly KeyedServer[],
  ) {
    this.formerReference = `${reference}/former`;
  }

  /**
   * Stores a new key once every server has accepted it, and returns it.
   * @param given a key that the servers already accept, in place of a new one
   * @param keepsSupplied keys that Holdfast did not make stay on the servers
   */
  async replace(assertHeld: () => void, { given, keepsSupplied = false }: { given?: string | undefined; keepsSupplied?: boolean } = {}): Promise<string> {
    const [present, next] = [await this.secrets.get(this.reference), given ?? newKey()];
    const known = [present, ...(await this.former()).filter((key) => !isSameKey(key, present))];
    const former = known.filter((key) => !keepsSupplied || publicKeyOf(key).isOwn);
    await this.secrets.put(this.formerReference, JSON.stringify(given === undefined ? [...former, next] : former));
    await onAll(this.servers, async (server) => {
      if (given === undefined) await server.run(present, 'authorize', server.user, publicKeyOf(present).blob, publicKeyOf(next).line);
      if (!(await server.accepts(next))) {
        throw new KeysNotReplaced('keys-not-replaced', `${server.name} refuses the new key, so the present one stays. Check sshd's log and settings there.`);
      }
      // Shows that it also has root's rights.
      await server.look(next);
    });
    assertHeld();
    await this.secrets.put(this.reference, next);
    return next;
  }

  /**
   * Removes the former keys from the servers, and checks that they are refused.
   * @param isNeeded such a key stays, until a later rotation
   */
  async removeFormer(isNeeded: (key: string) => Promise<boolean> = async () => false): Promise<void> {
    const present = await this.secrets.get(this.reference);
    const [needed, spare]: [string[], string[]] = [[], []];
    for (const key of await this.former()) if (!isSameKey(key, present)) ((await isNeeded(key)) ? needed : spare).push(key);
    await onAll(this.servers, async (server) => {
      await server.run(present, 'revoke', server.user, ...spare.map((key) => publicKeyOf(key).blob));
      // Not those that killed rotations left: sshd bans an address after a few refusals.
      for (const key of spare.filter((each, at) => at === 0 || !publicKeyOf(each).isOwn)) {
        if (!(await server.accepts(key))) continue;
        const remedy = 'Remove it from wherever else sshd gets keys, such as an AuthorizedKeysCommand, and repeat.';
        throw new KeysNotReplaced('former-key-accepted', `Holdfast uses the new key, but ${server.name} still accepts a former one. ${remedy}`);
      }
    });
    await (needed.length === 0 ? this.secrets.destroy(this.formerReference) : this.secrets.put(this.formerReference, JSON.stringify(needed)));
  }

  private async former(): Promise<string[]> {
    try {
      return JSON.parse(await this.secrets.get(this.formerReference)) as string[];
    } catch (error) {
      if (error instanceof SecretNotFound) return [];
      throw error;
    }
  }
}

/** Where a server's host key is pinned. */
export interface HostKeyRecord {
  /** From now on it is accepted beside the pinned one. */
  announce(fingerprint: string): Promise<unknown>;
  /** From now on no other is accepted. */
  pin(fingerprint: string): Promise<unknown>;
}

/** Replaces all host keys of a locked server, or finishes an interrupted replacement. The private keys never leave the server. */
export const replaceHostKey = async (server: KeyedServer, privateKey: string, record: HostKeyRecord, assertHeld: () => void): Promise<void> => {
  const [pinned = ''] = server.hostKeys;
  const said = await server.run(privateKey, 'prepare_host_keys', ...server.hostKeys);
  const next = /^next=(SHA256:[A-Za-z0-9+/]{43})$/m.exec(said.join('\n'))?.[1];
  if (next === undefined) throw new KeysNotReplaced('keys-not-replaced', `${server.name} did not print the fingerprint of its new host key. Check the server.`);
  assertHeld();
  await record.announce(next);
  server.hostKeys = [pinned, next];
  await server.run(privateKey, 'use_host_keys');
  server.hostKeys = [next];
  for (const deadline = performance.now() + RESTART_MS; ; await delay(RETRY_MS)) {
    try {
      await server.look(privateKey);
      break;
    } catch (error) {
      const isStarting = error instanceof SshConnectFailed && error.code === 'host-unreachable' && performance.now() < deadline;
      if (isStarting) continue;
      if (!(error instanceof SshConnectFailed) || error.code !== 'host-key-changed') throw error;
      throw new KeysNotReplaced('keys-not-replaced', `${server.name} does not show its new host key. Holdfast accepts both. Restart sshd there, and repeat.`);
    }
  }
  await record.pin(next);
};
