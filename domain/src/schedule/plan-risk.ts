import type { ClusterShape } from '../cluster/cluster.shape.js';
import type { OperationPlan } from '../operation/operation.state.js';

/** What a user has agreed to with a plan. Its sentences lack node names and numbers, which change without changing the risk. */
export interface PlanRisk {
  readonly writePauseMs: number;
  readonly stopsWrites: boolean;
  readonly sentences: readonly string[];
  readonly perMonthMicros: number;
  /** The `PLAN_WORDING` of the sentences. */
  readonly wording?: number;
}

/** Raise it when you add or reword a warning or the data at risk of a plan. Otherwise operations that are already scheduled are refused as riskier. */
export const PLAN_WORDING = 7;

type Plan = Pick<OperationPlan, 'steps' | 'nodesTouched' | 'expectedWritePauseMs' | 'dataAtRisk' | 'warnings' | 'cost'>;
type Nodes = Pick<ClusterShape, 'nodes'>;

/** Prices and estimates may drift by this share. */
const TOLERANCE = 0.1;
/** A pause may also grow by this much, since drills measure short ones with more noise than that share. */
const PAUSE_NOISE_MS = 1_000;

export const riskOf = (plan: Plan, { nodes }: Nodes): PlanRisk => {
  const names = new Set([...plan.nodesTouched, ...nodes.map(({ name }) => name)]);
  const general = (sentence: string): string =>
    sentence
      .replaceAll(/[a-z0-9-]+/g, (word) => (names.has(word) ? '#' : word))
      .replaceAll(/\d+(?:\.\d+)*/g, '#')
      .replaceAll(/#(?:(?:,| and) #)+/g, '#');
  return {
    writePauseMs: plan.expectedWritePauseMs,
    stopsWrites: plan.steps.some(({ writes }) => writes === 'none'),
    sentences: [plan.dataAtRisk, ...plan.warnings].map(general),
    perMonthMicros: plan.cost?.total?.perMonthMicros ?? 0,
    wording: PLAN_WORDING,
  };
};

/** Says in a sentence how the plan is riskier than the agreed one. Undefined if it is not. */
export const whyRiskier = (agreed: PlanRisk, plan: Plan, cluster: Nodes): string | undefined => {
  const now = riskOf(plan, cluster);
  const exceeds = (name: 'writePauseMs' | 'perMonthMicros'): boolean => now[name] > Math.max(0, agreed[name]) * (1 + TOLERANCE);
  if (now.stopsWrites && !agreed.stopsWrites) return 'Clients could not write while it runs.';
  const isNoise = agreed.writePauseMs > 0 && now.writePauseMs <= agreed.writePauseMs + PAUSE_NOISE_MS;
  if (exceeds('writePauseMs') && !isNoise) return `Writes would pause for ${now.writePauseMs / 1000} s instead of ${agreed.writePauseMs / 1000} s.`;
  if (exceeds('perMonthMicros')) return `It would cost over ${TOLERANCE * 100} % more.`;
  const told = [`Data at risk: ${plan.dataAtRisk}`, ...plan.warnings.map((warning) => `New warning: ${warning}`)];
  return told[now.sentences.findIndex((sentence) => !agreed.sentences.includes(sentence))];
};
