// What a cluster's firewall at its cloud must admit, by the facts, and how that is set although a cloud takes no fencing token.
import { createHash } from 'node:crypto';
import { firewallSources, RELAY_PORTS, type Cloud, type FirewallRules, type Holdings } from '@holdfast/domain';
import { LEASE_PORT } from '../debian/debian-leases.js';
import type { HoldingsLedger } from './holdings-ledger.js';

const SSH_PORT = 22;

export interface Admitted {
  /** Undefined if it admits everybody. */
  readonly digest: string | undefined;
  readonly clients: readonly string[];
  readonly holdfastAddresses: readonly string[];
  readonly isPrivate: boolean;
  readonly recorded: Holdings['firewall'];
}

/** A firewall stays open until Holdfast's own addresses are known. Only that of a private cluster is never open. */
export const readAdmitted = async (ledger: HoldingsLedger, clusterId: string): Promise<Admitted> => {
  const [{ allowlist: clients = [], private: isPrivate = false }, { firewall }] = await Promise.all([ledger.readAccess(clusterId), ledger.read(clusterId)]);
  const { holdfastAddresses = [] } = firewall ?? {};
  const isOpen = clients.length === 0 || (!isPrivate && holdfastAddresses.length === 0);
  const digest = isOpen ? undefined : createHash('sha256').update([clients, holdfastAddresses].join(' ')).digest('hex').slice(0, 16);
  return { digest, clients, holdfastAddresses, isPrivate, recorded: firewall };
};

export const isInStep = ({ digest, recorded }: Admitted): boolean => (recorded === undefined ? digest === undefined : recorded.digest === (digest ?? ''));

/** SSH stays open, since a worker at a new address learns that address there. So do leases, which a failover needs while the cloud's API is down. */
export const rulesFor = (cloud: Cloud, publicPorts: readonly number[], admitted: Admitted): FirewallRules & { readonly isWider: boolean } => {
  const isRelay = (port: number): boolean => port >= RELAY_PORTS.first && port < RELAY_PORTS.first + RELAY_PORTS.count;
  const tcpPorts = admitted.digest === undefined ? [] : publicPorts.filter((port) => admitted.isPrivate || !isRelay(port));
  const open = { tcpPorts: [SSH_PORT, ...publicPorts.filter((port) => !tcpPorts.includes(port))], udpPorts: [LEASE_PORT] };
  if (tcpPorts.length === 0) return { ...open, isWider: false };
  const max = cloud.sourcesMax({ ...open, guarded: { tcpPorts, sources: [] } });
  const { sources, isWider } = firewallSources(admitted.clients, admitted.holdfastAddresses, max);
  return { ...open, guarded: { tcpPorts, sources }, isWider };
};

/**
 * Calls `set`, and again if the facts have changed meanwhile: its call may have overtaken that of a later list.
 * @param region the only one whose firewall `set` changes, if not all. Those of other regions are then left to the next update.
 */
export const settingFirewall = async <T>(ledger: HoldingsLedger, clusterId: string, set: (admitted: Admitted) => Promise<T>, region?: string): Promise<T> => {
  for (let [admitted, isLate] = [await readAdmitted(ledger, clusterId), false]; ; isLate = true) {
    const { digest, recorded } = admitted;
    const isRecorded = isLate || digest !== undefined || recorded !== undefined;
    if (isRecorded) {
      await ledger.change(clusterId, ({ firewall }) =>
        firewall !== undefined && firewall.digest === undefined
          ? undefined
          : { type: 'CloudFirewallRequested', data: { clusterId, holdfastAddresses: firewall?.holdfastAddresses ?? [] } },
      );
    }
    const result = await set(admitted);
    admitted = await readAdmitted(ledger, clusterId);
    if (admitted.digest !== digest) continue;
    const confirmed = { type: 'CloudFirewallSet', data: { clusterId, ...(digest !== undefined && { digest }) } } as const;
    if (isRecorded)
      await ledger.change(clusterId, ({ places }) => (places.every((place) => place.region === (region ?? place.region)) ? confirmed : undefined));
    return result;
  }
};
