import { BlockList, isIPv6 } from 'node:net';
import {
  ipAddressOf,
  SHARED_ACCOUNT,
  type DataSize,
  type FreeHost,
  type HostMeasures,
  type MachineSupply,
  type RegisteredHost,
  type SupplyScope,
} from '@holdfast/domain';
import type { PackageSettings } from '../debian/package-recipes.js';
import { MEASURE_ROOM, measureData } from './data-disk.js';
import { fitOfReleases } from './host-releases.js';
import { askHost, unlessUnreachable, type SshHosts } from './hosts.js';

export const ADD_HOSTS = 'Add a host: holdfast hosts add ADDRESS --user USER --key FILE.';

/** Short, because a person waits. A host that answers more slowly counts as unusable. */
const LOOK_MS = 5_000;

interface Look {
  readonly host: RegisteredHost;
  readonly measured: HostMeasures;
  /** Why it cannot be used. */
  readonly reason?: string | undefined;
}

/** Checks all unassigned hosts concurrently. Records nothing. */
export const supplyOf = async (hosts: SshHosts, ports: readonly number[], scope: SupplyScope, settings: PackageSettings): Promise<MachineSupply> => {
  const all = await hosts.registry.list();
  const idle = all.filter(({ assignment }) => assignment === undefined);
  const lookAt = async (host: RegisteredHost): Promise<Look> => {
    const reason = whyReserved(host, scope.borrowerId);
    return reason === undefined ? { host, ...(await hosts.lookNow(host, ports, LOOK_MS)) } : { host, measured: {}, reason };
  };
  const [seen, data, borrowed] = await Promise.all([Promise.all(idle.map(lookAt)), scope.restores ?? dataOf(hosts, all, scope), onceErased(hosts, all, scope)]);
  const looks = withinNetwork(withoutTwins(seen), scope);
  const usable = looks.filter(({ reason }) => reason === undefined);
  const { loads } = scope;
  const sourceIds = loads !== undefined && 'machineIds' in loads.from ? loads.from.machineIds : [];
  const sources = all.filter(({ assignment }) => sourceIds.includes(assignment?.machineId ?? '')).map((host) => hosts.to(host));
  const candidates = usable.map(({ host }) => hosts.to(host));
  const fits = loads && (await fitOfReleases(loads, sources, candidates, settings));
  const free = usable.map((look, at) => withAccountWarning({ ...freeHostOf(look), ...fits?.[at] }, look));
  const inUse = all.flatMap(({ id, assignment, zone }) => (assignment ? [{ id, machineId: assignment.machineId, ...(zone !== undefined && { zone }) }] : []));
  return {
    free: free.length,
    inUse: inUse.length,
    unusable: looks.flatMap(({ host: { id }, reason }) => (reason === undefined ? [] : [{ id, reason }])),
    remedy: ADD_HOSTS,
    hosts: { free, inUse, ...(data && { data }), ...(borrowed && { borrowed }) },
  };
};

/** Does not name the operation: its id has the name of a cluster, which may be another project's. */
export const whyReserved = ({ reservation, keptFor }: RegisteredHost, clusterId?: string, operationId?: string): string | undefined => {
  if (keptFor !== undefined && keptFor !== clusterId) return 'It is reserved for the cluster that has borrowed it for a restore or an upgrade.';
  return reservation === undefined || reservation.operationId === operationId ? undefined : 'It is reserved for another operation.';
};

const freeHostOf = ({ host: { id, zone, labels, keptFor }, measured: { memoryBytes = 0, cpuCount = 0, diskFreeBytes = 0 } }: Look): FreeHost => ({
  ...{ id, memoryBytes, cpuCount, diskFreeBytes },
  ...(keptFor !== undefined && { isKept: true }),
  ...(zone !== undefined && { zone }),
  ...(labels && { labels }),
});

const withAccountWarning = (host: FreeHost, { measured }: Look): FreeHost =>
  measured.sharesAccount ? { ...host, warning: [SHARED_ACCOUNT.risk, SHARED_ACCOUNT.remedy, host.warning].join(' ').trim() } : host;

/** A server that is registered both by name and by address can serve only one machine. */
const withoutTwins = (looks: readonly Look[]): Look[] => {
  const firstIds = new Map<string, string>();
  return looks.map((look) => {
    if (look.reason !== undefined) return look;
    const place = `${ipAddressOf(look.host)} ${look.host.port}`;
    const firstId = firstIds.get(place);
    if (firstId !== undefined) return { ...look, reason: `It is the same server as ${firstId}.` };
    firstIds.set(place, look.host.id);
    return look;
  });
};

const withinNetwork = (looks: readonly Look[], { address, isNewCluster }: SupplyScope): readonly Look[] => {
  if (address === undefined) return looks;
  const judged = looks.map((look) => {
    const { networks } = look.measured;
    if (look.reason !== undefined || networks === undefined || contains(networks, address)) return look;
    return { ...look, reason: `The cluster's address ${address} is in none of its networks (${networks.join(', ')}).` };
  });
  // If no host fits a new cluster, the address is wrong, which the check of the address reports.
  return isNewCluster === true && judged.every(({ reason }) => reason !== undefined) ? looks : judged;
};

const contains = (networks: readonly string[], address: string): boolean => {
  const familyOf = (text: string): 'ipv4' | 'ipv6' => (isIPv6(text) ? 'ipv6' : 'ipv4');
  const list = new BlockList();
  for (const [base = '', bits] of networks.map((network) => network.split('/'))) list.addSubnet(base, Number(bits), familyOf(base));
  return list.check(address, familyOf(address));
};

const onceErased = async (hosts: SshHosts, all: readonly RegisteredHost[], { borrows }: SupplyScope): Promise<FreeHost[] | undefined> => {
  if (borrows === undefined) return undefined;
  const measure = async (host: RegisteredHost): Promise<FreeHost[]> => {
    const answer = await askHost(hosts.to(host), { ...MEASURE_ROOM, timeoutMs: LOOK_MS }).catch(unlessUnreachable);
    const [, free, used] = /^ *(\d+)\n(\d+)/.exec(answer?.stdout ?? '') ?? [];
    if (used === undefined || host.check?.measured.memoryBytes === undefined) return [];
    return [freeHostOf({ host, measured: { ...host.check.measured, diskFreeBytes: Number(free) + Number(used) } })];
  };
  return (await Promise.all(all.filter(({ assignment }) => borrows.includes(assignment?.machineId ?? '')).map(measure))).flat();
};

/** The smallest copy among the nodes that answer, so that no host is refused for what only one node has. */
const dataOf = async (hosts: SshHosts, all: readonly RegisteredHost[], { copies }: SupplyScope): Promise<DataSize | undefined> => {
  if (copies === undefined) return undefined;
  const sources = all.filter(({ assignment }) => assignment !== undefined && copies.machineIds.includes(assignment.machineId));
  const question = { ...measureData(copies.files), timeoutMs: LOOK_MS };
  const answers = await Promise.all(sources.map((host) => askHost(hosts.to(host), question).catch(unlessUnreachable)));
  const sizes = answers.flatMap((answer) => /^\d+/.exec(answer?.stdout ?? '') ?? []).map(Number);
  return sizes.length === 0 ? undefined : { bytes: Math.min(...sizes), isInMemory: copies.files.isInMemory };
};
