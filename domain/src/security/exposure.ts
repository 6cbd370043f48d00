// Judges what a cluster's machines and servers say about themselves: what is open, and what is not encrypted.
import { CHECK_ACCOUNT } from '../catalogue/member-checks.js';
import { traitsOfProvider } from '../catalogue/providers.js';
import type { ClusterShape } from '../cluster/cluster.shape.js';
import { isWideOpen } from '../cluster/needed-allowlist.js';
import { describeListener, findKnownPort, isLoopback, NO_LOGIN, type KnownPort, type Listener } from './known-ports.js';

/** The names of a server's accounts that deserve a look. Holdfast's own superuser is not among them. */
export interface WeakAccounts {
  /** They log in without a password or a certificate. */
  readonly passwordless: readonly string[];
  readonly superusers: readonly string[];
  /** They may log in over the network without TLS. */
  readonly plaintext: readonly string[];
}

export interface MachineExposure {
  readonly listeners: readonly Listener[];
  /** The TCP ports that the loaded rules of the allowlist cover. Absent without a firewall. */
  readonly filteredPorts?: readonly number[];
  /** Whether dm-crypt lies under the data. Absent if the machine does not show its disks. */
  readonly isDiskEncrypted?: boolean;
  /** Absent without a server, or if its engine cannot admit such accounts. */
  readonly accounts?: WeakAccounts;
  /** See `EngineMonitor.isOpenToPeers`. */
  readonly isOpenToPeers?: boolean;
  /** Why the server did not list its accounts. */
  readonly accountsProblem?: string;
}

export type ExaminedMachine = { readonly name: string } & ({ readonly exposure: MachineExposure } | { readonly problem: string });

export const SECURITY_CHECKS = [
  'not-checked',
  'allowlist',
  'unfiltered-port',
  'unknown-port',
  'other-programs',
  'no-tls',
  'health-check',
  'disk',
  'passwordless',
  'superusers',
  'plaintext',
  'peer-login',
  'former-ca',
] as const;

export interface SecurityFinding {
  readonly check: (typeof SECURITY_CHECKS)[number];
  /** `note`: it may be intended. */
  readonly verdict: 'bad' | 'note';
  /** The machines for which it holds. Empty if it is about the cluster. */
  readonly machines: readonly string[];
  readonly found: string;
  readonly advice: string;
}

type Subject = Pick<ClusterShape, 'name' | 'provider' | 'nodes' | 'upgrade' | 'migration' | 'nextAuthority'> & {
  readonly allowlist?: readonly string[];
  readonly hasOpenCheck: boolean;
};
type Found = Omit<SecurityFinding, 'machines'>;

/** What several machines have in common is one finding. */
export const judgeExposure = (cluster: Subject, known: readonly KnownPort[], machines: readonly ExaminedMachine[]): SecurityFinding[] => {
  const findings = new Map<string, SecurityFinding>();
  for (const machine of machines) {
    const all = 'problem' in machine ? [notChecked(cluster, machine.problem)] : ofMachine(cluster, known, machine.exposure);
    for (const found of all) findings.set(found.found, { ...found, machines: [...(findings.get(found.found)?.machines ?? []), machine.name] });
  }
  return [...ofCluster(cluster), ...findings.values()];
};

const ofCluster = ({ name, provider, nodes, allowlist = [], hasOpenCheck, nextAuthority }: Subject): SecurityFinding[] => {
  const { isCloud, isOnLoopback } = traitsOfProvider(provider);
  const open: SecurityFinding = {
    check: 'allowlist',
    verdict: isCloud ? 'bad' : 'note',
    machines: [],
    found: `${allowlist.length === 0 ? 'every address that can reach it' : 'a large part of the internet'} may try to log in`,
    advice: `Run: ./holdfast access allow ${name} ADDRESS`,
  };
  const clear: SecurityFinding = {
    check: 'no-tls',
    verdict: isOnLoopback ? 'note' : 'bad',
    machines: nodes.filter(({ status, certificate }) => status === 'active' && certificate === undefined).map((node) => node.name),
    found: 'the server has no certificate, so its connections are not encrypted',
    advice: `Run: ./holdfast clusters renew-certificates ${name}`,
  };
  const formerCa: SecurityFinding = {
    check: 'former-ca',
    verdict: 'note',
    machines: [],
    found: 'a new CA is announced, but the former one is still in use',
    advice: `Once all clients trust both, run: ./holdfast clusters retire-ca ${name}`,
  };
  const check: SecurityFinding = {
    check: 'health-check',
    verdict: 'bad',
    machines: [],
    found: "the endpoint's health check has no password, or sends it in plaintext",
    advice: `Run: ./holdfast clusters repair ${name} --health-check`,
  };
  return [
    ...(isWideOpen(allowlist) && !isOnLoopback ? [open] : []),
    ...(clear.machines.length > 0 ? [clear] : []),
    ...(hasOpenCheck ? [check] : []),
    ...(nextAuthority === undefined ? [] : [formerCa]),
  ];
};

const notChecked = ({ name }: Subject, problem: string): Found => ({
  check: 'not-checked',
  verdict: 'note',
  found: `not checked: ${problem}`,
  advice: `See: ./holdfast clusters show ${name}`,
});

const ofMachine = (cluster: Subject, known: readonly KnownPort[], exposure: MachineExposure): Found[] => {
  const { accounts, accountsProblem, isDiskEncrypted, isOpenToPeers } = exposure;
  const peers: Found = {
    check: 'peer-login',
    verdict: 'bad',
    found: 'its port for the other nodes asks for no certificate and no password',
    advice: `When a downtime suits, run: ./holdfast clusters stop ${cluster.name} --wait && ./holdfast clusters start ${cluster.name} --wait`,
  };
  const disk: Found = {
    check: 'disk',
    verdict: 'note',
    found: 'the data is not on dm-crypt',
    advice: 'Unless the storage below encrypts it, move the nodes to machines with an encrypted disk.',
  };
  return [
    ...ofPorts(cluster, known, exposure),
    ...(accounts === undefined ? [] : ofAccounts(cluster, accounts)),
    ...(accountsProblem === undefined ? [] : [notChecked(cluster, accountsProblem)]),
    ...(isOpenToPeers === true ? [peers] : []),
    ...(isDiskEncrypted === false ? [disk] : []),
  ];
};

const ofPorts = ({ name, provider, allowlist = [] }: Subject, known: readonly KnownPort[], { listeners, filteredPorts }: MachineExposure): Found[] => {
  const unknown = listeners.filter((listener) => findKnownPort(known, listener) === undefined);
  const foreign = unknown.filter(({ isOwn, address }) => !isOwn && !isLoopback(address));
  const reachable = listeners.filter(({ isOwn, protocol, address }) => isOwn && protocol === 'tcp' && !isLoopback(address));
  const needFilter = reachable.filter((listener) => findKnownPort(known, listener)?.filtersItself !== true);
  const unfiltered = allowlist.length === 0 || filteredPorts === undefined ? [] : needFilter.filter(({ port }) => !filteredPorts.includes(port));
  const isUnguarded = allowlist.length === 0 && !traitsOfProvider(provider).isOnLoopback;
  return [
    ...naming(
      unfiltered.map(({ port }) => String(port)),
      { check: 'unfiltered-port', verdict: 'bad', found: 'the packet filter does not apply the allowlist to these ports' },
      `Run: ./holdfast clusters repair ${name}`,
    ),
    ...naming(
      traitsOfProvider(provider).isOnLoopback ? reachable.map(describeListener) : [],
      { check: 'unfiltered-port', verdict: 'note', found: 'other computers can reach these ports' },
      "Close them in this computer's firewall.",
    ),
    ...naming(
      listeners.filter((listener) => listener.isOwn && findKnownPort(known, listener)?.login === NO_LOGIN).map(({ port }) => String(port)),
      { check: 'peer-login', verdict: isUnguarded ? 'bad' : 'note', found: 'these ports ask for no certificate and no password' },
      isUnguarded ? `Run: ./holdfast access allow ${name} ADDRESS` : "Trust every account on the cluster's machines and on Holdfast's as the superuser.",
    ),
    ...naming(
      unknown.filter(({ isOwn }) => isOwn).map(describeListener),
      { check: 'unknown-port', verdict: 'bad', found: "the servers' account listens where Holdfast opens no port" },
      'Find the program on the machine: ss -lntup',
    ),
    ...naming(
      foreign.map(({ port, protocol }) => `${port}${protocol === 'udp' ? ' (UDP)' : ''}`),
      { check: 'other-programs', verdict: 'note', found: 'other programs listen outside the allowlist' },
      'Stop those that are not needed; see on the machine: ss -lntup',
    ),
  ];
};

const isOwnAccount = (account: string): boolean => /^holdfast(?:$|_)/.test(account);

const ofAccounts = ({ name, upgrade, migration }: Subject, { passwordless, superusers, plaintext }: WeakAccounts): Found[] => [
  ...naming(
    passwordless,
    { check: 'passwordless', verdict: 'bad', found: 'these accounts need no password' },
    `Give them one, or drop them. For ${CHECK_ACCOUNT}, run: ./holdfast clusters repair ${name} --health-check`,
  ),
  ...naming(
    // Replication between two sets of servers has a login of its own.
    (upgrade ?? migration) === undefined ? superusers : superusers.filter((account) => !isOwnAccount(account)),
    { check: 'superusers', verdict: 'bad', found: 'these accounts are superusers, which Holdfast never grants' },
    'Find out who made them, and see docs/how-to/replace-secrets.md#after-a-theft',
  ),
  ...naming(
    // Holdfast's own accounts use TLS, or prove their password without sending it.
    plaintext.filter((account) => !isOwnAccount(account)),
    { check: 'plaintext', verdict: 'note', found: 'these accounts may log in without TLS' },
    'Have their clients verify the server: see docs/how-to/secure-a-cluster.md#connect-with-tls',
  ),
];

const NAMES_SHOWN = 10;

/** No finding without a name. */
const naming = (all: readonly string[], finding: Omit<Found, 'advice'>, advice: string): Found[] => {
  const names = [...new Set(all)].sort();
  const more = names.length > NAMES_SHOWN ? ` and ${names.length - NAMES_SHOWN} more` : '';
  return names.length === 0 ? [] : [{ ...finding, found: `${finding.found}: ${names.slice(0, NAMES_SHOWN).join(', ')}${more}`, advice }];
};
