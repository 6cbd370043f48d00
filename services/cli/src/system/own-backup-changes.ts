// A recovery cannot operate machines that its backup lacks, so the schedule does not wait for its interval once a cluster has changed.
// Nor does it once access was withdrawn, a key was replaced or backups were put under protection, which a recovery would undo.
import { randomUUID } from 'node:crypto';
import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { CLUSTER_STREAM_PREFIX, isBackupWork, KEY_ROTATION, OWN_BACKUPS_STREAM, PositionLost, type EventStore, type Position } from '@holdfast/domain';
import { withStorage, type StackPlaces } from '../stack/stack-places.js';

const CHANGES = {
  types: ['OperationSucceeded', 'NodeProvisioned', 'EndpointProvisioned', 'NodesSwapped', 'NodePromoted', 'PasswordRotationBegun'],
  streamPrefix: CLUSTER_STREAM_PREFIX,
  limit: 1000,
};

const WITHDRAWALS = {
  types: ['TokenRevoked', 'MemberRemoved', 'MemberRoleChanged', 'InstallationKeyRotated', 'InstallationKeysRetired', 'HostLoginKeyReplaced', 'HostKeyPinned'],
  limit: 1,
};

const PROTECTIONS = { types: ['BackupHeld', 'BackupRetentionChanged', 'SecondRepositoryChanged'], limit: 1 };

const positionFile = ({ home }: StackPlaces): string => join(home, 'run', 'backup-position');

/** Notes up to where the last scheduled backup has the events. */
export const notePosition = (places: StackPlaces, position: Position): void => writeFileSync(positionFile(places), position);

/** Tells the workers, which raise an alert for machines that are newer. */
export const recordBackup = async (places: StackPlaces, backupAt: Date): Promise<void> => {
  const meta = { actor: 'system:own-backup', correlationId: OWN_BACKUPS_STREAM };
  const fact = { id: randomUUID(), type: 'ControlPlaneBackedUp', schemaVersion: 1, data: { backupAt: backupAt.toISOString() }, meta };
  await withStorage(places, ({ store }) => store.append(OWN_BACKUPS_STREAM, 'any', [fact]));
};

const hasChangedSince = async (store: EventStore, after: Position): Promise<boolean> => {
  for (const urgent of [WITHDRAWALS, PROTECTIONS]) if ((await store.readAll({ ...urgent, after })).facts.length > 0) return true;
  const { facts } = await store.readAll({ ...CHANGES, after });
  const kinds = facts.map(({ data }) => (data as { kind?: string }).kind ?? '');
  return facts.length === CHANGES.limit || kinds.some((kind) => kind === KEY_ROTATION || !isBackupWork(kind));
};

/** Also true if the position of the last backup is unknown. */
export const lacksChanges = async (places: StackPlaces): Promise<boolean> => {
  const after = existsSync(positionFile(places)) ? readFileSync(positionFile(places), 'utf8') : '';
  if (after === '') return true;
  return withStorage(places, ({ store }) => hasChangedSince(store, after)).catch((error: unknown) => {
    if (error instanceof PositionLost) return true;
    throw error;
  });
};

/**
 * An early backup replaces the last one if that was early too, so that a busy hour does not push out the older ones.
 * @param earlier newest first, without the one that was just taken
 */
export const surplusOf = (earlier: readonly string[], { everyMs, keep }: { everyMs: number; keep: number }, isEarly: boolean): readonly string[] => {
  const [last = 0, before = -Infinity] = earlier.slice(0, 2).map((file) => statSync(file).mtimeMs);
  return isEarly && last - before < everyMs ? [...earlier.slice(0, 1), ...earlier.slice(keep)] : earlier.slice(keep - 1);
};
