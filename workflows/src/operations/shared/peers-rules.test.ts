import { ABSENT_CLUSTER, makesCluster, transferWarnings, type ClusterEvent, type DeployClusterInput } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import {
  CLUSTER_ID,
  clusterFor,
  deployInput,
  existing,
  newClusterInput,
  node,
  requiredOf,
  reservedIn,
  servingCluster,
} from '../../../../domain/src/cluster/cluster.test-support.js';
import { peersShape } from '../../../../domain/src/cluster/peers.test-support.js';
import { isAboutNode } from '../../lib/plan-operation.js';
import { operationNamed, OPERATIONS, planOperation } from '../index.js';
import { deploymentOf } from '../backups/restore-backup.js';

type Shape = Partial<DeployClusterInput>;

const voters = (nodes: number): Shape => peersShape('opensearch', nodes);
const [LONE, SHARDS] = [peersShape('influxdb', 1), peersShape('clickhouse', 3, 'sharded')];
const FIRST = node(1);
const FENCED: ClusterEvent = { type: 'NodeFenced', data: { clusterId: CLUSTER_ID, nodeId: FIRST.nodeId } };

/** An operation on a node is about the founder. */
const ask = (kind: string, shape: Shape, more: object = {}, history = servingCluster(shape)) => {
  const about = isAboutNode(operationNamed(kind)) ? { nodeId: FIRST.nodeId, confirm: FIRST.name } : { confirm: 'orders' };
  const input = makesCluster(kind) ? newClusterInput(kind, shape) : { ...about, ...more };
  const context = { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: specOf(String(shape.engine)).versions } };
  return planOperation(makesCluster(kind) ? ABSENT_CLUSTER : existing(...history), { kind, input }, context);
};
const planOf = (...asked: Parameters<typeof ask>) => {
  const result = ask(...asked);
  if (!result.planned) throw new Error(result.refusal.detail);
  return { ...result.plan, names: result.plan.steps.map(({ name }) => name).join(' '), told: result.plan.warnings.join(' ') };
};

describe('peers', () => {
  const NEEDS_PRIMARY = /migration|cdc|pool|endpoint|inspect|upgrade|user|database|extensions|(?<!drill)-restore|in-place|promote|fail-over|resync|replication/;

  it.each([voters(4), peersShape('kafka', 4), peersShape('cassandra', 4), LONE, SHARDS])('of $engine get a plan or a reason for every operation', (shape) => {
    for (const { name, input } of OPERATIONS.filter((operation) => operation.name !== 'rehearse-upgrade')) {
      const flags = Object.entries(input).flatMap(([field, { type }]) => (type === 'flag' ? [{ [field]: true }] : []));
      for (const flag of [{}, ...flags]) {
        const result = ask(name, shape, { ...requiredOf(input), ...flag }, NEEDS_PRIMARY.test(name) ? undefined : clusterFor(name, shape));
        expect([name, result.planned && NEEDS_PRIMARY.test(name)]).toEqual([name, false]);
        expect(JSON.stringify(result)).not.toMatch(/undefined|\[object|NaN/);
      }
    }
  });

  it.each([
    ['deploy-cluster', 'too-few-members', voters(2), {}],
    ['remove-node', 'too-few-members', voters(3), {}],
    ['remove-node', 'no-other-node', voters(1), {}],
    ['drain-node', 'no-other-node', voters(1), {}],
    ['add-node', 'not-in-engine', LONE, {}],
    ['add-node', 'shards-not-in-mode', SHARDS, { shard: 1 }],
    ['add-node', 'shards-not-in-mode', voters(3), { newShard: true }],
    ['add-node', 'unknown-node', voters(3), { replace: 'nobody' }],
    ['add-node', 'no-replacement-here', voters(1), { replace: FIRST.name }],
    ['add-node', 'contradicting-options', voters(3), { allowDataLoss: true }],
    ['remove-node', 'contradicting-options', deployInput(), { lost: true, allowDataLoss: true }],
    ['reboot-cluster', 'no-other-node', SHARDS, {}],
    ['reboot-node', 'no-other-node', voters(2), {}],
    ['configure-cluster', 'no-restart', voters(3), { switchover: true }],
    ['resize-cluster', 'no-replacement-here', voters(3), { plan: 'LARGE-4C-8G', newNodes: true }],
    ['repair-cluster', 'no-rebalancing', deployInput(), { rebalance: true }],
  ])('refuse %s with %s', (kind, code, shape, input) => {
    expect(ask(kind, shape, input)).toMatchObject({ refusal: { code } });
  });

  it.each([
    ['drain-node', peersShape('cassandra', 4), {}, /owns data.*Remove the node/],
    ['add-node', peersShape('cassandra', 1), { replace: FIRST.name }, /No other node.*Restore a backup/],
    ['add-node', SHARDS, { replace: FIRST.name }, /A shard has no copy to rebuild it from/],
    ['add-node', peersShape('clickhouse', 1), { replace: FIRST.name }, /The only node has all the data/],
    ['drain-node', peersShape('clickhouse', 3), {}, /Every replica.*nothing to move/],
    ['remove-node', LONE, {}, /one node.*Delete the cluster/],
    ['drain-node', LONE, {}, /one node.*clone/],
    ['add-node', LONE, { replace: FIRST.name }, /one node.*restore a backup/],
  ])('refuse %s where the engine cannot do it, with the reason (%#)', (kind, shape, input, reason) => {
    expect(ask(kind, shape, input)).toMatchObject({ refusal: { code: 'not-in-engine', detail: expect.stringMatching(reason) } });
  });

  it('are warned of an even number of voters', () => {
    expect(planOf('deploy-cluster', voters(4)).told).toContain('no more losses than 3');
    expect(planOf('add-node', voters(3)).told).toContain('no more losses than 3');
    expect(planOf('add-node', voters(1)).told).toContain('Add a third');
    expect(planOf('deploy-cluster', voters(3)).told).not.toContain('no more losses');
  });

  it('remove the founder only after its data has moved', () => {
    expect(planOf('remove-node', voters(4)).names).toBe('preflight drain check-again decommission check-left settle destroy-machine publish');
  });

  it('finish a removal before they grow', () => {
    const history = [...servingCluster(voters(3)), FENCED];
    for (const input of [{}, { replace: FIRST.name }])
      expect(ask('add-node', voters(3), input, history)).toMatchObject({ refusal: { code: 'node-not-active' } });
    expect(planOf('remove-node', voters(3), {}, history).names).toMatch(/^forget-member check-left settle destroy-machine/);
  });

  it('check a node that was kept in its join before removing it, or finish the join', () => {
    const joining: ClusterEvent = { type: 'NodeReturning', data: { clusterId: CLUSTER_ID, nodeId: node(4).nodeId, isNew: true } };
    const history = [...servingCluster(voters(3)), reservedIn(voters(3), 4), joining];
    expect(planOf('remove-node', voters(3), { nodeId: node(4).nodeId, confirm: node(4).name }, history).names).toMatch(/^preflight decommission/);
    expect(planOf('repair-cluster', voters(3), { rebalance: true }, history).names).toBe('start-nodes finish-join-4 settle rebalance');
  });

  it('are restored after their cluster has formed, into a shape that fits the data', () => {
    const { names, told } = planOf('restore-backup', voters(3));
    expect(names).toContain('form-cluster restore-data settle');
    expect(told).toContain(specOf('opensearch').traits.peers?.restoreGives);
    const fits = (source: Shape, nodes: number): boolean => {
      const point = { backupId: 'b-1', backupAt: '' };
      return ask('deploy-cluster', deploymentOf(existing(...servingCluster(source)), { name: 'copy', nodes }, { shape: deployInput(source), parts: [] }, point))
        .planned;
    };
    expect([fits(voters(3), 1), fits(voters(1), 3), fits(SHARDS, 4), fits(SHARDS, 2), fits(LONE, 3)]).toEqual([true, true, true, false, false]);
  });

  it('can take back a value that keeps their only server down', () => {
    const set: ClusterEvent = { type: 'ParametersChanged', data: { clusterId: CLUSTER_ID, parameters: { 'write-timeout': '1s' } } };
    expect(planOf('configure-cluster', LONE, { unset: ['write-timeout'] }, [...servingCluster(LONE), set]).names).toMatch(/^start-nodes preflight/);
  });

  it.each([voters(3), peersShape('cassandra', 3), LONE])('of $engine take no writes during the last backup', (shape) => {
    expect(planOf('delete-cluster', shape).names).toContain('disconnect-clients take-last-backup');
  });

  it.each(['restore', 'undelete'] as const)('say in a plan to %s that an earlier release’s backup of Kafka has no messages', (transfer) => {
    const source = existing(...servingCluster(peersShape('kafka', 3)));
    const saysSo = (details: Record<string, string>): boolean =>
      transferWarnings(specOf('kafka'), transfer, source, { parts: [{ details }] }).some((text) => text.includes('holds no messages'));
    expect([saysSo({ groupSettings: 'saved' }), saysSo({ messages: 'saved' })]).toEqual([true, false]);
  });

  it.each(['add-node', 'reboot-cluster'])('name the settings that %s resets', (kind) => {
    expect(planOf(kind, voters(3)).told).toContain('cluster.routing.allocation.enable');
  });

  it('restart for a parameter only on request where that is an outage', () => {
    expect(planOf('configure-cluster', LONE).names).toBe('preflight configure publish');
    expect(planOf('configure-cluster', LONE, { restart: true }).told).toContain('neither read nor write');
  });
});
