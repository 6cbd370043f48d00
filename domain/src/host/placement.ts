import type { ClusterNode } from '../cluster/cluster.shape.js';
import { supplyRefusal } from '../cluster/deployment.rules.js';
import type { Fault, Refusal } from '../kernel/decision.js';
import type { MachineSupply } from '../ports/provider.js';
import { isNamed, type FreeHost, type HostOffer, type PlacementRequest, type PlacementRules, type PlannedHost } from './host-offer.js';
import { hasLabels, labelFaults, showLabels } from './host-place.js';
import { largestFirst, spreadOverZones, type Seat } from './spread.js';

type Node = Pick<ClusterNode, 'id' | 'name' | 'role' | 'shard'>;

/** The machines that an operation makes. */
export interface PlacementOrder {
  readonly nodes: readonly Node[];
  /** Present if the endpoint gets a machine. */
  readonly endpointId?: string | undefined;
  /** The nodes that the cluster keeps. */
  readonly staying: readonly Node[];
  readonly request: PlacementRequest;
  /** What the cluster remembers. */
  readonly rules: PlacementRules;
  /** Why the cluster's settings do not fit a host with so much memory. */
  readonly whyTooLittleMemory?: (memoryBytes: number) => string | undefined;
}

export type Placement = { readonly hosts: readonly PlannedHost[]; readonly warnings: readonly string[] } | { readonly refusal: Refusal };

type Supply = MachineSupply & { readonly hosts: HostOffer };

/** Besides the data, a node needs room for the log that is written during the copy. */
export const DISK_SHARE = 1.05;

/** Checks the placement fields of a request. @param hasHosts whether the provider has hosts to choose from */
export const placementFaults = ({ nodes, endpointId, request }: PlacementOrder, hasHosts: boolean): Fault[] => {
  const { hosts = [], hostLabels = {}, zones } = request;
  const given = Object.entries({ hosts: hosts.length > 0, hostLabels: Object.keys(hostLabels).length > 0, zones: zones !== undefined });
  const [field] = given.find(([, isGiven]) => isGiven) ?? [];
  if (field === undefined) return [];
  const ownLabels = field === 'hostLabels' ? ' To label a new cluster itself, use --cluster-label.' : '';
  if (!hasHosts)
    return [{ field, code: 'provider-without-hosts', detail: `Hosts, their labels and zones can be chosen only with the provider ssh.${ownLabels}` }];
  const faults = labelFaults('hostLabels', hostLabels);
  if (zones !== undefined && !(Number.isInteger(zones) && zones >= 1 && zones <= nodes.length)) {
    faults.push({
      field: 'zones',
      code: 'invalid-zone-count',
      detail: `With ${count(nodes.length, 'node')}, ask for 1 to ${nodes.length} zones, not ${zones}.`,
    });
  }
  const machines = nodes.length + (endpointId === undefined ? 0 : 1);
  if (hosts.length > machines) {
    faults.push({
      field: 'hosts',
      code: 'too-many-hosts',
      detail: `${hosts.length} hosts are named for ${count(machines, 'machine')}. To let Holdfast choose among hosts, give them a label.`,
    });
  }
  return faults;
};

/** Chooses the host of each machine. A named host needs neither the labels nor a zone, but must be free and large enough. */
export const placeMachines = (order: PlacementOrder, supply: Supply): Placement => {
  const { nodes, endpointId, staying, request, rules } = order;
  const named = namedHosts(order, supply);
  if ('refusal' in named) return named;
  const labels = [request.hostLabels, rules.hostLabels].find((given = {}) => Object.keys(given).length > 0) ?? {};
  const zones = request.zones ?? rules.zones;
  const others = supply.hosts.free.filter((host) => !named.includes(host) && hasLabels(host, labels));
  const fitting = others.filter((host) => whyTooSmall(host, order, supply) === undefined);
  const unplaced = nodes.slice(named.length);
  const unlabelled = supply.hosts.free.length - named.length - others.length;
  const remedy =
    unlabelled === 0
      ? supply.remedy
      : `The labels ${showLabels(labels)} are missing on ${count(unlabelled, 'free host')}. Set them with holdfast hosts set, or name a host with --host. ${supply.remedy}`;
  const missing = supplyRefusal({ nodes: nodes.length, endpoint: endpointId !== undefined }, { ...supply, free: named.length + others.length, remedy });
  if (missing !== undefined) return { refusal: missing };
  if (fitting.length < unplaced.length) return tooSmall(others, order, supply);

  const kept = staying.map((node) => ({ ...node, zone: supply.hosts.inUse.find(({ machineId }) => machineId === node.id)?.zone }));
  const ofNamed = named.slice(0, nodes.length);
  const zoned = fitting.filter(({ zone }) => zone !== undefined);
  const candidates = zones !== undefined && zoned.length >= unplaced.length ? zoned : fitting;
  const chosen = [...ofNamed, ...spreadOverZones(unplaced, candidates, [...kept, ...seated(nodes, ofNamed)])];
  const lack = zones === undefined ? undefined : lackOfZones(zones, kept, seated(nodes, chosen));
  const isOverruled = unplaced.length === 0 && staying.length > 0;
  if (lack !== undefined && !isOverruled) return conflict('not-enough-zones', `${lack} ${zonesOnOffer(fitting)} ${MORE_ZONES}`);

  const hosts = nodes.map(({ id, name }, at) => planned(id, name, chosen[at] as FreeHost));
  if (endpointId !== undefined) {
    const [smallest] = others.filter((host) => !chosen.includes(host)).sort((one, other) => largestFirst(other, one)) as [FreeHost];
    hosts.push(planned(endpointId, 'endpoint', named[nodes.length] ?? smallest));
  }
  return { hosts, warnings: lack === undefined ? [] : [lack] };
};

const MORE_ZONES =
  'Add a host in another zone, or set the zone of one: holdfast hosts set HOST --zone ZONE. In an existing cluster, --host overrides the zones.';

const planned = (machineId: string, name: string, { id, zone }: FreeHost): PlannedHost => ({
  machineId,
  name,
  hostId: id,
  ...(zone !== undefined && { zone }),
});
const seated = (nodes: readonly Node[], hosts: readonly FreeHost[]): Seat[] => hosts.map(({ zone }, at) => ({ ...(nodes[at] as Node), zone }));
const conflict = (code: string, detail: string): { refusal: Refusal } => ({ refusal: { kind: 'conflict', code, detail } });
const count = (number: number, noun: string): string => `${number} ${noun}${number === 1 ? '' : 's'}`;

const namedHosts = (order: PlacementOrder, supply: Supply): FreeHost[] | { refusal: Refusal } => {
  const [{ request, nodes }, { hosts, unusable }] = [order, supply];
  const found: FreeHost[] = [];
  for (const name of request.hosts ?? []) {
    const isIt = (host: { readonly id: string }): boolean => isNamed(host, name);
    const [host, used, broken] = [hosts.free.find(isIt), hosts.inUse.find(isIt), unusable.find(isIt)];
    if (used !== undefined) return conflict('host-in-use', `Host ${used.id} is in use. Name a free host: see holdfast hosts list.`);
    if (broken !== undefined) return conflict('host-refused', `Host ${broken.id} cannot be used: ${broken.reason}`);
    if (host === undefined) return { refusal: { kind: 'not-found', code: 'unknown-host', detail: `There is no host ${name}. See: holdfast hosts list.` } };
    if (found.includes(host))
      return { refusal: { kind: 'invalid', code: 'host-named-twice', detail: `Host ${host.id} is named twice. A host serves one machine.` } };
    if (found.length < nodes.length && whyTooSmall(host, order, supply) !== undefined) return tooSmall([host], order, supply);
    found.push(host);
  }
  return found;
};

/** Every server of the cluster gets the data in the end. One that is too small would leave it short of a node. */
export const borrowedHostsRefusal = (order: PlacementOrder, supply: Supply): { refusal: Refusal } | undefined => {
  const { borrowed = [] } = supply.hosts;
  const reasons = borrowed.flatMap((host) => whyTooSmall(host, order, supply) ?? []).join(' ');
  return reasons === '' ? undefined : conflict('host-too-small', `A server is too small even without its node. ${reasons} Make room, or use spare servers.`);
};

const gib = (bytes: number): string => `${(bytes / 1024 ** 3).toFixed(1)} GiB`;

const whyTooSmall = ({ id, diskFreeBytes, memoryBytes, whyUnfit }: FreeHost, order: PlacementOrder, { hosts: { data } }: Supply): string | undefined => {
  const misfit = whyUnfit ?? order.whyTooLittleMemory?.(memoryBytes);
  if (misfit !== undefined) return `${id}: ${misfit}`;
  if (data === undefined) return undefined;
  const needed = data.bytes * DISK_SHARE;
  if (diskFreeBytes < needed) return `${id} has ${gib(diskFreeBytes)} of free disk space, and the data needs ${gib(needed)}.`;
  return data.isInMemory && memoryBytes < data.bytes ? `${id} has ${gib(memoryBytes)} of memory, and the data needs at least ${gib(data.bytes)}.` : undefined;
};

const tooSmall = (hosts: readonly FreeHost[], order: PlacementOrder, supply: Supply): { refusal: Refusal } => {
  const reasons = hosts.flatMap((host) => whyTooSmall(host, order, supply) ?? []).join(' ');
  if (hosts.some(({ whyUnfit }) => whyUnfit !== undefined)) return conflict('host-refused', `Another host is needed. ${reasons}`);
  return conflict('host-too-small', `A larger host is needed. ${reasons}`);
};

const zonesOf = (seats: readonly Pick<Seat, 'zone'>[]): string[] => [...new Set(seats.flatMap(({ zone }) => zone ?? []))].sort();
const listed = (zones: readonly string[]): string => (zones.length === 0 ? 'no zone' : `${count(zones.length, 'zone')} (${zones.join(', ')})`);
const zonesOnOffer = (hosts: readonly FreeHost[]): string => `The free hosts that fit are in ${listed(zonesOf(hosts))}.`;

/** The cluster and each of its shards must span the zones, as far as the new nodes can bring that about. */
const lackOfZones = (zones: number, kept: readonly Seat[], added: readonly Seat[]): string | undefined => {
  const shards = [...new Set(added.flatMap(({ shard }) => shard ?? []))];
  for (const shard of [undefined, ...shards]) {
    const isIn = (seat: Seat): boolean => shard === undefined || seat.shard === shard;
    const [before, more] = [kept.filter(isIn), added.filter(isIn)];
    const after = zonesOf([...before, ...more]);
    if (after.length < Math.min(zones, zonesOf(before).length + more.length)) {
      return `The cluster asks for ${count(zones, 'zone')}, but ${shard === undefined ? 'its nodes' : `the nodes of shard ${shard}`} would be in ${listed(after)}.`;
    }
  }
  return undefined;
};
