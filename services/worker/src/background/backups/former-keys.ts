import type { BackupAccess } from '@holdfast/activities';
import { backupIdsOf, backupKeyReference, isKeyUndelivered, unneededKey, type ClusterBackups } from '@holdfast/domain';

/** @param delivered the state that was read before every node was given its keys */
export const noteDelivery = async (access: BackupAccess, delivered: ClusterBackups): Promise<void> => {
  const { keyId } = delivered;
  if (keyId === undefined || !isKeyUndelivered(delivered)) return;
  await access.record((state) => (state.keyId === keyId && isKeyUndelivered(state) ? [{ type: 'BackupKeyDelivered', data: { keyId } }] : []));
};

/** Destroys the oldest key once no backup needs it. The event comes last, so that an interruption leaves nothing behind. */
export const destroyUnneededKey = async (access: BackupAccess): Promise<void> => {
  const state = await access.read();
  const keyId = unneededKey(state, backupIdsOf(state));
  if (keyId === undefined) return;
  for (const repository of state.repositories) await (await access.openForRemoval(repository)).dropKey(keyId);
  await access.ports.secrets.destroy(backupKeyReference(access.clusterId, keyId));
  await access.record((now) => (now.formerKeys?.at(-1)?.id === keyId ? [{ type: 'FormerBackupKeyDestroyed', data: { keyId } }] : []));
};
