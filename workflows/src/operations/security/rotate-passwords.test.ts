import { expect, it } from '@jest/globals';
import { clusterToPlan, type ClusterEvent } from '@holdfast/domain';
import { CLUSTER_ID, clusterFor, existing, node, requiredOf, servingCluster } from '../../../../domain/src/cluster/cluster.test-support.js';
import { peersShape } from '../../../../domain/src/cluster/peers.test-support.js';
import { NOT_DURING_ROTATION } from '../../lib/during-rotation.js';
import type { StepTools } from '../../lib/operation.js';
import { givenOf, readRunbook } from '../../lib/plan-operation.js';
import { operationNamed, planOperation } from '../index.js';

const CONTEXT = { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: [] } };
const BEGUN: ClusterEvent = { type: 'PasswordRotationBegun', data: { clusterId: CLUSTER_ID, id: 'op' } };
const FENCED: ClusterEvent = { type: 'NodeFenced', data: { clusterId: CLUSTER_ID, nodeId: node(2).nodeId } };

/** The names of the steps, or the refusal's code. */
const answerTo = (history: readonly ClusterEvent[], input: object = {}, kind = 'rotate-passwords'): string => {
  const result = planOperation(existing(...history), { kind, input }, CONTEXT);
  return result.planned ? result.plan.steps.map(({ name }) => name).join(' ') : result.refusal.code;
};

it('finishes an interrupted rotation without making new passwords', () => {
  expect(answerTo(servingCluster())).toBe('preflight add-passwords use-passwords refuse-former publish');
  expect(answerTo([...servingCluster(), BEGUN], { finish: true })).toBe('use-passwords refuse-former publish');
});

it.each([
  ['kafka', 3, 9],
  ['opensearch', 3, 6],
  ['kafka', 1, 1],
  ['cassandra', 3, 0],
])('restarts %s with %i nodes %i times', (engine, count, restarts) => {
  const history = servingCluster(peersShape(engine, count));
  for (const steps of [answerTo(history, { allowDowntime: true }), answerTo([...history, BEGUN], { finish: true, allowDowntime: true })]) {
    expect(steps).toMatch(/use-passwords .* refuse-former publish$/);
    expect(steps.match(/stop-turn/g) ?? []).toHaveLength(restarts);
  }
});

it.each([
  ['kafka', {}, 3],
  ['kafka', { allowDowntime: true }, 0],
  ['cassandra', {}, 0],
])('before any change to %s with %j, asks whether %i nodes can be stopped', async (engine, input, count) => {
  const rotation = operationNamed('rotate-passwords');
  const cluster = clusterToPlan(existing(...servingCluster(peersShape(engine, 3))), { kind: rotation.name, input }, CONTEXT);
  const asked = new Set<string>();
  const tools = {
    engine: { preflightPasswords: async () => undefined, expectHealthy: async () => undefined },
    peers: { expectSafeToStop: async (id: string) => asked.add(id) },
  };
  await readRunbook(rotation, givenOf(rotation, cluster, input), new Map()).steps[0]?.do(tools as unknown as StepTools);
  expect(asked.size).toBe(count);
});

it.each([
  ['for replicas of ClickHouse', 'passwords-not-replaceable', servingCluster({ ...peersShape('clickhouse', 3), mode: 'multi-primary' }), {}],
  ['where a restart is an outage', 'no-other-node', servingCluster(peersShape('kafka', 1)), {}],
  ['to finish where a restart is an outage', 'no-other-node', [...servingCluster(peersShape('kafka', 1)), BEGUN], { finish: true }],
  ['while a peer is out of service', 'passwords-not-rotated', [...servingCluster(peersShape('kafka', 3)), FENCED], {}],
  ['during another', 'rotation-unfinished', [...servingCluster(), BEGUN], {}],
  ['with nothing to finish', 'nothing-to-finish', servingCluster(), { finish: true }],
  ['while a node is out of service', 'passwords-not-rotated', [...servingCluster(), FENCED], {}],
  ['beside the standby nodes of a restore', 'passwords-not-rotated', clusterFor('revert-restore'), {}],
  ['during a live upgrade', 'upgrade-not-finished', clusterFor('finish-upgrade'), {}],
])('is refused %s', (_, code, history, input) => expect(answerTo(history, input)).toBe(code));

it.each(NOT_DURING_ROTATION)('refuses %s until it is finished', (kind) => {
  const input = { ...requiredOf(operationNamed(kind).input), confirm: 'orders' };
  expect(answerTo([...clusterFor(kind), BEGUN], input, kind)).toBe('rotation-unfinished');
});
