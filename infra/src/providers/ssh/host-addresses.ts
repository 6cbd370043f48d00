import { ipAddressOf, type AddressProblem, type HostRegistry } from '@holdfast/domain';
import { within } from '../../networks/index.js';
import { checkAddressOnHost } from '../debian/index.js';
import { SshHosts } from './hosts.js';

/** A plan does not wait longer for a host. The operation asks every node again. */
const ASK_MS = 8_000;

interface Chosen {
  readonly hostIds: readonly string[];
  /** Stand for the hosts that serve them. */
  readonly machineIds: readonly string[];
}

/** Tells a plan whether hosts can take an address. Changes nothing on them. */
export class SshHostAddresses {
  constructor(private readonly registry: HostRegistry) {}

  async isOfHost(address: string): Promise<boolean> {
    return (await this.registry.list()).some((host) => ipAddressOf(host) === address);
  }

  /** Passes over hosts that do not answer, and throws if none does. */
  async check(address: string, { hostIds, machineIds }: Chosen): Promise<AddressProblem | undefined> {
    const chosen = (await this.registry.list()).filter(({ id, assignment }) => hostIds.includes(id) || machineIds.includes(assignment?.machineId ?? ''));
    const hosts = new SshHosts(this.registry);
    try {
      const answers = await Promise.allSettled(chosen.map((host) => within(ASK_MS, checkAddressOnHost(hosts.to(host), host.id, address))));
      const failures = answers.filter((answer) => answer.status === 'rejected');
      if (failures[0] !== undefined && failures.length === answers.length) throw failures[0].reason;
      return answers.flatMap((answer) => (answer.status === 'fulfilled' ? (answer.value ?? []) : []))[0];
    } finally {
      await hosts.close();
    }
  }
}
