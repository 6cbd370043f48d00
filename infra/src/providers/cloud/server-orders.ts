import { randomBytes } from 'node:crypto';
import {
  SharedRuns,
  CloudRefused,
  CloudUnavailable,
  clusterIdOfMachine,
  emptiestZone,
  MachineExists,
  MachineGone,
  requireOrderedBy,
  wantedOrder,
  type Cloud,
  type CloudRef,
  type CloudServer,
  type CloudSite,
  type CloudWish,
  type MachineOrder,
  type MachineRequest,
} from '@holdfast/domain';
import { withAlternatives } from './alternatives.js';
import { timestamp, type CloudParts } from './cloud-parts.js';
import { rulesFor, settingFirewall } from './firewall-rules.js';
import { about } from './holdings-ledger.js';
import { machineLabels, ORDER_LABEL, orderLabels, siteName } from './labels.js';
import { ensureKey, loginKeyReference, userDataOf } from './machine-keys.js';

const LOOK_EVERY_MS = 5_000;

/** Gets exactly one server for a machine, whichever call is interrupted or repeated. */
export class ServerOrders {
  private readonly sites = new SharedRuns();

  constructor(private readonly parts: CloudParts) {}

  /** Records the order, or returns the machine's present one. Throws MachineExists. */
  async place({ machineId, clusterId, name, operationId, diskBytes }: MachineRequest, wish: CloudWish): Promise<MachineOrder> {
    const { ledger, provider, time } = this.parts;
    const stream = clusterIdOfMachine(machineId);
    let order = wantedOrder(await ledger.read(stream), machineId);
    while (order === undefined) {
      await this.refuseUnknown(machineId, wish);
      const own = { provider, orderId: randomBytes(6).toString('hex'), orderedAt: timestamp(time), ...(operationId && { orderedBy: operationId }) };
      const { debianRelease } = (await ledger.read(stream)).orders[0] ?? this.parts;
      const data = { ...wish, ...own, debianRelease, machineId, clusterId, name, diskBytes };
      order = wantedOrder(await ledger.change(stream, (now) => (wantedOrder(now, machineId) ? undefined : { type: 'CloudMachineOrdered', data })), machineId);
    }
    requireOrderedBy(machineId, order.orderedBy, operationId);
    return order;
  }

  /** Returns the order's server once it runs. */
  async fulfil(placed: MachineOrder): Promise<CloudServer> {
    const { ledger, accounts } = this.parts;
    const cloud = await accounts.open(placed.accountId);
    for (;;) {
      const order = await ledger.advance(placed);
      try {
        if (order.server !== undefined) return await cloud.awaitServer(order.server);
        await this.obtain(cloud, order);
      } catch (error) {
        if (!(error instanceof CloudRefused)) throw error;
        if (!(await this.mayTryAgain(cloud, order, error))) throw await withAlternatives(cloud, order, error);
      }
    }
  }

  /** Records the order's server if the cloud has one, and creates none. */
  async identify(order: MachineOrder): Promise<MachineOrder> {
    if (order.server !== undefined) return order;
    const { accounts, secrets, ledger } = this.parts;
    const cloud = await accounts.open(order.accountId);
    const [found] = await cloud.findServers(order.region, await orderLabels(secrets, order));
    if (found !== undefined) await this.keep(cloud, order, found);
    return ledger.advance(order);
  }

  /** After a restore of the event store, the cloud may have a machine of this id with a database on it. */
  private async refuseUnknown(machineId: string, { accountId, region }: CloudWish): Promise<void> {
    const { accounts, secrets, ledger } = this.parts;
    const cloud = await accounts.open(accountId);
    const found = await cloud.findServers(region, await machineLabels(secrets, machineId)).catch(async (error: unknown) => {
      // Lists fail during the outage of a zone, just when a node needs replacing. A second server under this id harms no first.
      if (error instanceof CloudUnavailable && (await ledger.read(clusterIdOfMachine(machineId))).orders.some(({ status }) => status === 'ready')) return [];
      throw error;
    });
    const { orders } = await ledger.read(clusterIdOfMachine(machineId));
    for (const server of found) {
      const isKnown = orders.some(({ orderId }) => orderId === server.labels[ORDER_LABEL]);
      // Lists also lag behind a deletion.
      if (!isKnown && (await cloud.getServer(server)) !== undefined) throw new MachineExists(machineId);
    }
  }

  /** Records a server for the order, unless another worker gets ahead. */
  private async obtain(cloud: Cloud, order: MachineOrder): Promise<void> {
    const { secrets, ledger, time } = this.parts;
    const unanswered = order.request && !cloud.isCreateIdempotent ? await this.search(cloud, order) : undefined;
    if (unanswered !== undefined) return this.keep(cloud, order, unanswered);
    const site = order.request?.site ?? (await this.ensureSite(cloud, order));
    const [labels, userData] = [await orderLabels(secrets, order), await userDataOf(secrets, order)];
    let isOwn = false;
    const { request } = await ledger.advance(order, (now, holdings) => {
      isOwn = isSameAttempt(now, order) && now.server === undefined && now.request?.at === order.request?.at;
      const zone = now.request?.zone ?? emptiestZone(holdings, now, site.zones) ?? site.zones[0];
      return isOwn ? { type: 'CloudServerRequested', data: { ...about(order), request: { site, ...(zone && { zone }), at: timestamp(time) } } } : undefined;
    });
    if (!isOwn) return;
    const { region, size, diskBytes } = order;
    const wanted = { region, size, diskBytes, site, labels, userData, name: serverName(order), ...(request?.zone && { zone: request.zone }) };
    await this.keep(cloud, order, await cloud.createServer(wanted));
  }

  /** Looks for the server of a call that got no answer, for as long as lists may lag. */
  private async search(cloud: Cloud, order: MachineOrder): Promise<CloudRef | undefined> {
    const { secrets, time } = this.parts;
    // The call may have waited for its turn, so its recorded time says too little.
    const end = time.now() + cloud.lagMs;
    for (; ; await time.sleep(LOOK_EVERY_MS)) {
      const isLast = time.now() >= end;
      const found = (await cloud.findServers(order.region, await orderLabels(secrets, order))).find(({ name }) => name === serverName(order));
      if (found !== undefined || isLast) return found;
    }
  }

  /** The server that is recorded first wins. Another never got data, and is deleted. */
  private async keep(cloud: Cloud, order: MachineOrder, { kind, id, region }: CloudRef): Promise<void> {
    const server = { kind, id, region };
    try {
      const kept = await this.parts.ledger.advance(order, (now) =>
        now.server === undefined && isSameAttempt(now, order) ? { type: 'CloudServerCreated', data: { ...about(order), server } } : undefined,
      );
      if (kept.server?.id !== id) await cloud.remove(server);
    } catch (error) {
      if (error instanceof MachineGone) await cloud.remove(server);
      throw error;
    }
  }

  /** For every order, since images are withdrawn over the years. */
  private ensureSite(cloud: Cloud, order: MachineOrder): Promise<CloudSite> {
    const [{ secrets, ledger }, { debianRelease, publicPorts }] = [this.parts, order];
    const clusterId = clusterIdOfMachine(order.machineId);
    return this.sites.run(`${clusterId} ${order.region}`, async () => {
      const { publicKey } = await ensureKey(secrets, loginKeyReference(order));
      const site = { ...(await siteName(secrets, clusterId, order.region)), publicKey, debianRelease };
      return settingFirewall(ledger, clusterId, (admitted) => cloud.ensureSite({ ...site, ...rulesFor(cloud, publicPorts, admitted) }), order.region);
    });
  }

  /** Records that the attempt has failed. Capacity is sought in every zone; other faults, such as a network that was just deleted, get one more try. */
  private async mayTryAgain(cloud: Cloud, order: MachineOrder, { code }: CloudRefused): Promise<boolean> {
    const { ledger } = this.parts;
    const { request, contact } = await ledger.advance(order);
    // Refused credentials say nothing about a server that an earlier call has created.
    if (request === undefined || contact !== undefined || (code === 'cloud-credentials-refused' && order.request !== undefined)) return false;
    if (order.server !== undefined) await cloud.remove(order.server);
    const { refusedIn } = await ledger.advance(order, (now) =>
      isSameAttempt(now, order) && now.server?.id === order.server?.id ? { type: 'CloudServerRefused', data: { ...about(order), code } } : undefined,
    );
    if (code === 'cloud-no-capacity') return request.site.zones.some((zone) => !refusedIn.includes(zone));
    return code === 'cloud-request-refused' && refusedIn.length === 1;
  }
}

const isSameAttempt = (one: MachineOrder, other: MachineOrder): boolean => one.refusedIn.length === other.refusedIn.length;

/** At most 63 characters. */
const serverName = ({ name, orderId, refusedIn }: MachineOrder): string => `${name.slice(0, 46).replace(/-+$/, '')}-${orderId}${refusedIn.length}`;
