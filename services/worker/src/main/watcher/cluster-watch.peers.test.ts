import { expect, it } from '@jest/globals';
import type { NodeReading, PeerHealth } from '@holdfast/domain';
import { acceptedOperation, CLUSTER_ID, existing, node, servingCluster } from '../../../../../domain/src/cluster/cluster.test-support.js';
import { ClusterWatch, type WatchParts } from './cluster-watch.js';

it('stores a peer’s report with names of nodes and without control characters, and drops it while an operation has the server down', async () => {
  const busy = existing(...servingCluster({ mode: 'multi-primary' }), acceptedOperation('op', 'reboot-cluster'));
  const cluster = { ...busy, engine: 'opensearch', nodes: [{ ...busy.nodes[0]!, address: '127.0.0.1' }] };
  const leading: PeerHealth = {
    reachable: true,
    isServing: true,
    data: 'complete',
    detail: '127.0.0.1 is leaving; 127.0.0.10 is down\0',
    membersUp: 1,
    isLeader: true,
    warnings: [],
    pendingRestart: ['heap\0'],
    serverVersion: '2',
  };
  const [ending, stored] = [new AbortController(), [] as NodeReading[]];
  const look = async (): Promise<PeerHealth> => (stored.length === 0 ? leading : { reachable: false, because: 'starting', problem: 'It starts.' });
  const save = async (_: string, __: string, readings: NodeReading[]): Promise<boolean> => {
    if (stored.push(...readings) === 3) ending.abort();
    return false;
  };
  const parts = {
    readings: { kept: async () => stored.slice(-1), save },
    engines: { opensearch: [{ topology: 'peers', server: { probe: () => ({ look, close: () => undefined }) } }] },
    store: { readStream: async () => [], readOperationBounds: async () => [{ data: { input: {}, plan: { steps: [{ nodes: [node(1).name] }] } } }] },
    ...{ secrets: { get: async () => 'password' }, providers: {}, clock: { now: () => new Date() }, direct: { stop: async () => undefined }, logger: console },
  };
  await new ClusterWatch(parts as unknown as WatchParts, CLUSTER_ID, () => cluster).run(ending.signal);
  expect(stored.map(({ condition, peer }) => [condition, peer?.isLeader])).toEqual([
    ['healthy', true],
    ['healthy', undefined],
    ['healthy', undefined],
  ]);
  expect(stored[0]?.peer?.detail).not.toContain('\0');
  expect(stored[0]?.pendingRestart).toEqual([expect.not.stringContaining('\0')]);
  expect(stored[0]?.peer?.detail).toContain(`${node(1).name} (127.0.0.1) is leaving; 127.0.0.10 is down`);
}, 60_000);
