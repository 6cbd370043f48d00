import { operation } from '../../lib/operation.js';
import { checkRolling, REBOOT, refuseRolling, ROLLING_INPUT, rollNodes } from '../shared/rolling/rolling-change.js';

export const rebootCluster = operation({
  name: 'reboot-cluster',
  summary: 'Reboots the machines of all nodes, one at a time, with a single switchover.',
  route: 'POST /v1/clusters/{cluster}/reboot',
  permission: 'cluster.reboot',
  command: 'clusters reboot <cluster>',
  examples: ['shop --plan-only', 'shop --wait', 'shop --allow-downtime --reason "new kernel"'],
  confirm: false,
  duringMigration: 'never',
  input: ROLLING_INPUT,
  refuse: (given) => refuseRolling(given, REBOOT),
  runbook: (given) => {
    checkRolling(given, REBOOT);
    return { ...rollNodes(given, REBOOT), undo: 'There is nothing to undo.' };
  },
});
