import { randomUUID } from 'node:crypto';
import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { BackupRepositories, BackupRepository, RepositoryAccess } from '@holdfast/domain';
import { createBackupRepositories } from '@holdfast/infra/repositories';
import { toolsDirectory } from '../contracts/machines/machine.local-harness.js';

export interface TestRepository {
  readonly repositories: BackupRepositories;
  readonly access: RepositoryAccess;
  readonly repository: BackupRepository;
  /** Holds each object as a file of its name. Rename it to take the repository away. */
  readonly folder: string;
  destroy(): void;
}

/** A checked folder repository of a new cluster, for machines of the provider `local`. */
export const folderRepository = async (clusterId: string = randomUUID()): Promise<TestRepository> => {
  const directory = mkdtempSync(join(tmpdir(), 'holdfast-repository-'));
  chmodSync(directory, 0o755);
  const repositories = createBackupRepositories({ toolsDirectory, workDirectory: join(directory, 'work'), defaultFolder: join(directory, 'backups') });
  const access: RepositoryAccess = { clusterId, location: { kind: 'local', url: join(directory, 'backups') }, login: {}, key: await repositories.generateKey() };
  const repository = repositories.open(access);
  await repository.check();
  return { repositories, access, repository, folder: join(access.location.url, clusterId), destroy: () => rmSync(directory, { recursive: true, force: true }) };
};
