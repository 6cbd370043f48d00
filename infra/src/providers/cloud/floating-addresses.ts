import { setTimeout as delay } from 'node:timers/promises';
import { SharedRuns, CloudRefused, CloudUnavailable, clusterIdOfMachine, isWanted, MachineGone, type Holdings, type MachineOrder } from '@holdfast/domain';
import { unlessAbandoned } from './abandoning.js';
import { timestamp, waitSince, type CloudParts } from './cloud-parts.js';
import { about } from './holdings-ledger.js';
import { siteName } from './labels.js';

/** How long a caller waits for the cloud to confirm what the facts already say. */
const CONFIRM_MS = 2_000;

interface Move {
  readonly orderId: string;
  readonly done: Promise<void>;
  readonly superseded: AbortController;
}

/** Orders each cluster's floating address, moves it, and releases one that never served. */
export class FloatingAddresses {
  private readonly reserving = new SharedRuns();
  /** The last move of each cluster, while it runs. */
  private readonly moves = new Map<string, Move>();

  constructor(private readonly parts: CloudParts) {}

  reserve(clusterId: string): Promise<string> {
    return this.reserving.run(clusterId, () => this.order(clusterId));
  }

  /** Leaves an address alone that was moved to a machine, since clients may use it. */
  async release(clusterId: string): Promise<void> {
    await this.parts.ledger.change(clusterId, ({ addressAt }) => (addressAt === undefined ? { type: 'CloudAddressGivenUp', data: { clusterId } } : undefined));
    await Promise.race([this.sweep(clusterId), delay(CONFIRM_MS, undefined, { ref: false })]);
  }

  /** Tries to finish a release. */
  sweep(clusterId: string): Promise<void> {
    return this.deleteGivenUp(clusterId).catch((error: unknown) =>
      this.parts.warn(error, `The floating address of cluster ${clusterId} could not be released yet, and is still billed.`),
    );
  }

  /** Abandons a move to another machine, which may be lost and keep it waiting for minutes. */
  async point(order: MachineOrder): Promise<void> {
    const clusterId = clusterIdOfMachine(order.machineId);
    const { addressAt } = await this.parts.ledger.read(clusterId);
    const before = this.moves.get(clusterId);
    const done = before?.orderId === order.orderId ? before.done : this.begin(clusterId, order);
    if (addressAt !== order.orderId || (before !== undefined && before.orderId !== order.orderId)) return done;
    const confirmed = done.catch((error: unknown) => this.parts.warn(error, `The cloud did not confirm that ${order.name} has the floating address.`));
    await Promise.race([confirmed, delay(CONFIRM_MS, undefined, { ref: false })]);
  }

  private begin(clusterId: string, order: MachineOrder): Promise<void> {
    this.moves.get(clusterId)?.superseded.abort();
    const superseded = new AbortController();
    const done = this.move(clusterId, order, superseded.signal).finally(() => superseded.signal.aborted || this.moves.delete(clusterId));
    this.moves.set(clusterId, { orderId: order.orderId, done, superseded });
    return done;
  }

  private async move(clusterId: string, order: MachineOrder, superseded: AbortSignal): Promise<void> {
    const { ledger, accounts } = this.parts;
    const { address } = await ledger.change(clusterId, ({ addressAt }) =>
      addressAt === undefined || addressAt === order.orderId ? undefined : { type: 'CloudAddressMoving', data: about(order) },
    );
    // The caller's copy of the order may be from before it had a server.
    const { server } = await ledger.advance(order);
    if (address === undefined || server === undefined) throw new MachineGone(`The cluster of ${order.name} has no floating address any more.`);
    const cloud = await accounts.open(order.accountId);
    await unlessAbandoned(superseded, `The floating address is moving to another node than ${order.name}.`, () => cloud.pointAddress(address, server));
    await ledger.change(clusterId, ({ addressAt }) => (addressAt === order.orderId ? undefined : { type: 'CloudAddressMoved', data: about(order) }));
  }

  private async deleteGivenUp(clusterId: string): Promise<void> {
    const { ledger, accounts, secrets, time } = this.parts;
    const { isAddressGivenUp, addressRound, addressRequestedAt, address, places } = await ledger.read(clusterId);
    if (isAddressGivenUp !== true) return;
    const isPending = (now: Holdings): boolean => now.isAddressGivenUp === true && now.addressRound === addressRound;
    for (const { accountId, region } of places) {
      const cloud = await accounts.open(accountId);
      if (address !== undefined) await cloud.remove(address);
      if (address !== undefined || addressRequestedAt === undefined) continue;
      // The unanswered call may have waited for its turn, so its recorded time says too little.
      await time.sleep(cloud.lagMs);
      const found = await cloud.findResources(region, (await siteName(secrets, clusterId, region)).labels);
      // Otherwise the list may have the address of a later attempt.
      if (!isPending(await ledger.read(clusterId))) return;
      for (const resource of found) if (resource.kind === 'address') await cloud.remove(resource);
    }
    await ledger.change(clusterId, (now) => (isPending(now) ? { type: 'CloudAddressReleased', data: { clusterId, at: timestamp(time) } } : undefined));
  }

  private async order(clusterId: string): Promise<string> {
    const { ledger, accounts, secrets, time } = this.parts;
    const { addressRound } = await ledger.read(clusterId);
    const requireWanted = (now: Holdings): void => {
      if (now.addressRound !== addressRound) throw new CloudUnavailable(`The floating address of cluster ${clusterId} was given up meanwhile. Try again.`);
    };
    await this.deleteGivenUp(clusterId);
    const before = await ledger.read(clusterId);
    requireWanted(before);
    if (before.address !== undefined) return before.address.address;
    // Always the same machine, since an address without labels is found by it.
    const first = before.orders.find((order) => isWanted(order) && order.server !== undefined);
    if (first?.server === undefined) throw new MachineGone(`Cluster ${clusterId} has no machine that could take a floating address.`);
    const cloud = await accounts.open(first.accountId);
    const changedAt = before.addressRequestedAt ?? before.addressReleasedAt;
    if (changedAt !== undefined) await waitSince(time, changedAt, cloud.lagMs);
    await ledger.advance(first, (_, now) => {
      requireWanted(now);
      return { type: 'CloudAddressRequested', data: { clusterId, at: timestamp(time) } };
    });
    const address = await cloud.reserveAddress(await siteName(secrets, clusterId, first.region), first.server).catch(withAdvice);
    const after = await ledger.change(clusterId, (now) => {
      if (now.address !== undefined || !now.orders.some(isWanted)) return undefined;
      if (now.isAddressGivenUp === true || now.addressRequestedAt === undefined) return { type: 'CloudAddressGivenUp', data: { clusterId, address } };
      return { type: 'CloudAddressReserved', data: { clusterId, address } };
    });
    const kept = after.address;
    if (kept?.id !== address.id) await cloud.remove(address);
    if (kept === undefined) throw new MachineGone(`The machines of cluster ${clusterId} were destroyed meanwhile.`);
    if (after.isAddressGivenUp === true) await this.sweep(clusterId);
    requireWanted(after);
    return kept.address;
  }
}

const withAdvice = (error: unknown): never => {
  if (!(error instanceof CloudRefused) || error.code !== 'cloud-quota-reached') throw error;
  throw new CloudRefused(error.code, `No floating address could be reserved. ${error.message} With --endpoint machine, a cluster needs none.`);
};
