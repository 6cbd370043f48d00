import { compareExtensions, type EngineNode, type ServerBackup } from '@holdfast/domain';
import type { OpenCluster } from '../cluster/cluster-access.js';
import { partOf } from '../cluster/engine-drivers.js';
import { ConditionNotMet } from '../calls/failures.js';

/** Throws if the node's extensions are too old for the backup. Returns a notice if they lack only fixes. */
export const checkExtensions = async (open: OpenCluster, node: EngineNode, backup: ServerBackup | undefined): Promise<{ notice: string } | undefined> => {
  if (backup?.extensions === undefined) return undefined;
  const { refusal, notice } = compareExtensions(backup.extensions, await partOf(open, 'extensions').versionsOn(node.machine));
  if (refusal !== undefined) throw new ConditionNotMet('extension-too-old', refusal, node.name, true);
  return notice === undefined ? undefined : { notice };
};
