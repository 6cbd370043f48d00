import { isIPv4 } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { CLOUD_BOOT_MS, CloudRefused, MachineUnreachable, type CloudServer, type MachineContact, type MachineOrder } from '@holdfast/domain';
import { quoteForShell, readScript } from '../../scripts/index.js';
import { askHost, reaching, tellHost } from '../ssh/hosts.js';
import type { CloudParts } from './cloud-parts.js';
import { about } from './holdings-ledger.js';
import { ensureKey, firstHostKeyReference } from './machine-keys.js';
import { NETWORK, type MachineLinks } from './machine-links.js';
import { serverPackages } from './software-versions.js';

export interface BootLimits {
  readonly bootMs: number;
  /** An image's sshd may start with its own key before cloud-init has replaced it. */
  readonly wrongKeyMs: number;
}

export const HOST_KEY: string = readScript(import.meta.url, 'scripts/host-key.sh');
const KEEP_NETWORK = readScript(import.meta.url, 'scripts/keep-network.sh');
/** Exit code while the private address is on no interface. */
export const NO_PRIVATE_ADDRESS = 50;
/** The arguments are prefixes of packages' names. Debian's images install updates by themselves, and would replace running servers on all nodes at once. */
const EXEMPT_FROM_UPDATES = String.raw`printf 'Unattended-Upgrade::Package-Blacklist:: "%s";\n' "$@" > /etc/apt/apt.conf.d/60holdfast`;

const LIMITS: BootLimits = { bootMs: CLOUD_BOOT_MS, wrongKeyMs: 2 * 60_000 };
const ASK_MS = 60_000;
/** Since OpenSSH 9.8, quicker attempts that end before a login add up to a ban. */
const LOOK_EVERY_MS = 1_500;

/** Takes a server that has just got power to a machine that is ready. Can be repeated from any point. */
export class MachineBoot {
  constructor(
    private readonly parts: CloudParts,
    private readonly links: MachineLinks,
    private readonly limits: BootLimits = LIMITS,
  ) {}

  async complete(order: MachineOrder, server: CloudServer): Promise<void> {
    const { ledger, secrets } = this.parts;
    const contact = await this.patiently(order, () => this.pinHostKey(order, server));
    await this.patiently(order, () => this.setUpNetwork(order, server, contact));
    await ledger.advance(order, (now) => (now.status === 'ready' && !now.quarantinedAt ? undefined : { type: 'CloudMachineReady', data: about(order) }));
    await secrets.destroy(firstHostKeyReference(order));
  }

  /** The key from the user data verifies the first contact. It is accepted until the machine was reached with its own. */
  private async pinHostKey(order: MachineOrder, { id, publicAddress = '', privateAddress = '' }: CloudServer): Promise<MachineContact> {
    const { ledger, secrets } = this.parts;
    if (!isIPv4(publicAddress) || !isIPv4(privateAddress)) {
      throw new CloudRefused('cloud-request-refused', `Server ${id} of ${order.name} lacks a public or a private IPv4 address. Replace the node.`);
    }
    const transport = this.links.connect(order, publicAddress, async () => {
      const { status } = await ledger.advance(order);
      return status === 'ordered' ? (await ensureKey(secrets, firstHostKeyReference(order))).fingerprint : undefined;
    });
    try {
      const said = await tellHost(transport, `Creating the host key of ${order.name}`, { script: HOST_KEY, args: ['create'], timeoutMs: this.limits.bootMs });
      const hostKey = /^SHA256:[A-Za-z0-9+/]{43}$/m.exec(said)?.[0];
      if (hostKey === undefined) throw new Error(`The machine of ${order.name} did not print the fingerprint of its new host key.`);
      const contact = { publicAddress, privateAddress, hostKey };
      await ledger.advance(order, (now) =>
        now.contact?.publicAddress === publicAddress
          ? undefined
          : { type: 'CloudMachineReached', data: { ...about(order), contact: { ...contact, ...now.contact, publicAddress, privateAddress } } },
      );
      await tellHost(transport, `Replacing the host key of ${order.name}`, { script: HOST_KEY, args: ['use'], timeoutMs: ASK_MS });
      return contact;
    } finally {
      await transport.close();
    }
  }

  private async setUpNetwork(order: MachineOrder, { privateInterface, secondAddress = '' }: CloudServer, contact: MachineContact): Promise<void> {
    const { machine, transport } = this.links.to(order, contact);
    await tellHost(transport, `Configuring updates on ${order.name}`, { script: EXEMPT_FROM_UPDATES, args: serverPackages(this.parts), timeoutMs: ASK_MS });
    await machine.ensureSoftware('nftables', 'any');
    const anchor = (await this.parts.accounts.open(order.accountId)).hasAnchorAddress ? 'yes' : '';
    const { mac = '', range = '', gateway = '' } = privateInterface ?? {};
    const settings = { public: contact.publicAddress, private: contact.privateAddress, second: secondAddress, anchor, mac, range, gateway };
    const assignments = Object.entries(settings).map(([name, value]) => `${name}=${quoteForShell([value])}`);
    const args = ['set_up', KEEP_NETWORK.trimEnd(), assignments.join('\n')];
    const { exitCode, stderr } = await askHost(transport, { script: NETWORK, args, timeoutMs: ASK_MS });
    const said = stderr.trim().slice(-2000);
    if (exitCode === NO_PRIVATE_ADDRESS) throw new MachineUnreachable(said);
    if (exitCode !== 0) throw new Error(`The network of ${order.name} could not be set up (exit code ${exitCode}): ${said}`);
  }

  /** Repeats the work while the machine is unreachable. One that never comes up ends the operation, since it is billed meanwhile. */
  private async patiently<T>(order: MachineOrder, work: () => Promise<T>): Promise<T> {
    for (const began = performance.now(); ; await delay(LOOK_EVERY_MS)) {
      await this.parts.ledger.advance(order);
      try {
        return await reaching(order.machineId, work);
      } catch (error) {
        if (!(error instanceof MachineUnreachable)) throw error;
        const limitMs = error.code === 'host-key-changed' ? this.limits.wrongKeyMs : this.limits.bootMs;
        if (performance.now() - began < limitMs) continue;
        const remedy = 'Check that the workers can connect directly to port 22 of public addresses, and try again.';
        throw new CloudRefused('cloud-request-refused', `The machine of ${order.name} was not ready after ${limitMs / 1000} s. ${error.message} ${remedy}`);
      }
    }
  }
}
