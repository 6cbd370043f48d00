import { refuse, type Refusal } from '../kernel/decision.js';
import type { StateFold } from '../ports/event-store.js';
import type { Cost } from './cost.js';
import { showMoney } from './money.js';

/** The most that a cluster costs until its present operation ends. */
export interface Commitment {
  readonly clusterId: string;
  readonly name: string;
  readonly currency: string;
  /** Absent if unknown. */
  readonly perMonthMicros?: number;
}

/** In stream `costs-{project}`. Operations that raise the cost append to it, so that no two of them count on the same money. */
export type CostEvent =
  | { type: 'MonthlyLimitSet'; data: { project: string; currency: string; perMonthMicros: number } }
  | { type: 'MonthlyLimitRemoved'; data: { project: string; currency: string } }
  | { type: 'CostReserved'; data: Required<Commitment> & { project: string; operationId: string } };

export const costsStream = (project: string): string => `costs-${project}`;

export interface ProjectCosts {
  /** Millionths of a unit per month, by currency. */
  readonly limits: Readonly<Record<string, number>>;
  readonly reservations: readonly (Commitment & { readonly operationId: string; readonly at: string })[];
}

/** A reservation only covers the time until its operation is accepted. A process that takes longer than this has died. */
const RESERVATION_MS = 60_000;

export const reservationsAt = ({ reservations }: ProjectCosts, now: Date): ProjectCosts['reservations'] =>
  reservations.filter(({ at }) => now.getTime() - Date.parse(at) < RESERVATION_MS);

export const COSTS_FOLD: StateFold<ProjectCosts> = {
  name: 'costs',
  shape: 1,
  initial: { limits: {}, reservations: [] },
  evolve: (state, fact) => {
    const { type, data } = fact as unknown as CostEvent;
    switch (type) {
      case 'MonthlyLimitSet':
        return { ...state, limits: { ...state.limits, [data.currency]: data.perMonthMicros } };
      case 'MonthlyLimitRemoved':
        return { ...state, limits: Object.fromEntries(Object.entries(state.limits).filter(([currency]) => currency !== data.currency)) };
      case 'CostReserved':
        return { ...state, reservations: [...reservationsAt(state, new Date(fact.at)), { ...data, at: fact.at }] };
      default:
        return state;
    }
  },
};

/** Whatever is ordered at an unknown price may raise it. */
export const raisesCost = ({ total, items }: Cost): boolean => (total === undefined ? items.some(({ count }) => count > 0) : total.perMonthMicros > 0);

/** @param before the cluster's cost when the operation was planned. What the operation saves counts only once it has ended. */
export const commitmentOf = ({ id, name }: { readonly id: string; readonly name: string }, before: Cost, change?: Cost): Commitment => {
  const added = change !== undefined && raisesCost(change) ? change.total?.perMonthMicros : 0;
  return {
    clusterId: id,
    name,
    currency: before.currency,
    ...(before.total && added !== undefined && { perMonthMicros: before.total.perMonthMicros + added }),
  };
};

/** Why a project that has limits cannot take on `wanted`. Of several commitments of another cluster, the highest counts. */
export const limitRefusal = (project: string, { limits }: ProjectCosts, existing: readonly Commitment[], wanted: Commitment): Refusal | undefined => {
  const { currency } = wanted;
  const limit = limits[currency];
  const command = `./holdfast costs set-limit AMOUNT ${currency}`;
  if (limit === undefined) {
    const detail = `Project ${project} has a monthly limit in ${Object.keys(limits).join(' and ')}, but this plan is billed in ${currency}.`;
    return refuse('conflict', 'no-limit-in-currency', `${detail} Currencies are not converted. An owner can add a limit with ${command}.`).refusal;
  }
  const ofLimit = `its monthly limit of ${showMoney(limit, currency)}`;
  const highest = new Map<string, number>();
  const others = existing.filter((other) => other.currency === currency && other.clusterId !== wanted.clusterId);
  for (const { clusterId, name, perMonthMicros } of [wanted, ...others]) {
    if (perMonthMicros === undefined) {
      const detail = `The cloud gave no price for a part of cluster ${name}, so project ${project} cannot be checked against ${ofLimit}.`;
      return refuse('conflict', 'cost-unknown', `${detail} Let the cloud account read prices before ordering, or ask an owner to remove the limits.`).refusal;
    }
    highest.set(clusterId, Math.max(perMonthMicros, highest.get(clusterId) ?? 0));
  }
  const total = [...highest.values()].reduce((sum, micros) => sum + micros);
  if (total <= limit) return undefined;
  const detail = `Project ${project} would cost ${showMoney(total, currency)} per month, which exceeds ${ofLimit}.`;
  const figures = { currency, limitMicros: limit, perMonthMicros: total };
  return refuse('conflict', 'monthly-limit-exceeded', `${detail} Order less, or ask an owner to raise it with ${command}.`, figures).refusal;
};
