// What is stored of a check, and how a cluster's reports are put together.
import type { ExistingCluster } from '../cluster/cluster.state.js';
import { byTopology } from '../cluster/topology.js';
import { HOUR_MS, MINUTE_MS } from '../grammar/quantities.js';
import { watchedNodes } from '../health/node-health.js';
import { FINDING_KINDS, type FindingKind, type Observed, type SkippedCheck } from '../ports/checker.js';
import { counted, durationText, FINDING_SEVERITIES, visibleText, withVisibleNames, type FindingLimits, type TroubleFinding } from './finding.js';
import { GAUGED_KINDS, gaugesOf, judgeObservation, type Gauge } from './judge.js';

export const FINDINGS_PER_KIND_MAX = 20;

/** The latest check of a node, of a database, or of the list of databases. */
export interface CheckReport {
  readonly scope: 'node' | 'database' | 'databases';
  /** Of the node or the database; empty for the list. */
  readonly name: string;
  readonly at: string;
  readonly findings: readonly TroubleFinding[];
  /** How many lesser findings are left out. */
  readonly omitted: number;
  /** An empty list of kinds stands for all. */
  readonly skipped: readonly SkippedCheck[];
  /** The fullest of each kind. */
  readonly gauges: readonly Gauge[];
  /** Only in the list. */
  readonly databases?: readonly string[] | undefined;
}

export interface CheckOutcome extends Observed, Pick<CheckReport, 'scope' | 'name' | 'at'> {
  /** Findings that follow from no single observation. */
  readonly findings?: readonly TroubleFinding[];
  readonly perKindMax?: number;
}

/** @param before the gauges of the last report. A check that fails keeps those that it has not read, so that it ends no alert. */
export const reportOf = (outcome: CheckOutcome, before: readonly Gauge[], limits: FindingLimits): CheckReport => {
  const { scope, name, at, observations, skipped, findings = [], perKindMax = FINDINGS_PER_KIND_MAX } = outcome;
  const all = [...observations.flatMap((seen) => judgeObservation(seen, limits)), ...findings];
  const worst = worstOf(all, perKindMax).map(withVisibleNames);
  const read = observations.flatMap(gaugesOf);
  const unread = before.filter((gauge) => !read.some((each) => each.name === gauge.name));
  const kept = unread.filter(({ kind }) => skipped.some(({ kinds, isLasting }) => !isLasting && (kinds.length === 0 || kinds.includes(kind))));
  const fullestFirst = [...read, ...kept].sort((one, other) => other.percent - one.percent);
  const gauges = GAUGED_KINDS.flatMap((wanted) => fullestFirst.find(({ kind }) => kind === wanted) ?? []);
  return { scope, name, at, findings: worst, omitted: all.length - worst.length, skipped, gauges };
};

const worstOf = <Finding extends TroubleFinding>(findings: readonly Finding[], perKindMax: number): Finding[] =>
  FINDING_KINDS.flatMap((wanted) =>
    findings
      .filter(({ kind }) => kind === wanted)
      .sort((one, other) => other.weight - one.weight)
      .slice(0, perKindMax),
  ).sort((one, other) => FINDING_SEVERITIES.indexOf(one.severity) - FINDING_SEVERITIES.indexOf(other.severity));

export interface ClusterFindings {
  /** The most severe first. */
  readonly items: readonly (TroubleFinding & { readonly node?: string | undefined; readonly checkedAt: string })[];
  readonly omitted: number;
  /** Sentences on what was not checked, and why. */
  readonly unchecked: readonly string[];
  /** Of the newest check. */
  readonly checkedAt?: string | undefined;
}

const STALE_MS = { node: 5 * MINUTE_MS, database: 6 * HOUR_MS };
const IS_CHECKED = { 'primary-replica': true, group: true, slots: true, peers: false };
const UNCHECKED_MAX = 20;
const NAMES_MAX = 3;

const CHECK_NAMES: Readonly<Record<FindingKind, string>> = {
  wraparound: 'wraparound',
  'key-exhaustion': 'sequences and keys',
  connections: 'connections',
  'lock-queue': 'lock queues',
  'cleanup-held': 'the cleanup of old rows',
  'idle-transaction': 'idle transactions',
  'long-transaction': 'long transactions',
  evictions: 'evictions',
  'slow-command': 'slow commands',
  'big-key': 'big keys',
  'invalid-index': 'invalid indexes',
  bloat: 'bloat',
  'duplicate-index': 'duplicate indexes',
  'unused-index': 'unused indexes',
};

export const findingsOfCluster = (cluster: ExistingCluster, reports: readonly CheckReport[], now: Date): ClusterFindings => {
  if (!byTopology(cluster, IS_CHECKED)) return { items: [], omitted: 0, unchecked: [`Holdfast has no such checks for ${cluster.engine}.`] };
  if (cluster.status !== 'running') return { items: [], omitted: 0, unchecked: [`Nothing is checked while the cluster is ${cluster.status}.`] };
  const list = reports.find(({ scope }) => scope === 'databases');
  const expected = [
    ...watchedNodes(cluster).map(({ name }) => ({ scope: 'node', name }) as const),
    ...(list?.databases ?? []).map((name) => ({ scope: 'database', name }) as const),
  ];
  const byPlace = new Map(reports.map((report) => [`${report.scope} ${report.name}`, report]));
  /** The names of nodes or databases, by their scope and what was not checked there. */
  const gaps = new Map<string, string[]>();
  const note = (scope: string, name: string, gap: string): unknown => gaps.set(`${scope} ${gap}`, [...(gaps.get(`${scope} ${gap}`) ?? []), name]);
  const current = expected.flatMap(({ scope, name }) => {
    const report = byPlace.get(`${scope} ${name}`);
    if (report === undefined) note(scope, name, 'not checked yet.');
    else if (now.getTime() - Date.parse(report.at) > STALE_MS[scope]) note(scope, name, `not checked for more than ${durationText(STALE_MS[scope])}.`);
    for (const skipped of report?.skipped ?? []) note(scope, name, skippedInWords(skipped));
    return report ?? [];
  });
  const unchecked = [
    ...(list?.skipped ?? []).map((skipped) => `Databases: ${skippedInWords(skipped)}`),
    ...[...gaps].map(([key, names]) => key.replace(/^\w+/, (scope) => `${placesInWords(scope, names)}:`)),
  ].map(visibleText);
  const more = unchecked.length > UNCHECKED_MAX ? [`And ${counted(unchecked.length - UNCHECKED_MAX, 'more gap')}.`] : [];
  const all = current.flatMap(({ scope, name, at, findings }) =>
    findings.map((each) => ({ ...each, node: scope === 'node' ? name : undefined, checkedAt: at })),
  );
  const items = worstOf(all, FINDINGS_PER_KIND_MAX);
  const omitted = current.reduce((sum, report) => sum + report.omitted, all.length - items.length);
  const times = current.map(({ at }) => at).sort();
  return { items, omitted, unchecked: [...unchecked.slice(0, UNCHECKED_MAX), ...more], checkedAt: times.at(-1) };
};

const skippedInWords = ({ kinds, reason }: SkippedCheck): string =>
  `${kinds.length === 0 ? 'not checked' : `not fully checked for ${kinds.map((kind) => CHECK_NAMES[kind]).join(', ')}`}. ${reason}`;

const placesInWords = (scope: string, names: readonly string[]): string => {
  const more = names.length > NAMES_MAX ? ` and ${names.length - NAMES_MAX} more` : '';
  return `${scope === 'node' ? 'Node' : 'Database'}${names.length > 1 ? 's' : ''} ${names.slice(0, NAMES_MAX).join(', ')}${more}`;
};
