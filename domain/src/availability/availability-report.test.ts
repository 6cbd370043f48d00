import { backupsStream } from '../backup/backups.state.js';
import { clusterStream, type ClusterEvent } from '../cluster/cluster.events.js';
import { clusterToPlan } from '../cluster/operation.decide.js';
import { acceptedOperation, CLUSTER_ID as clusterId, existing, failed, node, servingCluster, STANDBY, succeeded } from '../cluster/cluster.test-support.js';
import type { DeployClusterInput } from '../cluster/deployment.rules.js';
import { healthStream, type NodeCondition } from '../health/node-health.js';
import type { DomainEvent, RecordedFact } from '../kernel/fact.js';
import { operationStream, type PlannedStep } from '../operation/operation.state.js';
import type { EventStore, StateFold } from '../ports/event-store.js';
import { CONTROL_PLANE_STREAM } from '../ports/provider.js';
import { reportAvailability, type AvailabilityReport } from './availability-report.js';

/** Times are seconds after the deployment. */
const iso = (seconds: number): string => new Date(seconds * 1000).toISOString();
const about = (ordinal: number): { clusterId: string; nodeId: string } => ({ clusterId, nodeId: node(ordinal).nodeId });

let streams: Map<string, RecordedFact[]>;
const append = (stream: string, seconds: number, event: DomainEvent, correlationId = ''): void => {
  const facts = streams.get(stream) ?? [];
  const place = { id: `${stream}/${facts.length}`, stream, version: facts.length, position: '', at: iso(seconds) };
  facts.push({ ...event, ...place, schemaVersion: 1, meta: { actor: 'token:admin', correlationId } });
  streams.set(stream, facts);
};
const record = (seconds: number, event: ClusterEvent, operationId?: string): void => append(clusterStream(clusterId), seconds, event, operationId);

const deploy = (shape: Partial<DeployClusterInput> = {}): void => {
  streams = new Map();
  for (const event of servingCluster(shape)) {
    record(0, event);
    if (event.type === 'NodeReserved') record(0, { type: 'NodeProvisioned', data: { clusterId, nodeId: event.data.nodeId, address: '10.0.0.1', port: 1 } });
  }
};

/** The watcher records a condition some seconds after it began. */
const see = (seconds: number, who: number | 'endpoint', condition: NodeCondition): void => {
  const { nodeId, name } = who === 'endpoint' ? { nodeId: who, name: who } : node(who);
  const data = { clusterId, nodeId, name, condition, since: iso(seconds) };
  append(healthStream(clusterId), seconds + 10, { type: condition === 'healthy' ? 'NodeHealthy' : 'NodeUnhealthy', data });
};

/** The operation's id is its kind. */
const accept = (seconds: number, kind: string, writes: Record<string, PlannedStep['writes']> = {}, more: object = {}): void => {
  const { type, data } = acceptedOperation(kind, kind) as Extract<ClusterEvent, { type: 'OperationAccepted' }>;
  const steps = Object.entries(writes).map(([name, each]) => ({ name, writes: each }) as PlannedStep);
  record(seconds, { type, data: { ...data, plan: { ...data.plan, steps }, ...more } });
};
const journal = (kind: string, ...entries: (readonly [seconds: number, type: string, step?: string])[]): void =>
  entries.forEach(([seconds, type, step]) => append(operationStream(kind), seconds, { type, data: step === undefined ? {} : { step } }));
const end = (seconds: number, kind: string): void => record(seconds, succeeded(kind, kind));

/** The events that the report has read itself. A real store has snapshots for its states. */
let factsRead = 0;
const store: Pick<EventStore, 'readStream' | 'readState'> = {
  readStream: (stream, { fromVersion = 0, limit = Infinity } = {}) => {
    const facts = streams.get(stream)?.slice(fromVersion, fromVersion + limit) ?? [];
    factsRead += facts.length;
    return Promise.resolve(facts);
  },
  readState: <S>(stream: string, fold: StateFold<S>, { at }: { at?: Date } = {}) => {
    const facts = streams.get(stream)?.filter((fact) => Date.parse(fact.at) <= Number(at)) ?? [];
    const [state, last] = [JSON.stringify(facts.reduce((before, fact) => fold.evolve(before, fact), fold.initial)), facts.at(-1)];
    return Promise.resolve(last && { state: JSON.parse(state) as S, beganAt: '', last });
  },
};
const report = (from = 0, to = 1000): Promise<AvailabilityReport> => reportAvailability(store, clusterId, { fromMs: from * 1000, toMs: to * 1000 });
const outages = async (from?: number, to?: number): Promise<string[]> =>
  (await report(from, to)).outages.map(({ fromMs, toMs, isPlanned }) => `${fromMs / 1000}-${toMs / 1000} ${isPlanned ? 'planned' : 'unplanned'}`);

const SWITCHOVER = { check: 'possible', fence: 'paused', promote: 'paused', rejoin: 'possible' } as const;
const FAILOVER = { preflight: 'none', stop: 'none', route: 'none' } as const;
const endpointOn = (type: 'EndpointProvisioned' | 'EndpointMoved', machineId: string): ClusterEvent => ({
  type,
  data: { clusterId, machineId, address: '10.0.0.9', readWritePort: 1, readOnlyPort: 2 },
});

beforeEach(() => deploy());

describe('a fault', () => {
  it('of the primary counts once, from its first sign until the failover has ended, and names its events', async () => {
    see(100, 1, 'unreachable');
    see(100, 2, 'replication-broken');
    accept(105, 'fail-over-cluster', FAILOVER);
    journal('fail-over-cluster', [105, 'StepStarted', 'preflight'], [106, 'StepStarted', 'stop'], [109, 'StepCompleted', 'route']);
    record(108, { type: 'NodePromoted', data: { ...about(2), demotedId: node(1).nodeId } });
    end(110, 'fail-over-cluster');
    const [outage] = (await report()).outages;
    expect(await outages()).toEqual(['100-109 unplanned']);
    expect(outage).toMatchObject({ cause: `The primary ${node(1).name} was not healthy (unreachable).`, operationIds: ['fail-over-cluster'] });
    expect(outage?.events.map(({ type }) => type)).toEqual(['NodeUnhealthy', 'NodePromoted', 'StepStarted', 'StepCompleted']);
  });

  it('is cut to the period, even if it began before or has not ended', async () => {
    see(100, 1, 'unreachable');
    see(200, 1, 'healthy');
    see(900, 1, 'closed');
    expect([await outages(150), await outages(0, 195), await outages(300, 400)]).toEqual([
      ['150-200 unplanned', '900-1000 unplanned'],
      ['100-195 unplanned'],
      [],
    ]);
  });

  it.each([
    ['sync', ['120-130 unplanned']],
    ['async', []],
  ] as const)('of all replicas counts only while commits need one: %s', async (replication, expected) => {
    deploy({ replication });
    see(100, 2, 'unreachable');
    see(110, 3, 'lagging');
    see(120, 3, 'replication-broken');
    see(130, 2, 'healthy');
    expect(await outages()).toEqual(expected);
  });

  it('names the lost primary even if its replicas were found broken first', async () => {
    deploy({ replication: 'sync' });
    [2, 3].forEach((ordinal) => see(100, ordinal, 'replication-broken'));
    see(101, 1, 'unreachable');
    expect((await report()).outages).toMatchObject([{ fromMs: 100_000, cause: expect.stringContaining(node(1).name), events: { length: 3 } }]);
  });

  it('before the cluster’s first event is no outage', async () => {
    see(-5, 2, 'unreachable');
    expect(await outages(-10)).toEqual([]);
  });

  it('of a group counts when no member is left, and of shards when one has no primary', async () => {
    deploy({ engine: 'mariadb', mode: 'multi-primary' });
    [1, 2, 3].forEach((ordinal) => see(100 * ordinal, ordinal, 'not-serving'));
    expect(await outages()).toEqual(['300-1000 unplanned']);
    deploy({ engine: 'valkey', mode: 'sharded', nodes: 6 });
    see(100, 2, 'unreachable');
    see(200, 3, 'unreachable');
    expect(await outages()).toEqual(['200-1000 unplanned']);
  });

  it('of the endpoint counts for its own machine, and for a node only if the endpoint had to move', async () => {
    record(1, endpointOn('EndpointProvisioned', 'endpoint'));
    see(100, 'endpoint', 'unreachable');
    see(120, 'endpoint', 'healthy');
    record(200, endpointOn('EndpointMoved', node(2).nodeId));
    see(300, 2, 'unreachable');
    see(310, 2, 'healthy');
    see(400, 2, 'unreachable');
    record(407, endpointOn('EndpointMoved', node(3).nodeId));
    expect(await outages()).toEqual(['100-120 unplanned', '400-407 unplanned']);
  });

  it('ends with a stop, which is planned, and is forgotten afterwards', async () => {
    see(100, 1, 'unreachable');
    accept(150, 'stop-cluster', { stop: 'none' });
    journal('stop-cluster', [150, 'StepStarted', 'stop'], [200, 'StepCompleted', 'stop']);
    record(200, { type: 'ClusterStopped', data: { clusterId } });
    end(200, 'stop-cluster');
    record(300, { type: 'ClusterStarted', data: { clusterId } });
    expect(await outages()).toEqual(['100-200 unplanned', '200-300 planned']);
    expect(await outages(400)).toEqual([]);
  });

  it('is forgotten while its node is set aside, even if that was before the period', async () => {
    const swap = (seconds: number, era: number): void => record(seconds, { type: 'NodesSwapped', data: { clusterId, era, replacedIds: [] } });
    const other = { clusterId, nodeId: 'other', aside: true };
    record(50, { type: 'NodeReserved', data: { ...node(1), ...other } } as ClusterEvent);
    record(60, endpointOn('EndpointProvisioned', node(1).nodeId));
    see(100, 1, 'unreachable');
    swap(200, 1);
    record(210, endpointOn('EndpointMoved', node(3).nodeId));
    swap(300, 2);
    see(500, 1, 'closed');
    see(520, 1, 'healthy');
    expect([await outages(), await outages(400)]).toEqual([['100-200 unplanned', '500-520 unplanned'], ['500-520 unplanned']]);
  });

  it('of a holder that a live upgrade has set aside counts until the endpoint has moved', async () => {
    record(1, endpointOn('EndpointProvisioned', node(2).nodeId));
    record(50, { type: 'NodeReserved', data: { ...node(1), clusterId, nodeId: 'other', aside: true } } as ClusterEvent);
    record(60, { type: 'UpgradeStarted', data: { clusterId, id: 'upgrade', from: '17', to: '18' } });
    record(100, { type: 'NodesSwapped', data: { clusterId, era: 1, replacedIds: [] } });
    see(200, 2, 'unreachable');
    record(230, endpointOn('EndpointMoved', 'other'));
    expect(await outages()).toEqual(['200-230 unplanned']);
  });
});

describe('an operation', () => {
  it('counts from the first to the last of its steps that pause writes', async () => {
    accept(100, 'promote-node', SWITCHOVER);
    journal('promote-node', [100, 'StepStarted', 'check'], [102, 'StepStarted', 'fence'], [103, 'StepCompleted', 'fence'], [103, 'RunnerChanged']);
    journal('promote-node', [103, 'StepStarted', 'promote'], [104, 'StepSkipped', 'promote'], [150, 'StepCompleted', 'rejoin']);
    end(150, 'promote-node');
    expect([await outages(), await outages(151)]).toEqual([['102-104 planned'], []]);
  });

  it('counts until its pause is undone, and also the undo of an earlier pause', async () => {
    accept(100, 'promote-node', { move: 'paused', ...SWITCHOVER });
    journal('promote-node', [100, 'StepStarted', 'move'], [101, 'StepCompleted', 'move'], [110, 'StepStarted', 'fence'], [111, 'StepStarted', 'promote']);
    journal('promote-node', [112, 'StepUndone', 'promote'], [115, 'StepUndone', 'fence'], [120, 'StepUndone', 'check'], [122, 'StepUndone', 'move']);
    expect(await outages()).toEqual(['100-101 planned', '110-115 planned', '120-122 planned']);
  });

  it('counts until it ends if no step ends its pause, and leaves a fenced primary as a fault', async () => {
    accept(100, 'promote-node', SWITCHOVER);
    journal('promote-node', [102, 'StepStarted', 'fence']);
    record(103, { type: 'NodeFenced', data: about(1) });
    expect(await outages(0, 110)).toEqual(['102-110 planned']);
    record(120, failed('promote-node', 'promote-node'));
    record(140, { type: 'NodeUnfenced', data: about(1) });
    expect(await outages()).toEqual(['102-120 planned', '120-140 unplanned']);
  });

  it('does not count as a refused failover, as a deletion, or on a standby unless that takes over', async () => {
    accept(100, 'fail-over-cluster', FAILOVER);
    journal('fail-over-cluster', [100, 'StepStarted', 'preflight']);
    accept(200, 'delete-cluster', { close: 'none' });
    journal('delete-cluster', [200, 'StepStarted', 'close']);
    expect(await outages()).toEqual([]);
    deploy({ standby: STANDBY });
    see(50, 1, 'unreachable');
    const cluster = clusterToPlan(existing(...servingCluster({ standby: STANDBY })), { kind: 'switch-site', input: {} }, undefined as never);
    for (const [at, kind] of ['promote-node', 'switch-site'].entries()) {
      accept(100 + at * 100, kind, { fence: 'paused' }, { cluster });
      journal(kind, [100 + at * 100, 'StepStarted', 'fence'], [102 + at * 100, 'StepCompleted', 'fence']);
    }
    expect(await outages()).toEqual(['200-202 planned']);
  });
});

it('the switchover of a synchronous pair lasts until the former primary may acknowledge commits', async () => {
  deploy({ replication: 'sync', nodes: 2 });
  accept(100, 'promote-node');
  record(101, { type: 'NodeFenced', data: about(1) });
  record(102, { type: 'NodePromoted', data: { ...about(2), demotedId: node(1).nodeId } });
  record(104, { type: 'NodeReturning', data: about(1) });
  expect(await outages()).toEqual(['101-104 planned']);
});

describe('a drill', () => {
  it.each([
    ['as its probe has measured', {}, '103-105 planned'],
    ['with its steps if its probe bypassed the endpoint', { isDirect: true }, '102-106 planned'],
  ] as const)('counts %s, and hides no fault', async (_, path, planned) => {
    accept(100, 'drill-switchover', SWITCHOVER);
    journal('drill-switchover', [102, 'StepStarted', 'fence'], [106, 'StepCompleted', 'promote']);
    see(110, 1, 'unreachable');
    see(112, 1, 'healthy');
    const gaps = [{ from: iso(103), to: iso(105) }];
    record(120, { type: 'DrillCompleted', data: { clusterId, drill: 'switchover', durationMs: 2000, gaps, ...path } }, 'drill-switchover');
    end(121, 'drill-switchover');
    expect(await outages()).toEqual([planned, '110-112 unplanned']);
    expect((await report()).drills).toMatchObject([
      { drill: 'switchover', outcome: 'succeeded', durationMs: 2000, ...path, events: [{ type: 'DrillCompleted' }, { type: 'OperationSucceeded' }] },
    ]);
  });

  it('is listed with its cause if it has failed or measured nothing', async () => {
    accept(100, 'drill-failover', SWITCHOVER);
    journal('drill-failover', [102, 'StepStarted', 'fence'], [106, 'StepCompleted', 'promote']);
    record(120, { type: 'DrillCompleted', data: { clusterId, drill: 'failover', whyUnmeasured: 'it was skipped' } }, 'drill-failover');
    end(121, 'drill-failover');
    record(200, failed('drill-restore', 'drill-restore'));
    expect(await outages()).toEqual(['102-106 planned']);
    expect((await report()).drills.map(({ outcome, problem }) => `${outcome}: ${problem}`)).toEqual([
      'succeeded: It was not measured: it was skipped.',
      'failed: It failed.',
    ]);
  });
});

it('lists the restores of the period, from a stream of many pages', async () => {
  for (let seconds = 0; seconds < 1200; seconds += 1) {
    const proof = { outcome: seconds === 1100 ? 'damaged' : 'proven', at: iso(seconds), durationMs: seconds };
    const type = seconds % 2 === 1 ? 'BackupProblemSolved' : seconds === 1100 ? 'BackupCopyVerified' : 'BackupVerified';
    append(backupsStream(clusterId), seconds, { type, data: { backupId: `b-${seconds}`, proof } }, 'verify');
  }
  expect((await report(0, 2000)).restores).toHaveLength(600);
  expect((await report(1098, 1102)).restores).toMatchObject([
    { backupId: 'b-1098', outcome: 'proven', durationMs: 1098, fromSecond: false, operationId: 'verify', events: [{ version: 1098 }] },
    { backupId: 'b-1100', outcome: 'damaged', fromSecond: true },
  ]);
});

describe('a period', () => {
  it('is reported without reading the years before and after it', async () => {
    const DAY = 86_400;
    for (let day = 1; day < 2000; day += 1) {
      see(day * DAY, 1, 'unreachable');
      see(day * DAY + 20, 1, 'healthy');
      record(day * DAY, failed(`backup-${day}`, 'back-up-cluster'));
      append(backupsStream(clusterId), day * DAY, { type: 'BackupProblemSolved', data: {} });
    }
    factsRead = 0;
    expect(await outages(1000 * DAY, 1001 * DAY)).toEqual([`${1000 * DAY}-${1000 * DAY + 20} unplanned`]);
    expect(factsRead).toBeLessThanOrEqual(3 * 500);
  });

  it('names the earlier events of an outage that it begins in', async () => {
    const typesFrom = async (from: number): Promise<unknown> => (await report(from)).outages[0]?.events.map(({ type }) => type);
    see(100, 1, 'unreachable');
    see(150, 1, 'healthy');
    record(190, { type: 'NodeFenced', data: about(1) });
    record(200, { type: 'ClusterStopped', data: { clusterId } });
    record(210, failed('backup', 'back-up-cluster'));
    expect([await typesFrom(120), await typesFrom(250)]).toEqual([['NodeUnhealthy', 'NodeHealthy'], ['ClusterStopped']]);
  });

  it('has the steps and the measurement of a drill that it begins in', async () => {
    accept(100, 'drill-switchover', SWITCHOVER);
    journal('drill-switchover', [102, 'StepStarted', 'fence'], [106, 'StepCompleted', 'promote']);
    expect(await outages(104)).toEqual(['104-106 planned']);
    const gaps = [{ from: iso(103), to: iso(105) }];
    record(120, { type: 'DrillCompleted', data: { clusterId, drill: 'switchover', durationMs: 2000, gaps } }, 'drill-switchover');
    end(122, 'drill-switchover');
    expect([await outages(104), await outages(104, 121), (await report(121)).drills]).toMatchObject([
      ['104-105 planned'],
      ['104-105 planned'],
      [{ durationMs: 2000 }],
    ]);
  });

  it('lists the time that a recovery of Holdfast has lost, once, and counts no outage in it', async () => {
    const recover = (seconds: number): void => append(CONTROL_PLANE_STREAM, seconds, { type: 'ControlPlaneRecovered', data: { backupAt: iso(103) } });
    accept(100, 'promote-node', SWITCHOVER);
    journal('promote-node', [102, 'StepStarted', 'fence']);
    record(500, failed('promote-node', 'promote-node'));
    [500, 510].forEach(recover);
    expect(await outages()).toEqual(['102-103 planned']);
    expect((await report()).unknown).toMatchObject([
      { fromMs: 103_000, toMs: 500_000, events: [{ type: 'ControlPlaneRecovered' }] },
      { fromMs: 500_000, toMs: 510_000 },
    ]);
    expect([(await report(200, 300)).unknown, (await report(600)).unknown]).toMatchObject([[{ fromMs: 200_000, toMs: 300_000 }], []]);
  });
});

it('covers only the time from the deployment to the deletion', async () => {
  record(500, { type: 'ClusterDeleted', data: { clusterId } });
  const periods = await Promise.all([report(-100, 1000), report(-100, -50), report(600, 700)]);
  expect(periods.map(({ period }) => [period.fromMs / 1000, period.toMs / 1000])).toEqual([
    [0, 500],
    [-50, -50],
    [600, 600],
  ]);
});
