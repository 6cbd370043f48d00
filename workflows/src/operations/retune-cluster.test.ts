import type { ClusterEvent, DeployClusterInput, MachineSize, OperationPlan } from '@holdfast/domain';
import { ABSENT_CLUSTER } from '@holdfast/domain';
import { CLUSTER_ID, clusterFor, existing, node, servingCluster } from '../../../domain/src/cluster/cluster.test-support.js';
import { deployCluster } from './deploy-cluster.js';
import { planOperation, type PlanResult } from './index.js';

const GIB = 1024 ** 3;
const CONTEXT = { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: ['18'] } };
const VALKEY = { engine: 'valkey', version: '9' };

const host = (gib: number): MachineSize => ({ memoryBytes: gib * GIB, cpuCount: 4, diskBytes: 100 * GIB });
const hosts = (...gibs: number[]): object => ({ machines: Object.fromEntries(gibs.map((gib, at) => [node(at + 1).nodeId, host(gib)])) });
const tunedFor = (gib: number): ClusterEvent[] =>
  [1, 2, 3].map((ordinal) => ({
    type: 'NodeTuned',
    data: { clusterId: CLUSTER_ID, nodeId: node(ordinal).nodeId, plan: 'HOST', tunedFor: { ...host(gib), leastMemoryBytes: gib * GIB, mostCpuCount: 4 } },
  }));

const plan = (input: object, shape: Partial<DeployClusterInput> = {}, more: ClusterEvent[] = [], kind = 'retune-cluster'): PlanResult =>
  planOperation(existing(...clusterFor('retune-cluster', shape), ...more), { kind, input }, CONTEXT);
const planned = (result: PlanResult): OperationPlan => {
  if (!result.planned) throw new Error(result.refusal.detail);
  return result.plan;
};
const stepsOf = (result: PlanResult): string[] => planned(result).steps.map(({ name }) => name);

const WITHOUT_PAUSE = ['check-nodes', 'tune-servers', 'publish', 'check-settings'];

describe('retune-cluster', () => {
  it('shows each value before and after, and switches over to the largest replica', () => {
    const { warnings, steps } = planned(plan(hosts(64, 8, 16)));
    expect(warnings[0]).toContain(`${node(1).name} (64 GiB of memory, 4 cores, 100 GiB of disk): shared_buffers 256MB → 15992MB, `);
    expect(warnings).toContainEqual(expect.stringContaining(`The new primary ${node(3).name} has less memory than ${node(1).name}`));
    expect(steps.map(({ name }) => name)).toContain('restart-former-primary');
  });

  it('restarts the primary on request, or if it is alone', () => {
    for (const result of [plan({ ...hosts(8, 8, 8), restart: true }, {}, tunedFor(8)), plan(hosts(8), { nodes: 1, mode: 'single' })]) {
      expect(stepsOf(result)).toContain('restart-primary');
      expect(stepsOf(result)).not.toContain('switch-endpoint');
    }
  });

  it('leaves the primary alone if its settings stay, or need no restart', () => {
    for (const result of [plan(hosts(8, 16, 8), {}, tunedFor(8)), plan(hosts(64, 64, 64), VALKEY)]) {
      expect([stepsOf(result), planned(result).expectedWritePauseMs]).toEqual([WITHOUT_PAUSE, 0]);
    }
  });

  it('is refused for machines of a plan’s size, and for a host that has become too small', () => {
    expect(planOperation(existing(...servingCluster()), { kind: 'retune-cluster', input: {} }, CONTEXT)).toMatchObject({ refusal: { code: 'sized-by-plan' } });
    const set: ClusterEvent = { type: 'ParametersChanged', data: { clusterId: CLUSTER_ID, parameters: { maxmemory: '6gb' } } };
    expect(plan(hosts(8, 4, 8), VALKEY, [set])).toMatchObject({ refusal: { code: 'host-too-small', detail: expect.stringContaining(node(2).name) } });
  });
});

describe('on hosts', () => {
  const titleOf = (more: object): string | undefined => {
    const input = deployCluster.complete?.({ name: 'shop', engine: 'postgresql', provider: 'ssh', ...more }) ?? {};
    return planned(planOperation(ABSENT_CLUSTER, { kind: 'deploy-cluster', input }, CONTEXT)).steps.find(({ name }) => name === 'provision-machines')?.title;
  };

  it('a deployment names a size only if one was asked for', () => {
    expect(titleOf({})).not.toContain('SMALL');
    expect(titleOf({ plan: 'SMALL-1C-1G' })).toContain('of size SMALL-1C-1G');
  });

  it('a value that a machine has no room for is refused in the plan', () => {
    const configure = (value: string): PlanResult =>
      plan({ set: { innodb_buffer_pool_size: value } }, { engine: 'mariadb', version: '10.11' }, tunedFor(8), 'configure-cluster');
    expect(configure('8 GB')).toMatchObject({ refusal: { code: 'parameter-refused', detail: expect.stringContaining('8 GiB of memory has room for') } });
    expect(configure('6 GB')).toMatchObject({ planned: true });
  });
});
