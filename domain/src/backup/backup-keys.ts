// The keys of a cluster's backups. Each has a secret of its own, and the events say which are in use. See docs/explanation/backups.md.
import type { BackupKeys, BackupRepositories } from '../ports/backups.js';
import { SecretNotFound, type Secrets } from '../ports/secrets.js';

/** The id of the key that a cluster has until its first rotation. */
export const FIRST_KEY = 'first';

export interface FormerKey {
  readonly id: string;
  /** The backups that may need it, for their own objects or for the log after them. Absent while a node may still write with it. */
  readonly neededBy?: readonly string[];
}

export interface KeyState {
  /** Of the key that encrypts. Absent for the first. */
  readonly keyId?: string;
  /** Newest first. */
  readonly formerKeys?: readonly FormerKey[];
}

/** These secrets are not under the cluster's prefix, since they outlive it. */
export const backupSecretPrefix = (clusterId: string): string => `backup/${clusterId}/`;

export const backupKeyReference = (clusterId: string, keyId = FIRST_KEY): string =>
  backupSecretPrefix(clusterId) + (keyId === FIRST_KEY ? 'key' : `rotated-key/${keyId}`);

/** Throws SecretNotFound without the present key. A former one is destroyed before its event is recorded, so it may be missing. */
export const readBackupKeys = async (secrets: Pick<Secrets, 'get'>, clusterId: string, { keyId, formerKeys = [] }: KeyState): Promise<BackupKeys> => {
  const key = await secrets.get(backupKeyReference(clusterId, keyId));
  if (keyId === undefined) return { key };
  const read = async ({ id }: FormerKey): Promise<NonNullable<BackupKeys['formerKeys']>> => {
    try {
      return [{ id, key: await secrets.get(backupKeyReference(clusterId, id)) }];
    } catch (error) {
      if (error instanceof SecretNotFound) return [];
      throw error;
    }
  };
  return { key, keyId, formerKeys: (await Promise.all(formerKeys.map(read))).flat() };
};

/** Makes the key only for a cluster without repositories: a new one would make existing backups unreadable. */
export const ensureBackupKeys = async (
  { secrets, backups }: { readonly secrets: Pick<Secrets, 'get' | 'ensure'>; readonly backups: { readonly repositories: BackupRepositories } },
  clusterId: string,
  state: KeyState & { readonly repositories: readonly unknown[] },
): Promise<BackupKeys> => {
  if (state.repositories.length === 0) await secrets.ensure(backupKeyReference(clusterId, state.keyId), () => backups.repositories.generateKey());
  return readBackupKeys(secrets, clusterId, state);
};

/** Newest first, which is the order of the lines in `backup.key`. */
export const allKeysOf = ({ key, keyId = FIRST_KEY, formerKeys = [] }: BackupKeys): NonNullable<BackupKeys['formerKeys']> => [
  { id: keyId, key },
  ...formerKeys,
];

export const withNextKey = ({ keyId = FIRST_KEY, formerKeys = [] }: KeyState, nextId: string): Required<KeyState> => ({
  keyId: nextId,
  formerKeys: [{ id: keyId }, ...formerKeys],
});

/** Whether a node may still write with a former key. */
export const isKeyUndelivered = ({ formerKeys = [] }: KeyState): boolean => formerKeys.some(({ neededBy }) => neededBy === undefined);

/** The oldest key, if none of these backups needs it. Whatever needs a key may need the later ones too. */
export const unneededKey = ({ formerKeys = [] }: KeyState, backupIds: readonly string[]): string | undefined => {
  const oldest = formerKeys.at(-1);
  return oldest?.neededBy?.every((id) => !backupIds.includes(id)) === true ? oldest.id : undefined;
};

/** The content of a `replacedKeyMark`, which the replaced key encrypts. */
export interface KeyReplacement {
  readonly nextId: string;
  readonly at: string;
  /** The log until this time was archived before the replacement. */
  readonly archivedUntil?: string | undefined;
}

/** An object that tells an import, or a recovered control plane, that its key was replaced. */
export const replacedKeyMark = (keyId = FIRST_KEY): string => `base/replaced-keys/${keyId}`;
