import {
  EMPTY_JOURNAL, healthStream, type ClusterEvent, type ClusterNode, type EventStore, type ExistingCluster, type HealthEvent, type NodeCondition,
  type NodeReading, type OperationJournal, type OperationPlan, type OperatorVerb, certificateNames,
} from '@holdfast/domain';
import { CLUSTER_ID, existing, node, servingCluster } from '../../../../../domain/src/cluster/cluster.test-support.js';
import { answerThatMakesWay } from './making-way.js';
import { Remedies } from './remedies.js';

const MINUTE_MS = 60_000;
const START = Date.parse('2027-01-01T00:00:00.000Z');
const idle = existing(...servingCluster());
const busyWith = (kind: string): ExistingCluster => ({ ...idle, busyWith: { operationId: kind, kind } });

/** Who accepted an operation, and at which minute. */
const BY_WATCHER = { actor: 'system:watcher', minute: 0 };
const health = (type: HealthEvent['type'], minute: number, nodeId = node(1).nodeId) => ({ type, data: { nodeId, since: new Date(START + minute * MINUTE_MS).toISOString() } });

/** Looks at a cluster whose primary is so, at some minutes after the start; answers what was recorded by then. */
const watch = (cluster = idle, { actor, minute: acceptedAt } = BY_WATCHER, healthFacts = [health('NodeUnhealthy', -1)], clockAheadMs = 0) => {
  let now = START;
  const begun: string[] = [];
  const store = {
    now: async () => new Date(now - clockAheadMs),
    readState: async () => ({ state: cluster, last: { version: 7 } }),
    append: async (_: string, __: number, facts: ClusterEvent[]) => facts.forEach(({ type, data }) => begun.push('kind' in data ? String(data.kind) : `${type} ${JSON.stringify(data)}`)),
    readOperationBounds: async () => [{ data: { plan: { steps: [] } }, meta: { actor }, at: new Date(START + acceptedAt * MINUTE_MS).toISOString() }],
    readStream: async (stream: string) => (stream === healthStream(CLUSTER_ID) ? healthFacts : []),
  } as unknown as EventStore;
  const away = (): Promise<never> => Promise.reject(new Error('Temporal is away.'));
  const operations = { answer: away, once: away };
  const remedies = new Remedies({ store, operations, direct: { isTemporalAway: false, consider: () => undefined, stop: async () => undefined }, clock: { now: () => new Date(now) }, logger: { info: () => undefined, warn: () => undefined } });
  return async (minute: number, condition: NodeCondition, seen = cluster, more: readonly NodeReading[] = []): Promise<string[]> => {
    now = START + minute * MINUTE_MS;
    const since = new Date(START - MINUTE_MS).toISOString();
    const reading = (ordinal: number, of: NodeCondition): NodeReading => ({ nodeId: node(ordinal).nodeId, condition: of, evidence: '', since });
    await remedies.beginIfNeeded(CLUSTER_ID, seen, [reading(1, condition), reading(2, condition === 'unreachable' ? 'replication-broken' : 'healthy'), ...more]);
    return begun;
  };
};

describe('a repair that nobody asked for', () => {
  it('begins at once for a new fault, however short ago the last one was mended', async () => {
    const look = watch();
    expect(await look(0, 'closed')).toEqual(['repair-cluster']);
    expect(await look(1, 'closed', busyWith('repair-cluster'))).toHaveLength(1);
    expect(await look(1.1, 'healthy')).toHaveLength(1);
    expect(await look(2, 'closed')).toHaveLength(2);
  });
  it('leaves room for a person after one that was cancelled or did not help, counted from its end', async () => {
    const look = watch();
    await look(0, 'closed');
    expect(await look(20, 'closed', busyWith('repair-cluster'))).toHaveLength(1);
    expect(await look(21, 'closed')).toHaveLength(1);
    expect(await look(31, 'closed')).toHaveLength(2);
  });
});

describe('a cluster in maintenance', () => {
  const until = new Date(START + 10 * MINUTE_MS).toISOString();
  it.each<NodeCondition>(['closed', 'unreachable'])('is left alone when its primary is %s, until that is over', async (condition) => {
    const look = watch({ ...idle, maintenance: { [idle.id]: { until, by: 'token:ana', at: '' } } });
    expect(await look(9.9, condition)).toEqual([]);
    expect(await look(10, condition)).toHaveLength(1);
  });
  it('is repaired without the node that somebody works on', async () => {
    const [, replica] = idle.nodes;
    const look = watch({ ...idle, maintenance: { [replica?.id ?? '']: { until, by: 'token:ana', at: '' } } });
    expect(await look(0, 'closed')).toEqual(['repair-cluster']);
  });
});

describe('a failover that nobody asked for', () => {
  it('begins for a primary that does not answer, and again soon when it has failed', async () => {
    const look = watch();
    expect(await look(0, 'unreachable')).toEqual(['fail-over-cluster']);
    expect(await look(0.1, 'unreachable')).toHaveLength(1);
    expect(await look(0.3, 'unreachable')).toHaveLength(2);
  });
  it('cancels another operation that runs, and waits for its end', async () => {
    const begun = await watch(busyWith('add-node'))(0, 'unreachable');
    await new Promise(setImmediate);
    expect(begun).toEqual([expect.stringMatching(/^OperatorAnswered .*"operationId":"add-node",.*"verb":"cancel","actor":"system:watcher"/)]);
  });
  it('leaves alone what a person began after the loss, also when another worker watches since, and begins when that has ended', async () => {
    const person = { actor: 'user:ann', minute: 1 };
    const again = [health('NodeUnhealthy', -9), health('NodeHealthy', -8), health('NodeUnhealthy', -1), health('NodeUnhealthy', 2), health('NodeHealthy', 3, node(2).nodeId)];
    const look = watch(busyWith('repair-cluster'), person, again);
    await look(60, 'unreachable');
    await new Promise(setImmediate);
    expect(await look(60.1, 'unreachable')).toEqual([]);
    for (const [by, facts] of [[{ ...person, minute: -2 }, again], [BY_WATCHER, again], [person, [health('NodeUnhealthy', 2)]]] as const) {
      const begun = await watch(busyWith('add-node'), by, [...facts])(60, 'unreachable');
      await new Promise(setImmediate);
      expect(begun).toEqual([expect.stringContaining('"verb":"cancel"')]);
    }
  });
  it('does not keep a cluster from being deleted', async () => {
    const begun = await watch(busyWith('delete-cluster'), { actor: 'user:ann', minute: -5 })(0, 'unreachable');
    await new Promise(setImmediate);
    expect(begun).toEqual([]);
  });
  it('does not begin again where it was done, although the watcher has not heard of it', async () => {
    const [lost, successor, ...others] = idle.nodes as [ClusterNode, ClusterNode];
    const done: ExistingCluster = { ...idle, nodes: [{ ...lost, role: 'replica', status: 'fenced' }, { ...successor, role: 'primary' }, ...others] };
    expect(await watch(done)(0, 'unreachable', idle)).toEqual([]);
  });
  it('ends after three within an hour: it is switched off, and a person looks for the cause', async () => {
    const failovers = Object.fromEntries(['a', 'b', 'c'].map((id) => [id, { id, kind: 'fail-over-cluster', requestHash: '', planHash: '', outcome: 'succeeded' as const }]));
    const often = { ...idle, operations: failovers };
    expect(await watch(often)(59, 'unreachable')).toEqual([`SettingsChanged {"clusterId":"${CLUSTER_ID}","autoFailover":false}`]);
    expect(await watch(often)(61, 'unreachable')).toEqual(['fail-over-cluster']);
    expect(await watch(often, BY_WATCHER, [], 60 * MINUTE_MS)(61, 'unreachable')).toEqual([expect.stringContaining('"autoFailover":false')]);
    expect(await watch({ ...often, autoFailoverSince: 'a' })(59, 'unreachable')).toEqual(['fail-over-cluster']);
    expect(await watch({ ...often, failoversPerHour: 4 })(59, 'unreachable')).toEqual(['fail-over-cluster']);
  });
});

describe('a replacement that nobody asked for', () => {
  const group = existing(...servingCluster({ mode: 'multi-primary', nodes: 3 }));
  const lost: NodeReading[] = [{ nodeId: node(3).nodeId, condition: 'unreachable', evidence: '', since: new Date(START).toISOString() }];
  it('pauses after one that has failed', async () => {
    const look = watch(group);
    for (const [minute, count] of [[29, 0], [30, 1], [34, 1], [35, 2]] as const) expect(await look(minute, 'healthy', group, lost)).toEqual(Array(count).fill('add-node'));
  });
  it.each([['system:watcher', 1], ['user:ann', 0]])('that %s began gets %i cancels when the group is down', async (actor, count) => {
    const begun = await watch({ ...group, busyWith: { operationId: 'op', kind: 'add-node' } }, { actor, minute: 0 })(1, 'unreachable', undefined, lost);
    await new Promise(setImmediate);
    expect(begun).toEqual(Array(count).fill(expect.stringContaining('"verb":"cancel"')));
  });
  it('waits for the end of maintenance', async () => {
    const look = watch({ ...group, maintenance: { [group.id]: { until: new Date(START + 60 * MINUTE_MS).toISOString(), by: 'token:ana', at: '' } } });
    expect(await look(59, 'healthy', undefined, lost)).toEqual([]);
    expect(await look(60, 'healthy', undefined, lost)).toEqual(['add-node']);
  });
  it('is switched off after three within a day, until a person switches it on', async () => {
    const often = { ...group, operations: Object.fromEntries(['a', 'b', 'c'].map((id) => [id, { id, kind: 'add-node', requestHash: '', planHash: '', outcome: 'failed' as const }])) };
    expect(await watch(often)(60, 'healthy', often, lost)).toEqual([expect.stringContaining('"replaceAfterMs":0')]);
    expect(await watch(often)(25 * 60, 'healthy', often, lost)).toEqual(['add-node']);
    expect(await watch({ ...often, settingsChanged: { replaceAfterMs: { by: 'token:ana', at: new Date(START + MINUTE_MS).toISOString() } } })(60, 'healthy', often, lost)).toEqual(['add-node']);
  });
});

describe('another machine for the endpoint that nobody asked for', () => {
  const machineId = `${CLUSTER_ID}-endpoint`;
  const withEndpoint = (kind: string): ExistingCluster => ({ ...busyWith(kind), endpoint: { machineId, address: '10.0.0.9', readWritePort: 1, readOnlyPort: 2, readOnlyNodeIds: [] } });
  const lost: NodeReading = { nodeId: machineId, condition: 'unreachable', evidence: '', since: new Date(START).toISOString() };
  const lookAt = async (minute: number, kind: string, by = BY_WATCHER): Promise<string[]> => {
    const begun = await watch(withEndpoint(kind), by, [health('NodeUnhealthy', 0, machineId)])(minute, 'healthy', undefined, [lost]);
    await new Promise(setImmediate);
    return begun;
  };
  it('ends a copy that would keep the primary without leases for hours, unless the endpoint is soon back', async () => {
    expect(await lookAt(0.4, 'add-node')).toEqual([]);
    expect(await lookAt(0.5, 'add-node')).toEqual([expect.stringMatching(/"verb":"cancel".*"reason":"replace-endpoint must start\./)]);
    expect(await lookAt(2, 'add-node', { actor: 'user:ann', minute: 1 })).toEqual([]);
    expect(await lookAt(2, 'delete-cluster', { actor: 'user:ann', minute: -1 })).toEqual([]);
  });
  it('begins for a machine that answers again, if an operation went on without it', async () => {
    const { endpoint } = withEndpoint('add-node');
    const missed = { ...idle, ...(endpoint && { endpoint: { ...endpoint, isPending: true as const } }) };
    expect(await watch(missed)(0, 'healthy', undefined, [{ ...lost, condition: 'healthy' }])).toEqual(['replace-endpoint']);
  });
  it('is not cancelled by a failover', async () => {
    const begun = await watch(withEndpoint('replace-endpoint'))(0, 'unreachable');
    await new Promise(setImmediate);
    expect(begun).toEqual([]);
  });
});

describe('a renewal of certificates that nobody asked for', () => {
  const DAY = 24 * 60;
  const certified = (issuedAt: number): ExistingCluster => {
    const at = (days: number): string => new Date(issuedAt + days * DAY * MINUTE_MS).toISOString();
    const certificate = { issuedAt: at(0), expiresAt: at(90), names: [], onlyEncrypted: true };
    return { ...idle, nodes: idle.nodes.map((member) => ({ ...member, certificate })) };
  };
  it('begins at two thirds of their life, also when they have expired and nobody trusts the servers any more', async () => {
    const look = watch(certified(START));
    expect(await look(59 * DAY, 'healthy')).toEqual([]);
    expect(await look(60 * DAY, 'healthy')).toEqual(['renew-certificates']);
    expect(await watch(certified(START))(100 * DAY, 'unknown')).toEqual(['renew-certificates']);
  });
  it('waits for an operation that clients need more', async () => {
    expect(await watch(certified(START))(60 * DAY, 'unreachable')).toEqual(['fail-over-cluster']);
  });
});

const plan = {
  steps: [
    { name: 'start-primary', nodes: ['pg-1'] },
    { name: 'mend-replicas', nodes: ['pg-2', 'pg-3'] },
    { name: 'clean-up', nodes: ['pg-4'], dispensable: true },
  ],
} as unknown as OperationPlan;
const at = (name: string, more: Partial<OperationJournal> = {}): OperationJournal => ({ ...EMPTY_JOURNAL, steps: [{ name, status: 'running', attempt: 1 }], ...more });
const stuckWith = (...answers: OperatorVerb[]): Partial<OperationJournal> => ({ stuck: { step: 'mend-replicas', undoing: true, problem: { code: '', message: '' }, answers } });

describe('an operation that keeps a replica from taking over', () => {
  it('is cancelled, also where it has begun nothing', () => {
    expect(answerThatMakesWay(at('mend-replicas'), plan, 'pg-1')).toEqual({ verb: 'cancel', step: 'mend-replicas' });
    expect(answerThatMakesWay(EMPTY_JOURNAL, plan, 'pg-2')).toEqual({ verb: 'cancel', step: 'start-primary' });
  });
  it('is left alone while it works on the primary, until that step is late', () => {
    expect(answerThatMakesWay(at('start-primary'), plan, 'pg-1')).toBeUndefined();
    expect(answerThatMakesWay(at('start-primary', stuckWith('retry')), plan, 'pg-1')).toEqual({ verb: 'cancel', step: 'start-primary' });
  });
  it('is left alone past its point of no return', () => {
    expect(answerThatMakesWay(at('mend-replicas', { pointOfNoReturnPassed: true }), plan, 'pg-1')).toBeUndefined();
  });
  it.each([['clean-up', 'skip'], ['mend-replicas', 'retry']])('stuck in %s past its point of no return is answered with %s', (step, verb) => {
    const journal = at(step, { pointOfNoReturnPassed: true, ...stuckWith('retry', 'skip') });
    expect(answerThatMakesWay({ ...journal, ...(journal.stuck && { stuck: { ...journal.stuck, step } }) }, plan, 'pg-1')?.verb).toBe(verb);
  });
  it.each([['clean-up', 9_000, undefined], ['clean-up', 10_000, 'skip'], ['mend-replicas', 60_000, undefined]])('that has been running %s for %d ms past its point of no return is answered with %s', (step, ms, verb) => {
    expect(answerThatMakesWay(at(step, { pointOfNoReturnPassed: true }), plan, 'pg-1', ms)?.verb).toBe(verb);
  });
  it('leaves as it is what cannot be undone, where a person might say so', () => {
    expect(answerThatMakesWay(at('mend-replicas', { undoing: true }), plan, 'pg-1')).toBeUndefined();
    expect(answerThatMakesWay(at('mend-replicas', { undoing: true, ...stuckWith('retry') }), plan, 'pg-1')?.verb).toBe('retry');
    expect(answerThatMakesWay(at('mend-replicas', { undoing: true, ...stuckWith('retry', 'skip') }), plan, 'pg-1')).toEqual({ verb: 'skip', step: 'mend-replicas' });
  });
});

it.each([
  ['influxdb', []],
  ['kafka', ['renew-certificates']],
])('lets a renewal wait for the maintenance window only if it restarts the server: %s', async (engine, beforeWindow) => {
  const [first] = idle.nodes as [ClusterNode];
  const certificate = { issuedAt: '2026-10-30', expiresAt: '2027-01-28', names: certificateNames(idle, first), onlyEncrypted: true };
  const window = { day: 'friday', time: '02:00', timeZone: 'UTC', lengthMs: 60 * MINUTE_MS, autoUpdate: 'off', setAt: '' } as const;
  const look = watch({ ...idle, engine, mode: 'single', nodes: [{ ...first, role: 'member', certificate }], schedule: { operations: [], window } });
  expect(await look(119, 'healthy')).toEqual(beforeWindow);
  expect(await look(120, 'healthy')).toEqual(['renew-certificates']);
});
