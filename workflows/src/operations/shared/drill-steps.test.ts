import {
  riskOf,
  whyRiskier,
  type ClusterEvent,
  type DeployClusterInput,
  type DrillKind,
  type DrillResult,
  type OperationPlan,
  type PlanReview,
} from '@holdfast/domain';
import { CLUSTER_ID as clusterId, existing, MIGRATION, node, servingCluster, STANDBY } from '../../../../domain/src/cluster/cluster.test-support.js';
import { onNodes, onPrimary } from '../../../../domain/src/cluster/endpoint.test-support.js';
import { planOperation, type PlanResult } from '../index.js';

const CONTEXT = { clusterId, generation: 1, offer: { engineVersions: [] } };
const about = (ordinal: number): { clusterId: string; nodeId: string } => ({ clusterId, nodeId: node(ordinal).nodeId });
const measured = (drill: DrillKind, durationMs: number): ClusterEvent => ({ type: 'DrillCompleted', data: { clusterId, drill, durationMs } });

const resultOf = (kind: string, more: readonly ClusterEvent[] = [], shape: Partial<DeployClusterInput> = {}): PlanResult => {
  const input = { nodeId: node(2).nodeId, confirm: kind === 'promote-node' ? node(2).name : 'orders' };
  return planOperation(existing(...servingCluster(shape), ...more), { kind, input }, CONTEXT);
};
const planOf = (...asked: Parameters<typeof resultOf>): OperationPlan & PlanReview => {
  const result = resultOf(...asked);
  if (!result.planned) throw new Error(result.refusal.code);
  return { ...result.plan, ...result.review };
};

it.each<[string, string, Partial<DeployClusterInput>, readonly ClusterEvent[]]>([
  ['drill-switchover', 'no-replica', { nodes: 1, mode: 'single' }, []],
  ['drill-switchover', 'no-replica', { nodes: 2 }, [{ type: 'NodeDrained', data: about(2) }]],
  ['drill-switchover', 'no-drill-here', { engine: 'mariadb', mode: 'multi-primary' }, []],
  ['drill-switchover', 'cluster-is-standby', { standby: STANDBY }, []],
  ['drill-switchover', 'migration-running', {}, MIGRATION.slice(0, 4)],
  ['drill-failover', 'no-drill-here', { engine: 'valkey', mode: 'sharded', nodes: 6 }, []],
  ['drill-failover', 'data-at-risk', { nodes: 2, replication: 'sync' }, []],
  ['drill-failover', 'node-drained', {}, [{ type: 'NodeDrained', data: about(3) }]],
  ['drill-failover', 'inspection-runs', {}, [{ type: 'InspectionStarted', data: { ...about(3), port: 5452 } }]],
])('%s is refused with %s', (kind, code, shape, more) => {
  expect(resultOf(kind, more, shape)).toMatchObject({ planned: false, refusal: { code } });
});

it('a failover drill has the steps of a failover, and can be undone until its successor is known to have every write', () => {
  const { steps } = planOf('drill-failover');
  const names = steps.map(({ name }) => name);
  const ofFailover = planOf('fail-over-cluster').steps.map(({ name }) => name);
  expect(names.filter((name) => ofFailover.includes(name))).toEqual(ofFailover);
  expect(steps.filter(({ writes, afterPointOfNoReturn }) => writes === 'paused' && !afterPointOfNoReturn)).toMatchObject(
    ['fence-primary', 'preflight', 'stop-primary', 'find-successors', 'confirm-successor'].map((name) => ({ name, whenOverdue: 'undo' })),
  );
});

it.each<[string, DrillKind]>([
  ['promote-node', 'switchover'],
  ['reboot-cluster', 'switchover'],
  ['drill-switchover', 'switchover'],
  ['drill-failover', 'failover'],
])('%s expects the pause that a %s drill has measured, and says so', (kind, drill) => {
  expect(planOf(kind).expectedWritePauseMs).not.toBe(321);
  expect(planOf(kind, [measured(drill, 321)])).toMatchObject({ expectedWritePauseMs: 321, notes: expect.arrayContaining([expect.stringContaining('0.32 s')]) });
});

it.each<[string, DrillKind]>([
  ['promote-node', 'switchover'],
  ['drill-failover', 'failover'],
])('%s adds the move of the address to a %s drill only if its probe bypassed the endpoint', (kind, drill) => {
  const pauseOf = (endpoint: readonly ClusterEvent[], result: DrillResult): number =>
    planOf(kind, [...endpoint, { type: 'DrillCompleted', data: { clusterId, drill, durationMs: 321, ...result } }]).expectedWritePauseMs;
  expect([pauseOf(onPrimary(), {}), pauseOf(onPrimary(), { isDirect: true }), pauseOf(onNodes(3), { isDirect: true })]).toEqual([321, 2_321, 321]);
});

it('a measurement stops a scheduled switchover only if the pause is longer than was agreed', () => {
  const cluster = existing(...servingCluster());
  const agreed = riskOf(planOf('promote-node'), cluster);
  const whyNot = (durationMs: number): string | undefined => whyRiskier(agreed, planOf('promote-node', [measured('switchover', durationMs)]), cluster);
  expect([whyNot(300), whyNot(9_000)]).toEqual([undefined, 'Writes would pause for 9 s instead of 0.6 s.']);
});
