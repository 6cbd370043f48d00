import type { AttachedRepository, LogScope, Machine, Repository } from '@holdfast/domain';
import { attachEra, type BackupAccess } from './backup-access.js';
import { tolerating } from './backup-checks.js';

/** As `attachEra`. An object that an intruder has just hidden must not count as missing, so each page of the log is recovered before it is listed. */
export const attachForRestore = async (access: BackupAccess, repository: Repository, machine: Machine, era?: number): Promise<AttachedRepository> => {
  let isLocked = true;
  const protect = (log?: LogScope): Promise<unknown> => tolerating(async () => (isLocked = await access.protect(repository, log)));
  await protect();
  const opened = await access.open(repository);
  return attachEra(opened, machine, era, async (prefix, request) => {
    if (isLocked) await protect({ prefix, request });
    return opened.listPage(prefix, request);
  });
};
