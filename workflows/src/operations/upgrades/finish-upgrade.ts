import { eraOf } from '@holdfast/domain';
import { operation } from '../../lib/operation.js';
import { namesOf } from '../../lib/plan-operation.js';
import { destroyNodes, ONLY_READS } from '../shared/common-steps.js';
import { isHolder, moveEndpointAway, withMove } from '../shared/endpoint-steps.js';
import { onNodesAside } from '../backups/restore-in-place.js';
import { returnWarnings } from '../shared/copies/borrowing.js';
import { noUpgrade } from '../shared/copies/upgrade-switch.js';

/** Keeps whichever version serves. It needs nothing of the other nodes, which may be lost. */
export const finishUpgrade = operation<Record<never, never>, { readonly isBackedUp?: boolean }>({
  name: 'finish-upgrade',
  summary: 'Keeps the version that serves: ends the replication of an upgrade, and destroys the other nodes.',
  route: 'POST /v1/clusters/{cluster}/upgrade/finish',
  permission: 'upgrade.finish',
  command: 'clusters upgrade <cluster>',
  flag: '--finish',
  examples: ['shop --finish --confirm shop --wait'],
  confirm: true,
  input: {},
  withBackups: (input, { cluster, backups }) => ({ input: { ...input, isBackedUp: backups.backups.some(({ era = 0 }) => era === eraOf(cluster)) } }),
  refuse: ({ cluster }) => (cluster.upgrade === undefined ? noUpgrade(cluster) : undefined),
  runbook: (given) => {
    const { cluster, input, step, forwardStep } = given;
    const aside = onNodesAside(given);
    const { nodes } = aside.cluster;
    const holder = nodes.find((node) => isHolder(cluster, node));
    step('preflight', {
      title: 'Check that the primary answers, and that the endpoint routes no client to the standby nodes.',
      deadline: '2m',
      do: async ({ upgrade, backups }) => {
        await upgrade.expectUpgradeServing();
        await backups.expectUnrouted();
      },
      noUndo: ONLY_READS,
    });
    if (holder !== undefined) moveEndpointAway(given, holder);
    step('end-replication', {
      title: 'End the replication between the two versions.',
      deadline: '15m',
      do: async ({ record, upgrade }) => {
        await record({ type: 'UpgradeBroken', cause: 'Its replication was ended to finish it.' });
        await upgrade.detachStandbyNodes();
        await upgrade.settleUpgrade();
      },
      noUndo: 'The standby nodes keep their data, but cannot follow again.',
    });
    if (nodes.length > 0) destroyNodes(aside, nodes, 'destroy-machines');
    forwardStep('end', { title: `Record that the cluster stays on version ${cluster.version}.`, deadline: '1m', do: ({ upgrade }) => upgrade.endUpgrade() });
    const mayDiffer = cluster.upgrade?.phase === 'broken' && nodes.length > 0;
    const summary = {
      nodesTouched: nodes,
      destroys: nodes,
      dataAtRisk: mayDiffer
        ? `Writes that a failover has lost, if ${namesOf(nodes).join(', ')} received them.`
        : 'Only what an accepted check left out of the copy.',
      warnings: [...(input.isBackedUp === true ? [] : [{ danger: `The data of version ${cluster.version} has no backup yet.` }]), ...returnWarnings(cluster)],
      undo: 'None. Backups of both versions stay until they expire.',
    };
    return holder === undefined ? summary : withMove(cluster, holder, summary);
  },
});
