import { grantorsOf, topologyOf, type ClusterNode, type ClusterShape, type Refusal } from '@holdfast/domain';
import { operation, type RunbookGiven, type StepUndo } from '../../lib/operation.js';
import { conflict, namesOf } from '../../lib/plan-operation.js';
import { closeEndpoint, ONLY_READS, stopNodes } from '../shared/common-steps.js';

/**
 * Takes a cluster out of service, with its data and machines as they are. Clients are refused first, then the servers stop in an order in which no
 * node lacks what another has. Until `publish` begins a cancel brings everything back.
 */
export const stopCluster = operation({
  name: 'stop-cluster',
  summary: 'Stops all servers of a cluster cleanly and keeps their data. Clients are refused until it is started.',
  route: 'POST /v1/clusters/{cluster}/stop',
  permission: 'cluster.stop',
  command: 'clusters stop <cluster>',
  examples: ['shop', 'shop --plan-only', 'shop --confirm shop --wait --reason "no tests at the weekend"'],
  confirm: true,
  duringMigration: 'never',
  input: {},
  refuse: ({ cluster }) => refuseWhileInspected(cluster),
  runbook: (given) => {
    const { cluster, step, forwardStep } = given;
    const { name, nodes } = cluster;
    const { hasEndpoint, startsTogether, failoverBy } = topologyOf(cluster);
    if (startsTogether) {
      const last = lastOf(nodes);
      step('preflight', { title: `Check that ${last.name}, which stops last, accepts writes.`, nodes: [last], deadline: '2m', do: ({ group }) => group.expectServing(last.id), noUndo: ONLY_READS });
    }
    if (hasEndpoint) closeEndpoint(given);
    const grantors = grantorsOf(cluster).map(({ name }) => name);
    // Otherwise the primary could not be started again without the grantor's machine.
    if (grantors.length > 0) {
      step('waive-lease', {
        title: `Stop using ${grantors.join(' or ')} as the primary's lease grantor.`,
        deadline: '30s',
        do: ({ endpoint }) => endpoint.moveLeases({ awayFrom: nodes.map(({ id }) => id) }),
        noUndo: 'Opening the addresses again restores the leases.',
      });
    }
    if (startsTogether) stopGroup(given);
    // Stop the primary first, so that replicas receive all its log. Shard replicas would fail over, so they stop before their primary.
    else stopNodes(given, { primaries: failoverBy === 'servers' ? 'last' : 'first', machinesStay: true });

    // Point of no return: the watcher stops monitoring the nodes.
    forwardStep('publish', {
      title: 'Mark the cluster as stopped.',
      deadline: '1m',
      do: ({ record }) => record({ type: 'ClusterStopped', ...(startsTogether ? { lastNodeId: lastOf(nodes).id } : {}) }),
    });
    return {
      nodesTouched: nodes,
      writes: 'none',
      dataAtRisk: 'Nothing: every server flushes its data to disk before it stops.',
      warnings: [{ danger: `Clients of ${name} are refused until it is started. Its machines stay, at the same cost.` }],
      stillBilled: 'The machines keep running, and are still billed in full. To stop paying, delete the cluster.',
      undo: `Start ${name}.`,
    };
  },
});

const lastOf = (nodes: readonly ClusterNode[]): ClusterNode => nodes.at(-1) as ClusterNode;

/** Stops the members one at a time. The last one has all transactions, and bootstraps the group at the next start. */
const stopGroup = ({ cluster: { nodes }, step }: RunbookGiven): void => {
  const last = lastOf(nodes);
  const others = nodes.slice(0, -1);
  const undo: StepUndo = { title: 'Start the group again.', do: ({ group }) => group.startGroup(nodes.map(({ id }) => id)) };
  step('stop-others', {
    title: `Take ${namesOf(others).join(', ')} out of the group and stop them one at a time; ${last.name} must then serve alone.`,
    nodes,
    deadline: '10m',
    do: async ({ engine, group }) => {
      for (const { id } of others) await engine.stopNode(id);
      await group.verifyGroup([last.id]);
    },
    undo,
  });
  step('stop-last', { title: `Stop ${last.name}.`, nodes: [last], deadline: '5m', do: ({ engine }) => engine.stopNode(last.id), undo });
};

/** Refuses to stop the servers of a cluster while one of its nodes runs an inspection. */
export const refuseWhileInspected = ({ nodes }: ClusterShape): Refusal | undefined => {
  const name = nodes.find(({ inspectionPort }) => inspectionPort !== undefined)?.name;
  return name === undefined ? undefined : conflict('inspection-runs', `The read-only server on ${name} would keep running. First run ./holdfast nodes end-inspection ${name}`);
};
