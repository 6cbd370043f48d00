import type { ClusterMode } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { CLUSTER_ID, clusterFor, existing } from '../../../../domain/src/cluster/cluster.test-support.js';
import { peersShape } from '../../../../domain/src/cluster/peers.test-support.js';
import { planOperation } from '../index.js';
import { retireCa } from './retire-ca.js';

const clusterOf = (engine: string, nodes: number, mode?: ClusterMode) => existing(...clusterFor('retire-ca', peersShape(engine, nodes, mode)));

const ask = (cluster: ReturnType<typeof clusterOf>, input: object = {}) => {
  const context = { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: specOf(cluster.engine).versions } };
  return planOperation(cluster, { kind: 'retire-ca', input: { confirm: cluster.name, ...input } }, context);
};

const planOf = (...asked: Parameters<typeof ask>) => {
  const result = ask(...asked);
  if (!result.planned) throw new Error(result.refusal.detail);
  const names = result.plan.steps.map(({ name }) => name);
  return { first: names[0], stops: names.filter((name) => name.includes('stop-')).length, pauses: result.plan.expectedWritePauseMs > 0 };
};

describe('retiring the CA of peers', () => {
  it.each([
    ['opensearch', 3, 0],
    ['cassandra', 3, 0],
    ['columnstore', 1, 0],
    ['kafka', 3, 9],
    ['clickhouse', 3, 9],
  ])('checks the nodes first, and does not interrupt %s', (engine, nodes, stops) => {
    expect(planOf(clusterOf(engine, nodes))).toEqual({ first: 'check-nodes', stops, pauses: false });
  });

  it.each([
    ['influxdb', 1, 'single', 1],
    ['kafka', 1, 'single', 1],
    ['clickhouse', 2, 'sharded', 6],
  ] as const)('needs consent to interrupt %s with %d nodes', (engine, nodes, mode, stops) => {
    const cluster = clusterOf(engine, nodes, mode);
    expect(ask(cluster)).toMatchObject({ refusal: { code: 'no-other-node', detail: expect.stringContaining('--allow-downtime') } });
    expect(planOf(cluster, { allowDowntime: true })).toEqual({ first: 'check-nodes', stops, pauses: true });
  });

  it('names a node that is down in its plan', () => {
    const cluster = clusterOf('cassandra', 3);
    const whyNotNow = (condition: 'healthy' | 'unreachable'): string | undefined =>
      retireCa.whyNotNow?.({ cluster, input: {} }, [{ nodeId: String(cluster.nodes[1]?.id), condition, evidence: '', since: '' }]);
    expect([whyNotNow('healthy'), whyNotNow('unreachable')]).toEqual([undefined, expect.stringContaining(`${cluster.nodes[1]?.name} is down`)]);
  });
});
