import type { MachineAddresses } from './addresses.js';
import type { CloudName, TestMachine } from './types.js';

/** A machine, as the router knows it. */
export interface Attachment extends MachineAddresses {
  publicAddress: string;
  readonly floating: Set<string>;
  /** Without one, all ports are open. */
  firewall?: Parameters<TestMachine['setFirewall']>[0];
  isOn: boolean;
  isCutOff: boolean;
  readonly partitions: Set<Attachment | 'control-plane'>;
}

export interface Topology {
  readonly cloud: CloudName;
  readonly publicRange: string;
  /** This computer. */
  readonly gateway: string;
  readonly machines: Attachment[];
}

/** The router's interface towards this computer. The others are called `m<machine>-<pub|prv><boot>`. */
const UPLINK = 'eth0';
const linksOf = ({ index }: Attachment, side = ''): string => `"m${index}-${side}*"`;
const setOf = (values: readonly (string | number | undefined)[]): string => `{ ${values.filter((value) => value !== undefined).join(', ')} }`;

/** Pairs of an address that clients use, and the one at which their packets arrive. */
const translations = (cloud: CloudName, machine: Attachment): [outer: string, inner: string][] => [
  [machine.publicAddress, cloud === 'aws' ? machine.privateAddress : machine.publicAddress],
  ...[...machine.floating].map((address): [string, string] => [address, machine.secondAddress ?? address]),
];

/** A cloud drops packets with a source address that the interface does not have. */
const arriving = ({ cloud, machines }: Topology, machine: Attachment): string[] => {
  const privateOnes = ({ privateAddress, secondAddress }: Attachment) => [privateAddress, cloud === 'aws' ? secondAddress : undefined];
  const peers = setOf(machines.flatMap(privateOnes));
  const outwards = `iifname ${linksOf(machine, cloud === 'aws' ? 'prv' : 'pub')} ip daddr != ${peers}`;
  return [
    `iifname ${linksOf(machine, 'prv')} ip saddr ${setOf(privateOnes(machine))} ip daddr ${peers} accept`,
    ...translations(cloud, machine).map(([outer, inner]) => `${outwards} ip saddr ${inner} ip saddr set ${outer} accept`),
  ];
};

const forwarded = ({ gateway, publicRange, machines }: Topology, machine: Attachment): string[] => {
  const [from, to] = [`iifname ${linksOf(machine)}`, `oifname ${linksOf(machine)}`];
  if (machine.isCutOff || !machine.isOn) return [`${from} drop`, `${to} drop`];
  const peers = machines.filter(({ networkId }) => networkId === machine.networkId);
  const own = setOf([machine.publicAddress, ...machine.floating]);
  const closed = (protocol: string, ports: readonly number[]) => `ct state new ip daddr ${own} ${protocol} dport != ${setOf([0, ...ports])} drop`;
  return [
    ...[...machine.partitions].flatMap((other) =>
      other === 'control-plane' ? [`${from} ip daddr ${gateway} drop`, `${to} ip saddr ${gateway} drop`] : [`${from} oifname ${linksOf(other)} drop`],
    ),
    // The route of a floating address stays when it is unassigned.
    `${to} ip daddr ${publicRange} ip daddr != ${own} drop`,
    // Stricter than a real cloud, so that a node that uses a peer's public address fails.
    ...peers.map((peer) => `iifname ${linksOf(peer)} ct state new ip daddr ${machine.publicAddress} drop`),
    ...(machine.firewall?.tcpFrom ?? []).flatMap(({ ports, sources }) =>
      sources.map((source) => `ip saddr ${source} ip daddr ${own} tcp dport ${setOf(ports)} accept`),
    ),
    ...(machine.firewall ? [closed('tcp', machine.firewall.tcp), closed('udp', machine.firewall.udp)] : []),
  ];
};

const chain = (hook: string, priority: number, rules: readonly string[]): string =>
  [`chain ${hook} {`, `type filter hook ${hook} priority ${priority};`, ...rules, '}'].join('\n');

/** Translation keeps no state, so the move of an address breaks its connections. Routing and filtering see the outer addresses. */
export const routerRules = (topology: Topology): string => {
  const { cloud, machines, publicRange } = topology;
  const inwards = machines.flatMap((machine) => translations(cloud, machine)).map(([outer, inner]) => `ip daddr ${outer} ip daddr set ${inner}`);
  const admitted = [`iifname ${UPLINK} ip daddr ${publicRange} accept`, ...machines.flatMap((machine) => arriving(topology, machine))];
  const filtered = machines.flatMap((machine) => forwarded(topology, machine));
  return [
    'add table ip cloud',
    'delete table ip cloud',
    'table ip cloud {',
    // This computer may have a real metadata service.
    chain('prerouting', -300, ['ip daddr 169.254.0.0/16 drop', ...admitted, 'drop']),
    chain('forward', 0, filtered),
    chain('postrouting', 300, inwards),
    '}',
  ].join('\n');
};
