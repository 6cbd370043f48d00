import { DRILL_OPERATIONS, servingPrimaryOf } from '@holdfast/domain';
import { operation } from '../../lib/operation.js';
import { whySlotsForbid } from '../../lib/slot-warnings.js';
import { plannedSuccessor, switchOver } from '../nodes/promote-node.js';
import { beginDrill, candidateOf, endDrill, onlyIfHealthy, refuseProbed } from '../shared/drill-steps.js';

/** The steps of promote-node under a probe. The former primary stays a replica: switching back would pause writes a second time. */
export const drillSwitchover = operation({
  name: DRILL_OPERATIONS.switchover,
  summary: 'Switches over to a replica while a probe writes, and records for how long writes paused. No acknowledged write is lost.',
  route: 'POST /v1/clusters/{cluster}/drills/switchover',
  permission: 'drill.switchover',
  command: 'drills switchover <cluster>',
  examples: ['shop --plan-only', 'shop --wait', 'shop --in-window'],
  confirm: false,
  duringMigration: 'never',
  input: {},
  withReadings: onlyIfHealthy,
  refuse: ({ cluster }) => refuseProbed(cluster, 'switchover'),
  whyNotNow: ({ cluster }, seen) => whySlotsForbid({ cluster, input: { nodeId: candidateOf(cluster).id } }, seen),
  changes: ({ cluster }) => [{ name: 'primary', from: servingPrimaryOf(cluster).name, to: candidateOf(cluster).name }],
  runbook: (given) => {
    const { cluster, step, forwardStep } = given;
    const old = servingPrimaryOf(cluster);
    const node = plannedSuccessor(given, undefined) ?? candidateOf(cluster);
    const probe = beginDrill(given);
    const summary = switchOver({ cluster, input: {}, node, step, forwardStep });
    forwardStep('publish', { title: `Route reads to ${old.name}.`, nodes: [old], deadline: '30s', do: ({ endpoint }) => endpoint.routeEndpoint() });
    endDrill(given, 'switchover', probe);
    return summary;
  },
});
