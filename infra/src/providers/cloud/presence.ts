import { setTimeout as delay } from 'node:timers/promises';
import { clusterIdOfMachine, wantedOrder, type Cloud, type MachineOrder, type Presence } from '@holdfast/domain';
import type { CloudParts } from './cloud-parts.js';

/** A failover waits for this once. The look goes on, and later callers get its answer. */
const WAIT_MS = 250;
/** How long an answer stands: the machine's own, and the cloud's. */
const KEPT_MS = { machine: 1_000, cloud: 30_000 };
/** Reads may lag behind a creation for this long. */
const AGE_MS_MIN = 5 * 60_000;

/** Whether a server that was not found by its id is certainly deleted. Credentials of another project find nothing at all. */
export const isCertainlyGone = async ({ time }: CloudParts, cloud: Cloud, { request }: MachineOrder): Promise<boolean> =>
  request !== undefined && time.now() - Date.parse(request.at) >= AGE_MS_MIN && cloud.hasFirewall(request.site.firewall);

interface Look {
  answer: Presence;
  until: number;
  waited?: Promise<unknown>;
}

/** Tells whether machines exist. The cloud is asked only about those that do not answer themselves, and never by a list. */
export class PresenceLooks {
  private readonly looks = new Map<string, Look>();

  constructor(
    private readonly parts: CloudParts,
    private readonly answers: (order: MachineOrder) => Promise<boolean>,
  ) {}

  async of(machineId: string): Promise<Presence> {
    const holdings = await this.parts.ledger.read(clusterIdOfMachine(machineId));
    const order = wantedOrder(holdings, machineId);
    if (order === undefined) return holdings.orders.some((one) => one.machineId === machineId && one.status === 'given-up') ? 'unknown' : 'gone';
    for (const [key, { until }] of this.looks) if (until < this.parts.time.now()) this.looks.delete(key);
    const key = `${order.orderId} ${order.quarantinedAt}`;
    const look = this.looks.get(key) ?? this.begin(order);
    this.looks.set(key, look);
    await look.waited;
    return look.answer;
  }

  private begin(order: MachineOrder): Look {
    const look: Look = { answer: 'unknown', until: Infinity };
    const settle = (answer: Presence, keptMs: number): void => {
      look.answer = answer;
      look.until = this.parts.time.now() + (answer === 'gone' ? 24 * 3_600_000 : keptMs);
    };
    const looking = this.answers(order)
      .then(async (isThere) => (isThere ? settle('present', KEPT_MS.machine) : settle(await this.askCloud(order), KEPT_MS.cloud)))
      .catch((error: unknown) => {
        this.parts.warn(error, `The cloud did not say whether the machine of ${order.name} exists.`);
        settle('unknown', KEPT_MS.cloud);
      });
    look.waited = Promise.race([looking, delay(WAIT_MS)]);
    return look;
  }

  private async askCloud(order: MachineOrder): Promise<Presence> {
    if (order.server === undefined) return 'unknown';
    const cloud = await this.parts.accounts.open(order.accountId);
    const server = await cloud.getServer(order.server);
    if (server === undefined) return (await isCertainlyGone(this.parts, cloud, order)) ? 'gone' : 'unknown';
    return order.quarantinedAt !== undefined && server.state === 'off' ? 'off' : 'present';
  }
}
