import type { OperationPlan } from '@holdfast/domain';
import type { Inventory } from './inventory/index.js';

/** The entries with these keys may change, if the plan has these words. */
export type NamedChange = readonly [keys: RegExp, words: RegExp];

type PlanText = Pick<OperationPlan, 'steps' | 'warnings' | 'dataAtRisk'>;

/** The keys of those changes that the plan does name. */
export const namedBy = ({ steps, warnings, dataAtRisk }: PlanText, changes: readonly NamedChange[]): RegExp[] => {
  const text = [...steps.map(({ title }) => title), ...warnings, dataAtRisk].join('\n');
  return changes.filter(([, words]) => words.test(text)).map(([keys]) => keys);
};

/** A line for each entry that was added, removed or changed. */
export const differences = (before: Inventory, after: Inventory, except: readonly RegExp[] = []): string[] =>
  Object.keys({ ...before, ...after })
    .filter((key) => before[key] !== after[key] && !except.some((keys) => keys.test(key)))
    .sort()
    .map((key) => `${key}: ${before[key] ?? '(absent)'} -> ${after[key] ?? '(absent)'}`);
