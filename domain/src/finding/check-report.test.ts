import { expect, it } from '@jest/globals';
import { exhaustionsOf } from '../alert/finding-alerts.js';
import { existing, servingCluster } from '../cluster/cluster.test-support.js';
import type { Observation, SkippedCheck } from '../ports/checker.js';
import { findingsOfCluster, reportOf, type CheckOutcome, type CheckReport } from './check-report.js';
import { FINDING_LIMITS } from './finding.js';

const serving = existing(...servingCluster());
const cluster = { ...serving, nodes: serving.nodes.map((node) => ({ ...node, address: '127.0.0.1' })) };
const [primary = '', replica = '', other = ''] = cluster.nodes.map(({ name }) => name);
const now = new Date('2027-01-01T12:00:00.000Z');
const remedy = { advice: 'Fix it.' };
const key = (value: number): Observation => ({ type: 'key', name: 'k', first: 0n, value: BigInt(value), last: 100n, limitedBy: 'its type', remedy });
const age = (used: number): Observation => ({ type: 'wraparound', counter: 'ids', used, most: 100, remedy });
const report = (scope: CheckReport['scope'], name: string, more: Partial<CheckOutcome> = {}, before?: CheckReport): CheckReport =>
  reportOf({ scope, name, at: now.toISOString(), observations: [], skipped: [], ...more }, before?.gauges ?? [], FINDING_LIMITS);
const listOf = (databases: string[], skipped: SkippedCheck[] = []): CheckReport => ({ ...report('databases', '', { skipped }), databases });
const SOUND = cluster.nodes.map(({ name }) => report('node', name));

it('stores the worst findings of a kind, and the fullest counter even if it is no finding', () => {
  const { findings, omitted, gauges } = report('database', 'app', { observations: [key(60), key(90), key(70), age(10)], perKindMax: 2 });
  expect([findings.map(({ weight }) => weight), omitted, gauges.map(({ percent }) => percent)]).toEqual([[90, 70], 1, [10, 90]]);
});

it('keeps a counter while its check fails, and only then', () => {
  const before = report('database', 'app', { observations: [key(90)] });
  const after = (kinds: SkippedCheck['kinds']): number => report('database', 'app', { skipped: [{ kinds, reason: '' }] }, before).gauges.length;
  expect([after([]), after(['key-exhaustion']), after(['bloat'])]).toEqual([1, 1, 0]);
});

it('lets a widened key end its alert, although another table can never be read', () => {
  const skipped: SkippedCheck[] = [{ kinds: ['key-exhaustion'], reason: 'A table is damaged.' }];
  const before = report('database', 'app', { observations: [key(90)], skipped });
  expect(report('database', 'app', { observations: [key(1)], skipped }, before).gauges).toMatchObject([{ percent: 1 }]);
});

it('lists the findings of present nodes and databases, the most severe first', () => {
  const many = { observations: Array.from({ length: 21 }, () => key(80)) };
  const reports = [...SOUND, report('node', primary, { observations: [age(30)] }), report('node', 'gone', many), report('database', 'dropped', many)];
  const { items, ...rest } = findingsOfCluster(cluster, [...reports, listOf(['a', 'b']), report('database', 'a', many), report('database', 'b', many)], now);
  expect(items.slice(19)).toMatchObject([
    { kind: 'key-exhaustion', node: undefined },
    { kind: 'wraparound', node: primary },
  ]);
  expect(rest).toEqual({ omitted: 22, unchecked: [], checkedAt: now.toISOString() });
});

it('says what is not checked, once for all places with the same reason', () => {
  const old = report('node', replica, { at: '2027-01-01T11:54:00Z', skipped: [{ kinds: ['bloat', 'big-key'], reason: 'Busy.' }] });
  const list = listOf(['a\n', 'b', 'c', 'd', 'e'], [{ kinds: [], reason: 'Too many.' }]);
  expect(findingsOfCluster(cluster, [old, list], now).unchecked).toEqual([
    'Databases: not checked. Too many.',
    `Nodes ${primary}, ${other}: not checked yet.`,
    `Node ${replica}: not checked for more than 5m.`,
    `Node ${replica}: not fully checked for bloat, big keys. Busy.`,
    'Databases a\\u{a}, b, c and 2 more: not checked yet.',
  ]);
  const skipped = Array.from({ length: 22 }, (_, at) => ({ kinds: [], reason: String(at) }));
  expect(findingsOfCluster(cluster, [...SOUND, report('node', primary, { skipped })], now).unchecked.slice(20)).toEqual(['And 2 more gaps.']);
});

it('does not pass a stopped cluster or one of peers for sound', () => {
  expect(findingsOfCluster({ ...cluster, status: 'stopped' }, SOUND, now).unchecked).toEqual([expect.stringContaining('stopped')]);
  expect(findingsOfCluster({ ...cluster, engine: 'kafka' }, [], now).unchecked).toEqual([expect.stringContaining('no such checks')]);
});

it('alerts on the fullest counter from the project’s limit on, but not on a former primary’s', () => {
  const gauges = [
    ...[report('node', primary, { observations: [age(20)] }), report('node', replica, { observations: [age(99)] })],
    ...[report('database', 'a', { observations: [key(75)] }), report('database', 'b', { observations: [key(80)] })],
  ];
  const values = (rules: object): unknown[] => exhaustionsOf({ cluster, settings: { rules }, gauges }).map(({ rule, measure }) => `${rule} ${measure?.value}`);
  expect([values({}), values({ wraparound: { limit: 20 }, 'key-exhaustion': { limit: 81 } })]).toEqual([['key-exhaustion 80'], ['wraparound 20']]);
});
