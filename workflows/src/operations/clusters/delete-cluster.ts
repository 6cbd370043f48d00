import {
  byTopology, allNodesOf, asideServedUntil, chooseBackup, DELETED_DAYS, heldRefusal, holderOf, lastingBackups, repositoryRefusal,
  secondOf, topologyOf, type ClusterShape,
} from '@holdfast/domain';
import { namesThat } from '@holdfast/domain/grammar';
import { operation, type InputOf, type NeededPermission, type RunbookGiven, type RunbookSummary } from '../../lib/operation.js';
import { conflict, invalid, namesOf } from '../../lib/plan-operation.js';
import { CLEAN_UP } from '../backups/back-up-cluster.js';
import { closeEndpoint, ONLY_READS, stopNodes } from '../shared/common-steps.js';
import { standbyRescueAdvice } from '../shared/copies/upgrade-switch.js';
import { restoreWarnings, shutsClientsOut } from '../shared/peers-rules.js';

const INPUT = {
  noBackup: { type: 'flag', description: 'Take no last backup, and destroy all earlier backups immediately. Nothing can be recovered.' },
  skipLastBackup: { type: 'flag', description: `Take no last backup, for example of a broken or stopped cluster. Earlier backups are kept for ${DELETED_DAYS} days.` },
  hostIsGone: { type: 'flag', description: 'The cluster’s host is permanently lost: nothing on it is stopped or destroyed. Refused while Holdfast is running there.' },
} as const;

/**
 * Cuts clients off, takes a last backup, and destroys the machines. Until the servers have stopped a cancel brings everything back; from then
 * on the operation is tried until only the backups are left, from which undelete-cluster brings the cluster back.
 */
export const deleteCluster = operation<typeof INPUT, Input>({
  name: 'delete-cluster',
  summary: `Deletes a cluster; a last backup is kept for ${DELETED_DAYS} days. Refused under termination protection.`,
  route: 'DELETE /v1/clusters/{cluster}',
  permission: 'cluster.delete',
  furtherPermission: ({ noBackup, skipLastBackup, hostIsGone }) => (noBackup ? 'backup.destroy' : (skipLastBackup ?? hostIsGone) && 'backup.delete'),
  command: 'clusters delete <cluster>',
  examples: ['shop', 'shop --plan-only', 'shop --confirm shop --wait', 'shop --confirm shop --no-backup', 'shop --confirm shop --host-is-gone'],
  confirm: true,
  duringMigration: 'never',
  input: INPUT,
  evenWhenNotDeployed: true,
  evenWhenStopped: true,
  withBackups: (input, subject) => {
    const refusal = takesLastBackup(subject.cluster, input) && !subject.cluster.terminationProtection ? repositoryRefusal(subject) : undefined;
    const isFinal = hasData(subject.cluster) && !takesLastBackup(subject.cluster, input) && 'refusal' in chooseBackup(subject);
    const needs = isFinal ? { permission: 'backup.destroy', why: `Cluster ${subject.cluster.name} has no backup that can be restored, so without a last backup it cannot be recovered.` } : needsOfStandby(subject.cluster);
    if (input.noBackup === true) return { input, needs, refusal: heldRefusal(subject.backups, () => true) };
    const lasting = lastingBackups(subject.backups).size > 0 && { hasLastingBackups: true as const };
    const completed = { ...input, ...lasting, ...(secondOf(subject.backups) && { hasSecondRepository: true as const }) };
    return { input: completed, needs, refusal: refusal && { ...refusal, detail: `${refusal.detail} To delete it permanently instead, add --no-backup.` } };
  },
  refuse: ({ cluster, input }) => {
    if (cluster.terminationProtection) return conflict('termination-protected', `Cluster ${cluster.name} is protected from deletion${protectedBy(cluster)}. Turn off termination protection first.`);
    if (asideServedUntil(cluster) !== undefined && takesLastBackup(cluster, input)) {
      return conflict('restore-not-accepted', `The last backup would lack the data that a restore in place has set aside. Run ./holdfast backups accept ${cluster.name} first; to keep that data instead, run ./holdfast backups revert ${cluster.name} before it.`);
    }
    if (cluster.status === 'stopped' && takesLastBackup(cluster, input)) return conflict('cluster-stopped', `Cluster ${cluster.name} is stopped, so no last backup can be taken. Start it first, or add --skip-last-backup.`);
    if (input.noBackup && (input.skipLastBackup ?? input.hostIsGone)) return invalid({ field: 'noBackup', code: 'contradicting-options', detail: 'noBackup destroys the earlier backups, which skipLastBackup and hostIsGone keep.' });
    if (input.hostIsGone !== true || cluster.workerHost !== undefined) return undefined;
    return invalid({ field: 'hostIsGone', code: 'no-host', detail: `The machines of ${cluster.name} do not belong to one host. Delete it without hostIsGone; a machine that cannot be destroyed may be skipped.` });
  },
  runbook: (given) => {
    if (given.input.hostIsGone === true) return forgetCluster(given);
    const { cluster, input, step, forwardStep } = given;
    const { name } = cluster;
    const { hasEndpoint, hasShardPrimaries } = topologyOf(cluster);
    const nodes = allNodesOf(cluster);
    if (takesLastBackup(cluster, input)) {
      step('check-repository', { title: 'Check that the repository accepts a backup.', deadline: '15m', do: ({ backups }) => backups.checkRepository(), noUndo: 'It does not change the cluster.' });
    }
    if (cluster.status !== 'stopped' && hasEndpoint) closeEndpoint(given);
    if ((hasShardPrimaries || shutsClientsOut(cluster)) && takesLastBackup(cluster, input)) disconnectClients(given);
    const last = takesLastBackup(cluster, input) && step('take-last-backup', { title: 'Take a last backup, and verify it in a sandbox if there is enough space.', deadline: '12h', do: ({ backups }) => backups.takeBackup({ origin: 'last' }), undo: CLEAN_UP });
    if (cluster.status === 'running' && input.skipLastBackup === true && hasData(cluster)) {
      step('flush-log', { title: 'Archive the rest of the log, if archiving is on and the primary is reachable.', deadline: '5m', do: ({ backups }) => backups.flushLog(), noUndo: 'It does not change the cluster.' });
    }
    // Stop the primary last, so that replicas do not keep trying to reconnect.
    if (cluster.status !== 'stopped') stopNodes(given, { primaries: 'last' });

    // Point of no return: data is destroyed.
    if (last) forwardStep('publish-backup', { title: 'Record the last backup.', deadline: '1h', do: ({ backups }) => backups.publishBackup(last.result) });
    if (input.hasSecondRepository && cluster.status === 'running') copyLastBackup(given);
    forwardStep('destroy-machines', {
      title: 'Destroy the machines with their data.',
      nodes,
      deadline: '30m',
      do: ({ machines, each }) => each([undefined, ...nodes], (node) => (node === undefined ? machines.destroyEndpoint() : machines.destroyNode(node.id))),
      // `doctor` reports any leftover machine once its node is released.
      skippable: true,
    });
    leaveSource(given);
    if (input.noBackup === true) destroyBackups(given);
    else retainBackups(given);
    forwardStep('destroy-secrets', { title: 'Destroy the passwords.', deadline: '1m', do: (tools) => tools.destroySecrets() });
    forwardStep('publish', { title: 'Record that the cluster is deleted; its name is free.', deadline: '1m', do: ({ record }) => record({ type: 'ClusterDeleted' }) });
    const rescue = takesLastBackup(cluster, input) ? undefined : standbyRescueAdvice(cluster);
    return {
      nodesTouched: nodes,
      writes: 'none',
      destroys: nodes,
      dataAtRisk: dataAtRisk(cluster, input),
      warnings: [
        { danger: input.noBackup === true ? `All data of ${name} is destroyed, and all its backups.` : fateOfBackups(name, input) },
        ...(input.noBackup === true ? [] : restoreWarnings(cluster)),
        ...(cluster.aside && !cluster.upgrade
          ? [{ danger: `The data that a restore in place has set aside on ${namesOf(cluster.aside.nodes).join(', ')} is destroyed without a last backup.` }] : []),
        ...(rescue === undefined ? [] : [{ danger: rescue }]),
        ...(cluster.settingsChanged?.terminationProtection === undefined ? [] : [`Its termination protection was switched off${protectedBy(cluster)}.`]),
      ],
      undo: input.noBackup === true ? 'None once the machines are destroyed.' : `./holdfast clusters undelete ${name}, as long as a backup exists.`,
    };
  },
});

type Input = InputOf<typeof INPUT> & { readonly hasLastingBackups?: true; readonly hasSecondRepository?: true };

const fateOfBackups = (name: string, { hasLastingBackups }: Input): string =>
  hasLastingBackups
    ? `After ${DELETED_DAYS} days only the held and long-term backups of ${name} stay, until they are released or expire. Other manual ones are destroyed.`
    : `After ${DELETED_DAYS} days all backups of ${name} are destroyed, manual ones too.`;

/** A standby's data is its source's. */
const hasData = ({ status, standby }: ClusterShape): boolean => (status === 'running' || status === 'stopped') && standby === undefined;

const needsOfStandby = ({ name, standby, nodes }: ClusterShape): NeededPermission | undefined =>
  standby?.switchId !== undefined && (standby.former !== undefined || nodes.some(({ kept }) => kept !== undefined))
    ? { permission: 'backup.delete', why: `${name} may have writes that a switch of sites has left there, and no backup of them is taken.` }
    : undefined;

const takesLastBackup = (cluster: ClusterShape, { noBackup, skipLastBackup, hostIsGone }: Input): boolean => hasData(cluster) && (noBackup ?? skipLastBackup ?? hostIsGone) === undefined;

const leaveSource = ({ cluster, input, forwardStep }: RunbookGiven<Input>): void => {
  if (cluster.standby === undefined) return;
  const { sourceId, sourceName } = cluster.standby;
  forwardStep('leave-source', {
    title: `Let ${sourceName} forget the standby.`,
    deadline: '5m',
    do: async ({ standby }) => {
      const told = input.hostIsGone === true ? undefined : await standby.releaseSource(sourceId, namesOf(cluster.nodes));
      await standby.leaveSource(sourceId, input.hostIsGone === true || told?.notice !== undefined);
      return told;
    },
  });
};

const dataAtRisk = (cluster: ClusterShape, input: Input): string => {
  if (cluster.standby !== undefined)
    return `What ${cluster.standby.sourceName} lacks: a delayed state, writes that a forced switch has left here, and backups from before a switch.`;
  if (!takesLastBackup(cluster, input))
    return input.noBackup === true ? `All data of ${cluster.name}.` : `All data of ${cluster.name} that is not in an earlier backup.`;
  if (shutsClientsOut(cluster)) return 'What a restore does not give: see the warnings.';
  const pastEndpoint = 'Writes sent directly to a node after the last backup has begun, and unlogged tables.';
  return byTopology(cluster, {
    'primary-replica': pastEndpoint,
    group: pastEndpoint,
    slots: 'Writes to a server that restarts after the last backup has begun.',
    peers: 'Writes after the last backup has begun, so stop the clients first; and what a restore does not give: see the warnings.',
  });
};

const disconnectClients = ({ cluster, step }: RunbookGiven): void => {
  step('disconnect-clients', {
    title: shutsClientsOut(cluster) ? 'Keep clients from writing.' : 'Disconnect the clients of all shards, and refuse their logins.',
    deadline: '2m',
    do: ({ backups }) => backups.admitShardClients(false),
    undo: { title: 'Admit clients again.', skippable: true, do: ({ backups }) => backups.admitShardClients(true) },
  });
};

const copyLastBackup = ({ forwardStep }: RunbookGiven): void => {
  forwardStep('copy-backup', {
    title: 'Copy the newest backup and the log to the second repository. If that fails, go on without.',
    deadline: '12h',
    do: ({ backups }) => backups.copyLastBackup(),
    skippable: true,
  });
};

const retainBackups = ({ forwardStep }: RunbookGiven): void => {
  forwardStep('retain-backups', { title: `Keep the backups for ${DELETED_DAYS} days.`, deadline: '1m', do: ({ backups }) => backups.retainBackups(DELETED_DAYS) });
};

const destroyBackups = ({ forwardStep }: RunbookGiven): void => {
  forwardStep('destroy-backups', {
    title: 'Destroy all backups and their key.',
    deadline: '1h',
    do: async ({ backups }) => {
      await backups.retainBackups(0);
      return backups.purgeBackups();
    },
  });
};

/** Says who last changed termination protection, when and why. Empty if it was never changed. */
const protectedBy = ({ settingsChanged }: ClusterShape): string => {
  const note = settingsChanged?.terminationProtection;
  return note === undefined ? '' : ` (${note.by}, ${note.at}${note.reason === undefined ? '' : `: ${note.reason}`})`;
};

/** Deletes a cluster whose computer is gone, and records the machines left there. If the computer comes back, its worker stops and removes them. */
const forgetCluster = (given: RunbookGiven<Input>): RunbookSummary => {
  const { cluster, step, forwardStep } = given;
  const { name, endpoint } = cluster;
  const nodes = allNodesOf(cluster);
  const left = [...namesOf(nodes), ...(endpoint === undefined || holderOf(cluster) !== undefined ? [] : [`${name}-endpoint`])];
  step('check-host', {
    title: `Wait 20 s for a worker on the host of ${name}, and check that none responds or has watched the cluster in the last 5 min.`,
    nodes,
    deadline: '2m',
    do: ({ expectHostGone }) => expectHostGone(),
    noUndo: ONLY_READS,
  });

  // Point of no return: without its passwords the cluster cannot be operated any more.
  forwardStep('destroy-secrets', {
    title: 'Check again that no worker responds there, keep the backups, and destroy the passwords.',
    deadline: '2m',
    do: async (tools) => {
      // The operation may have been interrupted since the first check.
      await tools.expectHostGone();
      if (tools.patched('backups-retained')) await tools.backups.retainBackups(DELETED_DAYS, 'host-is-gone');
      await tools.destroySecrets();
    },
  });
  leaveSource(given);
  forwardStep('publish', { title: `Record that the cluster is deleted, and that ${namesThat(left, 'was', 'were')} left behind; its name is free.`, deadline: '1m', do: ({ record }) => record({ type: 'ClusterDeleted', left }) });
  return {
    nodesTouched: nodes,
    writes: 'none',
    destroys: nodes,
    dataAtRisk: `All data of ${name} that is not in an earlier backup.`,
    warnings: [
      { danger: `Nothing is stopped: if the host is still running without Holdfast, clients can write to ${name}, and those writes are lost.` },
      { danger: `If Holdfast runs on that host again, it stops ${left.join(', ')}, and removes them with their data 72 hours later.` },
    ],
    undo: `./holdfast clusters undelete ${name}, if a backup is stored outside that host.`,
  };
};
