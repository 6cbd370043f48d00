import { clusterToPlan, type Configured, type OperationPlan } from '@holdfast/domain';
import { CLUSTER_ID, existing, servingCluster } from '../../../../../domain/src/cluster/cluster.test-support.js';
import type { StepTools } from '../../../lib/operation.js';
import { givenOf, readRunbook } from '../../../lib/plan-operation.js';
import { configureCluster } from '../../configuration/configure-cluster.js';

type Found = Pick<Configured, 'restartNeeded' | 'stillHigher'>;
const WAITS: Found = { restartNeeded: ['max_connections'] };
const ON_REPLICAS = ['preflight', 'configure', 'publish', 'restart-replicas'];

/** Runs the steps on a primary and a replica that answer as given, and returns the calls that restart a server or hold clients. */
const restarts = async (planned: string[], input: object, found: readonly [primary: Found, replica: Found], gated = false): Promise<string[]> => {
  const context = { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: ['18'] } };
  const cluster = clusterToPlan(existing(...servingCluster({ nodes: 2 })), { kind: configureCluster.name, input }, context);
  const calls: string[] = [];
  const indexOf = (id: string): number => cluster.nodes.findIndex((node) => node.id === id);
  const noting = (name: string) => async (id: string, when?: string) =>
    void calls.push([name, indexOf(id) === 0 ? 'primary' : 'replica', when].join(' ').trim());
  const nothing = async (): Promise<void> => undefined;
  const engine = {
    ...{ verifyReplication: nothing, prepareRestart: nothing, stopNode: noting('stop'), startNode: noting('start'), restartReplica: noting('restart') },
    ...{ expectHealthy: async () => void calls.push('check'), bringBackNode: nothing },
    configureNode: async (id: string) => ({ ...found[indexOf(id)], changedPasswords: [] }),
  };
  const endpoint = { routeEndpoint: async (routing?: object) => void calls.push(routing === undefined ? 'open' : 'hold') };
  const results = new Map<string, unknown>();
  const patched = (change: string): boolean => gated || change !== 'restarts-only-while-healthy';
  const tools = { engine, endpoint, record: nothing, patched } as unknown as StepTools;
  const plan = { steps: planned.map((name) => ({ name })) } as unknown as OperationPlan;
  const { steps } = readRunbook(configureCluster, givenOf(configureCluster, cluster, input, plan), results);
  for (const name of planned) results.set(name, await steps.find((step) => step.planned.name === name)!.do(tools));
  return calls;
};

describe('configure-cluster with the plan of an earlier release', () => {
  it('restarts only the replicas for a higher limit', async () => {
    const set = { max_connections: '300' };
    expect(await restarts(ON_REPLICAS, { set }, [WAITS, WAITS])).toEqual(['restart replica']);
  });
  it('starts what an earlier attempt has stopped, and checks all nodes before a restart', async () => {
    expect(await restarts(ON_REPLICAS, { set: { max_connections: '300' } }, [WAITS, WAITS], true)).toEqual([
      'start replica unless-lost',
      'check',
      'restart replica',
    ]);
  });
  it('restarts nothing for a reloadable change, whatever else is pending', async () => {
    expect(await restarts(ON_REPLICAS, { set: { work_mem: '16MB' } }, [WAITS, WAITS])).toEqual([]);
  });
});
