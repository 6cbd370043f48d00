import {
  authorityReference,
  backupSecretPrefix,
  loginOf,
  SecretNotFound,
  secretPrefix,
  SHOWN_LOGINS,
  userPasswordReference,
  type ExistingCluster,
  type Secrets,
} from '@holdfast/domain';

/** The client secrets that an undeletion restores, as pairs of the name among the backup secrets and the cluster's reference. */
export const clientSecrets = (cluster: ExistingCluster): (readonly [string, string])[] => [
  ['authority', authorityReference(cluster.id)],
  ...SHOWN_LOGINS.flatMap((login) => {
    const { reference, former } = loginOf(cluster, login);
    return [[login, reference] as const, ...(former ? [[`former/${login}`, former.reference] as const] : [])];
  }),
  ...(cluster.userPasswords ?? []).map(({ user }) => [retainedNameOf(user), userPasswordReference(cluster.id, user)] as const),
];

/** The name of a user's password among the backup secrets. */
export const retainedNameOf = (user: string): string => userPasswordReference('', user).slice(secretPrefix('').length);

/** Not every cluster has an authority or an administrator, and imported backups have none of these secrets. */
export const copySecret = async (secrets: Secrets, from: string, to: string): Promise<void> => {
  try {
    await secrets.put(to, await secrets.get(from));
  } catch (error) {
    if (!(error instanceof SecretNotFound)) throw error;
  }
};

export const restoreClientSecrets = async (secrets: Secrets, deletedId: string, cluster: ExistingCluster): Promise<void> => {
  for (const [name, reference] of clientSecrets(cluster)) await copySecret(secrets, backupSecretPrefix(deletedId) + name, reference);
  // Not every deletion has kept a former login's password. Without one, a restore in place would be refused until the grace period ends.
  for (const { former } of Object.values({ ...cluster.logins })) if (former !== undefined) await secrets.ensure(former.reference);
};
