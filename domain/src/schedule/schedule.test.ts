import { notStartedOf } from '../alert/not-started.js';
import { expiredBackups } from '../backup/retention.js';
import { NO_BACKUPS, type Backup } from '../backup/backups.state.js';
import type { ClusterEvent } from '../cluster/cluster.events.js';
import { evolveCluster, type ExistingCluster } from '../cluster/cluster.state.js';
import { acceptedOperation, CLUSTER_ID as clusterId, existing, node, servingCluster, STANDBY } from '../cluster/cluster.test-support.js';
import { DAY_MS, HOUR_MS } from '../grammar/quantities.js';
import type { Decision } from '../kernel/decision.js';
import type { PlannedStep } from '../operation/operation.state.js';
import { riskOf, whyRiskier } from './plan-risk.js';
import { drillsInWords } from './recurring-drills.js';
import {
  decideCancellation,
  decideExpiry,
  decideNoWindow,
  decideScheduling,
  decideWindow,
  dueOf,
  expiryOf,
  missedWindow,
  nextAutoRebootMs,
  nextAutoUpdateMs,
  nextDrillMs,
  WAITING_MAX,
  whyHeld,
  whyBackupComesFirst,
  whyNotRebooted,
} from './schedule.decide.js';
import { rebootsInWords, scheduleOf, waitingOf, type MaintenanceWindow, type ScheduleOrder, type StoredRequest } from './schedule.state.js';

const WINDOW: MaintenanceWindow = { day: 'sunday', time: '03:00', timeZone: 'UTC', lengthMs: HOUR_MS, autoUpdate: 'on' };
const OPENS = Date.parse('2027-01-03T03:00Z');
const WEEK_MS = 7 * DAY_MS;
const UPDATE: ScheduleOrder = { id: 'update', kind: 'update-cluster', origin: 'auto-update' };
const request = (id: string): ScheduleOrder => ({ id, kind: 'back-up-cluster', origin: 'request', request: {} as StoredRequest });

let cluster: ExistingCluster;
let nowMs: number;
const record = (event: ClusterEvent): void => void (cluster = evolveCluster(cluster, { ...event, at: new Date(nowMs).toISOString() }) as ExistingCluster);
/** Returns the number of events, or the refusal's code. */
const apply = (decision: Decision<ClusterEvent>): number | string => (decision.accepted ? decision.events.map(record).length : decision.refusal.code);
const states = (): string[] => scheduleOf(cluster).operations.map(({ state }) => state);

beforeEach(() => {
  [cluster, nowMs] = [existing(...servingCluster()), OPENS - DAY_MS];
  apply(decideWindow(cluster, WINDOW));
});

describe('a schedule', () => {
  it('keeps its window while a request waits, but not for an automatic update', () => {
    expect([decideWindow(cluster, WINDOW), decideScheduling(cluster, UPDATE), decideScheduling(cluster, request('a'))].map(apply)).toEqual([0, 1, 1]);
    expect([decideNoWindow(cluster), decideCancellation(cluster, 'b'), decideCancellation(cluster, 'a')].map(apply)).toEqual([
      'operations-waiting',
      'unknown-operation',
      1,
    ]);
    apply(decideNoWindow(cluster));
    expect(states()).toEqual(['cancelled', 'cancelled']);
    expect([decideCancellation(cluster, 'a'), decideNoWindow(cluster), decideScheduling(cluster, UPDATE)].map(apply)).toEqual([0, 0, 'no-window']);
  });

  it('does not grow with age, and ends with its cluster', () => {
    for (let count = 0; count < 50; count += 1) {
      apply(decideScheduling(cluster, request(`${count}`)));
      if (count < 50 - WAITING_MAX) record({ type: 'ScheduledOperationStarted', data: { clusterId, scheduledId: `${count}`, kind: '' } });
    }
    expect([states().length, apply(decideScheduling(cluster, request('more')))]).toEqual([30, 'too-many-scheduled']);
    record({ type: 'ClusterDeleted', data: { clusterId } });
    expect([waitingOf(cluster), nextAutoUpdateMs(cluster, new Date(OPENS))]).toEqual([[], Infinity]);
    for (const decision of [decideWindow(cluster, WINDOW), decideScheduling(cluster, UPDATE), decideExpiry(cluster)])
      expect(apply(decision)).toBe('cluster-deleted');
  });

  it('gives an operation three windows', () => {
    apply(decideScheduling(cluster, request('a')));
    for (const week of [0, 1, 2]) {
      const { startMs, endMs } = dueOf(cluster, waitingOf(cluster)[0]!);
      expect(startMs).toBe(OPENS + week * WEEK_MS);
      nowMs = endMs;
      record(missedWindow(cluster, waitingOf(cluster)[0]!, 'Busy.'));
    }
    expect(states()).toEqual(['refused']);
  });

  it('is held by maintenance mode, and by a backup only if that was scheduled', () => {
    const held = (): string | undefined => whyHeld(cluster, new Date(nowMs));
    record(acceptedOperation('other', 'back-up-cluster'));
    expect(held()).toBeUndefined();
    record({ type: 'MaintenanceBegan', data: { clusterId, subjectId: node(2).nodeId, until: '2028-01-01' } });
    expect(held()).toMatch(new RegExp(`^${node(2).name} .*maintenance`));
    apply(decideScheduling(cluster, request('a')));
    record(acceptedOperation('a', 'back-up-cluster'));
    expect([held(), apply(decideCancellation(cluster, 'a'))]).toEqual([expect.stringContaining('busy with back-up-cluster'), 'operation-started']);
  });

  it('has one automatic update in each window', () => {
    const next = (): number => nextAutoUpdateMs(cluster, new Date(nowMs));
    expect(next()).toBe(OPENS);
    nowMs = OPENS;
    apply(decideScheduling(cluster, UPDATE));
    record(acceptedOperation(UPDATE.id, UPDATE.kind));
    expect(next()).toBe(OPENS + WEEK_MS);
    apply(decideWindow(cluster, { ...WINDOW, autoUpdate: 'off' }));
    expect(next()).toBe(Infinity);
  });

  it('counts a clone’s period from when it is ready', () => {
    expect(apply(decideExpiry(cluster))).toBe('not-a-clone');
    cluster = { ...cluster, status: 'deploying', clonedFrom: { id: 'a', name: 'a' }, deleteAfterMs: DAY_MS };
    expect(apply(decideExpiry(cluster))).toBe('cluster-not-running');
    record({ type: 'ClusterDeployed', data: { clusterId } });
    expect(expiryOf(cluster)).toBe('2027-01-03T03:00:00.000Z');
    apply(decideExpiry(cluster, { id: 'later', afterMs: WEEK_MS }));
    expect(expiryOf(cluster)).toBe('2027-01-09T03:00:00.000Z');
    apply(decideExpiry(cluster));
    record(acceptedOperation('by-hand', 'delete-cluster'));
    expect([expiryOf(cluster), apply(decideExpiry(cluster))]).toEqual([undefined, 'cluster-busy']);
  });
});

describe('a new plan', () => {
  const costing = (perMonthMicros: number) => ({ cost: { currency: 'EUR', pricedAt: '', items: [], total: { perHourMicros: 0, perMonthMicros } } });
  const agreed = {
    steps: [],
    nodesTouched: [],
    expectedWritePauseMs: 500,
    dataAtRisk: 'Nothing.',
    warnings: [`${node(1).name} copies 1.5 GB.`],
    ...costing(100),
  };
  it.each([
    [{ warnings: [`${node(2).name}, ${node(3).name} copies 20 GB.`], ...costing(105) }, undefined],
    [{ warnings: [], expectedWritePauseMs: 0, cost: undefined }, undefined],
    [{ expectedWritePauseMs: 9000 }, expect.stringMatching(/pause.* 9 s.* 0\.5 s/)],
    [{ steps: [{ writes: 'none' } as PlannedStep] }, expect.stringContaining('could not write')],
    [costing(120), expect.stringMatching(/cost.* 10 %/)],
    [{ dataAtRisk: 'All.' }, expect.stringContaining('at risk: All.')],
    [{ warnings: ['One node is left.'] }, expect.stringContaining('warning: One node is left.')],
  ])('with %j: %s', (change, why) => expect(whyRiskier(riskOf(agreed, cluster), { ...agreed, ...change }, cluster)).toEqual(why));

  it.each([
    [180, 1_180],
    [60_000, 66_000],
    [0, 0],
  ])('may lengthen a pause of %d ms to %d ms, and no further', (agreedMs, limitMs) => {
    const risk = riskOf({ ...agreed, expectedWritePauseMs: agreedMs }, cluster);
    const why = (expectedWritePauseMs: number): string | undefined => whyRiskier(risk, { ...agreed, expectedWritePauseMs }, cluster);
    expect([why(limitMs), why(limitMs + 1)]).toEqual([undefined, expect.stringContaining('Writes would pause')]);
  });
});

it('an operation that has not started is an alert for three days', () => {
  const signals = [{ type: 'not-started', at: new Date(nowMs).toISOString(), text: 'No.', kind: 'stop-cluster' }];
  expect([2, 3].map((days) => notStartedOf({ cluster, signals, now: new Date(nowMs + days * DAY_MS) }))).toMatchObject([[{ evidence: 'No.' }], []]);
});

it('a backup for a clone expires after a proven one that does not build on it', () => {
  const backup = (id: string, more: object): Backup => ({ id, repositoryId: 'r', origin: 'manual', ...more }) as Backup;
  const repositories = [{ id: 'r', location: { kind: 's3', url: 's3://b' } }] as const;
  const expiredBy = (later: object): number =>
    expiredBackups({ ...NO_BACKUPS, repositories, backups: [backup('a', { forCopy: true }), backup('b', later)] }).length;
  const proof = { outcome: 'proven' };
  expect([{}, { proof, parentId: 'a' }, { proof }].map(expiredBy)).toEqual([0, 0, 1]);
});

describe('recurring reboots', () => {
  const MONTHLY: MaintenanceWindow = { ...WINDOW, autoReboot: 'on', rebootWeeks: 4 };
  const next = (): number => nextAutoRebootMs(cluster, new Date(nowMs));
  const schedule = (id: string): unknown => apply(decideScheduling(cluster, { id, kind: 'reboot-cluster', origin: 'auto-reboot' }));

  it('are off unless the window says so, and begin in the next window', () => {
    expect([next(), apply(decideWindow(cluster, { ...WINDOW, autoReboot: 'off', rebootWeeks: 1 }))]).toEqual([Infinity, 0]);
    expect([apply(decideWindow(cluster, MONTHLY)), next()]).toEqual([1, OPENS]);
    expect([WINDOW, MONTHLY, { autoReboot: 'on' } as const].map(rebootsInWords)).toEqual(['off', 'on, every 4 weeks', 'on, every week']);
    expect(nextAutoRebootMs({ ...cluster, status: 'deleted' }, new Date(nowMs))).toBe(Infinity);
  });

  it('are counted from the last one that has started, however many operations follow it', () => {
    apply(decideWindow(cluster, MONTHLY));
    nowMs = OPENS + HOUR_MS / 2;
    schedule('first');
    expect(next()).toBe(OPENS);
    record(acceptedOperation('first', 'reboot-cluster'));
    for (let count = 0; count < 30; count += 1) {
      apply(decideScheduling(cluster, request(`r${count}`)));
      apply(decideCancellation(cluster, `r${count}`));
    }
    expect(next()).toBe(OPENS + 4 * WEEK_MS);
    nowMs = OPENS + 9 * WEEK_MS + DAY_MS;
    expect(next()).toBe(OPENS + 10 * WEEK_MS);
  });

  it('take the next window after a cancellation, and end with the setting or the window', () => {
    apply(decideWindow(cluster, MONTHLY));
    nowMs = OPENS;
    schedule('first');
    apply(decideCancellation(cluster, 'first'));
    expect(next()).toBe(OPENS + WEEK_MS);
    schedule('second');
    apply(decideWindow(cluster, WINDOW));
    apply(decideWindow(cluster, MONTHLY));
    schedule('third');
    apply(decideNoWindow(cluster));
    expect([states(), next()]).toEqual([['cancelled', 'cancelled', 'cancelled'], Infinity]);
  });

  it('wait for every node and the endpoint to be healthy', () => {
    const why = (nodeId: string, condition: 'healthy' | 'lagging'): unknown => whyNotRebooted(cluster, [{ nodeId, condition, since: '', evidence: '' }]);
    expect([why(node(2).nodeId, 'healthy'), why(node(2).nodeId, 'lagging'), why('endpoint', 'lagging')]).toEqual([
      undefined,
      expect.stringContaining(node(2).name),
      expect.stringContaining('endpoint'),
    ]);
  });

  it('wait for a backup, as automatic updates do, but not for its verification', () => {
    const origins = ['auto-reboot', 'auto-update', 'request'] as const;
    const waiting = (kind: string): string[] => origins.filter((one) => whyBackupComesFirst({ ...cluster, backupWork: { operationId: 'op', kind } }, one));
    expect([waiting('back-up-cluster'), waiting('verify-backup')]).toEqual([['auto-reboot', 'auto-update'], []]);
  });
});

describe('recurring drills', () => {
  const DRILLING: MaintenanceWindow = { ...WINDOW, drills: ['restore', 'switchover', 'restore'] };
  const next = (of = cluster): number[] => (['switchover', 'failover', 'restore'] as const).map((drill) => nextDrillMs(of, drill, new Date(nowMs)));
  const schedule = (kind: string): unknown => apply(decideScheduling(cluster, { id: kind, kind, origin: 'auto-drill' }));

  it('are off unless the window names them, in any order, and a standby has none', () => {
    expect([next(), apply(decideWindow(cluster, { ...WINDOW, drills: [], drillWeeks: 4 }))]).toEqual([[Infinity, Infinity, Infinity], 0]);
    expect([apply(decideWindow(cluster, DRILLING)), apply(decideWindow(cluster, { ...WINDOW, drills: ['switchover', 'restore'] }))]).toEqual([1, 0]);
    expect([next(), next({ ...cluster, standby: STANDBY })]).toEqual([
      [OPENS, Infinity, OPENS],
      [Infinity, Infinity, Infinity],
    ]);
    const words = [WINDOW, DRILLING, { ...DRILLING, drillWeeks: 1 }].map(drillsInWords);
    expect(words).toEqual(['off', 'switchover, restore, every 4 weeks', 'switchover, restore, every week']);
    expect(apply(decideWindow({ ...cluster, engine: 'mariadb', mode: 'multi-primary' }, DRILLING))).toBe('no-drill-here');
  });

  it.each([
    ['drill-switchover', 'scheduled'],
    ['drill-restore', 'scheduled'],
    ['drill-failover', 'by hand'],
    ['drill-restore', 'by hand'],
  ])('wait for %s, %s', (kind, how) => {
    if (how === 'scheduled') schedule(kind);
    record(acceptedOperation(kind, kind));
    expect(whyHeld(cluster, new Date(nowMs), 'auto-drill')).toContain(`busy with ${kind}`);
  });

  it('do not wait for a verification, and nothing else waits for a restore drill that was started by hand', () => {
    const why = (kind: string, origin: ScheduleOrder['origin']): unknown =>
      whyHeld({ ...cluster, backupWork: { operationId: 'op', kind } }, new Date(nowMs), origin);
    expect([why('verify-backup', 'auto-drill'), why('drill-restore', 'request')]).toEqual([undefined, undefined]);
  });

  it('are counted for each kind, however many operations follow, and only the one that is switched off is cancelled', () => {
    apply(decideWindow(cluster, DRILLING));
    nowMs = OPENS;
    ['drill-switchover', 'drill-restore'].forEach(schedule);
    apply(decideWindow(cluster, { ...WINDOW, drills: ['switchover'] }));
    expect(states()).toEqual(['waiting', 'cancelled']);
    record(acceptedOperation('drill-switchover', 'drill-switchover'));
    apply(decideWindow(cluster, DRILLING));
    for (let count = 0; count < 30; count += 1) {
      apply(decideScheduling(cluster, request(`r${count}`)));
      apply(decideCancellation(cluster, `r${count}`));
    }
    expect(next()).toEqual([OPENS + 4 * WEEK_MS, Infinity, OPENS + WEEK_MS]);
  });
});
