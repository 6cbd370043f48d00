import type { ExistingCluster } from '../cluster/cluster.state.js';
import type { CheckReport } from '../finding/check-report.js';
import { GAUGED_KINDS, type Gauge } from '../finding/judge.js';
import { ruleIn, type AlertSettings } from './alert-settings.js';
import type { AlertDescription } from './alerts.state.js';

export type GaugeReport = Pick<CheckReport, 'scope' | 'name' | 'gauges'>;

interface Subject {
  readonly cluster: ExistingCluster;
  readonly settings: Pick<AlertSettings, 'rules'>;
  readonly gauges?: readonly GaugeReport[] | undefined;
}

const TEXTS = {
  wraparound: { title: 'it is nearing wraparound', advice: 'End what holds vacuum back, then vacuum the database. The findings name both.' },
  'key-exhaustion': {
    title: 'a key is running out of values',
    advice: 'Widen the column or the sequence; a large table takes long. The findings have the statement.',
  },
} as const;

/** The fullest first. A former primary's last report does not count. */
export const currentGauges = ({ nodes }: ExistingCluster, reports: readonly GaugeReport[]): Gauge[] =>
  reports
    .filter(({ scope, name }) => scope !== 'node' || nodes.some((node) => node.name === name && node.role !== 'replica'))
    .flatMap((report) => report.gauges)
    .sort((one, other) => other.percent - one.percent);

/** The fullest counter of each kind, from its rule's limit on. */
export const exhaustionsOf = ({ cluster, settings, gauges = [] }: Subject): (AlertDescription & { readonly cause: string })[] => {
  const fullestFirst = currentGauges(cluster, gauges);
  return GAUGED_KINDS.flatMap((rule) => {
    const limit = Number(ruleIn(settings, rule).limit);
    const gauge = fullestFirst.find(({ kind, percent }) => kind === rule && percent >= limit);
    if (gauge === undefined) return [];
    const measure = { value: gauge.percent, limit, unit: '%' };
    return [{ ...TEXTS[rule], cause: rule, rule, evidence: gauge.evidence, measure, command: `./holdfast clusters findings ${cluster.name}` }];
  });
};
