import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { HEALTHY, type ClusterNode, type ExistingCluster } from '@holdfast/domain';
import { existing, servingCluster } from '../../../../../domain/src/cluster/cluster.test-support.js';
import { LagWatch, type ClusterGauge } from './lag-watch.js';

const serving = existing(...servingCluster({ nodes: 2 }));
const nodes = serving.nodes.map((node): ClusterNode => ({ ...node, status: 'active', address: 'a' }));
const [primary, replica] = nodes as [ClusterNode, ClusterNode];
const cluster: ExistingCluster = { ...serving, nodes };
const gauge: ClusterGauge = { hasReached: (position, goal) => Number(position) >= Number(goal), diagnose: async () => ({}) };

/** Probes both nodes once a second. The primary begins at 900, which the replica lacks. Returns the replica's condition after two minutes. */
const conditionAt = async (ofPrimary: number, ofReplica: number): Promise<string> => {
  const watch = new LagWatch(() => undefined);
  const clock = jest.spyOn(performance, 'now');
  let condition = '';
  for (let second = 0; second < 120; second += 1) {
    const askedAtMs = second * 1000;
    clock.mockReturnValue(askedAtMs);
    watch.review(cluster, primary, { finding: HEALTHY, position: String(second === 0 ? 900 : ofPrimary), askedAtMs }, gauge);
    ({ condition } = watch.review(cluster, replica, { finding: HEALTHY, position: String(ofReplica), askedAtMs }, gauge));
    await Promise.resolve();
  }
  return condition;
};

afterEach(() => void jest.restoreAllMocks());

describe('when the position of the primary goes back, as after a fast migration', () => {
  it('a replica that has all that the primary has now does not lag', async () => {
    expect(await conditionAt(100, 100)).toBe('healthy');
  });

  it('a replica that lacks some of it lags', async () => {
    expect(await conditionAt(100, 99)).toBe('lagging');
  });
});

it.each(['data', 'writes'] as const)('gives no readers to a node that differs in its %s', (differs) => {
  expect(new LagWatch(() => undefined).outAmong([primary, { ...replica, differs }])).toMatchObject([{ id: replica.id }]);
});
