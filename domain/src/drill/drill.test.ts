import type { ClusterEvent } from '../cluster/cluster.events.js';
import { evolveCluster, type ExistingCluster } from '../cluster/cluster.state.js';
import { acceptedOperation, CLUSTER_ID as clusterId, existing, node, servingCluster } from '../cluster/cluster.test-support.js';
import { decideRecord } from '../cluster/record.decide.js';
import type { NodeReading } from '../health/node-reading.js';
import { drillBasis, refuseTopology, refuseUnhealthy } from './drill.rules.js';
import { isProbedDrill, type DrillKind, type DrillResult } from './drill.state.js';
import { afterWrite, GAPS_MAX, resultOfProbe, type WriteProbeReading } from './write-probe.js';

const AT = '2027-01-03T03:00:00.000Z';
const completed = (drill: DrillKind, result: DrillResult): ClusterEvent => ({ type: 'DrillCompleted', data: { clusterId, drill, ...result } });
const after = (cluster: ExistingCluster, correlationId: string, event: ClusterEvent): ExistingCluster =>
  evolveCluster(cluster, { ...event, at: AT, meta: { actor: 'token:admin', correlationId } }) as ExistingCluster;

describe('a cluster', () => {
  it('keeps the last measurement of each kind, also after a drill that measured nothing', () => {
    let cluster = after(existing(...servingCluster()), 'first', completed('switchover', { durationMs: 900 }));
    cluster = after(cluster, 'second', completed('switchover', { durationMs: 412 }));
    cluster = after(cluster, 'third', completed('restore', { durationMs: 61_400 }));
    cluster = after(cluster, 'fourth', completed('switchover', { whyUnmeasured: 'its probe was interrupted' }));
    expect(cluster.drills).toEqual({
      switchover: { durationMs: 412, at: AT, operationId: 'second' },
      restore: { durationMs: 61_400, at: AT, operationId: 'third' },
    });
    expect((['switchover', 'failover', 'restore'] as const).map((drill) => drillBasis(cluster, drill))).toEqual([
      [{ basis: 'In the drill of 2027-01-03, a switchover paused writes for 0.41 s.' }],
      [],
      [{ basis: 'In the drill of 2027-01-03, a backup was being restored and checked for 61 s.' }],
    ]);
  });

  it('remembers that a probe bypassed the endpoint, and plans say so', () => {
    const cluster = after(existing(...servingCluster()), 'first', completed('switchover', { durationMs: 412, isDirect: true }));
    expect(cluster.drills?.switchover).toMatchObject({ isDirect: true });
    expect(drillBasis(cluster, 'switchover')).toEqual([{ basis: expect.stringMatching(/0\.41 s\. .*bypassed the endpoint/) }]);
  });

  it('takes the result of a restore drill while a failover has the lock, and of no drill that has ended', () => {
    const cluster = existing(...servingCluster(), acceptedOperation('drill', 'drill-restore'), acceptedOperation('failover', 'fail-over-cluster'));
    const event = completed('restore', { durationMs: 1 });
    expect(decideRecord(cluster, 'drill', event)).toEqual({ accepted: true, events: [event] });
    expect(decideRecord(existing(...servingCluster()), 'drill', event)).toMatchObject({ refusal: { code: 'lock-not-held' } });
  });
});

describe('a drill', () => {
  const cluster = existing(
    ...servingCluster().flatMap((event): ClusterEvent[] =>
      event.type === 'NodeReserved'
        ? [event, { type: 'NodeProvisioned', data: { clusterId, nodeId: event.data.nodeId, address: '10.0.0.1', port: 5432 } }]
        : [event],
    ),
  );
  const healthy = [1, 2, 3].map((ordinal): NodeReading => ({ nodeId: node(ordinal).nodeId, condition: 'healthy', evidence: '', since: AT }));

  it('is refused with the evidence unless every node was seen to be healthy', () => {
    const broken = healthy.with(2, { ...(healthy[2] as NodeReading), condition: 'replication-broken', evidence: 'Its replication is broken.' });
    expect(refuseUnhealthy(cluster, healthy)).toBeUndefined();
    expect(refuseUnhealthy(cluster, broken)).toMatchObject({ code: 'cluster-not-healthy', detail: expect.stringContaining('Its replication is broken.') });
    expect(refuseUnhealthy(cluster, [])?.detail).toContain('is unknown');
    expect(refuseUnhealthy({ ...cluster, status: 'deploying' }, [])).toBeUndefined();
  });

  it('switches only a cluster with one primary, and is probed only then', () => {
    const group = existing(...servingCluster({ engine: 'mariadb', mode: 'multi-primary' }));
    const refusals = [refuseTopology(cluster, 'failover'), refuseTopology(group, 'failover'), refuseTopology(group, 'restore')];
    expect(refusals.map((refusal) => refusal?.code)).toEqual([undefined, 'no-drill-here', undefined]);
    expect(['drill-switchover', 'drill-failover', 'drill-restore', undefined].map(isProbedDrill)).toEqual([true, true, false, false]);
  });
});

describe('the probe', () => {
  const at = (ms: number): string => new Date(ms).toISOString();
  /** @param attempts the time of each acknowledged write, or `fails` */
  const probed = (...attempts: (number | 'fails')[]): WriteProbeReading =>
    attempts.reduce<WriteProbeReading>((reading, attempt) => (attempt === 'fails' ? { ...reading, problem: 'Refused.' } : afterWrite(reading, at(attempt))), {
      ...{ operationId: 'drill', probeId: 'one' },
      ...{ writes: 0, gaps: [] },
    });

  it('adds up the gaps in which it failed, but not the time before its first write, nor writes that were hardly slow', () => {
    expect(resultOfProbe(probed('fails', 1000, 1025, 'fails', 'fails', 1500, 1590, 'fails', 1690), 'one')).toEqual({
      durationMs: 575,
      gaps: [
        { from: at(1025), to: at(1500) },
        { from: at(1590), to: at(1690) },
      ],
    });
  });

  it.each([50, 2000])('adds a write that was held to a failure of %i ms', (failedMs) => {
    expect(resultOfProbe(probed(0, 25, 1025, 1050, 'fails', 1050 + failedMs), 'one')).toEqual({
      durationMs: 1000 + failedMs,
      gaps: [
        { from: at(25), to: at(1025) },
        { from: at(1050), to: at(1050 + failedMs) },
      ],
    });
  });

  it('takes the slowest write if none has failed', () => {
    const result = resultOfProbe({ ...probed(0, 25, 400, 425), isDirect: true }, 'one');
    expect(result).toEqual({ durationMs: 375, gaps: [{ from: at(25), to: at(400) }], isDirect: true });
  });

  it('loses no time when its list of gaps is full, and counts none twice', () => {
    const attempts = Array.from({ length: 30 }, (_, index) => [index * 100, 'fails' as const]).flat();
    const { durationMs, gaps } = resultOfProbe(probed(...attempts, 3000, 3500, 'fails', 3600), 'one');
    expect([durationMs, gaps?.length]).toEqual([3600, GAPS_MAX]);
  });

  it('measures nothing if another probe saw the beginning', () => {
    expect(resultOfProbe(probed(0, 'fails', 500), 'another')).toEqual({ whyUnmeasured: expect.stringContaining('interrupted') });
  });
});
