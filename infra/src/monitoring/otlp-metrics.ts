import { hostname } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import { messageOf } from '@holdfast/domain';
import type { OtlpSettings } from '../configuration/index.js';
import { ExportOutages, otlpAttributes, otlpTime, postOtlp, type OutageParts } from './otlp-client.js';

const POINTS_PER_REQUEST = 2_000;
const CUMULATIVE = 2;

export interface MetricSource extends OutageParts {
  readonly service: 'api' | 'worker' | 'projector';
  /** In Prometheus' text format. */
  readonly metrics: () => Promise<string>;
}

/** Sends what the service's /metrics shows, at each interval until the signal is aborted. What cannot be sent is not kept. Never rejects. */
export const exportMetrics = async ({ metrics: target }: OtlpSettings, source: MetricSource, signal: AbortSignal): Promise<void> => {
  const outages = new ExportOutages('Metrics', source);
  if (target === undefined) return outages.note(undefined);
  const own = { 'service.name': `holdfast-${source.service}`, 'service.instance.id': `${hostname()}:${process.pid}` };
  const resource = { attributes: otlpAttributes({ ...target.attributes, ...own }) };
  const send = async (): Promise<string | undefined> => {
    const [all, nowMs] = [pointsIn(await source.metrics()), Date.now()];
    let rejection: string | undefined;
    for (let at = 0; at < all.length; at += POINTS_PER_REQUEST) {
      const some = all.slice(at, at + POINTS_PER_REQUEST);
      const pointsOf = (family: Family): Point[] => some.filter((point) => point.family === family);
      const metrics = [...new Set(some.map(({ family }) => family))].map((family) => otlpMetric(family, pointsOf(family), nowMs));
      const request = { resourceMetrics: [{ resource, scopeMetrics: [{ scope: { name: 'holdfast' }, metrics }] }] };
      rejection = (await postOtlp(target, request, signal)) ?? rejection;
    }
    return rejection;
  };
  // Only the signal ends the pause early.
  while (await delay(target.intervalMs, true, { signal, ref: false }).catch(() => false)) {
    const problem = await send().catch(messageOf);
    if (!signal.aborted) await outages.note(problem);
  }
};

interface Family {
  readonly name: string;
  description: string;
  type: string;
}

/** One series; of a histogram, all that differ only in their bucket. */
interface Point {
  readonly family: Family;
  readonly labels: Readonly<Record<string, string>>;
  /** Of a histogram, the sum. */
  value: number;
  /** Cumulative, by rising bound. The last bound is infinite. */
  readonly buckets: { readonly bound: number; readonly count: number }[];
}

const pointsIn = (text: string): Point[] => {
  const points = new Map<string, Point>();
  let family: Family = { name: '', description: '', type: '' };
  const unescape = (escaped: string): string => escaped.replaceAll(/\\(.)/g, (_, character: string) => (character === 'n' ? '\n' : character));
  for (const line of text.split('\n')) {
    const [, keyword, described, rest = ''] = /^# (HELP|TYPE) (\S+) ?(.*)$/.exec(line) ?? [];
    if (described !== undefined && described !== family.name) family = { name: described, description: '', type: '' };
    if (keyword !== undefined) family[keyword === 'HELP' ? 'description' : 'type'] = unescape(rest);
    const [, name, pairs = '', written = ''] = /^([\w:]+)(?:\{(.*)\})? (\S+)/.exec(line) ?? [];
    if (name === undefined) continue;
    const all = Object.fromEntries([...pairs.matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g)].map(([, label = '', value = '']) => [label, unescape(value)]));
    const { le, ...labels } = all;
    const key = `${family.name} ${JSON.stringify(labels)}`;
    const point = points.get(key) ?? { family, labels, value: NaN, buckets: [] };
    points.set(key, point);
    if (le !== undefined) point.buckets.push({ bound: numberIn(le), count: numberIn(written) });
    else if (name !== `${family.name}_count`) point.value = numberIn(written);
  }
  return [...points.values()];
};

const numberIn = (text: string): number => Number(text.replace('Inf', 'Infinity'));

/** JSON has no number for these. */
const double = (value: number): number | string => (Number.isFinite(value) ? value : String(value));

const otlpMetric = ({ name, description, type }: Family, points: readonly Point[], nowMs: number): object => {
  const times = { timeUnixNano: otlpTime(nowMs), ...(type !== 'gauge' && { startTimeUnixNano: otlpTime(performance.timeOrigin) }) };
  const dataPoints = points.map((point) => ({
    attributes: otlpAttributes(point.labels),
    ...times,
    ...(type === 'histogram' ? histogramOf(point) : { asDouble: double(point.value) }),
  }));
  if (type === 'histogram') return { name, description, histogram: { aggregationTemporality: CUMULATIVE, dataPoints } };
  if (type === 'counter') return { name, description, sum: { aggregationTemporality: CUMULATIVE, isMonotonic: true, dataPoints } };
  return { name, description, gauge: { dataPoints } };
};

const histogramOf = ({ value, buckets }: Point): object => ({
  sum: double(value),
  count: String(buckets.at(-1)?.count ?? 0),
  explicitBounds: buckets.slice(0, -1).map(({ bound }) => bound),
  bucketCounts: buckets.map(({ count }, at) => String(count - (buckets[at - 1]?.count ?? 0))),
});
