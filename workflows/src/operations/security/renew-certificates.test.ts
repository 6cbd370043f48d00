import { clusterToPlan } from '@holdfast/domain';
import { CLUSTER_ID, existing, servingCluster } from '../../../../domain/src/cluster/cluster.test-support.js';
import type { ForwardStep, StepTools } from '../../lib/operation.js';
import { renewCertificates } from './renew-certificates.js';

/** What the step `certify-servers` does on a cluster of three that has no certificates; each call takes a moment. */
const certifying = async (engine: string, version: string): Promise<string[]> => {
  const steps = new Map<string, ForwardStep<unknown>>();
  const list = <R>(name: string, step: ForwardStep<R>): { result: R } => {
    steps.set(name, step);
    return { result: undefined as R };
  };
  const context = { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: [version] } };
  const cluster = clusterToPlan(existing(...servingCluster({ nodes: 3, engine, version })), { kind: renewCertificates.name, input: {} }, context);
  renewCertificates.runbook({ cluster, input: {}, plan: { steps: [{ name: 'certify-servers' }] }, step: list, forwardStep: list } as never);
  const calls: string[] = [];
  const call = (name: string) => async (...ids: unknown[]): Promise<null> => {
    const node = cluster.nodes.findIndex(({ id }) => id === ids.flat().findLast((each) => typeof each === 'string')) + 1;
    calls.push(`${name} ${node}`);
    await new Promise((resolve) => setImmediate(resolve));
    calls.push(`${node} is done`);
    return null;
  };
  const each: StepTools['each'] = (items, work) => Promise.all(items.map(work));
  const nothing = async (): Promise<void> => undefined;
  const fake = { certifyNode: call('certify'), verifyReplication: call('verify'), startNode: nothing, expectHealthy: nothing, bringBackNode: nothing };
  await steps.get('certify-servers')?.do({ each, engine: fake, patched: () => true } as unknown as StepTools);
  return calls;
};

describe('the first certificates of a cluster, with the plan of an earlier release,', () => {
  it('restart one replica after the other where servers take them only when they start', async () => {
    expect(await certifying('mariadb', '10.11')).toEqual(['certify 1', '1 is done', 'certify 2', '2 is done', 'verify 2', '2 is done', 'certify 3', '3 is done', 'verify 3', '3 is done']);
  });
  it('come to all at once where nothing restarts', async () => {
    expect((await certifying('postgresql', '18')).slice(0, 3)).toEqual(['certify 1', 'certify 2', 'certify 3']);
  });
});

it.each([
  [0, undefined],
  [1, { failsWith: expect.objectContaining({ code: 'plaintext-still-accepted' }) }],
])('requiring TLS with %d unreachable nodes records the others, and fails if it has missed one', async (unreachable, result) => {
  const steps = new Map<string, ForwardStep<unknown>>();
  const list = steps.set.bind(steps);
  const cluster = existing(...servingCluster({ nodes: 3 }));
  renewCertificates.runbook({ cluster, input: { refuseClear: true }, step: list, forwardStep: list } as never);
  const recorded: unknown[] = [];
  const tools = {
    each: (items: unknown[], work: (item: unknown) => Promise<unknown>) => Promise.all(items.map(work)),
    engine: { certifyNode: async (id: string) => (cluster.nodes.findIndex((node) => node.id === id) < unreachable ? undefined : { onlyEncrypted: true }) },
    record: async (...facts: unknown[]) => recorded.push(...facts),
    patched: () => true,
  };
  expect(await steps.get('refuse-clear')!.do(tools as unknown as StepTools)).toEqual(result);
  expect(recorded).toHaveLength(3 - unreachable);
});
