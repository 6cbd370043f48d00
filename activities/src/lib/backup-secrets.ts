import { authorityReference, CLIENT_LOGINS, loginOf, SecretNotFound, type ExistingCluster, type Secrets } from '@holdfast/domain';

/** The client secrets that an undeletion restores, as pairs of the name among the backup secrets and the cluster's reference. */
export const clientSecrets = (cluster: ExistingCluster): (readonly [string, string])[] => [
  ['authority', authorityReference(cluster.id)],
  ...CLIENT_LOGINS.map((login) => [login, loginOf(cluster, login).reference] as const),
];

/** Not every cluster has an authority or an administrator, and imported backups have none of these secrets. */
export const copySecret = async (secrets: Secrets, from: string, to: string): Promise<void> => {
  try {
    await secrets.put(to, await secrets.get(from));
  } catch (error) {
    if (!(error instanceof SecretNotFound)) throw error;
  }
};
