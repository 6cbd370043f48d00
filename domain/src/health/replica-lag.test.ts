import { describe, expect, it } from '@jest/globals';
import type { ClusterNode } from '../cluster/cluster.shape.js';
import type { ExistingCluster } from '../cluster/cluster.state.js';
import { existing, servingCluster } from '../cluster/cluster.test-support.js';
import { decideSettings, maxLagMsOf } from '../cluster/settings.decide.js';
import { replicasBehind } from './cluster-health.js';
import { neededReplacement } from './node-replacement.js';
import { healthOfCluster, neededFailover, needsRepair } from '../rules-with-specs.test-support.js';
import type { NodeCondition, NodeReading } from './node-reading.js';
import {
  adviceForLag,
  firstStanding,
  judgeLag,
  lagMsOf,
  nextStanding,
  NO_BACKLOG,
  upstreamsOf,
  withheldNodes,
  withMark,
  withoutReached,
  type Backlog,
  type ReaderStanding,
  type ReplicaProgress,
} from './replica-lag.js';

const serving = existing(...servingCluster());
const nodes = serving.nodes.map((node): ClusterNode => ({ ...node, status: 'active', address: 'a' }));
const [primary, replica, other] = nodes as [ClusterNode, ClusterNode, ClusterNode];
const endpoint = { machineId: 'e', address: 'a', readWritePort: 1, readOnlyPort: 2, readOnlyNodeIds: [replica.id, other.id] };
const cluster: ExistingCluster = { ...serving, nodes, endpoint };
const group: ExistingCluster = { ...cluster, mode: 'multi-primary', nodes: nodes.map((node) => ({ ...node, role: 'member' })) };
const DAY_LATER = new Date(86_400_000);
const readings = (...conditions: NodeCondition[]): NodeReading[] =>
  conditions.map((condition, at) => ({
    nodeId: nodes[at]?.id ?? 'e',
    condition,
    evidence: condition === 'healthy' ? '' : condition,
    since: new Date(0).toISOString(),
  }));

describe('lag', () => {
  const LIMIT_MS = 3_600_000;
  /** The upstream writes its clock each second; the replica applies with a delay. */
  const after = (seconds: number, delay: number): Backlog => {
    let backlog = NO_BACKLOG;
    for (let now = 0; now <= seconds; now += 1)
      backlog = withoutReached(withMark(backlog, { atMs: now * 1000, position: String(now) }, LIMIT_MS), (goal) => Number(goal) <= now - delay);
    return backlog;
  };

  it('is 0 for a replica that has everything, however long ago that was written', () => {
    expect(lagMsOf([after(10, 0)], 1e9)).toBe(0);
  });
  it('is the age of the oldest write that is lacking, to a hundredth of the limit', () => {
    expect(lagMsOf([NO_BACKLOG, after(5_000, 600)], 5_000_000) / 1000).toBeCloseTo(570, -2);
  });
  it('stays beyond the limit for a replica that applies with a longer delay, in bounded memory', () => {
    const backlog = after(30_000, 7_200);
    expect(lagMsOf([backlog], 30_000_000)).toBeGreaterThan(LIMIT_MS);
    expect(backlog.marks.length).toBeLessThan(105);
  });
  it('is not exact before the replica has reached a mark', () => {
    expect([after(10, 600).isExact, after(700, 600).isExact]).toEqual([false, true]);
  });
  it('is measured against the primary, that of the shard, or the other members', () => {
    const shards = [
      { ...primary, role: 'shard-primary', shard: 1 },
      { ...other, role: 'shard-primary', shard: 2 },
      { ...replica, role: 'shard-replica', shard: 2 },
    ] as const;
    const found = [
      upstreamsOf(nodes, replica),
      upstreamsOf(nodes, primary),
      upstreamsOf(shards, shards[2]),
      upstreamsOf(group.nodes, { ...replica, role: 'member' }),
    ];
    expect(found.map((each) => each.map(({ id }) => id))).toEqual([[primary.id], [], [other.id], [primary.id, other.id]]);
  });
});

describe('the standing of a replica', () => {
  /** The seconds at which it leaves and returns. */
  const changes = (first: ReaderStanding, ...phases: [ReplicaProgress, number][]): number[] => {
    let standing = first;
    return phases
      .flatMap(([progress, seconds]) => Array<ReplicaProgress>(seconds).fill(progress))
      .flatMap((progress, second) => {
        const wasOut = standing.isOut;
        standing = nextStanding(standing, progress, second * 1000);
        return standing.isOut === wasOut ? [] : [second];
      });
  };
  const fresh = firstStanding(undefined);

  it('ends at once beyond the limit, and returns after ten seconds of keeping up without a break', () => {
    expect(changes(fresh, ['keeping-up', 5], ['behind', 5], ['keeping-up', 9], ['undecided', 1], ['keeping-up', 20])).toEqual([5, 30]);
  });
  it('returns later after each relapse, up to five minutes, and as at first after a quiet time', () => {
    const relapses = Array.from({ length: 7 }, (): [ReplicaProgress, number][] => [
      ['behind', 1],
      ['keeping-up', 399],
    ]).flat();
    const times = changes(fresh, ...relapses, ['keeping-up', 1200], ['behind', 1], ['keeping-up', 399]);
    expect(times.filter((_, at) => at % 2 === 1).map((second) => (second % 400) - 1)).toEqual([10, 20, 40, 80, 160, 300, 300, 10]);
  });
  it('outlasts a short break of replication, and returns from a long one as soon as it has caught up', () => {
    expect(changes(fresh, ['broken', 7], ['keeping-up', 3], ['broken', 20], ['undecided', 5], ['keeping-up', 5])).toEqual([18, 35]);
  });
  it('waits ten seconds, and no longer, when its replication breaks again and again', () => {
    const breaks = Array.from({ length: 4 }, (): [ReplicaProgress, number][] => [
      ['broken', 10],
      ['keeping-up', 90],
    ]).flat();
    expect(changes(fresh, ...breaks)).toEqual([8, 10, 108, 120, 208, 220, 308, 320]);
  });
  it('is taken over from the previous watcher', () => {
    expect(readings('lagging', 'wrong-role', 'healthy').map((stored) => changes(firstStanding(stored), ['undecided', 5], ['keeping-up', 20]))).toEqual([
      [15],
      [5],
      [],
    ]);
  });
});

describe('a lagging node', () => {
  it('is described with its reason', () => {
    expect(judgeLag(replica, 60_000, 'replay is paused').evidence).toMatch(new RegExp(`^${replica.name}: .* 60 s behind its primary.*replay is paused`));
    expect(judgeLag({ ...replica, role: 'member' }, undefined, undefined).evidence).toMatch(new RegExp(`^${replica.name}: .*other members.*not yet kept up`));
    expect(adviceForLag({ ...cluster, mode: 'sharded' })).not.toContain('read-only address');
  });
  it('degrades its cluster, after worse faults', () => {
    expect(healthOfCluster(cluster, { nodes: readings('healthy', 'lagging', 'healthy') })).toMatchObject({
      state: 'degraded',
      evidence: 'lagging',
      advice: adviceForLag(cluster),
    });
    expect(healthOfCluster(cluster, { nodes: readings('healthy', 'lagging', 'wrong-role') })).toMatchObject({
      evidence: 'wrong-role lagging',
      advice: expect.stringContaining('repair'),
    });
    expect(healthOfCluster(cluster, { nodes: readings('healthy', 'lagging', 'healthy', 'unreachable') })?.advice).toContain('replace-endpoint');
  });
  it('is neither repaired nor replaced, and keeps no lost member from being replaced', () => {
    expect([cluster, group].map((each) => needsRepair(each, readings(each === group ? 'lagging' : 'healthy', 'lagging', 'lagging'), DAY_LATER))).toEqual([
      false,
      false,
    ]);
    expect(neededReplacement(group, readings('healthy', 'lagging', 'healthy'), DAY_LATER)).toBeUndefined();
    expect(neededReplacement(group, readings('healthy', 'lagging', 'unreachable'), DAY_LATER)).toEqual({ replace: other.name });
  });
  it('may take over', () => {
    const seen = readings('unreachable', 'lagging', 'lagging').map((reading) => ({ ...reading, isQuiet: true }));
    expect([neededFailover(cluster, seen, DAY_LATER), replicasBehind(cluster, seen)]).toEqual([{}, []]);
  });
  it('is listed as withheld, as is one whose replication has been broken for a while', () => {
    const seen = readings('healthy', 'lagging', 'replication-broken');
    expect([withheldNodes(cluster, seen, new Date(1_000)), withheldNodes(cluster, seen, DAY_LATER), withheldNodes(serving, seen, DAY_LATER)]).toEqual([
      [replica],
      [replica, other],
      [],
    ]);
  });
});

describe('the limit', () => {
  it('is a minute unless it is set, and does not exist for a single node', () => {
    const single: ExistingCluster = { ...cluster, mode: 'single' };
    expect([cluster, { ...cluster, maxLagMs: 5_000 }, single].map(maxLagMsOf)).toEqual([60_000, 5_000, undefined]);
    expect(decideSettings(cluster, { maxLagMs: 5_000 })).toMatchObject({ events: [{ type: 'SettingsChanged', data: { maxLagMs: 5_000 } }] });
    expect(decideSettings(single, { maxLagMs: 5_000 })).toMatchObject({ refusal: { code: 'no-replicas-here' } });
  });
});
