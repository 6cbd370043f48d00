import { isIPv4 } from 'node:net';
import { CloudRefused, type Cloud, type CloudServer, type MachineOrder } from '@holdfast/domain';
import { reaching, tellHost } from '../ssh/hosts.js';
import type { CloudParts } from './cloud-parts.js';
import { about } from './holdings-ledger.js';
import type { MachineLinks } from './machine-links.js';

const KEPT_MS = 30_000;
const ASK_MS = 20_000;

/** Finds a silent machine that was stopped, and has started with another public address. */
export class MachineLocator {
  private readonly looks = new Map<string, { until: number; readonly done: Promise<void> }>();

  constructor(
    private readonly parts: CloudParts,
    private readonly links: MachineLinks,
  ) {}

  /** Updates the order's contact. Callers share the outcome of a recent look. */
  locate(order: MachineOrder): Promise<void> {
    const { time } = this.parts;
    for (const [key, { until }] of this.looks) if (until < time.now()) this.looks.delete(key);
    const look: { until: number; done: Promise<void> } = this.looks.get(order.orderId) ?? {
      until: Infinity,
      done: this.look(order).finally(() => (look.until = time.now() + KEPT_MS)),
    };
    this.looks.set(order.orderId, look);
    return look.done;
  }

  private async look(order: MachineOrder): Promise<void> {
    const { contact, name } = order;
    const cloud = await this.parts.accounts.open(order.accountId);
    const server = order.server && (await cloud.getServer(order.server));
    if (contact === undefined || server?.state !== 'running' || server.publicAddress === contact.publicAddress) return;
    const publicAddress = await publicAddressOf(cloud, server, name);
    const transport = this.links.connect(order, publicAddress);
    try {
      await reaching(order.machineId, () => tellHost(transport, `Verifying the new address of ${name}`, { script: 'true', timeoutMs: ASK_MS }));
    } finally {
      await transport.close();
    }
    await this.links.drop(order.orderId);
    await this.parts.ledger.advance(order, ({ contact: now }) =>
      now?.publicAddress === contact.publicAddress ? { type: 'CloudMachineReached', data: { ...about(order), contact: { ...now, publicAddress } } } : undefined,
    );
  }
}

const publicAddressOf = async (cloud: Cloud, server: CloudServer, name: string): Promise<string> => {
  if (server.publicAddress !== undefined && isIPv4(server.publicAddress)) return server.publicAddress;
  const cause = `Server ${server.id} of ${name} has no public address, as after a start with the floating address.`;
  const remedy = "In the cloud's console, stop it, disassociate the floating address (Elastic IP) without releasing it, and start it again.";
  await cloud.restorePublicAddress?.(server).catch((error: unknown) => {
    throw error instanceof CloudRefused ? new CloudRefused(error.code, `${cause} ${remedy} Holdfast could not ask for one. ${error.message}`) : error;
  });
  const { publicAddress = '' } = (await cloud.getServer(server)) ?? {};
  if (!isIPv4(publicAddress)) throw new CloudRefused('cloud-request-refused', `${cause} ${remedy}`);
  return publicAddress;
};
