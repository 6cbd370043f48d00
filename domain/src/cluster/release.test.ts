import { isExpected } from '../health/node-health.js';
import { judgeHost } from '../host/host.state.js';
import type { RecordedFact } from '../kernel/fact.js';
import { standingOf } from '../machine/unknown-machine.js';
import type { ClusterEvent } from './cluster.events.js';
import { RELEASE } from './cluster.state.js';
import { acceptedOperation, CLUSTER_ID, existing, node, servingCluster } from './cluster.test-support.js';
import { dueDnsWork } from './dns-name.js';
import { RELEASE_GUIDE, RELEASED_HOST, RELEASED_OWNER, releasedText } from './release.js';

const servers = [{ id: node(1).nodeId, name: node(1).name, address: '192.0.2.1' }];
const RELEASED: ClusterEvent[] = [...servingCluster(), { type: 'ClusterDeleted', data: { clusterId: CLUSTER_ID, released: servers } }];

describe('a released cluster', () => {
  it('counts as deleted, and remembers its servers', () => {
    expect(existing(...RELEASED)).toMatchObject({ status: 'deleted', nodes: [], released: servers });
    expect(releasedText('orders')).toContain(RELEASE_GUIDE);
  });

  it('keeps its servers from the reaper, but not its former nodes', () => {
    const facts = RELEASED.map((event) => ({ ...event, meta: { correlationId: 'op' } })) as unknown as RecordedFact[];
    const machine = { clusterId: CLUSTER_ID, operationId: 'op', name: '', address: '', createdAt: '', state: 'present' } as const;
    expect([1, 2].map((ordinal) => standingOf({ ...machine, machineId: node(ordinal).nodeId }, facts, []))).toEqual(['kept', 'released']);
  });

  it('keeps its DNS name in the zone', () => {
    const pointed = { type: 'DnsNamePointed', data: { clusterId: CLUSTER_ID, name: 'db.example.org', address: '192.0.2.1' } } as const;
    const due = (events: ClusterEvent[]) => dueDnsWork('db.example.org', pointed, [existing(...events)])?.action;
    expect([servingCluster(), [...servingCluster(), acceptedOperation('op', RELEASE)], RELEASED].map(due)).toEqual(['remove', undefined, undefined]);
  });

  it('explains failing probes only past the point of no return', () => {
    const cluster = existing(...servingCluster(), acceptedOperation('op', RELEASE));
    const plan = { steps: [], nodesTouched: [], expectedWritePauseMs: 0 };
    const explains = (pointOfNoReturnPassed: boolean) =>
      isExpected(cluster, cluster.nodes[0], { input: {}, plan, journal: { steps: [], pointOfNoReturnPassed } } as never, 0);
    expect([false, true].map(explains)).toEqual([false, true]);
  });

  it('has hosts that no node may take', () => {
    expect(judgeHost({ marker: { machineId: 'm', clusterId: CLUSTER_ID, owner: RELEASED_OWNER } })).toContain(RELEASED_HOST);
  });
});
