import { expect, it } from '@jest/globals';
import { specOf } from '@holdfast/engines/specs';
import { existing, servingCluster, STANDBY } from '../cluster/cluster.test-support.js';
import type { NodeReading } from '../health/node-reading.js';
import { servingStandby } from '../standby/standby.test-support.js';
import { decideAlerts, type AlertSubject } from './alerts.decide.js';
import { ALERTS_FOLD, type Alert } from './alerts.state.js';

const START_MS = Date.parse('2027-01-01T00:00:00Z');
const at = (seconds: number): string => new Date(START_MS + seconds * 1000).toISOString();

const CURRENT = { standby: { isCurrent: true } } as const;
const BEHIND = { standby: { hasAllUntil: at(-100) } } as const;
const BROKEN = { ...BEHIND, condition: 'replication-broken', evidence: 'No link.' } as const;
const serving = existing(...servingStandby({}, 2));
const cluster = { ...serving, nodes: serving.nodes.map((node) => ({ ...node, status: 'active' as const, address: 'a', port: 1 })) };

/** The alerts that are open after five minutes with these readings of its two nodes. */
const alertsOf = (seen: readonly Partial<NodeReading>[], more: Partial<AlertSubject> = {}, lostAt?: string): Alert[] => {
  const nodes = cluster.nodes.map(({ id }, index): NodeReading => ({ nodeId: id, condition: 'healthy', evidence: '', since: at(0), ...seen[index] }));
  const samples = cluster.nodes.map(({ id }) => ({ clusterId: cluster.id, nodeId: id, at: at(0), values: { lagSeconds: 3600 } }));
  const subject = { project: 'shop', settings: { rules: {} }, cluster, spec: specOf(cluster.engine), readings: { nodes, lostAt }, samples, signals: [] };
  const decide = (seconds: number, timers = {}) =>
    decideAlerts({ ...subject, isMigrationBroken: false, expectsBackups: true, now: new Date(at(seconds)), ...more }, ALERTS_FOLD.initial, timers);
  return decide(300, decide(0).timers).events.map(({ data }) => data.alert);
};
const rulesOf = (...given: Parameters<typeof alertsOf>): string[] => alertsOf(...given).map(({ rule }) => rule);

it('raises nothing for a standby that has all writes, although it applies them late and has no backups', () => {
  expect(rulesOf([CURRENT, BEHIND])).toEqual([]);
});

it('raises one alert with the loss when no node receives, and advises by the cause', () => {
  expect(alertsOf([BROKEN, BROKEN])).toMatchObject([
    { rule: 'standby-behind', measure: { value: 400, limit: 60 }, advice: expect.stringContaining('--force') },
  ]);
  expect(alertsOf([BEHIND, BEHIND])).toMatchObject([{ rule: 'standby-behind', advice: expect.stringContaining('network') }]);
  const delayed = { cluster: { ...cluster, standby: { ...STANDBY, delayMs: 1_000 } } };
  expect(alertsOf([BEHIND, BEHIND], delayed)).toMatchObject([{ advice: expect.stringContaining('a delayed PostgreSQL') }]);
  expect(alertsOf([{ standby: {} }, { standby: {} }])).toMatchObject([{ evidence: expect.stringContaining('unknown') }]);
});

it('blames a node for its broken link while another one works', () => {
  expect(rulesOf([CURRENT, BROKEN])).toEqual(['degraded']);
});

it('is not behind while it is stopped on purpose, its source is stopped, or nothing is known of its nodes', () => {
  expect(rulesOf([BEHIND, BEHIND], { cluster: { ...cluster, standby: { ...STANDBY, stopAt: at(-100) } } })).toEqual([]);
  expect(rulesOf([BROKEN, BROKEN], { source: { ...existing(...servingCluster()), status: 'stopped' } })).toEqual([]);
  expect(rulesOf([BEHIND, BEHIND], {}, at(0))).not.toContain('standby-behind');
  expect(rulesOf([{ ...BEHIND, condition: 'unreachable' }, { condition: 'unreachable' }])).not.toContain('standby-behind');
});

it('reports a former primary that still takes writes', () => {
  expect(rulesOf([{ condition: 'wrong-role', evidence: 'It accepts writes.' }, CURRENT])).toEqual(['site-unfenced']);
});
