import type { Cost, OperationPlan } from '@holdfast/domain';
import { showMoney, showPrice } from '@holdfast/domain/grammar';
import type { NodeView } from '../client/holdfast-api.js';
import { showBytes, type Column } from './format.js';

export const showCost = ({ total, currency, pricedAt }: Cost): string =>
  `${showPrice(total, currency)} (prices of ${pricedAt.slice(0, 10)}, without tax and traffic)`;

/** What a plan orders from a cloud, and what that changes in cost. */
export const costLines = ({ machines = [], cost }: Pick<OperationPlan, 'machines' | 'cost'>): string[] => {
  if (cost === undefined) return [];
  const sizes = machines.map(
    ({ size, cpuCount, memoryBytes, diskBytes }) => `${size}: ${cpuCount} vCPU, ${showBytes(memoryBytes)} memory, ${showBytes(diskBytes)} disk`,
  );
  return [
    ...[...new Set(sizes)].map((size) => `Machine size     ${size}`),
    `Cost change      ${cost.items.length === 0 ? 'none' : showCost(cost)}`,
    ...cost.items.map(({ count, title, price }) => `                 ${count > 0 ? '+' : ''}${count} ${title}: ${showPrice(price, cost.currency)}`),
  ];
};

export const cloudColumnsOf = (nodes: readonly NodeView[]): Column<NodeView>[] =>
  nodes.every(({ cloud }) => cloud === undefined)
    ? []
    : [
        { header: 'size', cell: ({ cloud }) => cloud?.size },
        { header: 'region', cell: ({ cloud }) => cloud?.region },
        { header: 'per month', cell: ({ cloud }) => (cloud?.cost.total ? showMoney(cloud.cost.total.perMonthMicros, cloud.cost.currency) : 'unknown') },
      ];
