import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import type { DockerCommand } from './ssh-images.js';

/** Power cuts and network faults of the containers that stand in for servers. Each takes a server's own address. */
export interface SshFaults {
  /**
   * A power cut: no FIN, RST or shutdown reaches anybody, and the server stays off until `boot`.
   * Unlike a real one, it does not lose what the kernel has not yet written to the disk.
   */
  kill(address: string): Promise<void>;
  /** Starts a killed server and waits for its sshd. */
  boot(address: string): Promise<void>;
  /** Silently drops every frame from and to the server, also ARP. Its interface stays up and keeps its addresses. */
  cutOff(address: string): Promise<void>;
  /** Silently drops the IP packets between two servers, whichever addresses they use. */
  partition(address: string, other: string): Promise<void>;
  /** Silently drops the IP packets between the server and this computer, except those of `clientAddress`. */
  partitionFromControlPlane(address: string): Promise<void>;
  /** Ends the server's `cutOff` and its partitions. */
  reconnect(address: string): Promise<void>;
}

export interface FaultGround {
  readonly docker: DockerCommand;
  /** The source address of this computer's connections to the servers. */
  readonly gateway: string;
  nameOf(address: string): string;
  awaitSshd(address: string): Promise<void>;
}

interface Link {
  readonly ifindex: number;
  readonly ifname: string;
  readonly link_index?: number;
  readonly address?: string;
}

const output = async (program: string, ...argv: readonly string[]): Promise<string> => (await promisify(execFile)(program, argv)).stdout;

/** States of a bridge's port, as in bridge(8). */
const [DISABLED, FORWARDING] = ['0', '3'];
/** The priority puts the chains before the server's own rules. */
const TABLE = `add table inet test_partition
add chain inet test_partition input { type filter hook input priority -300; }
add chain inet test_partition output { type filter hook output priority -300; }`;

export const sshFaults = ({ docker, gateway, nameOf, awaitSshd }: FaultGround): SshFaults => {
  /** Pairs of addresses. A server's partition from the control plane is paired with the gateway. */
  let partitions: (readonly [string, string])[] = [];
  const pidOf = (address: string): Promise<string> => docker('inspect', '--format', '{{.State.Pid}}', nameOf(address));
  const linkOf = async (address: string): Promise<Link> => {
    const pid = await pidOf(address);
    if (pid === '0') throw new Error(`The server ${address} is off.`);
    const links = JSON.parse(await output('nsenter', '--target', pid, '--net', 'ip', '-json', 'link', 'show', 'type', 'veth')) as Link[];
    if (links[0] === undefined) throw new Error(`The server ${address} is not on the network.`);
    return links[0];
  };
  const setPort = async (address: string, state: string): Promise<void> => {
    const { link_index: index } = await linkOf(address);
    const port = (JSON.parse(await output('ip', '-json', 'link', 'show')) as Link[]).find(({ ifindex }) => ifindex === index);
    if (port === undefined) throw new Error(`The link of ${address} was not found: Docker must run on this computer.`);
    await output('bridge', 'link', 'set', 'dev', port.ifname, 'state', state);
  };
  const rulesAgainst = async (other: string): Promise<readonly string[]> => {
    if (other === gateway) return [`input ip saddr ${gateway}`, `output ip daddr ${gateway}`];
    return (await pidOf(other)) === '0' ? [] : [`input ether saddr ${(await linkOf(other)).address}`];
  };
  const applyPartitions = async (address: string): Promise<void> => {
    if (address === gateway || (await pidOf(address)) === '0') return;
    const others = partitions.filter((pair) => pair.includes(address)).map(([one, other]) => (one === address ? other : one));
    const rules = (await Promise.all(others.map(rulesAgainst))).flat().map((rule) => `add rule inet test_partition ${rule} drop`);
    const script = ['add table inet test_partition', 'delete table inet test_partition', ...(rules.length === 0 ? [] : [TABLE, ...rules])];
    await docker('exec', nameOf(address), 'nft', script.join('\n'));
  };
  const partition = async (address: string, other: string): Promise<void> => {
    partitions.push([address, other]);
    await Promise.all([address, other].map(applyPartitions));
  };
  return {
    kill: async (address) => {
      await setPort(address, DISABLED);
      await docker('kill', nameOf(address));
      await docker('wait', nameOf(address));
    },
    boot: async (address) => {
      await docker('start', nameOf(address));
      await awaitSshd(address);
    },
    cutOff: (address) => setPort(address, DISABLED),
    partition,
    partitionFromControlPlane: (address) => partition(address, gateway),
    reconnect: async (address) => {
      const ended = partitions.filter((pair) => pair.includes(address));
      partitions = partitions.filter((pair) => !ended.includes(pair));
      await Promise.all([...new Set(ended.flat())].map(applyPartitions));
      await setPort(address, FORWARDING);
    },
  };
};
