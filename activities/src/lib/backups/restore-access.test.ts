import { expect, it } from '@jest/globals';
import type { LogPage, Machine, Repository } from '@holdfast/domain';
import type { BackupAccess } from './backup-access.js';
import { attachForRestore } from './restore-access.js';

it.each([
  [true, ['protect backups', 'protect log/era-2/', 'list log/era-2/']],
  [false, ['protect backups', 'list log/era-2/']],
])('with object lock %s, a restore recovers what it is about to list', async (isLocked, expected) => {
  const calls: string[] = [];
  const repository = {
    attach: async () => ({ program: 'program', put: () => undefined, get: () => undefined }),
    listPage: async (prefix: string) => calls.push(`list ${prefix}`) && [`${prefix}a`],
  };
  const protect = async (_: Repository, page?: LogPage) => calls.push(`protect ${page?.prefix ?? 'backups'}`) && isLocked;
  const access = { open: async () => repository, protect } as unknown as BackupAccess;
  const attached = await attachForRestore(access, {} as Repository, { fileExists: async () => true } as unknown as Machine, 2);
  expect([await attached.listPage('log/', { skip: [], limit: 5 }), calls]).toEqual([['log/a'], expected]);
});
