import { BACKUP, conflict, isBackupWork, makesCluster, NOT_WITH_STANDBYS, type ClusterShape, type Refusal } from '@holdfast/domain';
import { namesThat } from '@holdfast/domain/grammar';

/** These concern a standby's own machines and clients. Data, users, passwords, parameters and extensions come from its source. */
export const ON_STANDBYS: readonly string[] = [
  ...['switch-site', 'configure-standby', 'detach-standby', 'delete-cluster', 'stop-cluster', 'start-cluster', 'repair-cluster'],
  ...['add-node', 'remove-node', 'promote-node', 'drain-node', 'undrain-node', 'reboot-node', 'set-priority', 'inspect-node', 'end-inspection'],
  ...['reboot-cluster', 'update-cluster', 'resize-cluster', 'retune-cluster', 'replace-endpoint', 'move-endpoint', 'enable-pool', 'disable-pool'],
  ...['restrict-access', 'renew-certificates', 'rotate-machine-keys', 'disable-acme'],
];

/** Refuses what a standby must leave to its source, and what would end the log that a source's standbys follow. */
export const standbyRefusal = (kind: string, { name, standby, standbys }: ClusterShape): Refusal | undefined => {
  if (standby === undefined) {
    if (standbys === undefined || !NOT_WITH_STANDBYS.includes(kind)) return undefined;
    const followers = namesThat(
      standbys.map((each) => each.name),
      'follows',
      'follow',
    );
    const detach = standbys.map((each) => `./holdfast standbys detach ${each.name}`).join(' and ');
    return conflict('has-standby', `${kind} would end the log of ${name} that ${followers}. First delete each standby, or run ${detach}`);
  }
  if (kind === 'add-node' && standby.stopAt !== undefined)
    return conflict('standby-stopped', `A new node would have later data than ${name}, which is stopped.`);
  if (ON_STANDBYS.includes(kind) || makesCluster(kind) || (isBackupWork(kind) && kind !== BACKUP)) return undefined;
  const instead = kind === 'fail-over-cluster' ? `To let it take the writes: ./holdfast standbys switch ${name}` : `Run it on ${standby.sourceName}.`;
  return conflict('cluster-is-standby', `${kind} cannot run on ${name}, which is a standby of ${standby.sourceName}. ${instead}`);
};

const REVOKING: readonly string[] = ['rotate-credentials', 'retire-credentials', 'rotate-passwords', 'reset-user-password', 'drop-user', 'retire-ca'];

export const standbyWarnings = (kind: string, { standbys = [] }: ClusterShape): string[] => {
  const names = standbys.map(({ name }) => name).join(', ');
  const sentence = `A standby accepts what this revokes for as long as it is delayed, stopped or cut off. Check ${names}.`;
  return standbys.length > 0 && REVOKING.includes(kind) ? [sentence] : [];
};
