import { setTimeout as delay } from 'node:timers/promises';
import {
  clusterIdOfMachine,
  MachineUnreachable,
  SecretNotFound,
  type Machine,
  type MachineAddresses,
  type MachineContact,
  type MachineOrder,
  type MovingAddress,
} from '@holdfast/domain';
import { readScript } from '../../scripts/index.js';
import { DebianMachine } from '../debian/debian-machine.js';
import type { PackageSettings } from '../debian/package-recipes.js';
import { reaching, tellHost } from '../ssh/hosts.js';
import { SshConnectFailed, SshTransport } from '../ssh/ssh-transport.js';
import type { CloudParts } from './cloud-parts.js';
import type { FloatingAddresses } from './floating-addresses.js';
import { loginKeyReference } from './machine-keys.js';

export const NETWORK: string = readScript(import.meta.url, 'scripts/network.sh');
const ASK_MS = 20_000;
const ANSWER_MS = 3_000;

export const addressesOf = ({ publicAddress, privateAddress }: MachineContact): MachineAddresses => ({
  bind: privateAddress,
  peers: privateAddress,
  clients: publicAddress,
});

export interface MachineLink {
  readonly transport: SshTransport;
  readonly machine: DebianMachine;
}

/** Connections to cloud machines, made from the facts alone. The pinned host key keeps them from whoever gets a deleted machine's address. */
export class MachineLinks {
  private readonly links = new Map<string, MachineLink>();

  constructor(
    private readonly parts: CloudParts,
    private readonly packages: PackageSettings,
    private readonly addresses: FloatingAddresses,
  ) {}

  to(order: MachineOrder, contact: MachineContact): MachineLink {
    const { publicAddress } = contact;
    const known = this.links.get(order.orderId);
    if (known?.machine.address === publicAddress) return known;
    const transport = this.connect(order, publicAddress);
    const network = {
      addresses: addressesOf(contact),
      movingAddressOf: (handle: Machine): MovingAddress => this.movingAddress(order, transport, handle),
    };
    const link = { transport, machine: DebianMachine.over(transport, order.machineId, network, this.packages) };
    this.links.set(order.orderId, link);
    return link;
  }

  /** @param firstHostKey accepted beside the recorded ones, which are read for each connection: a rotation may have changed them */
  connect(order: MachineOrder, address: string, firstHostKey?: () => Promise<string | undefined>): SshTransport {
    const privateKey = (): Promise<string> =>
      this.parts.secrets.get(loginKeyReference(order)).catch((error: unknown) => {
        throw error instanceof SecretNotFound ? new SshConnectFailed('host-unreachable', `The machine of ${order.name} was destroyed.`) : error;
      });
    const acceptHostKey = async (shown: string): Promise<void> => {
      const { orders } = await this.parts.ledger.read(clusterIdOfMachine(order.machineId));
      const { contact } = orders.find(({ orderId }) => orderId === order.orderId) ?? order;
      if ([contact?.hostKey, contact?.nextHostKey, await firstHostKey?.()].includes(shown)) return;
      throw new SshConnectFailed('host-key-changed', `${address} shows the host key ${shown}, which is not that of ${order.name}. Nothing was sent to it.`);
    };
    return new SshTransport({ hostId: order.machineId, address, port: 22, user: 'root', privateKey, acceptHostKey });
  }

  async answers(order: MachineOrder): Promise<boolean> {
    if (order.contact === undefined) return false;
    const answered = this.to(order, order.contact)
      .machine.ping()
      .then(
        () => true,
        (error: unknown) => !(error instanceof MachineUnreachable),
      );
    return Promise.race([answered, delay(ANSWER_MS, false, { ref: false })]);
  }

  /** Ends the connections to a machine that is off or deleted. */
  async drop(orderId: string): Promise<void> {
    const link = this.links.get(orderId);
    this.links.delete(orderId);
    // A pending connection attempt ends only with its timeout.
    await Promise.race([link?.transport.close(), delay(100)]);
  }

  async close(): Promise<void> {
    await Promise.all([...this.links.keys()].map((orderId) => this.drop(orderId)));
  }

  /** The cloud guarantees that the address is free, and takes it from the former holder. So only `hold` has work to do. */
  private movingAddress(order: MachineOrder, transport: SshTransport, handle: Machine): MovingAddress {
    const hold = async (address: string): Promise<void> => {
      const question = { script: NETWORK, args: ['accept', address], timeoutMs: ASK_MS };
      await reaching(order.machineId, () => tellHost(transport, `Adding ${address} to ${order.name}`, question));
      // As late as possible, since a cloud takes no fencing token.
      await handle.assertFencingToken();
      await this.addresses.point(order);
    };
    return { hold, check: async () => undefined, install: async () => undefined, release: () => handle.assertFencingToken() };
  }
}
