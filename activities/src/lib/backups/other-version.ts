import { SoftwareNotAvailable, type Backup, type ClusterNode, type EngineBackups, type ExistingCluster, type RestoreJob } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { readBack } from './backup-checks.js';
import { Refused } from '../calls/failures.js';

/**
 * Verifies a backup with the version that took it. Where installing that version would replace the node's own programs or extensions, it shows instead
 * that the objects are still those that were test-restored before.
 */
export const verifyWithOwnVersion = async (driver: EngineBackups, cluster: ExistingCluster, backup: Backup, job: RestoreJob): Promise<string> => {
  const { version } = backup.shape;
  if (version === job.node.engineVersion) return driver.verify(job);
  const usesExtensions = backup.parts.some(({ extensions = {} }) => Object.keys(extensions).length > 0);
  if (traitsOf(cluster.engine).runsVersionsSideBySide === true && !usesExtensions) {
    try {
      return await driver.verify({ ...job, node: { ...job.node, engineVersion: version, extensions: [], isOtherVersion: true } });
    } catch (error) {
      if (!(error instanceof SoftwareNotAvailable)) throw error;
    }
  }
  await readBack(driver, job);
  const found = `Its objects are intact. Version ${version} cannot run on ${job.node.name}`;
  if (backup.wasProven ?? backup.proof?.outcome === 'proven') return `${found}, so the earlier test restore was not repeated.`;
  const command = `./holdfast backups restore ${cluster.name} --backup ${backup.id} --name COPY`;
  throw new Refused({ code: 'backup-of-other-version', detail: `${found}, so it was not test-restored. To test it: ${command}` });
};

/**
 * For a backup: the nodes that an upgrade in place has changed ahead of the cluster. Refuses during the pause of an offline upgrade, when the new
 * version's log would go into the old era, which is the only way back.
 */
export const nodesAheadForBackup = ({ name, version, nodes }: ExistingCluster): ClusterNode[] => {
  const ahead = nodes.filter((node) => (node.version ?? version) !== version);
  if (ahead.length === 0 || nodes.some(({ status }) => status === 'active')) return ahead;
  throw new Refused({ code: 'versions-mixed', detail: `${name} is being upgraded offline. A full backup follows when it serves again.` });
};
