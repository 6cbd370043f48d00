import { decideSettings, MAX_LAG_MS, REPLACE_AFTER_MS, showLabels, type ClusterSettings, type ExistingCluster, type Warning } from '@holdfast/domain';
import { isSameSet, refusedAt, withCluster, type Finding } from './findings.js';
import { asDanger } from '../../lib/plan-review.js';

/** The values that are in force while the state has none. */
const UNSET: Partial<ClusterSettings> = { replaceAfterMs: REPLACE_AFTER_MS, maxLagMs: MAX_LAG_MS, diskLimitBytes: 0, alternativeNames: [] };

/** The change of one of the settings that need no operation, if it differs. */
export const changeSetting = (
  name: Exclude<keyof ClusterSettings, 'labels'>,
  value: ClusterSettings[typeof name],
  cluster: ExistingCluster,
  now: Date,
  warnings: readonly Warning[] = [],
): Finding[] => {
  const has = cluster[name] ?? UNSET[name];
  if (value === undefined || (typeof value === 'object' ? isSameSet(value, has as string[]) : value === has)) return [];
  const body = { [name]: value };
  const decision = decideSettings(cluster, body, now);
  if (!decision.accepted) return [refusedAt(name, decision.refusal)];
  const { by, reason } = cluster.settingsChanged?.[name] ?? {};
  // Such as automatic failover that was turned off after too many failovers.
  const overruled = by?.startsWith('system:') === true ? [[`Holdfast itself has set ${name} to ${inWords(has)}.`, reason].join(' ').trim()] : [];
  return [
    {
      step: {
        key: `${name}:${String(value)}`,
        field: name,
        summary: `Change ${name} from ${inWords(has)} to ${inWords(value)}.`,
        call: { route: 'PUT /v1/clusters/{cluster}/settings', body },
        warnings: [...warnings, ...overruled.map(asDanger)],
        after: (state) => withCluster(state, body),
      },
    },
  ];
};

/** A document has all labels, and a request names those to remove. */
export const changeLabels = (labels: ClusterSettings['labels'], cluster: ExistingCluster): Finding[] => {
  const decision = decideSettings(cluster, { labels });
  if (!decision.accepted) return labels === undefined ? [] : [refusedAt('labels', decision.refusal)];
  if (labels === undefined || decision.events.length === 0) return [];
  const [from, to] = [showLabels({ ...cluster.labels }), showLabels(labels)];
  const body = { labels: { ...Object.fromEntries(Object.keys({ ...cluster.labels }).map((name) => [name, null])), ...labels } };
  const call = { route: 'PUT /v1/clusters/{cluster}/settings', body };
  const summary = `Change the labels from ${from || 'none'} to ${to || 'none'}.`;
  return [{ step: { key: 'labels', field: 'labels', summary, call, after: (state) => withCluster(state, { labels }) } }];
};

const inWords = (value: ClusterSettings[Exclude<keyof ClusterSettings, 'labels'>]): string => {
  if (typeof value === 'boolean') return value ? 'on' : 'off';
  return typeof value === 'object' ? value.join(', ') || 'none' : String(value);
};
