import type { ClusterEvent, DeployClusterInput, MachineSize, OperationPlan } from '@holdfast/domain';
import { ABSENT_CLUSTER } from '@holdfast/domain';
import { CLUSTER_ID, clusterFor, existing, node, servingCluster } from '../../../../domain/src/cluster/cluster.test-support.js';
import { onNodes } from '../../../../domain/src/cluster/endpoint.test-support.js';
import { deployCluster } from '../clusters/deploy-cluster.js';
import { planOperation, type PlanResult } from '../index.js';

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

const having = (parameters: Record<string, string>): ClusterEvent => ({ type: 'ParametersChanged', data: { clusterId: CLUSTER_ID, parameters } });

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

describe('the successor of a primary', () => {
  const promoted = (result: PlanResult): string | undefined => planned(result).steps.find(({ name }) => name === 'promote')?.title;

  it('is the holder if the other replica is much smaller', () => {
    const sizes = [...tunedFor(64).slice(0, 2), ...tunedFor(8).slice(2)];
    expect(promoted(plan(hosts(64, 64, 8), {}, onNodes(2)))).toContain(node(2).name);
    expect(promoted(plan({ nodeId: node(1).nodeId }, {}, [...onNodes(2), ...sizes], 'reboot-node'))).toContain(node(2).name);
  });

  it('is not the holder among replicas of about one size', () => {
    expect(promoted(plan(hosts(64, 64, 63), {}, onNodes(2)))).toContain(node(3).name);
  });
});

describe('a limit of memory', () => {
  it('of PostgreSQL is refused for a host that has no room for it', () => {
    for (const value of ['6GB', '6.5GB', '786432']) {
      expect(plan(hosts(8, 4, 8), {}, [having({ shared_buffers: value })])).toMatchObject({ refusal: { code: 'host-too-small' } });
      expect(plan(hosts(8, 8, 8), {}, [having({ shared_buffers: value })])).toMatchObject({ planned: true });
    }
  });

  it('that a user has set decides the backlog, which counts towards it', () => {
    expect(planned(plan(hosts(64, 64, 64), VALKEY, [having({ maxmemory: '1gb' })])).warnings[0]).not.toContain('repl-backlog-size');
    const lowered = plan({ set: { maxmemory: '1gb' } }, VALKEY, [having({ 'repl-backlog-size': '600mb' })], 'configure-cluster');
    expect(lowered).toMatchObject({ refusal: { code: 'parameter-refused', detail: expect.stringContaining('counts towards maxmemory') } });
  });

  it('puts the keys of a cache at risk when it gets lower', () => {
    const cache = [...tunedFor(8), having({ 'maxmemory-policy': 'allkeys-lru' })];
    const risks = (more: ClusterEvent[], gib: number): string[] =>
      [plan(hosts(gib, gib, gib), VALKEY, more), plan({ set: { maxmemory: `${gib * 768}mb` } }, VALKEY, more, 'configure-cluster')].map(
        (result) => planned(result).dataAtRisk.split(/[ :]/)[0] ?? '',
      );
    expect([risks(cache, 4), risks(cache, 8), risks(tunedFor(8), 4)].join(' ')).toBe('Keys,Keys Nothing,Nothing Nothing,Nothing');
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
