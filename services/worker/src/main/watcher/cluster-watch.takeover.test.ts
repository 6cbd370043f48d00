import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, it, jest } from '@jest/globals';
import { primaryOf, replicasBehind, type NodeReading, type OwnHealth, type ServerAddress } from '@holdfast/domain';
import { CLUSTER_ID, existing, servingCluster } from '../../../../../domain/src/cluster/cluster.test-support.js';
import { ClusterWatch, type WatchParts } from './cluster-watch.js';
import { RenewalWatch } from './renewal-watch.js';

const serving = existing(...servingCluster());
const cluster = { ...serving, nodes: serving.nodes.map((node) => ({ ...node, address: '127.0.0.1' })) };
const CUT_OFF = { reachable: true, role: 'replica', streaming: false, position: '0/0', replayLagBytes: 0, serverVersion: '18' } as OwnHealth;

/** Watches a cluster whose primary is already lost. Its checks take 5 s by the worker's clock; the first `stalls` rounds are inconclusive. */
const replicasThoughtBehind = async (stalls: number): Promise<readonly string[]> => {
  const ending = new AbortController();
  let [nowMs, rounds] = [0, 0];
  let found: readonly NodeReading[] = [];
  const look = async ({ name }: ServerAddress): Promise<OwnHealth> => {
    if (name !== primaryOf(cluster)?.name) return CUT_OFF;
    await delay(20);
    nowMs += 5_000;
    return { reachable: false, problem: 'It does not answer.' };
  };
  const save = async (_worker: string, _cluster: string, readings: readonly NodeReading[]): Promise<boolean> => {
    [found, rounds] = [readings, rounds + 1];
    if (readings.length === cluster.nodes.length) ending.abort();
    return false;
  };
  const probe = (server: ServerAddress): object => ({ look: () => look(server), close: () => undefined });
  const parts = {
    readings: { kept: async () => [], save },
    engines: { [cluster.engine]: [{ topology: 'primary-replica', server: { probe } }] },
    secrets: { get: async () => 'password' },
    providers: {},
    admission: { ask: async () => undefined },
    clock: { now: () => new Date(nowMs) },
    stoodStillSince: () => rounds < stalls,
    direct: { stop: async () => undefined },
    logger: { warn: ({ err }: { err: unknown }) => ending.abort(err) },
  };
  await new ClusterWatch(parts as unknown as WatchParts, CLUSTER_ID, () => cluster).run(ending.signal);
  expect(found.map(({ condition }) => condition)).toEqual(['unreachable', 'replication-broken', 'replication-broken']);
  return replicasBehind(cluster, found);
};

describe('a watcher that takes over a cluster whose primary is lost', () => {
  it('does not conclude from their quicker answers that the replicas had stopped earlier', async () => {
    expect(await replicasThoughtBehind(0)).toEqual([]);
  }, 30_000);

  it('judges a primary that its grantors no longer hear, even if every round stalls', async () => {
    const quiet = jest.spyOn(RenewalWatch.prototype, 'isQuiet').mockResolvedValue(true);
    expect(await replicasThoughtBehind(Infinity).finally(() => quiet.mockRestore())).toEqual([]);
  }, 30_000);

  it('finds no replica behind after rounds in which it could not judge the primary', async () => {
    expect(await replicasThoughtBehind(2)).toEqual([]);
  }, 30_000);
});
