import { expect, it } from '@jest/globals';
import type { ClusterEvent, FailoverTrigger, NodeFinding, NodeReading } from '@holdfast/domain';
import { CLUSTER_ID, existing, node, servingCluster } from '../../../../../domain/src/cluster/cluster.test-support.js';
import { Remedies, type RemedyParts } from './remedies.js';

const HOUR_MS = 3_600_000;
const FULL = { disk: { fullness: 'full' } } as const;

/** Watches a synchronous cluster after a failover that began at hour 0, and failed. Each look returns the rules of the failovers that began since. */
const after = (rule: FailoverTrigger['rule']): ((hour: number, primary: Partial<NodeFinding>) => Promise<unknown[]>) => {
  const earlier = { id: 'earlier', kind: 'fail-over-cluster', requestHash: '', planHash: '', outcome: 'failed' as const };
  const cluster = { ...existing(...servingCluster({ replication: 'sync' })), operations: { earlier } };
  let now = new Date(0);
  const begun: unknown[] = [];
  const store = {
    now: async () => now,
    readState: async () => ({ state: cluster, last: { version: 7 } }),
    append: async (_: string, __: number, facts: ClusterEvent[]) => begun.push(...facts.flatMap(({ data }) => ('trigger' in data ? [data.trigger?.rule] : []))),
    readOperationBounds: async () => [{ data: { trigger: { rule } }, meta: { actor: 'system:watcher' }, at: new Date(0).toISOString() }],
  };
  const parts = { store, direct: { isTemporalAway: true, consider: () => undefined }, clock: { now: () => now }, logger: { info: () => undefined } };
  const remedies = new Remedies(parts as unknown as RemedyParts);
  return async (hour, primary) => {
    now = new Date(hour * HOUR_MS);
    const reading = (ordinal: number): NodeReading => ({
      nodeId: node(ordinal).nodeId,
      condition: 'replication-broken',
      evidence: '',
      since: new Date(0).toISOString(),
    });
    await remedies.beginIfNeeded(CLUSTER_ID, cluster, [{ ...reading(1), condition: 'unreachable', isDown: true, ...primary }, reading(2), reading(3)]);
    return [...begun];
  };
};

it('a full disk causes one failover a day, even if that has failed', async () => {
  const look = after('disk-full');
  expect([await look(1, FULL), await look(23.9, FULL), await look(24, FULL)]).toEqual([[], [], ['disk-full']]);
});

it('that holds back no other failover, and no other holds it back', async () => {
  const look = after('disk-full');
  expect([await look(1, FULL), await look(1, {}), await after('server-down')(1, FULL)]).toEqual([[], ['server-down'], ['disk-full']]);
});
