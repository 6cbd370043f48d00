import {
  decidePinHostKey,
  decideRecordRotation,
  HostRefused,
  ipAddressOf,
  isTwinOf,
  jumpsThrough,
  KeysNotReplaced,
  unknownHost,
  type Decision,
  type FactMetadata,
  type Host,
  type HostEvent,
  type HostRefusalCode,
  type HostRotationEvent,
  type RegisteredHost,
} from '@holdfast/domain';
import { problemOf } from './hosts.js';
import { isSameKey, publicKeyOf } from './key-pairs.js';
import { KeyedServer, LoginKey, onlyHostKeys, replaceHostKey, whileLocked, type KeyStore } from './key-replacement.js';

export interface HostKeyWishes {
  /** A key that the host already accepts. By default Holdfast makes one. */
  readonly privateKey?: string | undefined;
  /** A key that the jump host already accepts. By default its key stays. */
  readonly jumpPrivateKey?: string | undefined;
  /** What happens to a former key that a user supplied. Needed if the present key is one. */
  readonly suppliedKey?: 'remove' | 'keep' | undefined;
  readonly hostKey?: boolean | undefined;
}

/** The hosts' streams, as `HostLedger` keeps them. */
interface HostFacts {
  load(hostId: string): Promise<{ readonly host: Host }>;
  registered(): Promise<readonly RegisteredHost[]>;
  change(hostId: string, decide: (host: Host) => Decision<HostEvent, HostRefusalCode>, meta: FactMetadata): Promise<unknown>;
}

const refusal = (detail: string): KeysNotReplaced => new KeysNotReplaced('keys-not-replaceable', detail);
const idsOf = (hosts: readonly RegisteredHost[]): string => hosts.map(({ id }) => id).join(', ');

/** Replaces the keys of a registered host, which may be serving. The secret keeps its reference, so running workers get the key with their next connection. */
export class HostKeyRotation {
  constructor(
    private readonly ledger: HostFacts,
    private readonly secrets: KeyStore,
    private readonly meta: FactMetadata,
  ) {}

  /** Returns notices. Throws KeysNotReplaced and HostRefused. After an interruption, the same call finishes the work. */
  async rotate(hostId: string, wishes: HostKeyWishes): Promise<string[]> {
    const host = await this.load(hostId);
    if (host.fingerprint === undefined) throw refusal(`Host ${hostId} has never been reached. Check it first: holdfast hosts check ${hostId}.`);
    if (wishes.jumpPrivateKey !== undefined && host.jump === undefined) throw refusal(`Host ${hostId} has no jump host. Leave --jump-key out.`);
    try {
      const loginKey = wishes.privateKey ?? (await this.secrets.get(host.keyReference));
      return await whileLocked([await this.serverOf(host, wishes.jumpPrivateKey)], loginKey, (assertHeld) => this.replace(hostId, wishes, assertHeld));
    } catch (error) {
      const problem = problemOf(error);
      throw problem === undefined ? error : new KeysNotReplaced(problem.code, `The keys of ${hostId} were not replaced. ${problem.detail}`);
    }
  }

  private async replace(hostId: string, wishes: HostKeyWishes, assertHeld: () => void): Promise<string[]> {
    // Read again, since another rotation may have ended while this one waited for the lock.
    const host = await this.load(hostId);
    const [server, present] = [await this.serverOf(host, wishes.jumpPrivateKey), await this.secrets.get(host.keyReference)];
    const others = (await this.ledger.registered()).filter(({ id }) => id !== hostId);
    const found = await server.look(wishes.privateKey ?? present, present);
    const isRemoved = wishes.suppliedKey === 'remove';
    refuseLoginKey(host, wishes, present, found);
    if (wishes.hostKey === true) refuseHostKey(host, others, found);

    const notices = await this.begin(host, wishes.jumpPrivateKey);
    const login = new LoginKey(this.secrets, host.keyReference, [server]);
    const next = await login.replace(assertHeld, { given: wishes.privateKey, keepsSupplied: wishes.suppliedKey === 'keep' });
    await this.record({ type: 'HostLoginKeyReplaced', data: { hostId, of: 'host' } });
    await login.removeFormer(async (key) => {
      const users = await this.whoNeeds(key, next, host, others, found.includes('networked'));
      if (users.length > 0)
        notices.push(`${hostId} still accepts a former key, because ${idsOf(users)} may depend on it there. Replace theirs, and repeat this.`);
      return users.length > 0;
    });
    if (wishes.suppliedKey === 'keep') notices.push(`${hostId} still accepts the key that you supplied. Holdfast no longer logs in with it.`);
    if (isRemoved && found.includes('member')) notices.push('If the control-plane commands used the removed key, give them another with --key.');

    if (wishes.hostKey !== true && host.nextFingerprint === undefined) return notices;
    const announce = (fingerprint: string): Promise<void> => this.record({ type: 'HostKeyAnnounced', data: { hostId, fingerprint } });
    const pin = (fingerprint: string): Promise<unknown> => this.ledger.change(hostId, (now) => decidePinHostKey(now, fingerprint, fingerprint), this.meta);
    await replaceHostKey(server, next, { announce, pin }, assertHeld);
    notices.push('Update every known_hosts file, and every backup repository, that has the former host key.');
    if (found.includes('member')) notices.push(`The control-plane commands need --accept-key ${server.hostKeys[0]} until one has changed the members.`);
    return notices;
  }

  /** A jump host that shared the host's secret gets its own, since Holdfast runs nothing there and cannot add a key. */
  private async begin({ id: hostId, keyReference, jump }: RegisteredHost, jumpPrivateKey: string | undefined): Promise<string[]> {
    if (jump === undefined) return this.record({ type: 'HostKeyRotationBegun', data: { hostId } }).then(() => []);
    const jumpKeyReference = `${keyReference}/jump`;
    if (jumpPrivateKey !== undefined || jump.keyReference !== jumpKeyReference) {
      await this.secrets.put(jumpKeyReference, jumpPrivateKey ?? (await this.secrets.get(jump.keyReference)));
    }
    await this.record({ type: 'HostKeyRotationBegun', data: { hostId, jumpKeyReference } });
    if (jumpPrivateKey === undefined) return [`The key for the jump host is unchanged. To replace it, authorize a new one there, and add --jump-key.`];
    await this.record({ type: 'HostLoginKeyReplaced', data: { hostId, of: 'jump' } });
    return ['Remove the former key from the jump host once no other host uses it.'];
  }

  /** The hosts that would be locked out without this key: they jump through this account, or read its file too. One that does not answer may do so. */
  private async whoNeeds(key: string, next: string, host: RegisteredHost, others: readonly RegisteredHost[], isNetworked: boolean): Promise<RegisteredHost[]> {
    const isStoredAs = async (reference: string): Promise<boolean> => isSameKey(await this.secrets.get(reference), key);
    const readsSameFile = async (other: RegisteredHost): Promise<boolean> =>
      (await this.serverOf(other)).look(key, next).then(
        (found) => found.includes('listed'),
        () => true,
      );
    const users: RegisteredHost[] = [];
    for (const other of [await this.load(host.id), ...others]) {
      const { id, jump, user, fingerprint, keyReference } = other;
      const mayJump = jump?.user === host.user && (isNetworked || jumpsThrough(other, host));
      const mayShare = id !== host.id && user === host.user && (isNetworked || fingerprint === host.fingerprint);
      if ((mayJump && (await isStoredAs(jump.keyReference))) || (mayShare && (await isStoredAs(keyReference)) && (await readsSameFile(other))))
        users.push(other);
    }
    return users;
  }

  private async serverOf(host: RegisteredHost, jumpPrivateKey?: string): Promise<KeyedServer> {
    const { id: hostId, port, user, jump, fingerprint = '', nextFingerprint, jumpFingerprint } = host;
    const jumpKey = jumpPrivateKey ?? (jump && (await this.secrets.get(jump.keyReference))) ?? '';
    const through = jump && { ...jump, hostId, privateKey: async () => jumpKey, acceptHostKey: onlyHostKeys(`The jump host of ${hostId}`, [jumpFingerprint]) };
    const target = { hostId, address: ipAddressOf(host), port, user, ...(through && { jump: through }) };
    return new KeyedServer(hostId, target, [fingerprint, nextFingerprint ?? []].flat());
  }

  private async load(hostId: string): Promise<RegisteredHost> {
    const { host } = await this.ledger.load(hostId);
    if (host.status !== 'registered') throw new HostRefused(unknownHost().refusal);
    return host;
  }

  private async record(event: HostRotationEvent): Promise<void> {
    await this.ledger.change(event.data.hostId, (host) => decideRecordRotation(host, event), this.meta);
  }
}

const refuseLoginKey = ({ id, user }: RegisteredHost, { privateKey, suppliedKey }: HostKeyWishes, present: string, found: readonly string[]): void => {
  if (privateKey === undefined && !found.includes('listed')) {
    throw refusal(`Holdfast's key is in no authorized_keys file of ${user} that root can read on ${id}. Authorize a new key yourself, and add --key FILE.`);
  }
  if (publicKeyOf(present).isOwn) return;
  if (suppliedKey === undefined) {
    throw refusal(`The key of ${id} was supplied by a user, so people may log in with it too. Add --supplied-key remove, or --supplied-key keep.`);
  }
  if (suppliedKey === 'remove' && privateKey === undefined && !found.includes('others')) {
    throw refusal(`${user} has no other key on ${id}, so only Holdfast could log in afterwards. First add one of your own to its authorized_keys.`);
  }
};

const refuseHostKey = (host: RegisteredHost, others: readonly RegisteredHost[], found: readonly string[]): void => {
  const byHand = 'Replace it on the server, and accept it with hosts check --accept-key.';
  if (found.includes('certified')) throw refusal(`The host key of ${host.id} has a certificate, or is kept by an agent. ${byHand}`);
  const pinning = others.filter((other) => jumpsThrough(other, host) || isTwinOf(other, host));
  if (pinning.length > 0) throw refusal(`The host key of ${host.id} is also pinned for ${idsOf(pinning)}, which would be locked out. ${byHand}`);
};
