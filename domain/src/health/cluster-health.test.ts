import type { ClusterEvent } from '../cluster/cluster.events.js';
import { evolveCluster, type ExistingCluster } from '../cluster/cluster.state.js';
import { acceptedOperation, CLUSTER_ID, existing, node, reserved, servingCluster } from '../cluster/cluster.test-support.js';
import { failoverTrigger, replicasBehind } from './cluster-health.js';
import { neededReplacement } from './node-replacement.js';
import { lostEndpoint } from './endpoint-health.js';
import { healthOfCluster, neededFailover, neededRepair, needsRepair, whyNoFailover } from '../rules-with-specs.test-support.js';
import type { NodeCondition, NodeReading } from './node-health.js';

const SINCE = Date.parse('2027-01-01T00:00:00.000Z');
const after = (ms: number): Date => new Date(SINCE + ms);
/** Of the primary and its two replicas. */
const seen = (...conditions: NodeCondition[]): NodeReading[] =>
  conditions.map((condition, at) => ({ nodeId: node(at + 1).nodeId, condition, evidence: '', since: after(0).toISOString() }));
const switchedOff: ClusterEvent = { type: 'SettingsChanged', data: { clusterId: CLUSTER_ID, autoFailover: false } };
const cluster = existing(...servingCluster());
const inMaintenance = (subjectId: string): ClusterEvent => ({ type: 'MaintenanceBegan', data: { clusterId: CLUSTER_ID, subjectId, until: after(60_000).toISOString() } });

it('a cluster whose endpoint has missed a routing is degraded', () => {
  const pending = { ...cluster, nodes: cluster.nodes.map((each) => ({ ...each, address: '127.0.0.1', port: 5432 })), endpoint: { isPending: true } } as unknown as ExistingCluster;
  expect(healthOfCluster(pending, { nodes: seen('healthy', 'healthy', 'healthy') })).toMatchObject({ state: 'degraded', evidence: expect.stringContaining('replace-endpoint orders') });
});

describe('a repair', () => {
  it('that a step has requested waits for a healthy primary, outlasts other operations, and begins once', () => {
    const requested: ClusterEvent[] = [...servingCluster(), { type: 'RepairRequested', data: { clusterId: CLUSTER_ID, cause: 'a worker was late' } }];
    const isDue = (primary: NodeCondition, ...later: ClusterEvent[]): boolean =>
      needsRepair(existing(...requested, ...later), seen(primary, 'healthy', 'healthy'), after(0));
    expect([isDue('healthy'), isDue('unreachable')]).toEqual([true, false]);
    expect(['add-node', 'repair-cluster'].map((kind) => isDue('healthy', acceptedOperation('op', kind)))).toEqual([true, false]);
  });

  describe('that a step has requested', () => {
    const request: ClusterEvent = { type: 'RepairRequested', data: { clusterId: CLUSTER_ID, cause: 'a worker was late' } };
    const fact = (type: string, input = {}): ClusterEvent => ({ type, data: { ...acceptedOperation('op', 'repair-cluster').data, input } }) as ClusterEvent;
    const due = (...events: ClusterEvent[]): unknown => neededRepair(existing(...servingCluster(), ...events), seen('healthy', 'healthy', 'healthy'), after(0));

    it.each([
      [{ leaveOut: [node(2).name] }, 'OperationSucceeded', {}],
      [{ addressesOnly: true }, 'OperationSucceeded', {}],
      [{}, 'OperationCancelled', {}],
      [{}, 'OperationUndone', {}],
      [{}, 'OperationFailed', undefined],
      [{ leaveOut: [], withoutSilent: true }, 'OperationSucceeded', undefined],
    ])('is, after a repair with %j and %s, due as %j', (input, end, expected) => {
      expect(due(request, fact('OperationAccepted', input), fact(end))).toEqual(expected);
    });

    it('outlasts a repair that had begun before, and does not come from a cancellation alone', () => {
      expect(due(request, fact('OperationAccepted'), request, fact('OperationSucceeded'))).toEqual({});
      expect(due(fact('OperationAccepted'), fact('OperationCancelled'))).toBeUndefined();
    });

    it('does not wait for a node that has never served, which nobody watches', () => {
      expect(due(request, reserved(4))).toEqual({});
    });

    it('waits for one of the nodes that the last one has missed, unless it is requested for another reason', () => {
      const awaiting = { ...request, data: { ...request.data, awaitedIds: [node(2).nodeId, node(3).nodeId] } };
      const isDue = (third: NodeCondition, ...later: ClusterEvent[]): boolean =>
        needsRepair(existing(...servingCluster(), awaiting, ...later), seen('healthy', 'unreachable', third), after(0));
      expect([isDue('unreachable'), isDue('unknown'), isDue('healthy'), isDue('unreachable', request)]).toEqual([false, false, true, true]);
    });

    it('waits while it would leave out a node', () => {
      expect(due(request, inMaintenance(node(2).nodeId))).toBeUndefined();
    });
  });

  it('begins when a node is back that does not know who may connect', () => {
    const missed = existing(...servingCluster(), { type: 'AllowlistEnforced', data: { clusterId: CLUSTER_ID, missing: [node(3).nodeId] } });
    expect(needsRepair(missed, seen('healthy', 'healthy', 'unreachable'), after(0))).toBe(false);
    expect(needsRepair(missed, seen('healthy', 'healthy', 'healthy'), after(0))).toBe(true);
    expect(needsRepair(cluster, seen('healthy', 'healthy', 'healthy'), after(0))).toBe(false);
  });

  const fencedNode = (ordinal: number): ClusterEvent => ({ type: 'NodeFenced', data: { clusterId: CLUSTER_ID, nodeId: node(ordinal).nodeId } });
  const unconfirmedOf = (nodes: number): ExistingCluster => {
    const cluster = existing(...servingCluster({ replication: 'sync', nodes }), { type: 'SyncPolicyChanged', data: { clusterId: CLUSTER_ID, required: 0 } });
    return { ...cluster, nodes: cluster.nodes.map((each) => ({ ...each, address: '127.0.0.1', port: 5432 })) };
  };
  const unconfirmed = unconfirmedOf(3);

  it('begins at once where a replica follows and no commit waits for it, and says so until then', () => {
    expect(needsRepair(unconfirmed, seen('healthy', 'healthy', 'unreachable'), after(0))).toBe(true);
    expect(needsRepair(unconfirmed, seen('healthy', 'unreachable', 'unreachable'), after(0))).toBe(false);
    expect(healthOfCluster(unconfirmed, { nodes: seen('healthy', 'healthy', 'healthy') })).toMatchObject({ state: 'degraded', evidence: expect.stringContaining('only on the primary') });
    expect(healthOfCluster(unconfirmedOf(1), { nodes: seen('healthy') })).toEqual({ state: 'healthy' });
    expect(healthOfCluster(unconfirmed, { nodes: [] })).toMatchObject({ state: 'unknown' });
  });
  it('mends a replica that takes writes or gets none, when that has lasted', () => {
    for (const condition of ['wrong-role', 'replication-broken'] as const) {
      expect(needsRepair(cluster, seen('healthy', condition, 'healthy'), after(59_999))).toBe(false);
      expect(needsRepair(cluster, seen('healthy', condition, 'healthy'), after(60_000))).toBe(true);
    }
    expect(needsRepair(cluster, seen('healthy', 'unreachable', 'healthy'), after(60_000))).toBe(false);
    expect(needsRepair(existing(...servingCluster(), fencedNode(2)), seen('healthy', 'unreachable', 'healthy'), after(60_000))).toBe(true);
    expect(needsRepair(cluster, seen('healthy'), after(60_000))).toBe(false);
  });
  it('frees a disk where servers keep their log for days', () => {
    const short = seen('healthy', 'healthy', 'healthy').map((reading) => ({ ...reading, isDiskShort: true }));
    expect(needsRepair({ ...cluster, engine: 'mariadb' }, short, after(0))).toBe(true);
    expect(needsRepair(cluster, short, after(0))).toBe(false);
  });
  it('lets a primary serve again that was left fenced, unless its machine is silent', () => {
    const left = existing(...servingCluster(), fencedNode(1));
    const [silent, ...replicas] = seen('unreachable', 'replication-broken', 'replication-broken') as [NodeReading, ...NodeReading[]];
    expect(needsRepair(left, [{ ...silent, isDown: true }, ...replicas], after(14_999))).toBe(false);
    expect(needsRepair(left, [{ ...silent, isDown: true }, ...replicas], after(15_000))).toBe(true);
    expect(needsRepair(left, seen('wrong-role', 'replication-broken'), after(15_000))).toBe(true);
    expect(needsRepair(left, [silent, ...replicas], after(60_000))).toBe(false);
    expect(needsRepair(cluster, [{ ...silent, isDown: true }, ...replicas], after(60_000))).toBe(false);
    expect(needsRepair(cluster, [], after(60_000))).toBe(false);
  });
});

describe('replicas that lack what was written last', () => {
  it('are those that had stopped to follow before the primary was lost', () => {
    const [primary, stale, other] = seen('unreachable', 'replication-broken', 'replication-broken') as [NodeReading, NodeReading, NodeReading];
    const old = { ...stale, since: after(-60_000).toISOString() };
    expect(replicasBehind(cluster, [primary, old, other])).toEqual([stale.nodeId]);
    expect(replicasBehind(cluster, [{ ...primary, condition: 'healthy' }, old])).toEqual([stale.nodeId]);
    expect(replicasBehind(cluster, [])).toEqual([]);
  });
  it('are judged by the primary of their own shard', () => {
    const shards = existing(...servingCluster({ mode: 'sharded', nodes: 6 }));
    expect(replicasBehind(shards, seen('healthy', 'replication-broken', 'unreachable', 'replication-broken'))).toEqual([node(2).nodeId]);
  });
});

describe('a repair of a group', () => {
  it('begins when all members are down, although the machine of its endpoint answers', () => {
    const group = existing(...servingCluster({ mode: 'multi-primary' }));
    const endpoint: NodeReading = { nodeId: `${CLUSTER_ID}-endpoint`, condition: 'healthy', evidence: '', since: after(0).toISOString() };
    expect(needsRepair(group, [...seen('unreachable', 'unreachable', 'unreachable'), endpoint], after(15_000))).toBe(true);
    expect(needsRepair(group, [...seen('unreachable', 'healthy', 'unreachable'), endpoint], after(15_000))).toBe(false);
    expect(needsRepair(group, [endpoint], after(15_000))).toBe(false);
  });
});

describe('automatic failover', () => {
  it('begins when a restart of the server has not helped', () => {
    const silent = seen('unreachable', 'replication-broken', 'unreachable');
    const down = silent.map((reading) => ({ ...reading, isDown: true }));
    expect(neededFailover(cluster, down, after(999))).toBeUndefined();
    expect(neededFailover(cluster, down, after(1_000))).toEqual({});
    // systemd waits for a second before it starts a server again.
    expect(neededFailover({ ...cluster, provider: 'ssh' }, down, after(2_999))).toBeUndefined();
    expect(neededFailover({ ...cluster, provider: 'ssh' }, down, after(3_000))).toEqual({});
    expect(whyNoFailover(cluster, silent)).toBeUndefined();
  });
  it('gives a server that hangs more time than one that is down', () => {
    const silent = seen('unreachable', 'replication-broken', 'replication-broken');
    expect(neededFailover(cluster, silent, after(9_999))).toBeUndefined();
    expect(neededFailover(cluster, silent, after(10_000))).toEqual({});
  });
  it('does not promote a replica that had stopped to follow before: it lacks the later writes', () => {
    const [primary, stale, unknown] = seen('unreachable', 'replication-broken', 'unreachable') as [NodeReading, NodeReading, NodeReading];
    const since = after(-60_000).toISOString();
    expect(neededFailover(cluster, [primary, { ...stale, since }, unknown], after(60_000))).toBeUndefined();
    expect(whyNoFailover(cluster, [primary, { ...stale, since }, unknown])).toContain('lacks the later writes');
    // One that has taken over already is to be recorded, however long ago that was.
    expect(neededFailover(cluster, [primary, { ...stale, since, condition: 'wrong-role' }, unknown], after(60_000))).toEqual({});
  });
  it.each<NodeCondition>(['healthy', 'closed', 'wrong-role', 'unknown'])('does not begin for a primary that is %s', (condition) => {
    expect(neededFailover(cluster, seen(condition, 'healthy', 'healthy'), after(60_000))).toBeUndefined();
    expect(whyNoFailover(cluster, seen(condition, 'unreachable', 'unreachable'))).toBeUndefined();
  });
  it('does not begin for a replica, nor before anything was seen', () => {
    expect(neededFailover(cluster, seen('healthy', 'unreachable', 'unreachable'), after(60_000))).toBeUndefined();
    expect(neededFailover(cluster, [], after(60_000))).toBeUndefined();
  });
  it('does not begin while a replica gets changes from the primary: then it lives, and only the watcher cannot reach it', () => {
    const partlySilent = seen('unreachable', 'healthy', 'replication-broken');
    expect(neededFailover(cluster, partlySilent, after(60_000))).toBeUndefined();
    expect(whyNoFailover(cluster, partlySilent)).toContain('still connected');
  });
  it('begins at once for a primary that has stopped to ask for leases, although replicas have not noticed yet', () => {
    const [primary, ...replicas] = seen('unreachable', 'healthy', 'healthy') as [NodeReading, ...NodeReading[]];
    expect(neededFailover(cluster, [{ ...primary, isQuiet: true }, ...replicas], after(0))).toEqual({});
    // Its machine answers, and starts the server again.
    expect(neededFailover({ ...cluster, provider: 'ssh' }, [{ ...primary, isQuiet: true, isDown: true }, ...replicas], after(2_999))).toBeUndefined();
  });
  it('begins at once for a primary that nothing will restart', () => {
    const [primary, ...replicas] = seen('unreachable', 'healthy', 'healthy') as [NodeReading, ...NodeReading[]];
    expect(neededFailover(cluster, [{ ...primary, isDown: true, hasCrashed: true }, ...replicas], after(0))).toEqual({});
    expect(neededFailover(cluster, [{ ...primary, isDown: true, hasCrashed: false }, ...replicas], after(0))).toBeUndefined();
  });
  it('needs a replica that answers', () => {
    const allSilent = seen('unreachable', 'unreachable', 'unknown');
    expect(neededFailover(cluster, allSilent, after(60_000))).toBeUndefined();
    expect(whyNoFailover(cluster, allSilent)).toMatch(/^No replica is reachable.*holdfast clusters repair orders/);
    expect(whyNoFailover(existing(...servingCluster({ mode: 'single', nodes: 1 })), seen('unreachable'))).toContain('It has no replica');
    expect(neededFailover(cluster, seen('unreachable'), after(60_000))).toBeUndefined();
  });
  it('is left to a person where it is off', () => {
    const off = existing(...servingCluster(), switchedOff);
    const silent = seen('unreachable', 'replication-broken', 'replication-broken');
    expect(neededFailover(off, silent, after(60_000))).toBeUndefined();
    expect(whyNoFailover(off, silent)).toContain('./holdfast clusters fail-over orders');
  });
  it('is left to a person while the cluster or its primary is in maintenance, and begins when that is over', () => {
    const silent = seen('unreachable', 'replication-broken', 'replication-broken');
    for (const subjectId of [CLUSTER_ID, node(1).nodeId]) {
      const told = { ...inMaintenance(subjectId), at: '', meta: { actor: 'token:ana', correlationId: '', reason: 'new disk' } };
      const resting = evolveCluster(cluster, told) as ExistingCluster;
      expect(neededFailover(resting, silent, after(59_999))).toBeUndefined();
      expect(whyNoFailover(resting, silent, after(0))).toMatch(/maintenance until 2027-01-01T00:01:00\.000Z.*token:ana: new disk.*clusters fail-over orders/);
      expect(neededFailover(resting, silent, after(60_000))).toEqual({});
    }
    expect(whyNoFailover(existing(...servingCluster(), inMaintenance(CLUSTER_ID)), silent, after(0))).toContain('Z (): for');
    expect(neededFailover(existing(...servingCluster(), inMaintenance(node(2).nodeId)), silent, after(59_999))).toEqual({});
  });
  it('does not accept a larger known loss than somebody has allowed', () => {
    const [primary, near, far] = seen('unreachable', 'replication-broken', 'replication-broken') as [NodeReading, NodeReading, NodeReading];
    const MIB = 1024 ** 2;
    const behind = (nearBytes: number): NodeReading[] => [{ ...primary, logBytes: 100 * MIB }, { ...near, logBytes: 100 * MIB - nearBytes }, { ...far, logBytes: 0 }];
    expect(neededFailover(cluster, behind(16 * MIB), after(60_000))).toEqual({});
    expect(neededFailover(cluster, behind(16 * MIB + 1), after(60_000))).toBeUndefined();
    expect(whyNoFailover(cluster, behind(17 * MIB))).toContain('at least 17 MiB');
    expect(neededFailover({ ...cluster, maxLossBytes: 20 * MIB }, behind(17 * MIB), after(60_000))).toEqual({});
    // Commits of a synchronous cluster are on a replica: what is behind is not theirs.
    expect(neededFailover({ ...cluster, replication: 'sync' }, behind(17 * MIB), after(60_000))).toEqual({});
    expect(neededFailover(cluster, [{ ...primary, logBytes: 100 * MIB }, near, far], after(60_000))).toEqual({});
    // Valkey and Redis acknowledge a write before a replica has it, so the limit holds. An unknown loss does not exceed it.
    const valkey = { ...cluster, engine: 'valkey', replication: 'sync' } as const;
    expect(whyNoFailover(valkey, behind(17 * MIB))).toMatch(/at least 17 MiB.*--allow-data-loss/);
    expect([behind(16 * MIB), [primary, near, far]].map((readings) => neededFailover(valkey, readings, after(60_000)))).toEqual([{}, {}]);
    // The limit also holds if no replica confirmed the commits, as while the former primary still catches up.
    const unconfirmed = { ...cluster, replication: 'sync', unconfirmed: true } as const;
    expect(neededFailover(unconfirmed, behind(17 * MIB), after(60_000))).toBeUndefined();
    expect(neededFailover(unconfirmed, behind(16 * MIB), after(60_000))).toEqual({});
    expect(whyNoFailover(unconfirmed, [{ ...primary, logBytes: 100 * MIB }, near, far])).toContain('the amount missing is unknown');
  });
  it('names the rule that fired', () => {
    const ruleFor = (found: object, of = cluster): string => failoverTrigger(of, seen('unreachable').map((reading) => ({ ...reading, isDown: false, ...found }))).rule;
    expect([ruleFor({ isDown: true }), ruleFor({ isQuiet: true }), ruleFor({}), ruleFor({}, { ...cluster, mode: 'sharded' })]).toEqual(['server-down', 'machine-silent', 'no-answer', 'shard-primary-lost']);
  });
  it('is needed also while another operation holds the cluster, and people are told which', () => {
    const silent = seen('unreachable', 'replication-broken', 'replication-broken');
    const adding = { ...cluster, nodes: cluster.nodes.map((each) => ({ ...each, address: '127.0.0.1' })), busyWith: { operationId: 'op-2', kind: 'add-node' } };
    expect(neededFailover(adding, silent, after(60_000))).toEqual({});
    expect(healthOfCluster(adding, { nodes: silent })?.advice).toContain('add-node will be cancelled');
    expect(healthOfCluster({ ...adding, busyWith: { operationId: 'op-2', kind: 'delete-cluster' } }, { nodes: silent })?.advice).toMatch(
      /delete-cluster.*not be cancelled/,
    );
    expect(healthOfCluster(adding, { nodes: seen('healthy', 'unreachable', 'healthy') })?.advice).toContain('add-node is running.');
    expect(neededFailover(existing(...servingCluster(), acceptedOperation('op-2', 'fail-over-cluster')), silent, after(60_000))).toBeUndefined();
    expect(whyNoFailover(existing(...servingCluster(), acceptedOperation('op-2', 'fail-over-cluster')), silent)).toContain('is taking over');
  });
  it('is not for groups, and clusters that are still made', () => {
    const silent = seen('unreachable', 'replication-broken', 'replication-broken');
    for (const changes of [{ mode: 'multi-primary' }, { mode: 'sharded', status: 'deploying' }, { status: 'deploying' }] as const) expect(neededFailover({ ...cluster, ...changes }, silent, after(60_000))).toBeUndefined();
  });
});

describe('the endpoint’s machine', () => {
  const machineId = `${CLUSTER_ID}-endpoint`;
  const served = { ...cluster, nodes: cluster.nodes.map((each) => ({ ...each, address: '10.0.0.1' })), endpoint: { machineId, address: '10.0.0.9', readWritePort: 1, readOnlyPort: 2, readOnlyNodeIds: [] } };
  const lost: NodeReading = { nodeId: machineId, condition: 'unreachable', evidence: 'It does not answer.', since: after(5_000).toISOString() };
  it('is part of what people are told of the cluster, and of what is mended', () => {
    const healthy = seen('healthy', 'healthy', 'healthy');
    const advice = expect.stringMatching(/automatically.*holdfast clusters replace-endpoint orders$/);
    expect(healthOfCluster(served, { nodes: [...healthy, lost] })).toEqual({ state: 'degraded', evidence: 'It does not answer.', since: lost.since, advice });
    expect(healthOfCluster({ ...served, busyWith: { operationId: 'op-1', kind: 'add-node' } }, { nodes: [...healthy, lost] })?.advice).toMatch(/^add-node is run/);
    expect(lostEndpoint(served, [...healthy, lost])).toBe(lost);
    expect(healthOfCluster(served, { nodes: [...healthy, { ...lost, condition: 'healthy' }] })).toEqual({ state: 'healthy' });
    expect(healthOfCluster(served, { nodes: [...healthy, lost], lostAt: lost.since })).toMatchObject({ state: 'unknown' });
  });
  it('is replaced before a primary that is lost with it: clients could not be led to a successor', () => {
    const silent = [...seen('unreachable', 'replication-broken', 'replication-broken'), lost];
    expect(neededFailover(served, silent, after(60_000))).toBeUndefined();
    expect(whyNoFailover(served, silent)).toContain('before the endpoint has another machine');
    // It answers, and only the watcher cannot ask it about leases.
    expect(neededFailover(served, [...silent.slice(0, 3), { ...lost, condition: 'unknown' }], after(60_000))).toEqual({});
  });
});

describe('automatic failover of a shard', () => {
  // Shard after shard, each its primary first.
  const shards = existing(...servingCluster({ mode: 'sharded', nodes: 6 }));
  it('begins when the servers have had time to choose a successor, and names the shard', () => {
    const lost = seen('healthy', 'healthy', 'unreachable', 'replication-broken', 'healthy', 'healthy');
    expect(neededFailover(shards, lost, after(7_999))).toBeUndefined();
    expect(neededFailover(shards, lost, after(8_000))).toEqual({ shard: 2 });
  });
  it('records at once that a primary has become a replica, also beside a shard that is lost as a whole', () => {
    const readings = seen('unreachable', 'unreachable', 'healthy', 'healthy').map((reading, at) => ({ ...reading, isDemoted: at === 2 }));
    for (const ms of [0, 60_000]) expect(neededFailover(shards, readings, after(ms))).toEqual({ shard: 2 });
    expect(failoverTrigger(shards, readings).rule).toBe('shard-primary-demoted');
  });
  it('needs a replica of that shard that answers', () => {
    for (const condition of ['unreachable', 'unknown'] as const) expect(neededFailover(shards, seen('healthy', 'healthy', 'unreachable', condition, 'healthy', 'healthy'), after(60_000))).toBeUndefined();
    expect(neededFailover(shards, seen('healthy', 'unreachable'), after(60_000))).toBeUndefined();
  });
  it('leaves a shard alone whose primary is in maintenance', () => {
    const lost = seen('healthy', 'healthy', 'unreachable', 'replication-broken', 'healthy', 'healthy');
    expect(neededFailover(existing(...servingCluster({ mode: 'sharded', nodes: 6 }), inMaintenance(node(3).nodeId)), lost, after(59_000))).toBeUndefined();
  });
});

describe('a node in maintenance', () => {
  it('is told as it is, and that nothing begins by itself', () => {
    const machine = (ordinal: number): ClusterEvent[] => [
      { type: 'NodeProvisioned', data: { clusterId: CLUSTER_ID, nodeId: node(ordinal).nodeId, address: `127.0.0.${ordinal}`, port: 5432 } },
      { type: 'ReplicaJoined', data: { clusterId: CLUSTER_ID, nodeId: node(ordinal).nodeId, upstreamId: '' } },
    ];
    const resting = existing(...servingCluster(), ...[1, 2, 3].flatMap(machine), inMaintenance(node(2).nodeId));
    const health = healthOfCluster(resting, { nodes: seen('healthy', 'unreachable', 'healthy') }, after(0));
    expect(health).toMatchObject({ state: 'degraded', advice: expect.stringMatching(/maintenance until 2027-01-01T00:01:00\.000Z.*clusters repair orders$/) });
  });
});

describe('a repair that nobody asked for', () => {
  const broken = seen('healthy', 'replication-broken', 'replication-broken').map((reading) => ({ ...reading, since: after(-600_000).toISOString() }));
  it('leaves out the nodes that are in maintenance', () => {
    expect(neededRepair(cluster, broken, after(0))).toEqual({});
    const resting = existing(...servingCluster(), inMaintenance(node(2).nodeId));
    expect(neededRepair(resting, broken, after(0))).toEqual({ leaveOut: [node(2).nodeId] });
    expect(neededRepair(resting, broken.slice(0, 2), after(0))).toBeUndefined();
    expect(neededRepair(cluster, seen('healthy'), after(0))).toBeUndefined();
    expect(neededRepair({ ...cluster, mode: 'sharded', withFormerRules: [node(1).nodeId] }, seen('healthy'), after(0))).toEqual({ withoutSilent: true });
  });
  it('does not start a group with such a member', () => {
    const down = seen('unreachable', 'unreachable', 'unreachable').map((reading) => ({ ...reading, since: after(-600_000).toISOString() }));
    expect(neededRepair(existing(...servingCluster({ mode: 'multi-primary' })), down, after(0))).toEqual({});
    expect(neededRepair(existing(...servingCluster({ mode: 'multi-primary' }), inMaintenance(node(2).nodeId)), down, after(0))).toBeUndefined();
  });
});

describe('replicas in doubt', () => {
  const about = (ordinal: number) => ({ clusterId: CLUSTER_ID, nodeId: node(ordinal).nodeId });
  const differing = existing(...servingCluster(), { type: 'NodeCompared', data: { ...about(2), differs: 'data' } });

  it('are reported when they differ, and do not take over by themselves', () => {
    const placed = { ...differing, nodes: differing.nodes.map((each) => ({ ...each, address: '127.0.0.1', port: 5432 })) };
    expect(healthOfCluster(placed, { nodes: seen('healthy', 'healthy', 'healthy') })).toMatchObject({ state: 'degraded', evidence: expect.stringContaining('clusters resync') });
    expect(whyNoFailover(differing, seen('unreachable', 'replication-broken', 'unreachable'))).toContain('--allow-data-loss');
    expect(whyNoFailover(differing, seen('unreachable', 'replication-broken', 'replication-broken'))).toBeUndefined();
  });
  it('that are returning take over alone only with consent, and are repaired once they follow', () => {
    const pair = existing(...servingCluster({ replication: 'sync', nodes: 2 }), { type: 'NodeReturning', data: about(2) });
    expect(whyNoFailover(pair, seen('unreachable', 'replication-broken'))).toContain('--allow-data-loss');
    expect(needsRepair(pair, seen('healthy', 'healthy'), after(0))).toBe(true);
  });
  it('that are new keep their status', () => {
    const announced = existing(...servingCluster(), { type: 'NodeConfigured', data: about(3) }, { type: 'NodeReturning', data: { ...about(3), isNew: true } });
    expect(announced.nodes[2]).toMatchObject({ status: 'configured', returning: true });
  });
  it.each([['sync', 'replication-broken', true], ['sync', 'healthy', false], ['async', 'unreachable', false]] as const)('are named as what commits wait for (%s, the last one %s): %s', (replication, last, isSaid) => {
    const serving = existing(...servingCluster({ replication }));
    const placed = { ...serving, nodes: serving.nodes.map((each) => ({ ...each, address: '127.0.0.1', port: 5432 })) };
    expect(healthOfCluster(placed, { nodes: seen('healthy', 'unreachable', last) })?.evidence?.includes('synchronous commits need one')).toBe(isSaid);
  });
  it('differ until they are copied, or found to be the same', () => {
    const returning = evolveCluster(differing, { type: 'NodeReturning', data: about(2) });
    const rejoined = (way: 'rewind' | 'clone') => evolveCluster(returning, { type: 'NodeRejoined', data: { ...about(2), upstreamId: node(1).nodeId, way } });
    expect([rejoined('rewind'), rejoined('clone'), evolveCluster(differing, { type: 'NodeCompared', data: about(2) })]).toEqual([differing, cluster, cluster]);
  });
  it('do not take over by themselves before one has caught up with the last successor', () => {
    const promoted = existing(...servingCluster({ replication: 'sync' }), { type: 'NodePromoted', data: { ...about(2), demotedId: node(1).nodeId, hasSoleCopy: true } });
    const why = (required: number) => whyNoFailover(evolveCluster(promoted, { type: 'SyncPolicyChanged', data: { clusterId: CLUSTER_ID, required } }) as ExistingCluster, seen('unreachable', 'unreachable', 'replication-broken'));
    expect([why(0), why(1)]).toEqual([expect.stringContaining('since the primary changed'), undefined]);
    expect(needsRepair(promoted, seen('unreachable', 'healthy', 'healthy'), after(0))).toBe(true);
  });
});

describe('automatic replacement', () => {
  const [UP, GONE, WAITED_MS] = ['healthy', 'unreachable', 30 * 60_000] as const;
  const group = existing(...servingCluster({ mode: 'multi-primary', nodes: 3 }));
  const shards = existing(...servingCluster({ mode: 'sharded', nodes: 6 }));
  const changed = (ordinal: number, change: object): ExistingCluster => ({ ...group, nodes: group.nodes.map((one) => ({ ...one, address: '10.0.0.1', ...(one.ordinal === ordinal && change) })) });
  const oneGone = seen(UP, GONE, UP);

  it.each([
    ['a member', group, oneGone],
    ['one of two members of five', existing(...servingCluster({ mode: 'multi-primary', nodes: 5 })), seen(UP, GONE, GONE, UP, UP)],
    ['the replica of a shard', shards, seen(UP, GONE, UP, UP, UP, UP)],
  ])('begins for %s after half an hour', (_, which, readings) => {
    expect([WAITED_MS - 1, WAITED_MS].map((ms) => neededReplacement(which, readings, after(ms)))).toEqual([undefined, { replace: node(2).name }]);
  });
  it.each<[string, ExistingCluster, NodeReading[]]>([
    ['when all serve', group, seen(UP, UP, UP)],
    ['when it is off', { ...group, replaceAfterMs: 0 }, oneGone],
    ['without a majority', group, seen(UP, GONE, GONE)],
    ['while any node is in maintenance', { ...group, maintenance: { [node(3).nodeId]: { until: after(2 * WAITED_MS).toISOString(), by: '', at: '' } } }, oneGone],
    ['for a drained node', changed(2, { drained: true }), oneGone],
    ['beside a node with wrong data', changed(1, { differs: 'data' }), oneGone],
    ['in a shard without its primary', shards, seen(GONE, GONE, UP, UP, UP, UP)],
    ['beside a node that cannot be asked', shards, seen(UP, GONE, UP, 'unknown', UP, UP)],
    ['in a cluster with one primary', cluster, oneGone],
  ])('does not begin %s', (_, which, readings) => expect(neededReplacement(which, readings, after(WAITED_MS))).toBeUndefined());
  it('is announced', () => expect(healthOfCluster(changed(1, {}), { nodes: oneGone })?.advice).toContain(`--replace ${node(2).name} (this starts automatically after 30 min)`));
  it('is not the advice for what a resync has found or left', () => {
    for (const change of [{ differs: 'data' }, { status: 'fenced' }]) expect(healthOfCluster(changed(2, change), { nodes: seen(UP, UP, UP) })?.evidence).toContain('clusters resync orders');
    expect(healthOfCluster(changed(2, { status: 'fenced' }), { nodes: oneGone })?.advice).toContain('clusters resync orders');
  });
});
