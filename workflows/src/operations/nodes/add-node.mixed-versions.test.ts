import { clusterToPlan, type ClusterEvent, type DeployClusterInput, type OperationPlan } from '@holdfast/domain';
import { CLUSTER_ID, existing, node, servingCluster } from '../../../../domain/src/cluster/cluster.test-support.js';
import type { Operation } from '../../lib/operation.js';
import { givenOf, readRunbook } from '../../lib/plan-operation.js';
import { addNode } from './add-node.js';
import { planOperation } from '../index.js';
import { updateCluster } from '../clusters/update-cluster.js';

type Shape = Partial<DeployClusterInput>;

const CONTEXT = { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: [] } };
const SHARDS: Shape = { engine: 'valkey', version: '8', mode: 'sharded', shards: 3, replicasPerShard: 1, nodes: 6 };
const GROUP: Shape = { engine: 'mariadb', version: '10.11', mode: 'multi-primary' };

const mixed = (shape: Shape, version: string): ClusterEvent[] => [
  ...servingCluster(shape),
  { type: 'NodeVersionChanged', data: { clusterId: CLUSTER_ID, nodeId: node(1).nodeId, version } },
];
const read = (operation: Operation, facts: ClusterEvent[], input: object, plan?: OperationPlan): ReturnType<typeof readRunbook> =>
  readRunbook(operation, givenOf(operation, clusterToPlan(existing(...facts), { kind: operation.name, input }, CONTEXT), input, plan));

it.each<[string, object, ClusterEvent[]]>([
  ['add-node', { shard: 1 }, mixed(SHARDS, '9')],
  ['add-node', { replace: node(2).name }, mixed(GROUP, '11.8')],
  ['resize-cluster', { plan: 'LARGE-4C-8G', newNodes: true }, mixed(GROUP, '11.8')],
])('%s %j is refused after half a rolling upgrade', (kind, input, facts) => {
  expect(planOperation(existing(...facts), { kind, input }, CONTEXT)).toMatchObject({ refusal: { code: 'versions-mixed' } });
});

it.each([
  [1, '9'],
  [2, '8'],
])('the lost replica of shard %i is replaced in the version of its primary', (number, version) => {
  const facts = mixed(SHARDS, '9');
  const input = { replace: existing(...facts).nodes.find(({ shard, role }) => shard === number && role === 'shard-replica')?.name };
  expect(planOperation(existing(...facts), { kind: addNode.name, input }, CONTEXT).planned).toBe(true);
  expect(read(addNode, facts, input).summary.makes).toMatchObject([{ version }]);
});

it('a former Redis primary is updated before it follows, unless the accepted plan says otherwise', () => {
  const name = 'rejoin-old-primary';
  const valkey = existing(...servingCluster({ engine: 'valkey', version: '8' }));
  const { plan: earlier } = planOperation(valkey, { kind: updateCluster.name, input: {} }, CONTEXT) as { plan: OperationPlan };
  const rejoinsFirst = (engine: string, plan?: OperationPlan): boolean =>
    read(updateCluster, servingCluster({ engine, version: '8' }), {}, plan).steps.some(({ planned }) => planned.name === name);
  expect([rejoinsFirst('redis'), rejoinsFirst('valkey'), rejoinsFirst('redis', earlier)]).toEqual([false, true, true]);
});
