import { createHash } from 'node:crypto';
import {
  decideAssignHost, decideFreeHost, decidePinAddress, decidePinHostKey, decidePinJumpKey, decideRecordCheck, withoutReservation, type EventStore,
  decideRemoveHost, type FactMetadata, type HostAssignment, type HostCheck, type HostRegistry, type RegisteredHost, type Secrets,
} from '@holdfast/domain';
import { HostLedger } from './host-ledger.js';
import { isReservationHeld, withKeeper } from './reservations.js';

export { HostLedger, type HostHistory } from './host-ledger.js';
export { HostTaken, isReservationHeld, withHostsReserved } from './reservations.js';

/** Made once for each installation, as all secrets are; its digest is written on hosts, so that two installations tell their machines apart. */
const OWNER_REFERENCE = 'installation/hosts-owner';

export const installationId = async (secrets: Secrets): Promise<string> =>
  createHash('sha256').update(await secrets.ensure(OWNER_REFERENCE)).digest('hex').slice(0, 16);

/** Hosts in the event store, their keys in the Secrets. */
export class EventStoreHostRegistry implements HostRegistry {
  private readonly ledger: HostLedger;

  /** @param meta the actor, recorded in every fact that this registry appends */
  constructor(
    private readonly store: EventStore,
    private readonly secrets: Secrets,
    private readonly meta: FactMetadata,
  ) {
    this.ledger = new HostLedger(store);
  }

  async list(): Promise<readonly RegisteredHost[]> {
    const hosts: RegisteredHost[] = [];
    for (const host of await this.ledger.registered()) {
      const hasLapsed = host.reservation !== undefined && !(await isReservationHeld(this.store, host.reservation));
      hosts.push(await withKeeper(this.store, hasLapsed ? withoutReservation(host) : host));
    }
    return hosts;
  }

  async find(hostId: string): Promise<RegisteredHost | undefined> {
    const { host } = await this.ledger.load(hostId);
    return host.status === 'registered' ? host : undefined;
  }

  privateKey(host: Pick<RegisteredHost, 'keyReference'>): Promise<string> {
    return this.secrets.get(host.keyReference);
  }

  async owner(): Promise<string> {
    return installationId(this.secrets);
  }

  async pinKey(hostId: string, fingerprint: string, agreed?: string): Promise<void> {
    await this.ledger.change(hostId, (host) => decidePinHostKey(host, fingerprint, agreed), this.meta);
  }

  async pinJumpKey(hostId: string, fingerprint: string, agreed?: string): Promise<void> {
    await this.ledger.change(hostId, (host) => decidePinJumpKey(host, fingerprint, agreed), this.meta);
  }

  async pinAddress(hostId: string, ipAddress: string): Promise<void> {
    await this.ledger.change(hostId, (host) => decidePinAddress(host, ipAddress), this.meta);
  }

  async forget({ id, keyReference }: RegisteredHost): Promise<void> {
    // First, since a repeated call no longer finds a host that is removed.
    await this.secrets.destroy(keyReference);
    await this.ledger.change(id, (host) => decideRemoveHost(host, { isLost: true, isWanted: false }), { ...this.meta, reason: 'Its cluster is released.' });
  }

  async recordCheck(hostId: string, check: HostCheck): Promise<void> {
    const owner = await this.owner();
    await this.ledger.change(hostId, (host) => decideRecordCheck(host, check, owner), this.meta);
  }

  async assign(hostId: string, assignment: HostAssignment): Promise<void> {
    const meta = { ...this.meta, reason: `Machine ${assignment.machineId} of cluster ${assignment.clusterId} needs a host.`, correlationId: assignment.machineId };
    await this.ledger.change(hostId, (host) => decideAssignHost(host, assignment), meta);
  }

  async free(hostId: string, machineId: string): Promise<void> {
    const meta = { ...this.meta, reason: `Machine ${machineId} is destroyed.`, correlationId: machineId };
    await this.ledger.change(hostId, (host) => decideFreeHost(host, machineId), meta);
  }
}
