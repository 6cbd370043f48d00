import { asideServedUntil, type ClusterShape } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { operation } from '../../lib/operation.js';
import { conflict, namesOf } from '../../lib/plan-operation.js';
import { keptAfterSwap, refuseSingleCopy, SINGLE_COPY_FIELD } from '../shared/copies/borrowing.js';
import { certifyStandby } from '../shared/copies/standby-certificates.js';
import { startServers } from '../failover/repair-cluster.js';
import { adoptSettings, onNodesAside, stopServers, swapNodes } from './restore-in-place.js';
import { refuseWhileInspected } from '../clusters/stop-cluster.js';

const INPUT = {
  withoutSilent: { type: 'flag', description: 'Do not wait for unreachable replicas and members. Data that exists only on them is lost.' },
  ...SINGLE_COPY_FIELD,
} as const;

const USERS_RETURN = 'Users and their rights are as they were at the swap, but have the passwords that Holdfast has set since.';
const CAPTURE_IS_OFF = 'Change data capture is turned off, and any publications and slots that it had on these nodes are removed.';

/** Starts the nodes that the last swap has replaced, and swaps again. It destroys nothing, so it is its own way back. */
export const revertRestore = operation({
  name: 'revert-restore',
  summary: 'Returns to the data from before a restore in place. The current data is preserved until you accept the revert.',
  route: 'POST /v1/clusters/{cluster}/restore-in-place/revert',
  permission: 'restore.revert',
  command: 'backups revert <cluster>',
  examples: ['shop --plan-only', 'shop --confirm shop --wait'],
  confirm: true,
  duringMigration: 'never',
  input: INPUT,
  refuse: ({ cluster, input }) => {
    if (asideServedUntil(cluster) !== undefined) return refuseWhileInspected(cluster) ?? refuseSingleCopy(cluster, input);
    const advice = `See ./holdfast backups show ${cluster.name} for the times that can be restored.`;
    return conflict('nothing-aside', `Cluster ${cluster.name} has no preserved data from a restore in place. ${advice}`);
  },
  runbook: (given) => {
    const { cluster, input } = given;
    const aside = onNodesAside(given);
    const { nodes } = aside.cluster;
    const names = namesOf(nodes).join(', ');
    // Clients may still try the former direct URL, or a password that was revoked since.
    aside.step('shut-out-clients', { title: `Block clients on ${names} while they start.`, nodes, deadline: '5m', do: ({ backups }) => backups.shutOutClients(), noUndo: 'Standby nodes have no clients.' });
    given.step('certify-standby', { ...certifyStandby(cluster), noUndo: 'They keep the new certificates.' });
    startServers({ ...aside, input }, { undo: { title: 'Stop the servers again.', skippable: true, do: (tools) => stopServers(tools, aside.cluster) } });
    if (cluster.borrowing !== undefined && cluster.replication === 'sync' && nodes.length === 1) {
      aside.step('set-sync-policy', {
        title: `Let ${names} commit without a replica, until it has one again.`,
        nodes,
        deadline: '2m',
        do: ({ engine }) => engine.applySyncPolicy(nodes.map(({ id }) => id)),
        noUndo: 'Its server is stopped again.',
      });
    }
    adoptSettings(aside);
    aside.step('restrict-access', { title: `Apply the current allowlist on ${names}.`, nodes, deadline: '5m', do: ({ machines }) => machines.enforceAllowlist(), noUndo: 'Their servers are stopped again.' });
    const { warnings, ...summary } = swapNodes(given, { clusterId: cluster.id, at: String(asideServedUntil(cluster)) });
    const changes = [USERS_RETURN, ...(traitsOf(cluster.engine).changeCapture ? [CAPTURE_IS_OFF] : [])];
    const keeping = namesOf(keptAfterSwap(cluster)).join(', ');
    return {
      ...summary,
      nodesTouched: nodes,
      dataAtRisk: `Clients lose everything that was written after ${asideServedUntil(cluster)}. It stays on ${keeping} until this is accepted.`,
      warnings: [...warnings, ...changes,
        ...(refusesClear(cluster) && !refusesClear(aside.cluster) ? [{ danger: 'These nodes still accept plaintext connections. Afterwards, renew the certificates with --refuse-clear.' }] : [])],
    };
  },
});

const refusesClear = ({ nodes }: ClusterShape): boolean => nodes.every(({ certificate }) => certificate?.onlyEncrypted === true);
