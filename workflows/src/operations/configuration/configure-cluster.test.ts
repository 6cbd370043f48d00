import { clusterToPlan } from '@holdfast/domain';
import { CLUSTER_ID, existing, servingCluster } from '../../../../domain/src/cluster/cluster.test-support.js';
import type { ForwardStep, StepTools } from '../../lib/operation.js';
import { configureCluster } from './configure-cluster.js';

/** What the step `reset-password` of a cluster with three nodes does, until the call with this number fails. */
const resetting = async (failing?: number): Promise<string[]> => {
  const context = { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: ['18'] } };
  const input = { resetPassword: 'administrator' };
  const steps = new Map<string, ForwardStep<unknown>>();
  const list = <R>(name: string, step: ForwardStep<R>): { result: R } => {
    steps.set(name, step);
    return { result: undefined as R };
  };
  const cluster = clusterToPlan(existing(...servingCluster({ nodes: 3 })), { kind: configureCluster.name, input }, context);
  configureCluster.runbook({ cluster, input, step: list, forwardStep: list } as never);
  const calls: string[] = [];
  const call = (name: string) => async (): Promise<void> => {
    if (calls.push(name) === failing) throw new Error('A test.');
  };
  const engine = { configureNode: call('configure'), activatePasswords: call('activate') };
  await steps.get('reset-password')?.do({ engine } as unknown as StepTools).catch(() => undefined);
  return calls;
};

describe('a new password', () => {
  it('is shown once every server takes it, and not before', async () => {
    expect(await resetting()).toEqual(['configure', 'configure', 'configure', 'activate']);
    expect(await resetting(3)).toEqual(['configure', 'configure', 'configure']);
  });
  it("needs a permission of its own where it is the administrator's", () => {
    const inputs = [{}, { resetPassword: 'application' }, { resetPassword: 'administrator' }];
    expect(inputs.map((input) => configureCluster.furtherPermission?.(input))).toEqual([undefined, undefined, 'credentials.administrator']);
  });
});
