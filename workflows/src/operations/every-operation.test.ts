import { ABSENT_CLUSTER, makesCluster, type DeployClusterInput, type MachineSupply, type OperationPlan, type OperationRequest } from '@holdfast/domain';
import * as fc from 'fast-check';
import { CLUSTER_ID, clusterFor, deployInput, existing, newClusterInput, node, requiredOf, servingCluster } from '../../../domain/src/cluster/cluster.test-support.js';
import { isAboutNode } from '../lib/plan-operation.js';
import { OPERATIONS, operationNamed, planOperation } from './index.js';

const offer = { engineVersions: ['18'] };
const CONTEXT = { clusterId: CLUSTER_ID, generation: 1, offer };

/** Shapes of clusters, each with a node that every operation can be about. The fixtures' engine has no groups and shards, which only deployments mind. */
const shapes: fc.Arbitrary<Partial<DeployClusterInput> & { readonly nodes: number }> = fc.oneof(
  fc.record({ nodes: fc.integer({ min: 3, max: 15 }), replication: fc.constantFrom('async' as const, 'sync' as const) }),
  fc.record({ mode: fc.constant('multi-primary' as const), nodes: fc.integer({ min: 4, max: 15 }) }),
  fc.record({ shards: fc.integer({ min: 4, max: 5 }), replicasPerShard: fc.constant(2) }).map((shape) => ({ ...shape, mode: 'sharded' as const, nodes: shape.shards * 3 })),
);

/** Every request that the declarations allow: without more, and with each of its flags and pairs. */
const requestsFor = (shape: Partial<DeployClusterInput>): OperationRequest[] =>
  OPERATIONS.flatMap((operation): OperationRequest[] => {
    const about = isAboutNode(operation) ? { nodeId: node(2).nodeId, confirm: node(2).name } : { confirm: 'orders' };
    if (makesCluster(operation.name)) return [{ kind: operation.name, input: newClusterInput(operation.name, shape) }];
    const flags: object[] = Object.entries(operation.input).flatMap(([name, { type }]): object[] => (type === 'flag' ? [{ [name]: true }] : type === 'pairs' ? [{ [name]: { jit: 'off' } }] : name === 'shard' ? [{ shard: 2 }] : []));
    const required = requiredOf(operation.input);
    return [{}, ...flags].map((more) => ({ kind: operation.name, input: { ...about, ...required, ...more } }));
  });

const plansFor = (shape: Partial<DeployClusterInput>): OperationPlan[] =>
  requestsFor(shape).flatMap((request) => {
    const result = planOperation(makesCluster(request.kind) ? ABSENT_CLUSTER : existing(...clusterFor(request.kind, shape)), request, CONTEXT);
    return result.planned ? [result.plan] : [];
  });

/** There are few shapes, and planning them all takes long. */
const known = new Map<string, OperationPlan[]>();
const knownPlansFor = (shape: Partial<DeployClusterInput>): OperationPlan[] => {
  const key = JSON.stringify(shape);
  return known.get(key) ?? (known.set(key, plansFor(shape)).get(key) as OperationPlan[]);
};
const sampled = await fc.sample(shapes, { numRuns: 60 });
const everyPlan = (check: (plan: OperationPlan) => void): void => [...new Set(sampled.map(knownPlansFor))].flat().forEach(check);

describe('every operation', () => {
  it.each(OPERATIONS.map((operation) => [operation.name, operation] as const))('%s is declared whole', (_, operation) => {
    expect(operation.summary).toMatch(/^[A-Z].*\.$/);
    expect(operation.route).toMatch(/^(?:POST|PUT|DELETE) \/v1\/clusters/);
    expect(operation.command).toMatch(/^(?:clusters|nodes|access|credentials|backups|migrations|databases|users|schema|rows|standbys|drills)(?: [a-z-]+){1,2} <[a-z]+>$/);
    expect(operation.examples.length).toBeGreaterThan(0);
    expect(operationNamed(operation.name)).toBe(operation);
  });
  it('has a name, a route, a permission and a command of its own', () => {
    expect(new Set(OPERATIONS.map(({ command, flag }) => `${command} ${flag}`)).size).toBe(OPERATIONS.length);
    for (const key of ['name', 'route', 'permission'] as const) expect(new Set(OPERATIONS.map((operation) => operation[key])).size).toBe(OPERATIONS.length);
  });
  it('is only found by its name', () => expect(() => operationNamed('paint-cluster')).toThrow('no operation paint-cluster'));
});

describe('every plan', () => {
  it('is there for every operation, in each mode that has it', () => {
    const kinds = (shape: Partial<DeployClusterInput>) => [...new Set(plansFor(shape).map(({ kind }) => kind))].sort();
    expect(kinds({ nodes: 3 })).toEqual(OPERATIONS.map(({ name }) => name).sort());
    expect(kinds({ mode: 'multi-primary', nodes: 4 })).toEqual(OPERATIONS.map(({ name }) => name)
      .filter((name) => !makesCluster(name) && !/-migration$|-cdc|-acme|-extensions|-standby|-site|-schema|-rows?\b/.test(name) && !['disable-pool', 'enable-pool', 'end-inspection',
        'inspect-node', 'fail-over-cluster', 'promote-node', 'drill-switchover', 'drill-failover',
        'roll-back-upgrade', 'finish-upgrade',
        'set-priority', 'set-replication', 'renew-certificates'].includes(name)).sort());
    expect(kinds({ mode: 'sharded', shards: 4, replicasPerShard: 2, nodes: 12 })).toEqual(OPERATIONS.map(({ name }) => name)
      .filter((name) => !makesCluster(name) && !/-migration$|-cdc|-acme|-extensions|-standby|-site|-rows?\b/.test(name) && !['disable-pool', 'enable-pool', 'end-inspection',
        'set-priority', 'inspect-node', 'renew-certificates', 'replace-endpoint', 'move-endpoint', 'drill-switchover', 'drill-failover',
        'restore-in-place', 'revert-restore', 'accept-restore', 'upgrade-cluster', 'roll-back-upgrade', 'finish-upgrade'].includes(name)).sort());
  });
  it('has steps with names of their own, sentences, and a deadline', () => {
    everyPlan((plan) => {
      expect(new Set(plan.steps.map((step) => step.name)).size).toBe(plan.steps.length);
      for (const step of plan.steps) {
        expect(step.name).toMatch(/^[a-z]+(-[a-z]+)*(-\d+)?$/);
        expect(step.title).toMatch(/^[A-Z].*\.$/);
        expect(step.title).not.toMatch(/undefined|\[object|NaN| {2}/);
        expect(step.deadlineMs).toBeGreaterThanOrEqual(1000);
      }
    });
  });
  it('goes only forward once it has passed its point of no return', () => {
    everyPlan((plan) => {
      const after = plan.steps.map((step) => step.afterPointOfNoReturn);
      expect(after).toEqual([...after].sort((a, b) => Number(a) - Number(b)));
      expect(after.at(-1)).toBe(true);
      for (const step of plan.steps.filter((each) => each.afterPointOfNoReturn)) expect(step).toMatchObject({ undo: { none: expect.any(String) }, whenOverdue: 'ask' });
    });
  });
  it('says how it is undone, what could be lost, and which nodes it touches', () => {
    everyPlan((plan) => {
      expect(plan.undo).toMatch(/\.$/);
      expect(plan.dataAtRisk).toMatch(/\.$/);
      for (const name of plan.nodesTouched) expect(name).toMatch(/^(?:pg-[0-9a-f]{6}|orders-\d+)$/);
    });
  });
  it('is the same for the same cluster, so that its hash can be agreed to', async () => {
    await fc.assert(fc.property(shapes, (shape) => expect(JSON.stringify(knownPlansFor(shape))).toBe(JSON.stringify(plansFor(shape)))), { numRuns: 20 });
  });
});

describe('an operation that makes machines', () => {
  const supply = (free: number): MachineSupply => ({ free, inUse: 0, unusable: [], remedy: 'Add a host.' });
  const deploy = (machines: MachineSupply | undefined, engineVersions: readonly string[], changes: Partial<DeployClusterInput> = {}) =>
    planOperation(ABSENT_CLUSTER, { kind: 'deploy-cluster', input: deployInput(changes) }, { ...CONTEXT, offer: { engineVersions, ...(machines === undefined ? {} : { machines }) } });
  it('is refused where there are too few, the endpoint counted', () => {
    expect(deploy(supply(3), ['18'], { endpoint: 'machine' })).toMatchObject({ planned: false, refusal: { code: 'not-enough-machines' } });
    expect(deploy(supply(2), ['18'])).toMatchObject({ planned: false, refusal: { extra: { needed: 3 } } });
    expect(deploy(supply(3), ['18'])).toMatchObject({ planned: true });
    expect(deploy(supply(4), ['18'])).toMatchObject({ planned: true });
    expect(deploy(undefined, ['18'])).toMatchObject({ planned: true });
  });
  it('is not refused for a version where there is no machine that could have one', () => {
    expect(deploy(supply(0), [])).toMatchObject({ planned: false, refusal: { code: 'not-enough-machines' } });
    expect(deploy(supply(9), [])).toMatchObject({ planned: false, refusal: { code: 'version-not-available' } });
  });
  it('is refused for a wrong request first: more machines would not make it right', () => {
    expect(deploy(supply(0), [], { name: 'X' })).toMatchObject({ planned: false, refusal: { code: 'invalid-name' } });
  });
  it('is refused for a node that there is no machine for', () => {
    const context = { ...CONTEXT, offer: { engineVersions: [], machines: supply(0) } };
    expect(planOperation(existing(...servingCluster()), { kind: 'add-node', input: {} }, context)).toMatchObject({ planned: false, refusal: { code: 'not-enough-machines' } });
    expect(planOperation(existing(...servingCluster()), { kind: 'delete-cluster', input: { confirm: 'orders' } }, context)).toMatchObject({ planned: true });
  });
});
