import { clusterToPlan, NODES_MAX, type CloudMachine, type ExistingCluster, type OperationPlan } from '@holdfast/domain';
import { expect, it } from '@jest/globals';
import { GIB, machineFor, perMonth } from '../../../../domain/src/cloud/offer.test-support.js';
import { CLUSTER_ID, existing, MIGRATION, node, servingCluster } from '../../../../domain/src/cluster/cluster.test-support.js';
import { onCloud, SEPARATE_DISKS } from '../../../../domain/src/resize/resize.test-support.js';
import { givenOf, readRunbook } from '../../lib/plan-operation.js';
import { planOperation } from '../index.js';
import { resizeCluster } from './resize-cluster.js';

const CONTEXT = { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: [] } };
const [kind, plan, LOCAL] = [resizeCluster.name, 'MEDIUM-2C-4G', existing(...servingCluster())];
const withDisk = (gib: number): CloudMachine => machineFor({ disk: String(gib) }, SEPARATE_DISKS);
const forEach = <T>(value: T): Record<string, T> => Object.fromEntries(LOCAL.nodes.map(({ id }) => [id, value]));
const order = (machine: CloudMachine, usedGib = 1): object => ({
  plan: 'HOST',
  cloudOrder: { machine, successors: forEach(machine), warnings: [] },
  used: forEach({ diskUsedBytes: usedGib * GIB }),
});
const planned = (cluster: ExistingCluster, input: object): OperationPlan => {
  const result = planOperation(cluster, { kind, input }, CONTEXT);
  if (!result.planned) throw new Error(result.refusal.code);
  return result.plan;
};
const stepsOf = ({ steps }: OperationPlan, wanted = /./): string[] => steps.map(({ name }) => name).filter((name) => wanted.test(name));

it('changes the replicas first, switches over once, and shows the change in cost', () => {
  const made = planned(onCloud(machineFor()), order(machineFor({ size: 'large' })));
  expect(stepsOf(made, /^resize|^promote/)).toEqual(['resize-node-2', 'resize-node-3', 'promote', 'resize-node-1']);
  expect(made.cost?.total).toEqual(perMonth(45));
});

it('grows disks without asking any server, also beside a fenced node and during a migration', () => {
  const troubled = existing(...servingCluster(), ...MIGRATION, { type: 'NodeFenced', data: { clusterId: CLUSTER_ID, nodeId: node(2).nodeId } });
  const made = planned(onCloud(withDisk(20), {}, troubled), order(withDisk(30)));
  expect([stepsOf(made), made.expectedWritePauseMs, made.cost?.total]).toEqual([['grow-disks', 'record-size'], 0, perMonth(30)]);
});

it('lets the watcher cancel the growth of the primary’s disk, which it does not in a step about the primary alone', () => {
  const cloudOrder = { machine: withDisk(30), successors: { [node(1).nodeId]: withDisk(30) }, warnings: [] };
  expect(planned(onCloud(withDisk(20)), { plan: 'HOST', cloudOrder }).steps[0]?.nodes).toHaveLength(3);
});

it('needs the permission to remove nodes only for replacing them', () => {
  expect([{}, { newNodes: true }].map((input) => resizeCluster.furtherPermission?.(input as never))).toEqual([undefined, 'node.remove']);
});

it('replaces the nodes for a smaller disk', () => {
  const made = planned(onCloud(withDisk(30)), { ...order(withDisk(20)), newNodes: true });
  const steps = ['clone-data-4', 'clone-data-5', 'clone-data-6', 'promote', 'destroy-machine-3', 'destroy-machine-2', 'destroy-machine-1'];
  expect([stepsOf(made, /^clone|^promote|^destroy/), made.cost?.total]).toEqual([steps, perMonth(-30)]);
});

it('only removes the old nodes that an earlier run has left', () => {
  const nodes = LOCAL.nodes.map((each) => (each.ordinal === 3 ? { ...each, supersededBy: node(2).nodeId } : { ...each, plan }));
  expect(stepsOf(planned({ ...LOCAL, nodes }, { plan, newNodes: true }), /^clone|^promote|^destroy/)).toEqual(['destroy-machine-3']);
});

it('destroys nothing after a removal has stopped, takes that one back, and ends as failed', async () => {
  const [input, results, calls] = [{ plan, newNodes: true }, new Map<string, unknown>(), [] as string[]];
  const { steps } = readRunbook(resizeCluster, givenOf(resizeCluster, clusterToPlan(LOCAL, { kind, input }, CONTEXT), input), results);
  const activities = new Proxy({}, { get: (_, name) => async () => void calls.push(String(name)) });
  const at = (name: string): number => steps.findIndex((step) => step.planned.name === name);
  for (const step of steps.slice(0, at('stop-replica-2'))) results.set(step.planned.name, { isDone: true });
  results.set('stop-replica-2', undefined);
  for (const step of steps.slice(at('stop-replica-2') + 1, at('record-size'))) {
    results.set(step.planned.name, await step.do({ engine: activities, endpoint: activities, machines: activities } as never));
  }
  expect([calls, results.get('finish-replacing')]).toMatchObject([['startNode', 'routeEndpoint'], { failsWith: { code: 'step-skipped' } }]);
});

it.each<[string, ExistingCluster, object]>([
  ['size-required', LOCAL, {}],
  ['unknown-plan', LOCAL, { plan: 'HUGE' }],
  ['provider-not-a-cloud', LOCAL, { disk: '1TB' }],
  ['no-other-node', existing(...servingCluster({ nodes: 1, mode: 'single' })), { plan }],
  ['sized-by-host', { ...LOCAL, provider: 'ssh' }, { plan: 'HOST' }],
  ['host-too-small', { ...LOCAL, provider: 'ssh' }, { plan, machines: forEach({ memoryBytes: GIB }) }],
  ['disk-too-small', onCloud(withDisk(30)), order(withDisk(20), 19)],
  ['new-nodes-required', onCloud(withDisk(30)), order(withDisk(20))],
  ['size-too-small', onCloud(machineFor({ size: 'large' }), { parameters: { shared_buffers: '4GB' } }), order(machineFor())],
  ['migration-running', existing(...servingCluster(), ...MIGRATION), { plan }],
  ['cluster-stopped', { ...LOCAL, status: 'stopped' }, { plan, newNodes: true }],
  ['too-many-nodes', existing(...servingCluster({ nodes: NODES_MAX })), { plan, newNodes: true }],
])('refuses with %s', (code, cluster, input) => expect(() => planned(cluster, input)).toThrow(code));

it('passes over a lost primary in a removal only if its plan says so, since its history may show that it waited', () => {
  const input = { plan, newNodes: true };
  const current = planned(LOCAL, input);
  const former = { ...current, steps: current.steps.map(({ dispensable: _, ...step }) => step) };
  const isSkippable = (stored: OperationPlan) =>
    readRunbook(resizeCluster, givenOf(resizeCluster, LOCAL, input, stored)).steps.find((step) => step.planned.name === 'release-replica-2')?.skippable;
  expect([current, former].map(isSkippable)).toEqual([true, false]);
});
