import type { ClusterEvent } from '../cluster/cluster.events.js';
import type { ClusterNode } from '../cluster/cluster.shape.js';
import type { ExistingCluster } from '../cluster/cluster.state.js';
import { acceptedOperation, CLUSTER_ID, existing, failed, node, servingCluster, succeeded } from '../cluster/cluster.test-support.js';
import type { OwnHealth } from '../ports/engine.js';
import type { MemberHealth, ShardNodeHealth } from '../ports/group-engines.js';
import { healthOfCluster, needsRepair } from '../rules-with-specs.test-support.js';
import { healthWithoutAdvice } from './cluster-health.js';
import {
  AWAY_MS_MAX,
  EXPECTED_MS_MAX,
  HEALTHY,
  healthOfNode,
  healthStream,
  isExpected,
  judgeDisk,
  judgeMember,
  judgeReplicated,
  judgeShardNode,
  mayBeSuccessor,
  NODE_CONDITIONS,
  watchedNodes,
  type NodeCondition,
  type NodeReading,
  type RunningOperation,
} from './node-health.js';

const provisioned = (ordinal: number): ClusterEvent => ({ type: 'NodeProvisioned', data: { clusterId: CLUSTER_ID, nodeId: node(ordinal).nodeId, address: `127.0.0.${ordinal}`, port: 5432 } });
const joined = (ordinal: number): ClusterEvent => ({ type: 'ReplicaJoined', data: { clusterId: CLUSTER_ID, nodeId: node(ordinal).nodeId, upstreamId: '' } });
const cluster: ExistingCluster = existing(...servingCluster(), ...[1, 2, 3].flatMap((ordinal) => [provisioned(ordinal), joined(ordinal)]));
const [primary, replica, other] = cluster.nodes as readonly [ClusterNode, ClusterNode, ClusterNode];

const AWAY = { reachable: false, problem: 'pg-1: it does not answer.' } as const;
const own = (role: 'primary' | 'replica', streaming = false): OwnHealth => ({ reachable: true, role, streaming, position: '0/1', replayLagBytes: 0, serverVersion: '18' });

describe('a node of a cluster with one primary', () => {
  it.each<[NodeCondition, ClusterNode, OwnHealth]>([
    ['healthy', primary, own('primary')],
    ['healthy', replica, own('replica', true)],
    ['unreachable', primary, AWAY],
    ['not-serving', primary, { ...AWAY, because: 'starting' }],
    ['not-serving', primary, { ...AWAY, because: 'full' }],
    ['unreachable', primary, { ...AWAY, because: 'down' }],
    ['closed', primary, { ...own('primary'), isClosed: true } as OwnHealth],
    ['wrong-role', primary, own('replica')],
    ['wrong-role', replica, own('primary')],
    ['replication-broken', replica, own('replica')],
    ['healthy', replica, { ...own('replica', true), replayLagBytes: 128 * 1024 ** 2 } as OwnHealth],
  ])('is %s', (condition, which, seen) => {
    const finding = judgeReplicated(which, seen);
    expect(finding.condition).toBe(condition);
    if (condition === 'healthy') expect(finding).toBe(HEALTHY);
    else expect(finding.evidence).toMatch(/^pg-\w+: its? .*\.$/);
  });
});

describe('a replica that has much to apply', () => {
  it('serves, and its finding says how much', () => {
    expect(judgeReplicated(replica, { ...own('replica', true), replayLagBytes: 1024 ** 3 } as OwnHealth)).toEqual({ condition: 'healthy', evidence: expect.stringContaining('more than 128 MiB') });
  });
});

describe('a disk', () => {
  const GIB = 1024 ** 3;
  it.each([[5, 100, false], [4.9, 100, true], [1, 10, false], [0.9, 10, true]])('with %s of %s GiB free is short: %s', (free, total, isShort) => {
    const finding = judgeDisk(primary, { diskFreeBytes: free * GIB, diskTotalBytes: total * GIB });
    expect(finding).toEqual(isShort ? { condition: 'healthy', evidence: expect.stringMatching(/^pg-\w+: its disk is nearly full/), isDiskShort: true } : undefined);
  });
});

describe('a member of a group', () => {
  const member = (state: Extract<MemberHealth, { reachable: true }>['state'], writable = false): MemberHealth => ({
    ...{ reachable: true, writable, state, detail: 'Joined', groupSize: 3, hasQuorum: true, members: [], position: '', serverVersion: '10' },
  });
  it.each<[NodeCondition, MemberHealth]>([
    ['healthy', member('synced', true)],
    ['healthy', member('donor', true)],
    ['unreachable', AWAY],
    ['replication-broken', member('outside')],
    ['replication-broken', member('joining')],
    ['replication-broken', member('error')],
    ['not-serving', member('no-quorum')],
  ])('is %s', (condition, seen) => {
    expect(judgeMember(primary, seen).condition).toBe(condition);
  });
});

describe('a node of a sharded cluster', () => {
  const shardNode = (changes: Partial<Extract<ShardNodeHealth, { reachable: true }>>): ShardNodeHealth => ({
    ...{ reachable: true, role: 'primary', clusterOk: true, slotCount: 5, slotsInMotion: 0, streaming: false, replayLagBytes: 0, position: '', knownAddresses: [], serverVersion: '9' },
    ...changes,
  });
  it.each<[NodeCondition, ShardNodeHealth]>([
    ['healthy', shardNode({})],
    ['healthy', shardNode({ role: 'replica', streaming: true })],
    ['unreachable', AWAY],
    ['replication-broken', shardNode({ role: 'replica' })],
    ['not-serving', shardNode({ clusterOk: false })],
    ['not-serving', shardNode({ role: 'empty' })],
  ])('is %s', (condition, seen) => {
    expect(judgeShardNode(primary, seen).condition).toBe(condition);
  });
  it('is marked when the servers have made it a replica', () => {
    const seen = shardNode({ role: 'replica', streaming: true });
    expect((['shard-primary', 'shard-replica'] as const).map((role) => judgeShardNode({ ...primary, role }, seen).isDemoted)).toEqual([true, undefined]);
  });
});

describe('what an operation explains', () => {
  const running = (expectedWritePauseMs = 0, input: object = {}): RunningOperation => ({
    input,
    plan: { nodesTouched: [primary.name, replica.name], expectedWritePauseMs } as unknown as RunningOperation['plan'],
  });
  const removal = running(0, { nodeId: replica.id });
  it.each<[boolean, string, ClusterNode, RunningOperation, number]>([
    [true, 'a fenced primary is stopped until it rejoins', { ...primary, status: 'fenced' }, running(), 1e9],
    [true, 'the node that is removed', replica, removal, AWAY_MS_MAX],
    [false, 'the node that is restarted and stays away', replica, removal, AWAY_MS_MAX + 1],
    [false, 'another node than the one that is removed', other, removal, 0],
    [true, 'a replica that is led elsewhere', replica, running(), EXPECTED_MS_MAX],
    [false, 'a replica that stays away', replica, running(), EXPECTED_MS_MAX + 1],
    [false, 'a node that the operation does not touch', other, running(), 0],
    [false, 'a primary, when writes go on', primary, running(), 0],
    [true, 'a primary, when writes pause', primary, running(100), 0],
    [true, 'the replica of a shard', { ...replica, role: 'shard-replica' }, running(), 0],
  ])('%s: %s', (expected, _, which, operation, lastedMs) => {
    expect(isExpected(cluster, which, operation, lastedMs)).toBe(expected);
  });
  const failing = (code: string): object => ({ problem: { code, node: primary.name } });
  it.each<[boolean, string, object, object]>([
    [true, 'stop', {}, {}],
    [false, 'check', {}, {}],
    [false, 'stop', failing('machine-unreachable'), {}],
    [false, 'stop', failing('server-did-not-start'), {}],
    [false, 'stop', {}, { stuck: {} }],
    [true, 'stop', {}, { undoing: true }],
    [false, 'stop', { status: 'undone' }, { undoing: true }],
  ])('%s: a primary during %s with %j and %j', (expected, name, step, rest) => {
    const plan = { ...running(100).plan, steps: [{ name: 'check', writes: 'possible' }, { name: 'stop', writes: 'paused' }] };
    const operation = { input: {}, plan, journal: { steps: [{ name, ...step }], ...rest } } as unknown as RunningOperation;
    expect(isExpected(cluster, primary, operation, 5_000)).toBe(expected);
  });
  it.each([
    [true, 'fail-over-cluster', 5_000],
    [false, 'fail-over-cluster', 60_000],
    [false, 'repair-cluster', 5_000],
  ])('%s: a replica that takes writes during %s, for %d ms', (expected, kind, lastedMs) => {
    const busy = { ...cluster, busyWith: { operationId: 'op', kind } };
    expect(mayBeSuccessor(busy, replica, judgeReplicated(replica, own('primary')), lastedMs)).toBe(expected);
  });
  it('is everything while the cluster is deleted, and while it is stopped, unless that hangs', () => {
    const during = (kind: string, lastedMs: number): boolean => isExpected({ ...cluster, busyWith: { operationId: 'op', kind } }, other, running(), lastedMs);
    expect([during('delete-cluster', 1e9), during('stop-cluster', AWAY_MS_MAX), during('stop-cluster', AWAY_MS_MAX + 1)]).toEqual([true, true, false]);
  });
});

describe('the health of a cluster', () => {
  const reading = ({ id, name }: ClusterNode, condition: NodeCondition, since = '2027-01-01T00:00:05.000Z'): NodeReading => ({ nodeId: id, condition, since, evidence: condition === 'healthy' ? '' : `${name}: it is ${condition}.` });
  const of = (...conditions: NodeCondition[]) => healthOfCluster(cluster, { nodes: conditions.map((condition, at) => reading(cluster.nodes[at] as ClusterNode, condition)) });

  it('is degraded while every node serves and one will soon keep clients out', () => {
    const [first, ...others] = cluster.nodes.map((which) => reading(which, 'healthy')) as [NodeReading, ...NodeReading[]];
    const nodes = [{ ...first, evidence: 'Its certificate expires.' }, ...others.map((other) => ({ ...other, evidence: '' }))];
    expect(healthOfCluster(cluster, { nodes })).toEqual({ state: 'degraded', evidence: 'Its certificate expires.' });
  });
  it('is the same without advice', () => {
    const nodes = [reading(cluster.nodes[0] as ClusterNode, 'unreachable')];
    expect(healthWithoutAdvice(cluster, { nodes })).toEqual({ ...healthOfCluster(cluster, { nodes }), advice: '' });
  });
  it('is healthy when every node is', () => {
    expect(of('healthy', 'healthy', 'healthy')).toEqual({ state: 'healthy' });
  });
  it('is degraded by one node, and says by which, and since when', () => {
    expect(of('healthy', 'replication-broken', 'unknown')).toMatchObject({ state: 'degraded', evidence: `${replica.name}: it is replication-broken.`, since: '2027-01-01T00:00:05.000Z' });
  });
  it.each<NodeCondition>(['unreachable', 'wrong-role', 'closed', 'not-serving'])('says first that clients cannot write when the primary is %s, and not that replicas get nothing from it', (condition) => {
    expect(of(condition, 'replication-broken', 'unreachable')?.evidence).toBe(`Clients cannot write. ${primary.name}: it is ${condition}. ${other.name}: it is unreachable.`);
  });
  it('names a replica that had stopped to follow before its primary was lost', () => {
    const nodes = [reading(primary, 'unreachable'), reading(replica, 'replication-broken', '2027-01-01T00:00:01.000Z')];
    expect(healthOfCluster(cluster, { nodes })?.evidence).toContain(`${replica.name}: it is replication-broken.`);
  });
  it('names one shard that is lost, and not all the others that do not serve without it', () => {
    const shards = existing(...servingCluster({ mode: 'sharded', nodes: 6 }), ...[1, 2, 3, 4, 5, 6].map(provisioned), ...[1, 2, 3, 4, 5, 6].map(joined));
    const conditions: NodeCondition[] = ['not-serving', 'not-serving', 'unreachable', 'replication-broken', 'not-serving', 'not-serving'];
    const seen = healthOfCluster(shards, { nodes: shards.nodes.map((which, at) => reading(which, conditions[at] as NodeCondition)) });
    expect(seen).toMatchObject({ evidence: `Clients cannot write to every shard. ${shards.nodes[2]?.name}: it is unreachable.`, advice: expect.stringMatching(/within seconds\. If none takes over: .* orders --shard 2$/) });
    const [first] = shards.nodes as [ClusterNode];
    expect(healthOfCluster(shards, { nodes: [reading(shards.nodes[1] as ClusterNode, 'unreachable')] })?.advice).toMatch(/ nodes add orders --replace \S+$/);
    expect(healthOfCluster(shards, { nodes: [reading(first, 'not-serving')] })).toMatchObject({ evidence: expect.stringContaining(first.name), advice: expect.stringMatching(/^It may be starting.* repair orders$/) });
  });
  it('names the primary first, wherever it stands', () => {
    const promoted: ExistingCluster = { ...cluster, nodes: [{ ...primary, role: 'replica' }, { ...replica, role: 'primary' }, other] };
    const nodes = [reading(primary, 'replication-broken', '2027-01-01T00:00:01.000Z'), reading(replica, 'unreachable'), reading(other, 'healthy')];
    expect(healthOfCluster(promoted, { nodes })).toMatchObject({ evidence: expect.stringMatching(new RegExp(`^Clients cannot write\\. ${replica.name}`)), since: '2027-01-01T00:00:01.000Z' });
  });
  it('is unknown where a node was not looked at, or cannot be judged', () => {
    expect(of('healthy', 'healthy')).toEqual({
      state: 'unknown',
      evidence: expect.stringMatching(`^${other.name}: .*not been checked`),
      advice: expect.stringContaining('./holdfast logs worker'),
    });
    expect(of('healthy', 'healthy', 'unknown')?.state).toBe('unknown');
    expect(healthOfCluster(cluster, { nodes: cluster.nodes.map((which) => ({ ...reading(which, 'unknown'), evidence: '' })) })?.evidence).toBe('');
  });
  it('is unknown where nobody watches any more, whatever was seen last', () => {
    const lostAt = '2027-01-01T00:00:09.000Z';
    expect(healthOfCluster(cluster, { nodes: cluster.nodes.map((which) => reading(which, 'healthy')), lostAt })).toMatchObject({ state: 'unknown', since: lostAt, advice: 'Start the worker: ./holdfast up' });
  });
  it('is not told of a cluster that is still made', () => {
    expect(healthOfCluster(existing(...servingCluster()), { nodes: [] })).toBeUndefined();
    expect(healthOfNode({ ...primary, status: 'configured' }, { nodes: [] })).toBeUndefined();
    expect(watchedNodes(cluster)).toHaveLength(3);
  });
  it('is not told of a cluster that is stopped', () => {
    const stopped: ExistingCluster = { ...cluster, status: 'stopped' };
    expect(watchedNodes(stopped)).toEqual([]);
    expect(healthOfCluster(stopped, { nodes: cluster.nodes.map((which) => reading(which, 'unreachable')) })).toBeUndefined();
  });
  it('is told of one node without empty words', () => {
    expect(healthOfNode(primary, { nodes: [reading(primary, 'healthy')] })).toEqual({ condition: 'healthy', since: '2027-01-01T00:00:05.000Z' });
    expect(NODE_CONDITIONS).toContain('unknown');
    expect(healthStream(CLUSTER_ID)).toBe(`health-${CLUSTER_ID}`);
  });
});

describe('the advice for a degraded cluster', () => {
  const advice = (which: ExistingCluster, ...conditions: NodeCondition[]): string | undefined =>
    healthOfCluster(which, { nodes: conditions.map((condition, at) => ({ nodeId: cluster.nodes[at]?.id ?? '', condition, evidence: 'It.', since: '2027-01-01T00:00:00.000Z' })) })?.advice;
  const after = (...events: ClusterEvent[]): ExistingCluster => existing(...servingCluster(), ...[1, 2, 3].flatMap((ordinal) => [provisioned(ordinal), joined(ordinal)]), ...events);
  const failedOver: ExistingCluster = { ...cluster, nodes: [{ ...primary, role: 'replica', status: 'fenced' }, { ...replica, role: 'primary' }, other] };
  const gone = (name: string): string => `.*lost.*nodes remove ${name} --lost.*nodes add orders`;

  it.each<[string, ExistingCluster, NodeCondition[], string]>([
    ['a lost primary', cluster, ['unreachable', 'replication-broken', 'healthy'], 'still connected.*only this worker cannot reach it\\.'],
    [
      'a primary that is about to be replaced',
      cluster,
      ['unreachable', 'replication-broken', 'replication-broken'],
      '^A replica takes over automatically.*clusters fail-over orders',
    ],
    [
      'a primary that has replaced another, and is lost, too',
      after(acceptedOperation('op-9', 'fail-over-cluster'), succeeded('op-9', 'fail-over-cluster')),
      ['unreachable', 'replication-broken', 'replication-broken'],
      '^A replica takes over automatically.*clusters fail-over orders',
    ],
    [
      'a primary that could not be replaced',
      after(acceptedOperation('op-9', 'fail-over-cluster'), failed('op-9', 'fail-over-cluster')),
      ['unreachable', 'replication-broken', 'replication-broken'],
      'fail-over-cluster.*failed.*operations show op-9.*retried.*clusters fail-over orders',
    ],
    ['a lost primary and replicas', cluster, ['unreachable', 'unreachable', 'unreachable'], '^No replica is reachable.*clusters repair orders\\.'],
    ['a former primary', failedOver, ['unreachable', 'healthy', 'healthy'], `^A repair starts.*clusters repair orders${gone(primary.name)}`],
    [
      'a replica that a repair has not helped',
      after(acceptedOperation('op-9', 'repair-cluster'), succeeded('op-9', 'repair-cluster')),
      ['healthy', 'replication-broken', 'healthy'],
      'repair-cluster.*succeeded.*operations show op-9.*retried.*clusters repair orders',
    ],
    ['a replica that is down', cluster, ['healthy', 'unreachable', 'healthy'], `restarts automatically.*clusters repair orders${gone(replica.name)}`],
    ['a replica that takes writes', cluster, ['healthy', 'wrong-role', 'healthy'], '^A repair starts.*clusters repair orders'],
    [
      'a primary that is being replaced',
      { ...cluster, busyWith: { operationId: 'op-9', kind: 'fail-over-cluster' } },
      ['unreachable', 'healthy', 'healthy'],
      '^fail-over-cluster is running.*operations watch op-9',
    ],
    [
      'a cluster that is being repaired',
      { ...failedOver, busyWith: { operationId: 'op-9', kind: 'repair-cluster' } },
      ['unreachable', 'healthy', 'healthy'],
      '^repair-cluster is running.*operations watch op-9',
    ],
  ])('%s', (_, which, conditions, expected) => {
    expect(advice(which, ...conditions)).toMatch(new RegExp(`${expected}$`));
  });
});

describe('a repair', () => {
  const SEEN = '2027-01-01T00:00:00.000Z';
  const after = (ms: number): Date => new Date(Date.parse(SEEN) + ms);
  const readings = (...conditions: NodeCondition[]): NodeReading[] => conditions.map((condition, at) => ({ nodeId: cluster.nodes[at]?.id ?? '', condition, evidence: '', since: SEEN }));
  const fenced: ExistingCluster = { ...cluster, nodes: [{ ...primary, role: 'replica', status: 'fenced' }, { ...replica, role: 'primary' }, other] };

  it.each<[boolean, string, ExistingCluster, NodeReading[], number]>([
    [true, 'a primary that is closed', cluster, readings('closed', 'healthy', 'healthy'), 0],
    [false, 'a primary that does not answer', cluster, readings('unreachable', 'healthy', 'healthy'), 60_000],
    [true, 'a former primary that stands idle beside its successor', fenced, readings('unreachable', 'healthy', 'healthy'), 60_000],
    [false, 'a former primary that a person may be about to remove', fenced, readings('unreachable', 'healthy', 'healthy'), 1_000],
    [false, 'a former primary whose successor is lost, too', fenced, readings('wrong-role', 'unreachable', 'healthy'), 60_000],
    [false, 'a former primary that was not looked at', fenced, [], 0],
    [false, 'a cluster without a primary', { ...cluster, nodes: [replica] }, readings('unreachable'), 60_000],
    [true, 'a group that is down as a whole', { ...cluster, mode: 'multi-primary' }, readings('unreachable', 'not-serving', 'unreachable'), 60_000],
    [false, 'a group whose members may still find each other', { ...cluster, mode: 'multi-primary' }, readings('unreachable', 'not-serving', 'unreachable'), 1_000],
    [false, 'a group of which one member serves', { ...cluster, mode: 'multi-primary' }, readings('unreachable', 'healthy', 'unreachable'), 60_000],
    [false, 'shards, which fail over by themselves', { ...cluster, mode: 'sharded' }, readings('closed', 'closed', 'closed'), 60_000],
  ])('%s: %s', (expected, _, which, seen, laterMs) => {
    expect(needsRepair(which, seen, after(laterMs))).toBe(expected);
  });
});
