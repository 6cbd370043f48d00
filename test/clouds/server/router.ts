import { execFile } from 'node:child_process';
import { tmpdir } from 'node:os';
import { promisify } from 'node:util';
import { createNetwork } from '../../support/ssh-containers.js';
import type { DockerCommand } from '../../support/ssh-images.js';
import { addressIn } from './addresses.js';
import { routerRules, type Attachment, type Topology } from './router-rules.js';
import type { CloudName } from './types.js';

/** A cloud's network: a container through which all packets of the machines go. Calls must not overlap. */
export interface Router extends Topology {
  readonly clientAddress: string;
  add(machine: Attachment): Promise<void>;
  /** Gives a machine that has just started its interfaces, and last its default route. Returns a function that adds a private one that was held back. */
  wire(machine: Attachment, pid: string, holdsPrivateBack: boolean): Promise<() => Promise<void>>;
  /** Applies changes to the attachments. */
  apply(): Promise<void>;
  stop(): Promise<void>;
}

/** Reserved for tests of networks (RFC 2544), and not private. */
const PUBLIC_BASE = '198.18';
const PUBLIC_GATEWAY = '172.31.1.1';
const PRIVATE_INTERFACE = { hetzner: 'enp7s0', digitalocean: 'eth1', aws: 'ens5' } as const;
const SYSCTLS = ['ip_forward=1', 'conf.all.proxy_arp=1', 'conf.all.rp_filter=0', 'conf.default.rp_filter=0'];

const run = promisify(execFile);
/** Runs commands of ip(8) in the network namespace of a process. */
const ip = async (pid: string | number, commands: readonly string[]): Promise<void> => {
  const running = run('nsenter', ['--target', String(pid), '--net', 'ip', '-batch', '-']);
  // A program that ends before it has read this fails with a better message.
  running.child.stdin?.on('error', () => undefined).end(`${commands.join('\n')}\n`);
  await running;
};

const machineSide = (cloud: CloudName, machine: Attachment, hasPrivate: boolean): string[] => {
  const { publicAddress, privateAddress, privateRange, secondAddress } = machine;
  const [device, gateway] = [PRIVATE_INTERFACE[cloud], addressIn(privateRange, 1)];
  const inner = [
    `link set ${device} up`,
    ...(cloud === 'hetzner'
      ? [`address add ${privateAddress}/32 dev ${device}`, `route add ${gateway} dev ${device}`, `route add ${privateRange} via ${gateway}`]
      : [`address add ${privateAddress}/${privateRange.split('/')[1]} dev ${device}`]),
  ];
  if (cloud === 'aws') return [...inner, `route add default via ${gateway} src ${privateAddress}`];
  return [
    ...(hasPrivate ? inner : []),
    'link set eth0 up',
    `address add ${publicAddress}/32 dev eth0`,
    ...(secondAddress === undefined ? [] : [`address add ${secondAddress}/16 dev eth0`]),
    `route add ${PUBLIC_GATEWAY} dev eth0`,
    `route add default via ${PUBLIC_GATEWAY} src ${publicAddress}`,
  ];
};

/** This computer gets no rules, and only routes on the network's bridge, which end with it. */
export const startRouter = async (docker: DockerCommand, cloud: CloudName, name: string, image: string): Promise<Router> => {
  const { prefix, networkId } = await createNetwork(docker, name, PUBLIC_BASE);
  const [bridge, own, clientAddress] = [`br-${networkId.slice(0, 12)}`, `${prefix}.2`, `${prefix}.3`];
  const topology: Topology = { cloud, publicRange: `${prefix}.128/25`, gateway: `${prefix}.1`, machines: [] };
  const stop = async (): Promise<void> => {
    await docker('rm', '--force', name);
    await docker('network', 'rm', name);
  };
  const attract = (range: string): Promise<void> => ip(process.pid, [`route append ${range} via ${own} dev ${bridge} src ${topology.gateway}`]);
  let pid: string;
  try {
    const flags = ['--label', `holdfast.test-folder=${tmpdir()}`, '--stop-signal', 'KILL', ...SYSCTLS.map((setting) => `--sysctl=net.ipv4.${setting}`)];
    await docker('run', '--detach', '--name', name, '--network', name, '--ip', own, ...flags, image, 'sleep', 'infinity');
    pid = await docker('inspect', '--format', '{{.State.Pid}}', name);
    // Without a link, a machine's address must not be sent back to this computer.
    await ip(pid, [`route add blackhole ${topology.publicRange}`]);
    await ip(process.pid, [`address add ${clientAddress}/24 dev ${bridge}`]);
    await attract(topology.publicRange);
  } catch (problem) {
    await stop();
    throw problem;
  }
  const nextHops = new Map<Attachment, { address: string; link: string }>();
  let boots = 0;
  const apply = async (): Promise<void> => {
    await run('nsenter', ['--target', pid, '--net', '--mount', '/usr/sbin/nft', routerRules(topology)]);
    const { stdout: links } = await run('nsenter', ['--target', pid, '--net', 'ip', '-brief', 'link']);
    const routes = [...nextHops]
      .filter(([machine, { link }]) => machine.isOn && links.includes(`${link}@`))
      .flatMap(([machine, { address, link }]) =>
        [machine.publicAddress, ...machine.floating].map((to) => `route replace ${to} via ${address} dev ${link} onlink`),
      );
    await ip(pid, routes);
  };
  const wire: Router['wire'] = async (machine, machinePid, holdsPrivateBack) => {
    const [outer, inner] = [`m${machine.index}-pub${++boots}`, `m${machine.index}-prv${boots}`];
    const cable = (link: string, peer: string, gateway: string): string[] => [
      `link add ${link} type veth peer name ${peer} netns ${machinePid}`,
      `address add ${gateway}/32 dev ${link}`,
      `ntable change name arp_cache dev ${link} proxy_delay 0`,
      `link set ${link} up`,
    ];
    const addPrivate = (): Promise<void> =>
      ip(pid, [
        ...cable(inner, `${PRIVATE_INTERFACE[cloud]} address ${machine.privateMac}`, addressIn(machine.privateRange, 1)),
        `route replace ${machine.privateAddress} dev ${inner}`,
        ...(cloud === 'aws' ? [`route replace ${machine.secondAddress} dev ${inner}`] : []),
      ]);
    if (cloud !== 'aws') await ip(pid, cable(outer, 'eth0', PUBLIC_GATEWAY));
    if (!holdsPrivateBack) await addPrivate();
    nextHops.set(machine, cloud === 'aws' ? { address: machine.privateAddress, link: inner } : { address: machine.publicAddress, link: outer });
    await ip(machinePid, machineSide(cloud, machine, !holdsPrivateBack));
    await apply();
    return addPrivate;
  };
  return {
    ...topology,
    clientAddress,
    add: async (machine) => {
      topology.machines.push(machine);
      await apply();
      await ip(pid, [`route replace blackhole ${machine.privateRange}`]);
      // A connection by mistake ends at the router, and not in this computer's real network.
      await attract(machine.privateAddress);
    },
    wire,
    apply,
    stop,
  };
};
