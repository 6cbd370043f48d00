import { asideServedUntil, eraOf, restorableRanges } from '@holdfast/domain';
import { operation } from '../../lib/operation.js';
import { conflict, namesOf } from '../../lib/plan-operation.js';
import { destroyNodes, ONLY_READS } from '../shared/common-steps.js';
import { returnWarnings } from '../shared/copies/borrowing.js';
import { onNodesAside } from './restore-in-place.js';

/** Destroys the nodes that a restore in place, or its reversal, has set aside. The nodes that serve are not touched. */
export const acceptRestore = operation<Record<never, never>, { readonly restorableUntil?: string; readonly isBackedUp?: boolean }>({
  name: 'accept-restore',
  summary: 'Keeps the current data, and destroys the data that was replaced by a restore in place or by reverting one.',
  route: 'POST /v1/clusters/{cluster}/restore-in-place/accept',
  permission: 'restore.accept',
  command: 'backups accept <cluster>',
  examples: ['shop --plan-only', 'shop --confirm shop --wait'],
  confirm: true,
  input: {},
  evenWhenStopped: true,
  withBackups: (input, subject) => {
    const { cluster, backups } = subject;
    const endOf = (wanted: number): string | undefined => restorableRanges({ ...subject, backups: { ...backups, backups: backups.backups.filter(({ era = 0 }) => era === wanted) } }).at(-1)?.to;
    const restorableUntil = endOf(eraOf(cluster) - 1);
    return { input: { ...input, isBackedUp: endOf(eraOf(cluster)) !== undefined, ...(restorableUntil !== undefined && { restorableUntil }) } };
  },
  refuse: ({ cluster }) => {
    if (cluster.aside === undefined) return conflict('nothing-aside', `Cluster ${cluster.name} has no restore in place waiting to be accepted.`);
    return cluster.terminationProtection ? conflict('termination-protected', `Cluster ${cluster.name} is protected from deletion, and so is the data that was set aside. Turn off termination protection first.`) : undefined;
  },
  runbook: (given) => {
    const aside = onNodesAside(given);
    const { nodes } = aside.cluster;
    const until = asideServedUntil(given.cluster);
    const { restorableUntil, isBackedUp } = given.input;
    const backedUp = restorableUntil === undefined ? 'Its latest writes are not backed up' : `It is backed up until ${restorableUntil}`;
    given.step('preflight', { title: 'Check that the endpoint routes no client to the standby nodes.', nodes, deadline: '1m', do: ({ backups }) => backups.expectUnrouted(), noUndo: ONLY_READS });
    destroyNodes(aside, nodes, 'destroy-machines');
    return {
      nodesTouched: nodes,
      destroys: nodes,
      dataAtRisk: `All data on ${namesOf(nodes).join(', ')}, which ${until === undefined ? 'no client has used' : `was served until ${until}. ${backedUp}`}.`,
      warnings: [...(isBackedUp === true ? [] : [{ danger: 'The current data has no backup yet.' }]), ...returnWarnings(given.cluster)],
      undo: 'None. Its backups stay until they expire.',
    };
  },
});
