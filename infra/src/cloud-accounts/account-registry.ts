import { randomUUID } from 'node:crypto';
import {
  CLOUD_ACCOUNTS_FOLD,
  CLOUD_ACCOUNTS_STREAM_PREFIX,
  cloudAccountData,
  cloudAccountsStream,
  CloudRefused,
  decideCloudAccount,
  SecretNotFound,
  VersionConflict,
  type Cloud,
  type CloudAccount,
  type CloudAccountEntry,
  type CloudAccountEvent,
  type CloudAccounts,
  type CloudCredentials,
  type CloudRef,
  type EventStore,
  type FactMetadata,
  type Refusal,
  type Secrets,
} from '@holdfast/domain';

export class CloudAccountRefused extends Error {
  override readonly name = 'CloudAccountRefused';
  constructor(readonly refusal: Refusal) {
    super(refusal.detail);
  }
}

type OpenDriver = (provider: string, credentials: () => Promise<CloudCredentials>) => Promise<Cloud>;

const secretsOf = (accountId: string): string => `cloud-account/${accountId}/`;

const removed = (name: string): CloudRefused =>
  new CloudRefused('cloud-credentials-refused', `Cloud account ${name} has been removed. See ./holdfast accounts list.`);

/** The accounts of all projects, with one driver each. Changes throw CloudAccountRefused. */
export class CloudAccountRegistry implements CloudAccounts {
  private readonly drivers = new Map<string, Cloud>();

  constructor(
    private readonly store: EventStore,
    private readonly secrets: Pick<Secrets, 'get' | 'put' | 'destroy'>,
    private readonly openDriver: OpenDriver,
  ) {}

  async list(): Promise<readonly CloudAccount[]> {
    const streams = await this.store.listStreams(CLOUD_ACCOUNTS_STREAM_PREFIX);
    return (await Promise.all(streams.map((stream) => this.ofProject(stream.slice(CLOUD_ACCOUNTS_STREAM_PREFIX.length))))).flat();
  }

  async ofProject(project: string): Promise<readonly CloudAccount[]> {
    return (await this.store.readState(cloudAccountsStream(project), CLOUD_ACCOUNTS_FOLD))?.state ?? [];
  }

  async open(accountId: string): Promise<Cloud> {
    const known = this.drivers.get(accountId);
    if (known !== undefined) return known;
    const account = (await this.list()).find(({ id }) => id === accountId);
    if (account === undefined) throw removed(accountId);
    const made = await this.openDriver(account.provider, () => this.credentialsOf(account));
    // Concurrent callers must share one driver, which holds the budget of requests.
    const driver = this.drivers.get(accountId) ?? made;
    this.drivers.set(accountId, driver);
    return driver;
  }

  /** A driver for credentials that are not stored yet, to check them. */
  openWith(provider: string, credentials: CloudCredentials): Promise<Cloud> {
    return this.openDriver(provider, async () => credentials);
  }

  /** Returns the account's id. */
  async add(wish: Omit<CloudAccountEntry, 'id'>, credentials: CloudCredentials, meta: FactMetadata): Promise<string> {
    const id = randomUUID();
    await this.seal('CloudAccountAdded', { ...wish, id }, credentials, meta);
    return id;
  }

  async rotate(account: CloudAccountEntry, credentials: CloudCredentials, meta: FactMetadata): Promise<void> {
    const before = await this.seal('CloudAccountRotated', account, credentials, meta);
    if (before !== undefined) await this.secrets.destroy(before.credentialsReference);
  }

  async remove(account: CloudAccountEntry, meta: FactMetadata): Promise<void> {
    await this.record({ type: 'CloudAccountRemoved', data: cloudAccountData(account) }, meta);
    this.drivers.delete(account.id);
    await this.secrets.destroy(secretsOf(account.id));
  }

  /** Deletes a resource at the cloud. */
  async release(account: CloudAccountEntry, { kind, id, region, name }: CloudRef & { readonly name: string }, meta: FactMetadata): Promise<void> {
    await this.record({ type: 'CloudResourceReleased', data: { ...cloudAccountData(account), resource: { kind, id, region, name } } }, meta);
    await (await this.open(account.id)).remove({ kind, id, region });
  }

  /** A new secret each time, so that credentials take effect exactly with their event. */
  private async seal(
    type: 'CloudAccountAdded' | 'CloudAccountRotated',
    account: CloudAccountEntry,
    credentials: CloudCredentials,
    meta: FactMetadata,
  ): Promise<CloudAccount | undefined> {
    const credentialsReference = `${secretsOf(account.id)}${randomUUID()}`;
    await this.secrets.put(credentialsReference, JSON.stringify(credentials));
    try {
      return await this.record({ type, data: { ...cloudAccountData(account), credentialsReference } }, meta);
    } catch (error) {
      // After any other error the event may be stored.
      if (error instanceof CloudAccountRefused) await this.secrets.destroy(credentialsReference);
      throw error;
    }
  }

  /** Returns the account as it was before. */
  private async record(event: CloudAccountEvent, meta: FactMetadata): Promise<CloudAccount | undefined> {
    const stream = cloudAccountsStream(event.data.project);
    for (;;) {
      const known = await this.store.readState(stream, CLOUD_ACCOUNTS_FOLD);
      const decision = decideCloudAccount(known?.state ?? [], event);
      if (!decision.accepted) throw new CloudAccountRefused(decision.refusal);
      try {
        await this.store.append(stream, known?.last.version ?? 'no-stream', [{ id: randomUUID(), ...event, schemaVersion: 1, meta }]);
        return known?.state.find(({ id }) => id === event.data.accountId);
      } catch (error) {
        if (!(error instanceof VersionConflict)) throw error;
      }
    }
  }

  /** @param missing a reference that was not found; a rotation may have destroyed it between the two reads */
  private async credentialsOf(account: CloudAccountEntry, missing?: string): Promise<CloudCredentials> {
    const { name, project } = account;
    const reference = (await this.ofProject(project)).find(({ id }) => id === account.id)?.credentialsReference;
    if (reference === undefined) throw removed(name);
    if (reference === missing)
      throw new CloudRefused('cloud-credentials-refused', `The credentials of cloud account ${name} are missing. Run ./holdfast accounts rotate ${name}.`);
    try {
      return JSON.parse(await this.secrets.get(reference)) as CloudCredentials;
    } catch (error) {
      if (error instanceof SecretNotFound) return this.credentialsOf(account, reference);
      throw error;
    }
  }
}
