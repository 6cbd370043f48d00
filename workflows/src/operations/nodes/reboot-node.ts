import { operation } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { REBOOT, refuseRolling, ROLLING_INPUT, rollNodes } from '../shared/rolling/rolling-change.js';

/**
 * Reboots a node's machine. The server is shut down cleanly first and catches up afterwards. The cluster serves meanwhile: a replica
 * takes over from a primary first, and stays the primary; a group must keep its majority. From `stop-server` on it only goes forward: a machine that does not
 * come back is left out, so that the cluster can be changed again.
 */
export const rebootNode = operation({
  name: 'reboot-node',
  summary: 'Reboots a node’s machine while the other nodes keep serving. A primary is switched over to a replica first.',
  route: 'POST /v1/clusters/{cluster}/nodes/{node}/reboot',
  permission: 'node.reboot',
  command: 'nodes reboot <node>',
  examples: ['shop-2 --wait', 'shop-2 --plan-only', 'shop-2 --allow-downtime --reason "new kernel"'],
  confirm: false,
  duringMigration: 'on-replicas',
  input: ROLLING_INPUT,
  refuse: ({ cluster, node, input }) => {
    if (node.status !== 'active') return conflict('node-not-active', `${node.name} is ${node.status}; only an active node can be restarted.`);
    return refuseRolling({ cluster, input }, { ...REBOOT, manner: 'cure', nodes: [node] });
  },
  runbook: (given) => {
    const rolled = rollNodes(given, { ...REBOOT, manner: 'cure', nodes: [given.node] });
    return { ...rolled, undo: rolled.switched?.undo ?? 'There is nothing to undo.' };
  },
});
