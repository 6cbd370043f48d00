import { CloudRefused, CloudUnavailable, messageOf, type Cloud, type CloudServer, type MachineOrder, type Told } from '@holdfast/domain';
import { readScript } from '../../scripts/index.js';
import { reaching, tellHost } from '../ssh/hosts.js';
import type { CloudParts } from './cloud-parts.js';
import { requireOurs } from './labels.js';
import type { MachineBoot } from './machine-boot.js';
import type { MachineLinks } from './machine-links.js';

const SCRIPT_MS = 10 * 60_000;
export const GROW_FILE_SYSTEM: string = readScript(import.meta.url, 'scripts/grow-file-system.sh');

/** Changes the size of a cloud's machine in place. Every method can be repeated from any point. */
export class MachineResizer {
  constructor(
    private readonly parts: CloudParts,
    private readonly links: MachineLinks,
    private readonly boot: MachineBoot,
  ) {}

  async resize(order: MachineOrder, size: string): Promise<Told> {
    const [cloud, server] = await this.find(order);
    if (server.size !== size) {
      if (await this.links.answers(order)) await this.run(order, `Flushing the disk of ${order.name}`, 'sync -f /var/lib');
      await cloud.power(server, 'off');
      await this.links.drop(order.orderId);
      await cloud.changeSize(server, size);
    }
    return this.start(order);
  }

  /** Returns the size with which it runs. */
  async recover(order: MachineOrder, formerSize: string): Promise<string> {
    await this.start(order).catch(async (error: unknown) => {
      const [cloud, server] = await this.find(order);
      // Some clouds look for capacity only at the start.
      if (!(error instanceof CloudRefused) || server.state !== 'off' || server.size === formerSize) throw error;
      await cloud.changeSize(server, formerSize);
      await this.start(order);
    });
    return (await this.find(order))[1].size ?? formerSize;
  }

  async growDisk(order: MachineOrder, diskBytes: number): Promise<Told> {
    const [cloud, server] = await this.find(order);
    if (cloud.growDisk === undefined) throw new CloudRefused('cloud-request-refused', `The disk of ${order.name} grows only with its size. Use --size.`);
    await cloud.growDisk(server, diskBytes);
    return this.growFileSystem(order, diskBytes);
  }

  private async start(order: MachineOrder): Promise<Told> {
    const [cloud, server] = await this.find(order);
    if (server.state !== 'running') await cloud.power(server, 'on');
    await this.boot.complete(order, await cloud.awaitServer(server));
    // The server must come back in any case, and cloud-init has usually done this.
    return this.growFileSystem(order, 0).catch((error: unknown) => ({ notice: `${messageOf(error)} Check its size with df.` }));
  }

  private async growFileSystem(order: MachineOrder, diskBytes: number): Promise<Told> {
    const whyNot = (await this.run(order, `Growing the file system of ${order.name}`, GROW_FILE_SYSTEM, '/', String(diskBytes))).trim();
    return whyNot === '' ? undefined : { notice: `Extend the file system of ${order.name} yourself: ${whyNot}` };
  }

  /** Reads the order again, since a start can change the machine's address. */
  private async run(order: MachineOrder, what: string, script: string, ...args: string[]): Promise<string> {
    const { contact } = await this.parts.ledger.advance(order);
    if (contact === undefined) throw new Error(`The machine of ${order.name} was never reached.`);
    return reaching(order.machineId, () => tellHost(this.links.to(order, contact).transport, what, { script, args, timeoutMs: SCRIPT_MS }));
  }

  private async find({ accountId, server: ref, name }: MachineOrder): Promise<[Cloud, CloudServer]> {
    const cloud = await this.parts.accounts.open(accountId);
    const server = ref && (await cloud.getServer(ref));
    if (server === undefined) throw new CloudRefused('cloud-request-refused', `The cloud does not find the machine of ${name}. See ./holdfast doctor`);
    if (server.state === 'changing') throw new CloudUnavailable(`The cloud is still changing the machine of ${name}.`);
    await requireOurs(this.parts.secrets, server);
    return [cloud, server];
  }
}
