import type { CloudAddress, CloudRef, CloudSite } from '../ports/cloud.js';
import type { StateFold } from '../ports/event-store.js';
import type { CloudWish } from '../ports/provider.js';

export const HOLDINGS_STREAM_PREFIX = 'cloud-';
export const holdingsStream = (clusterId: string): string => `${HOLDINGS_STREAM_PREFIX}${clusterId}`;

/** A machine that is not ready by then has failed to boot. */
export const CLOUD_BOOT_MS = 10 * 60_000;
/** Longer than the watcher's longest pause between two replacements. */
const ZONE_AVOIDED_MS = 2 * 60 * 60_000;

/** A machine's id can be used again, as by a replaced endpoint. An order's id cannot. */
interface OfOrder {
  readonly clusterId: string;
  readonly orderId: string;
  readonly name: string;
}

interface Ordered extends OfOrder, CloudWish {
  readonly provider: string;
  readonly machineId: string;
  readonly orderedBy?: string;
  readonly diskBytes: number;
  /** The same for all machines of a cluster, which need the same packages and collations. */
  readonly debianRelease: number;
  readonly orderedAt: string;
}

/** All that may differ between two calls for one order. It is recorded before the call, so that a repetition sends the same. */
export interface ServerRequest {
  readonly site: CloudSite;
  readonly zone?: string;
  readonly at: string;
}

export interface MachineContact {
  readonly publicAddress: string;
  readonly privateAddress: string;
  /** The fingerprint of the key that was made on the machine. */
  readonly hostKey: string;
  /** Also accepted, while a rotation replaces the host key. */
  readonly nextHostKey?: string;
}

/** What a cluster has at its cloud. Each intent is recorded before the call that may cost money. */
export type HoldingsEvent =
  | { type: 'CloudMachineOrdered'; data: Ordered }
  | { type: 'CloudServerRequested'; data: OfOrder & { request: ServerRequest } }
  | { type: 'CloudServerRefused'; data: OfOrder & { code: string } }
  | { type: 'CloudServerCreated'; data: OfOrder & { server: CloudRef } }
  | { type: 'CloudMachineReached'; data: OfOrder & { contact: MachineContact } }
  /** Also ends a quarantine. */
  | { type: 'CloudMachineReady'; data: OfOrder }
  | { type: 'CloudMachineQuarantined'; data: OfOrder & { at: string } }
  | { type: 'CloudMachineGivenUp'; data: OfOrder & { at?: string } }
  | { type: 'CloudMachineDeleted'; data: OfOrder }
  /** No unanswered call of this order has left a server behind. */
  | { type: 'CloudOrderChecked'; data: OfOrder }
  | { type: 'CloudAddressRequested'; data: { clusterId: string; at: string } }
  | { type: 'CloudAddressReserved'; data: { clusterId: string; address: CloudAddress } }
  /** `address`: one that arrived after it was given up. */
  | { type: 'CloudAddressGivenUp'; data: { clusterId: string; address?: CloudAddress } }
  | { type: 'CloudAddressReleased'; data: { clusterId: string; at: string } }
  | { type: 'CloudAddressMoving'; data: OfOrder }
  | { type: 'CloudAddressMoved'; data: OfOrder }
  /** Until the next CloudFirewallSet, its rules are unknown. */
  | { type: 'CloudFirewallRequested'; data: { clusterId: string; holdfastAddresses: readonly string[] } }
  /** Without a digest, it admits everybody. */
  | { type: 'CloudFirewallSet'; data: { clusterId: string; digest?: string } }
  | { type: 'CloudResourcesRemoved'; data: { clusterId: string } };

export interface MachineOrder extends Ordered {
  readonly status: 'ordered' | 'ready' | 'given-up' | 'deleted';
  readonly request?: ServerRequest | undefined;
  readonly server?: CloudRef | undefined;
  /** The zones of the refused requests; an empty name where there was none. */
  readonly refusedIn: readonly string[];
  /** A call got no answer, so a server that no fact names may still appear. */
  readonly doubtedAt?: string | undefined;
  readonly contact?: MachineContact;
  readonly quarantinedAt?: string | undefined;
}

export interface Holdings {
  /** A deleted one stays only while it is doubted. */
  readonly orders: readonly MachineOrder[];
  /** Where the cluster may have a firewall, a key and the like. */
  readonly places: readonly Pick<Ordered, 'provider' | 'accountId' | 'region'>[];
  /** Where the last machine failed to boot. The zone may be down, so for a while the next goes elsewhere. */
  readonly failedBoot?: { readonly zone: string; readonly at: string } | undefined;
  /** Absent while the firewall admits everybody. `digest`: of what it admits, once the cloud has confirmed that. */
  readonly firewall?: { readonly holdfastAddresses: readonly string[]; readonly digest?: string } | undefined;
  readonly addressRequestedAt?: string | undefined;
  readonly address?: CloudAddress | undefined;
  /** Until the cloud has confirmed its release. */
  readonly isAddressGivenUp?: boolean;
  /** Counts the times that it was given up, so that late work can tell that it is out of date. */
  readonly addressRound?: number;
  readonly addressReleasedAt?: string;
  /** The order whose machine has the address. Absent while it moves. */
  readonly addressAt?: string | undefined;
}

export const isWanted = ({ status }: MachineOrder): boolean => status === 'ordered' || status === 'ready';

export const wantedOrder = ({ orders }: Holdings, machineId: string): MachineOrder | undefined =>
  orders.find((order) => order.machineId === machineId && isWanted(order));

/** Among the zones that have not refused this order: that with the fewest copies of its data, and then with the fewest of the cluster's machines. */
export const emptiestZone = (
  { orders, failedBoot }: Holdings,
  { refusedIn, orderedAt, apartFrom = [] }: MachineOrder,
  zones: readonly string[],
): string | undefined => {
  const failedZone = failedBoot && Date.parse(orderedAt) - Date.parse(failedBoot.at) < ZONE_AVOIDED_MS ? failedBoot.zone : undefined;
  const count = (zone: string): number => {
    const there = orders.filter((order) => isWanted(order) && order.request?.zone === zone);
    return zone === failedZone ? Infinity : there.filter(({ machineId }) => apartFrom.includes(machineId)).length + there.length / orders.length;
  };
  return zones.filter((zone) => !refusedIn.includes(zone)).sort((one, other) => count(one) - count(other))[0];
};

const changeOf = (order: MachineOrder, { type, data }: HoldingsEvent): Partial<MachineOrder> => {
  switch (type) {
    case 'CloudServerRequested':
      return { request: data.request, ...(order.request && { doubtedAt: data.request.at }) };
    case 'CloudServerRefused':
      return { request: undefined, server: undefined, refusedIn: [...order.refusedIn, order.request?.zone ?? ''] };
    case 'CloudServerCreated':
      return { server: data.server };
    case 'CloudMachineReached':
      return { contact: data.contact };
    case 'CloudMachineReady':
      return { status: 'ready', quarantinedAt: undefined };
    case 'CloudMachineQuarantined':
      return { quarantinedAt: data.at };
    case 'CloudMachineGivenUp':
      return { status: 'given-up', ...(order.request && !order.server && { doubtedAt: order.request.at }) };
    case 'CloudMachineDeleted':
      return { status: 'deleted' };
    case 'CloudOrderChecked':
      return { doubtedAt: undefined };
    default:
      return {};
  }
};

/** An order that is given up sooner was cancelled, which says nothing about its zone. */
const failedBootOf = (request: ServerRequest | undefined, at = ''): Holdings['failedBoot'] =>
  request?.zone !== undefined && Date.parse(at) - Date.parse(request.at) >= CLOUD_BOOT_MS ? { zone: request.zone, at } : undefined;

export const evolveHoldings = (state: Holdings, event: HoldingsEvent): Holdings => {
  switch (event.type) {
    case 'CloudMachineOrdered': {
      const { provider, accountId, region } = event.data;
      const others = state.places.filter((place) => place.accountId !== accountId || place.region !== region);
      const order: MachineOrder = { ...event.data, status: 'ordered', refusedIn: [] };
      return { ...state, orders: [...state.orders, order], places: [...others, { provider, accountId, region }] };
    }
    case 'CloudAddressRequested':
      return { ...state, addressRequestedAt: event.data.at };
    case 'CloudAddressReserved':
      return { ...state, address: event.data.address };
    case 'CloudAddressGivenUp':
      return { ...state, address: event.data.address ?? state.address, isAddressGivenUp: true, addressRound: (state.addressRound ?? 0) + 1 };
    case 'CloudAddressReleased':
      return { ...state, address: undefined, addressRequestedAt: undefined, isAddressGivenUp: false, addressReleasedAt: event.data.at };
    case 'CloudAddressMoving':
      return { ...state, addressAt: undefined };
    case 'CloudAddressMoved':
      return { ...state, addressAt: event.data.orderId };
    case 'CloudFirewallRequested':
      return { ...state, firewall: { holdfastAddresses: event.data.holdfastAddresses } };
    case 'CloudFirewallSet': {
      const { digest } = event.data;
      return { ...state, firewall: digest === undefined ? undefined : { holdfastAddresses: [], ...state.firewall, digest } };
    }
    case 'CloudResourcesRemoved':
      return { orders: state.orders, places: [] };
    default: {
      const orders = state.orders.map((order) => (order.orderId === event.data.orderId ? { ...order, ...changeOf(order, event) } : order));
      const booting = state.orders.find(({ orderId, status }) => orderId === event.data.orderId && status === 'ordered');
      const failed = event.type === 'CloudMachineGivenUp' ? failedBootOf(booting?.request, event.data.at) : undefined;
      const failedBoot = event.type === 'CloudMachineReady' ? undefined : (failed ?? state.failedBoot);
      return { ...state, failedBoot, orders: orders.filter(({ status, doubtedAt }) => status !== 'deleted' || doubtedAt !== undefined) };
    }
  }
};

export const HOLDINGS_FOLD: StateFold<Holdings> = {
  name: 'cloud-holdings',
  shape: 3,
  initial: { orders: [], places: [] },
  evolve: (state, fact) => evolveHoldings(state, fact as unknown as HoldingsEvent),
};

export const HOLDINGS_FACT_TYPES: Readonly<Record<HoldingsEvent['type'], true>> = {
  ...{ CloudMachineOrdered: true, CloudServerRequested: true, CloudServerRefused: true, CloudServerCreated: true, CloudOrderChecked: true },
  ...{ CloudMachineReached: true, CloudMachineReady: true, CloudMachineQuarantined: true, CloudMachineGivenUp: true, CloudMachineDeleted: true },
  ...{ CloudAddressRequested: true, CloudAddressReserved: true, CloudAddressMoving: true, CloudAddressMoved: true, CloudResourcesRemoved: true },
  ...{ CloudAddressGivenUp: true, CloudAddressReleased: true, CloudFirewallRequested: true, CloudFirewallSet: true },
};
