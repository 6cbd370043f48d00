import { clusterToPlan, type ClusterEvent, type ClusterShape, type OperationPlan } from '@holdfast/domain';
import { CLUSTER_ID, clusterFor, existing, node } from '../../../../domain/src/cluster/cluster.test-support.js';
import { onNodes } from '../../../../domain/src/cluster/endpoint.test-support.js';
import type { StepTools } from '../../lib/operation.js';
import { givenOf, readRunbook } from '../../lib/plan-operation.js';
import { operationNamed, planOperation } from '../index.js';

const CONTEXT = { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: ['18'] } };
const [FIRST, SECOND, THIRD] = [node(1).nodeId, node(2).nodeId, node(3).nodeId];
const SIZE = { memoryBytes: 64 * 1024 ** 3, cpuCount: 4, diskBytes: 100 * 1024 ** 3 };
const INPUTS: Readonly<Record<string, object>> = {
  'drain-node': { nodeId: FIRST },
  'reboot-node': { nodeId: FIRST },
  'retune-cluster': { machines: { [FIRST]: SIZE, [SECOND]: SIZE, [THIRD]: SIZE } },
  'add-extensions': { extensions: ['auto_explain'] },
};

interface Accepted {
  readonly kind: string;
  readonly cluster: ClusterShape;
  readonly plan: OperationPlan;
}

const accept = (kind: string, more: readonly ClusterEvent[]): Accepted => {
  const [state, request] = [existing(...clusterFor('retune-cluster'), ...more), { kind, input: INPUTS[kind] ?? {} }];
  const result = planOperation(state, request, CONTEXT);
  if (!result.planned) throw new Error(result.refusal.detail);
  return { kind, cluster: clusterToPlan(state, request, CONTEXT), plan: result.plan };
};

/** Runs the steps, and returns the calls from `promote` on, and the notices. `verify` gets `skipped.result` instead of running. */
const run = async ({ kind, cluster, plan }: Accepted, skipped?: { result: unknown; isPatched?: false }): Promise<{ calls: string[]; notices: string }> => {
  const calls: string[] = [];
  const noting =
    (name: string) =>
    async (...given: unknown[]): Promise<object> => {
      calls.push(`${name} ${JSON.stringify(given)}`);
      return { restartNeeded: ['shared_buffers'] };
    };
  const activities = new Proxy({}, { get: (_, name: string) => noting(name) });
  const each: StepTools['each'] = (items, work) => Promise.all(items.map(work));
  const patched = (): boolean => skipped?.isPatched ?? true;
  const tools = { engine: activities, endpoint: activities, machines: activities, record: noting('record'), each, patched } as unknown as StepTools;
  const results = new Map<string, unknown>();
  const operation = operationNamed(kind);
  for (const { planned, do: work } of readRunbook(operation, givenOf(operation, cluster, INPUTS[kind] ?? {}, plan), results).steps) {
    if (planned.name === 'promote') calls.length = 0;
    results.set(planned.name, planned.name === 'verify' && skipped !== undefined ? skipped.result : await work(tools));
  }
  return { calls, notices: JSON.stringify([...results.values()]) };
};

describe('an operation with a switchover', () => {
  it.each(Object.keys(INPUTS))('%s promotes the node of its plan, although the rule would choose another by now', async (kind) => {
    const [before, now] = [accept(kind, onNodes(3)), accept(kind, onNodes(2))];
    expect((await run(now)).calls[0]).toBe(`promote ["${THIRD}"]`);
    const { calls } = await run({ ...now, plan: before.plan });
    expect(calls.slice(0, 2)).toEqual([`promote ["${SECOND}"]`, `routeEndpoint [{"writesTo":"${SECOND}"}]`]);
    expect(calls).not.toContainEqual(expect.stringContaining(`verifyReplication ["${THIRD}"`));
  });

  it.each([['reboot-node', 'is not rebooted']])('%s leaves the former primary running after a skipped verify', async (kind, notice) => {
    const accepted = accept(kind, onNodes(1, 2));
    const stop = `stopNode ["${FIRST}"]`;
    expect((await run(accepted)).calls).toContain(stop);
    expect((await run(accepted, { result: undefined, isPatched: false })).calls).toContain(stop);
    for (const result of [undefined, { notice: 'The primary does not answer any more.' }]) {
      const { calls, notices } = await run(accepted, { result });
      expect(calls.filter((call) => /^(stopNode|rebootNode|startNode|moveEndpoint)|NodeFenced|NodeReturning/.test(call))).toEqual([]);
      expect(calls).toContain('routeEndpoint []');
      expect(notices).toContain(`${node(1).name} ${notice}`);
    }
  });
});
