import { describe, expect, it } from '@jest/globals';
import type { ClusterEvent } from '../cluster/cluster.events.js';
import { acceptedOperation, CLUSTER_ID, existing, MIGRATION, node, servingCluster } from '../cluster/cluster.test-support.js';
import type { NodeCondition } from '../health/node-reading.js';
import type { RecordedFact } from '../kernel/fact.js';
import type { MetricValues } from '../node/samples.js';
import { ALERT_SETTINGS_FOLD, alertSettingsStream, channelReference, decideChannel, decideRule, ruleIn, type AlertSettings } from './alert-settings.js';
import { decideAlerts, WATCHER, type AlertSignal, type AlertSubject, type AlertTimers } from './alerts.decide.js';
import { ALERTS_FOLD, alertsStream, clusterOfAlert, decideAlertAnswer, stateOfAlert, type Alert, type AlertAnswer, type AlertEvent } from './alerts.state.js';
import { specOf } from '@holdfast/engines/specs';

const START_MS = Date.parse('2027-01-01T00:00:00Z');
const [MINUTE, HOUR] = [60, 3600];
const about = (ordinal: number) => ({ clusterId: CLUSTER_ID, nodeId: node(ordinal).nodeId });
const at = (seconds: number): string => new Date(START_MS + seconds * 1000).toISOString();
const [ONE, TWO, THREE] = [1, 2, 3].map((ordinal) => node(ordinal).name);

/** A cluster of three that is evaluated every five seconds. */
class Scene {
  history: ClusterEvent[] = [...servingCluster(), ...[1, 2, 3].map((ordinal): ClusterEvent => ({ type: 'NodeProvisioned', data: { ...about(ordinal), address: 'a', port: 1 } })), ...[1, 2, 3].map((ordinal): ClusterEvent => ({ type: 'NodeUnfenced', data: about(ordinal) }))];
  conditions: NodeCondition[] = ['healthy', 'healthy', 'healthy'];
  values: MetricValues[] = [];
  signals: AlertSignal[] = [];
  rules: AlertSettings['rules'] = {};
  lostAt: string | undefined;
  isMigrationBroken = false;
  alerts = ALERTS_FOLD.initial;
  events: AlertEvent[] = [];
  seconds = 0;
  private timers: AlertTimers = {};

  /** Lets time pass, and returns the messages that were sent. */
  pass(seconds: number): string[] {
    const before = this.events.length;
    for (const end = this.seconds + seconds; this.seconds < end; this.seconds += 5) {
      const { events, timers } = decideAlerts(this.subject(), this.alerts, this.timers);
      this.timers = timers;
      this.record(events);
    }
    return this.events.slice(before).flatMap(({ data: { isNews, alert } }) => (isNews ? [`${stateOfAlert(alert)}: ${alert.title}`] : []));
  }

  get alert(): Alert {
    return this.events.at(-1)!.data.alert;
  }

  answer(answer: AlertAnswer): readonly AlertEvent[] {
    const decision = decideAlertAnswer(this.alerts, this.alert.id, answer);
    if (!decision.accepted) throw new Error(decision.refusal.code);
    this.record(decision.events);
    return decision.events;
  }

  ended(type: 'failed' | 'failover', kind: string, actor = WATCHER): void {
    this.signals = [...this.signals.filter((signal) => !('kind' in signal && signal.kind === kind)), { type, kind, actor, operationId: `op-${kind}-${this.seconds}`, at: at(this.seconds), text: 'Step verify: No.' }];
  }

  rest(subjectId: string, seconds: number): void {
    this.history.push({ type: 'MaintenanceBegan', data: { clusterId: CLUSTER_ID, subjectId, until: at(this.seconds + seconds) } });
  }

  private record(events: readonly AlertEvent[]): void {
    this.events.push(...events);
    for (const event of events) this.alerts = ALERTS_FOLD.evolve(this.alerts, event as RecordedFact<AlertEvent>);
  }

  private subject(): AlertSubject {
    const nodes = this.conditions.map((condition, index) => ({ nodeId: index === 3 ? 'endpoint' : node(index + 1).nodeId, condition, evidence: `${node(index + 1).name}: ${condition}.`, since: at(0) }));
    const samples = this.values.map((values, index) => ({ ...about(index + 1), at: at(this.seconds), values }));
    const readings = { nodes, ...(this.lostAt !== undefined && { lostAt: this.lostAt }) };
    return {
      project: 'shop',
      settings: { rules: this.rules },
      cluster: existing(...this.history),
      spec: specOf(existing(...this.history).engine),
      readings,
      samples,
      signals: this.signals,
      isMigrationBroken: this.isMigrationBroken,
      now: new Date(at(this.seconds)),
    };
  }
}

const scene = (changes: Partial<Scene> = {}): Scene => Object.assign(new Scene(), changes);
const replicaDown = (): Scene => scene({ conditions: ['healthy', 'unreachable', 'healthy'] });
const disk = (diskUsedBytes: number): MetricValues => ({ diskUsedBytes, diskTotalBytes: 100 });
const STOPPED: ClusterEvent = { type: 'ClusterStopped', data: { clusterId: CLUSTER_ID } };
const stuck = (operationId: string): AlertSignal => ({ type: 'stuck', operationId, at: at(0), text: 'Step copy: No.' });

describe('a migration', () => {
  it('alerts while its replication is broken or interrupted, until it has ended', () => {
    const migrating = scene();
    const then = (type: string, data: object): number => migrating.history.push({ type, data: { clusterId: CLUSTER_ID, ...data } } as ClusterEvent);
    migrating.history.push(...MIGRATION);
    expect(migrating.pass(HOUR)).toEqual([]);
    migrating.isMigrationBroken = true;
    expect(migrating.pass(HOUR)).toEqual(['firing: its migration is not replicating']);
    then('NodePromoted', { nodeId: node(2).nodeId, demotedId: node(1).nodeId });
    expect([migrating.pass(HOUR), migrating.alert.resolved]).toEqual([[], undefined]);
    then('MigrationEnded', { phase: 'finished' });
    expect(migrating.pass(HOUR)).toEqual(['resolved: its migration is not replicating']);
  });

  it.each([
    ['cancelled', { type: 'MigrationEnded', data: { clusterId: CLUSTER_ID, phase: 'cancelled' } }],
    ['configured again', MIGRATION[0]],
  ])('that is %s ends the alert of its failed check, and no other', (_, event) => {
    const migrating = scene();
    const then = (next: unknown): number => migrating.history.push({ ...(next as ClusterEvent), at: at(migrating.seconds) } as unknown as ClusterEvent);
    then(MIGRATION[0]);
    migrating.pass(MINUTE);
    migrating.ended('failed', 'validate-migration', 'user:ann');
    migrating.ended('failed', 'add-node', 'user:ann');
    expect(migrating.pass(HOUR)).toEqual(['firing: validate-migration has failed', 'firing: add-node has failed']);
    then(event);
    expect(migrating.pass(2 * MINUTE)).toEqual(['resolved: validate-migration has failed']);
    migrating.ended('failed', 'validate-migration', 'user:ann');
    expect(migrating.pass(MINUTE)).toEqual(['firing: validate-migration has failed']);
  });
});

describe('a failure', () => {
  it('of a primary is one message with all that follows from it, and one when it is over', () => {
    const dead = scene({ conditions: ['unreachable', 'replication-broken', 'replication-broken'], values: [{}, { lagSeconds: 500 }, { lagSeconds: 500, cpuPercent: 100 }] });
    dead.signals.push({ type: 'backups', at: at(0), text: `Archiving on ${ONE}: no answer.` });
    expect(dead.pass(5)).toEqual([]);
    dead.history.push({ type: 'NodePromoted', data: { ...about(2), demotedId: about(1).nodeId } });
    dead.conditions = ['unreachable', 'healthy', 'healthy'];
    dead.ended('failover', 'fail-over-cluster');
    expect(dead.pass(MINUTE)).toEqual([`firing: ${ONE} is down`]);
    dead.ended('failed', 'repair-cluster');
    dead.history.push(acceptedOperation('op-2', 'add-node'));
    dead.signals.push(stuck('op-2'));
    expect(dead.pass(HOUR)).toEqual([]);
    expect(dead.alert).toMatchObject({ since: at(0), evidence: expect.stringMatching(/unreachable.*add-node is stuck.*A replica took over.*repair-cluster has failed/) });
    Object.assign(dead, { conditions: ['healthy', 'healthy', 'healthy'], values: [], signals: dead.signals.filter((signal) => 'kind' in signal) });
    dead.ended('failed', 'repair-cluster');
    expect(dead.pass(HOUR)).toEqual([`resolved: ${ONE} is down`]);
    expect(dead.events.length).toBeLessThan(8);
  });

  it('raises nothing while it is brief, and is one alert while it comes and goes', () => {
    const flap = (times: number, down: number, up: number, flapping = scene()): string[] =>
      Array.from({ length: 2 * times }, (_, turn) => Object.assign(flapping, { conditions: ['healthy', turn % 2 === 0 ? 'unreachable' : 'healthy', 'healthy'] }).pass(turn % 2 === 0 ? down : up)).flat();
    expect([flap(5, 20, 20), flap(100, 20, 90), flap(10, 45, 45), flap(100, 10, 20)]).toEqual([[], [], [`firing: ${TWO} is down`], [`firing: ${TWO} is down`]]);
  });

  it('of a replica does not hide that the primary runs out of connections', () => {
    const full = { connections: 99, connectionsMax: 100 };
    const down = Object.assign(replicaDown(), { values: [full, full] });
    expect([down.pass(HOUR), down.alert.nodeIds]).toEqual([[`firing: ${TWO} is down`, `firing: connection usage of ${ONE} is high`], [about(1).nodeId]]);
  });

  it('fires again when another node fails, although it was acknowledged', () => {
    const down = replicaDown();
    down.pass(MINUTE);
    down.answer({ acknowledgedBy: 'ann' });
    expect([stateOfAlert(down.alert), down.answer({ acknowledgedBy: 'bob' })]).toEqual(['acknowledged', []]);
    down.conditions[2] = 'unreachable';
    expect(down.pass(HOUR)).toEqual([`firing: ${TWO} is down`]);
    expect(down.alert.evidence).toContain(`${THREE}: unreachable`);
  });

  it.each([{}, { degraded: { enabled: false } }])('is not over while nobody watches, with the rules %j', (rules) => {
    const down = Object.assign(replicaDown(), { rules });
    down.pass(MINUTE);
    down.lostAt = at(MINUTE);
    expect([down.pass(HOUR), down.alerts.open.length]).toEqual([[], 1]);
  });

  it.each<[string, Partial<Scene>, ClusterEvent[]]>([
    ['its state is unknown', { lostAt: at(0) }, []],
    [`${TWO} is unhealthy`, { conditions: ['healthy', 'replication-broken', 'healthy'] }, []],
    ['it is degraded', {}, [{ type: 'NodeCompared', data: { ...about(2), differs: 'data' } }]],
    ['its endpoint is down', { conditions: ['healthy', 'healthy', 'healthy', 'unreachable'] }, [{ type: 'EndpointProvisioned', data: { clusterId: CLUSTER_ID, machineId: 'endpoint', address: 'e', readWritePort: 1, readOnlyPort: 2 } }]],
  ])('says that %s', (title, changes, facts) => {
    const failing = scene(changes);
    failing.history.push(...facts);
    expect(failing.pass(HOUR)).toEqual([`firing: ${title}`]);
  });

  it('that a failover has ended at once is still told', () => {
    const healed = scene();
    healed.ended('failover', 'fail-over-cluster');
    expect(healed.pass(HOUR)).toEqual(['firing: a replica has taken over', 'resolved: a replica has taken over']);
  });

  it('of a replica hides no problem of the repository; that of the primary does', () => {
    const signals: AlertSignal[] = [{ type: 'backups', at: at(0), text: 'The bucket is full.' }];
    expect(Object.assign(replicaDown(), { signals }).pass(HOUR)).toEqual([`firing: ${TWO} is down`, 'firing: its backups are failing']);
    expect(scene({ signals, conditions: ['unreachable', 'healthy', 'healthy'] }).pass(HOUR)).toHaveLength(1);
  });
});

describe('quiet:', () => {
  it.each([CLUSTER_ID, about(2).nodeId])('maintenance of %s, until it ends', (subjectId) => {
    const down = replicaDown();
    down.rest(subjectId, HOUR);
    down.ended('failed', 'repair-cluster');
    expect([down.pass(HOUR), down.pass(MINUTE).length]).toEqual([[], 1]);
  });

  it('a stopped cluster, whose open alerts end', () => {
    const down = Object.assign(replicaDown(), { values: [disk(99)] });
    down.pass(HOUR);
    down.history.push(STOPPED);
    expect([down.pass(HOUR).length, down.alerts.open, down.alert.resolved?.because]).toEqual([2, [], expect.stringContaining('is stopped')]);
  });

  it('a rule that is switched off', () => {
    const full = scene({ values: [disk(99)] });
    full.pass(HOUR);
    full.rules = { disk: { enabled: false } };
    expect([full.pass(HOUR).length, full.alert.resolved?.because]).toEqual([1, expect.stringContaining('disk was switched off')]);
  });

  it('a muted cause, also when it comes back; afterwards the channels are reminded', () => {
    const down = replicaDown();
    down.pass(MINUTE);
    const mute = { mutedUntil: at(HOUR) };
    expect([down.answer(mute).length, down.answer(mute).length, stateOfAlert(down.alert)]).toEqual([1, 0, 'muted']);
    const during = (condition: NodeCondition): string[] => Object.assign(down, { conditions: ['healthy', condition, 'healthy'] }).pass(5 * MINUTE);
    expect([during('healthy'), during('unreachable'), during('healthy'), during('unreachable')]).toEqual([[`resolved: ${TWO} is down`], [], [], []]);
    expect(down.pass(HOUR)).toEqual([`firing: ${TWO} is down`]);
    down.answer({ mutedUntil: at(9 * HOUR) });
    expect(down.answer({ mutedUntil: undefined })).toMatchObject([{ type: 'AlertUnmuted', data: { isNews: true } }]);
  });
});

describe('a lagging member of a group', () => {
  it('fires the rule lag with its evidence and without samples, and ends when it keeps up', () => {
    const slow = scene({ conditions: ['healthy', 'lagging', 'healthy'] });
    slow.history = slow.history.map((event) => (event.type === 'NodeReserved' ? { ...event, data: { ...event.data, role: 'member' } } : event));
    expect([slow.pass(MINUTE), slow.pass(MINUTE), slow.pass(HOUR)]).toEqual([[], [`firing: ${TWO} is lagging`], []]);
    expect(slow.alert).toMatchObject({ rule: 'lag', evidence: expect.stringContaining('lagging'), advice: expect.stringContaining('clusters max-lag') });
    slow.conditions[1] = 'healthy';
    expect(slow.pass(2 * MINUTE)).toEqual([`resolved: ${TWO} is lagging`]);
  });
});

describe('a value', () => {
  it.each<[MetricValues, string, object]>([
    [disk(91), 'disk usage', { value: 91, limit: 85, unit: '%' }],
    [{ memoryUsedBytes: 19, memoryTotalBytes: 20 }, 'memory usage', { value: 95, limit: 90 }],
    [{ cpuPercent: 99.99 }, 'CPU usage', { value: 100 }],
    [{ connections: 90, connectionsMax: 100 }, 'connection usage', { value: 90 }],
    [{ lagSeconds: 61 }, 'replication lag', { value: 61, limit: 60, unit: 's' }],
  ])('%j fires when it has lasted', (values, what, measure) => {
    const strained = scene({ values: [{}, values] });
    expect([strained.pass(MINUTE), strained.pass(HOUR)]).toEqual([[], [`firing: ${what} of ${TWO} is high`]]);
    expect(strained.alert).toMatchObject({ since: at(0), measure });
  });

  it('of several nodes is one alert, which shows the worst and follows it', () => {
    const full = scene({ values: [disk(86), disk(90)] });
    expect(full.pass(HOUR)).toEqual([`firing: disk usage of ${TWO} is high`]);
    full.values.push(disk(91));
    expect([full.pass(2 * MINUTE), full.alert.nodeIds.length]).toEqual([[], 3]);
    full.values[0] = disk(99);
    expect([full.pass(HOUR), full.alert.measure?.value]).toEqual([[], 99]);
  });

  it('fires although an overloaded server misses every other sample', () => {
    const busy = scene();
    const told = Array.from({ length: 20 }, (_, turn) => Object.assign(busy, { values: [turn % 2 === 0 ? { connections: 99, connectionsMax: 100 } : {}] }).pass(10)).flat();
    expect([told, busy.alert.command]).toEqual([[`firing: connection usage of ${ONE} is high`], `./holdfast nodes metrics ${ONE}`]);
  });

  it('is over neither just below its limit nor without data', () => {
    const full = scene({ values: [disk(86)] });
    full.pass(HOUR);
    const during = (values: MetricValues): string[] => Object.assign(full, { values: [values] }).pass(HOUR);
    expect([during(disk(84)), during({}), during(disk(80))]).toEqual([[], [], [`resolved: disk usage of ${ONE} is high`]]);
  });

  it('of a certificate is the days that are left', () => {
    const expiring = scene();
    expiring.history.push({ type: 'NodeCertified', data: { ...about(1), issuedAt: at(0), expiresAt: at(15 * 24 * HOUR + MINUTE), names: [], onlyEncrypted: false } });
    expect([expiring.pass(MINUTE), expiring.pass(MINUTE)]).toEqual([[], ['firing: a certificate is expiring']]);
    expect(expiring.alert).toMatchObject({ measure: { value: 14, limit: 15 }, command: './holdfast clusters renew-certificates orders' });
  });
});

describe('an operation', () => {
  it('that gets stuck beside a failed node changes the advice to how to resolve it, without a second message', () => {
    const promoting = replicaDown();
    promoting.history.push(acceptedOperation('op-2', 'promote-node'));
    while (promoting.alerts.open.length === 0) promoting.pass(5);
    expect(promoting.alert.advice).toContain('promote-node is running');
    promoting.signals.push(stuck('op-2'));
    expect([promoting.pass(5), promoting.alert.advice]).toEqual([[], expect.stringContaining('is stuck')]);
    expect(promoting.pass(HOUR)).toEqual([]);
    expect(promoting.alert.advice).toMatch(/^promote-node is stuck.* \.\/holdfast operations retry op-2.*skip or abort/);
    expect(promoting.alert.command).toBe('./holdfast operations show op-2');
  });

  it('that is stuck, then fails, and fails again is one alert, until it is acknowledged', () => {
    const adding = scene({ signals: [stuck('op-2'), stuck('op-that-has-ended')] });
    adding.history.push(acceptedOperation('op-2', 'add-node'));
    expect(adding.pass(HOUR)).toEqual(['firing: add-node is stuck']);
    adding.signals = [];
    for (const _ of [1, 2]) {
      adding.ended('failed', 'add-node', 'user:ann');
      expect(adding.pass(HOUR)).toEqual([]);
    }
    adding.conditions[1] = 'unreachable';
    expect(adding.pass(HOUR)).toEqual([`firing: ${TWO} is down`]);
    adding.events.push(adding.events.findLast(({ data }) => data.alert.cause !== 'failure')!);
    adding.answer({ acknowledgedBy: 'ann' });
    expect(adding.pass(HOUR)).toEqual(['resolved: add-node has failed']);
  });

  it('that has failed is told of a stopped cluster, too, and forgotten after a day', () => {
    const starting = scene();
    starting.history.push(STOPPED);
    starting.ended('failed', 'start-cluster', 'user:ann');
    expect(starting.pass(MINUTE)).toEqual(['firing: start-cluster has failed']);
    starting.seconds += 24 * HOUR;
    expect(starting.pass(2 * MINUTE)).toEqual(['resolved: start-cluster has failed']);
    expect(() => starting.answer({ acknowledgedBy: 'ann' })).toThrow('alert-resolved');
    expect(decideAlertAnswer(starting.alerts, `${CLUSTER_ID}-2`, { acknowledgedBy: 'ann' })).toMatchObject({ refusal: { code: 'unknown-alert' } });
    expect(decideAlertAnswer(starting.alerts, 'other', { acknowledgedBy: 'ann' })).toMatchObject({ refusal: { code: 'unknown-alert' } });
    expect(alertsStream(clusterOfAlert(starting.alert.id))).toBe(`alerts-${CLUSTER_ID}`);
  });
});

describe('settings', () => {
  const channel = (name: string) => ({ id: `ch-${name}`, name, kind: 'mail', target: 'a@example.org' }) as const;
  const after = (settings: AlertSettings, decision: ReturnType<typeof decideRule>): AlertSettings =>
    decision.accepted ? decision.events.reduce((state, event) => ALERT_SETTINGS_FOLD.evolve(state, event as RecordedFact<typeof event>), settings) : settings;
  const { initial } = ALERT_SETTINGS_FOLD;

  it('of a rule are changed one by one, and restored', () => {
    const lower = after(initial, decideRule(initial, 'shop', 'disk', { limit: 70 }));
    const off = after(lower, decideRule(lower, 'shop', 'disk', { enabled: false }));
    expect([ruleIn(off, 'disk'), ruleIn(after(off, decideRule(off, 'shop', 'disk')), 'disk')]).toMatchObject([{ limit: 70, enabled: false, forSeconds: 60 }, { limit: 85, enabled: true }]);
    expect([decideRule(initial, 'shop', 'disk', { limit: 101 }), decideRule(initial, 'shop', 'failover', { limit: 1 })]).toMatchObject([{ refusal: { code: 'limit-too-high' } }, { refusal: { code: 'rule-without-limit' } }]);
  });

  it('hold at most 20 channels of different names', () => {
    const full = Array.from({ length: 20 }, (_, index) => channel(String(index))).reduce((settings, each) => after(settings, decideChannel(settings, 'shop', each)), initial);
    expect([decideChannel(full, 'shop', channel('1')), decideChannel(full, 'shop', channel('new'))]).toMatchObject([{ refusal: { code: 'name-in-use' } }, { refusal: { code: 'too-many-channels' } }]);
    expect(after(full, { accepted: true, events: [{ type: 'AlertChannelRemoved', data: { project: 'shop', channel: channel('1') } }] }).channels).toHaveLength(19);
    expect([alertSettingsStream('shop'), channelReference('ch-1')]).toEqual(['alerting-shop', 'alert-channel/ch-1']);
  });

  it('and alerts ignore the facts of a newer version', () => {
    const newer = { type: 'AlertEscalated', data: {} } as RecordedFact;
    expect([ALERT_SETTINGS_FOLD.evolve(initial, newer), ALERTS_FOLD.evolve(ALERTS_FOLD.initial, newer)]).toEqual([initial, ALERTS_FOLD.initial]);
  });
});
