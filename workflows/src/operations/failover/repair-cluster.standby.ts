import { allTold, type Standby } from '@holdfast/domain';
import type { RunbookGiven, RunbookSummary } from '../../lib/operation.js';
import { updateAddresses } from '../shared/cloud-steps.js';

/** The repair of a standby. It also fences a former source and makes it follow, so it must end soon whatever cannot be reached. */
export const repairStandby = (given: RunbookGiven, { sourceName }: Standby): RunbookSummary => {
  const { cluster, step, forwardStep } = given;
  const { nodes } = cluster;
  const noUndo = 'The nodes stay as they are.';
  step('fence-site', { title: 'Stop every server that takes writes.', nodes, deadline: '5m', do: ({ standby }) => standby.fenceSite(), noUndo });
  updateAddresses(given);
  step('follow-source', {
    title: `Take over the passwords and settings of ${sourceName}, and make every reachable node follow its primary.`,
    nodes,
    deadline: '12h',
    do: ({ standby }) => standby.followSource(),
    undo: { title: 'Request another repair.', do: ({ record }) => record({ type: 'RepairRequested', cause: 'the last one ended before it routed clients' }) },
    skippable: true,
  });
  forwardStep('open-endpoint', {
    title: 'Route clients to the active nodes.',
    deadline: '5m',
    do: async ({ endpoint, machines }) => {
      const told = await endpoint.routeEndpoint();
      return cluster.restricted === true ? allTold(told, await machines.enforceAllowlist()) : told;
    },
    skippable: true,
  });
  return {
    nodesTouched: nodes,
    writes: 'none',
    dataAtRisk: 'Nothing: data that a node discards is preserved on its machine.',
    undo: 'There is nothing to undo.',
  };
};
