import type { ClusterShape } from '../cluster/cluster.shape.js';
import { RepositoryFailed, type RepositoryLocation, type RepositoryLogin } from '../ports/backups.js';

/** Throws RepositoryFailed for a repository that would pass its test on the control plane, but that cloud machines cannot use. */
export const requireUsableByNodes = (
  cluster: Pick<ClusterShape, 'name' | 'cloudAccountId'>,
  { kind, url }: RepositoryLocation,
  login: RepositoryLogin,
): void => {
  const isFolder = kind !== 's3' && !url.startsWith('ssh:');
  if (cluster.cloudAccountId === undefined || (!isFolder && login.machineRole !== true)) return;
  const cause = `The cloud machines of ${cluster.name} cannot use ${url}: they have no ${isFolder ? 'shared folder' : 'role'}.`;
  throw new RepositoryFailed('repository-refused', `${cause} Use a bucket with an access key, or Borg over SSH.`);
};
