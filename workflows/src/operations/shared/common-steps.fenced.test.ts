import { CLUSTER_ID, existing, node, servingCluster } from '../../../../domain/src/cluster/cluster.test-support.js';
import type { RunbookGiven, StepTools, StepUndo } from '../../lib/operation.js';
import { stopNodes } from './common-steps.js';
import { oneAtATime } from './rolling/restart-steps.js';

const cluster = existing(...servingCluster(), { type: 'NodeFenced', data: { clusterId: CLUSTER_ID, nodeId: node(3).nodeId } });

const undoStop = async (tools: StepTools) => {
  const steps: { undo: StepUndo }[] = [];
  stopNodes({ cluster, step: (_: string, step: { undo: StepUndo }) => steps.push(step) } as unknown as RunbookGiven, { primaries: 'first' });
  await steps[0]?.undo.do(tools);
};

it.each([
  ['the undo of a stop', undoStop],
  ['restarting the replicas', (tools: StepTools) => oneAtATime(tools, cluster.nodes, async () => undefined)],
])('%s does not start a fenced replica, which may be a former primary', async (_, work) => {
  const started: Record<string, string> = {};
  await work({
    engine: { startNode: async (id: string, how: string) => (started[id] = how), expectHealthy: async () => undefined, bringBackNode: async () => undefined },
    each: (items: unknown[], each: (item: unknown) => unknown) => Promise.all(items.map(each)),
    patched: () => true,
  } as unknown as StepTools);
  expect(started).toMatchObject({ [node(2).nodeId]: 'unless-lost', [node(3).nodeId]: 'unless-fenced' });
});
