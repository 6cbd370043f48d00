import { allNodesOf, type ClusterNode, type ClusterShape } from '../cluster/cluster.shape.js';
import type { Charge } from './cloud-machine.js';
import { priceTimes, sumOfPrices } from './money.js';
import type { Price } from './offer.js';

export interface CostItem extends Pick<Charge, 'kind' | 'title'> {
  /** Negative for what is given back. */
  readonly count: number;
  /** Of all `count` together. Absent if unknown. */
  readonly price?: Price;
}

/** What something costs, or what a plan changes in that. */
export interface Cost {
  readonly currency: string;
  /** The date of the oldest price. */
  readonly pricedAt: string;
  readonly items: readonly CostItem[];
  /** Absent if any item's price is unknown. */
  readonly total?: Price;
}

/** Equal charges become one item, and cancel each other out. @param basis gives the currency, and the date if there are no charges */
export const costOf = (basis: Charge, added: readonly Charge[], removed: readonly Charge[] = []): Cost => {
  const { currency } = basis;
  const counted = new Map<string, CostItem>();
  const all = [...added, ...removed];
  for (const [index, { kind, title, ...charge }] of all.entries()) {
    const price = charge.currency === currency ? charge.price : undefined;
    const key = [title, price?.perHourMicros, price?.perMonthMicros].join();
    counted.set(key, { kind, title, price, count: (counted.get(key)?.count ?? 0) + (index < added.length ? 1 : -1) });
  }
  const items = [...counted.values()]
    .filter(({ count }) => count !== 0)
    .map(({ price, ...item }) => ({ ...item, ...(price && { price: priceTimes(price, item.count) }) }));
  const prices = items.flatMap(({ price }) => price ?? []);
  const [pricedAt = basis.pricedAt] = all.map((charge) => charge.pricedAt).sort();
  return { currency, pricedAt, items, ...(prices.length === items.length && { total: sumOfPrices(prices) }) };
};

export const chargesOfNodes = (nodes: readonly ClusterNode[]): Charge[] => nodes.flatMap(({ cloud }) => cloud?.charges ?? []);

/** The endpoint's own machine, or the floating address. */
export const chargesOfEndpoint = ({ cloud, endpointOnNodes }: ClusterShape): readonly Charge[] => {
  if (endpointOnNodes === undefined) return cloud?.endpointMachine?.charges ?? [];
  return endpointOnNodes.isFromCloud === true && cloud?.floatingAddress !== undefined ? [cloud.floatingAddress] : [];
};

export const chargesOfCluster = (cluster: ClusterShape): Charge[] =>
  cluster.nodes.length === 0 ? [] : [...chargesOfNodes(allNodesOf(cluster)), ...chargesOfEndpoint(cluster)];

/** Undefined unless the cluster is on a cloud. Stopped nodes and nodes aside count in full. */
export const costOfCluster = (cluster: ClusterShape): Cost | undefined => cluster.cloud && costOf(cluster.cloud.machine.charges[0], chargesOfCluster(cluster));

/** For the fields that hold US dollars, and have no way to say anything else. */
export const inMicroUsd = (cost: Cost | undefined): { perHourMicroUsd: number; perMonthMicroUsd: number } => {
  const { perHourMicros, perMonthMicros } = (cost?.currency === 'USD' ? cost.total : undefined) ?? sumOfPrices([]);
  return { perHourMicroUsd: perHourMicros, perMonthMicroUsd: perMonthMicros };
};

/** The part of a plan that its hash covers: prices, but not their date. */
export const withoutPriceDate = <P extends { readonly cost?: Cost }>(plan: P): P =>
  plan.cost === undefined ? plan : { ...plan, cost: { ...plan.cost, pricedAt: '' } };
