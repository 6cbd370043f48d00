import { existsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { recoveryFolder } from '@holdfast/infra/configuration';
import { membersFile } from '../login/contexts-file.js';

/** Reports whether this computer manages a Holdfast on three servers, and has no installation in `home`, not even one that is being recovered. */
export const hasOnlyMembers = (env: NodeJS.ProcessEnv, home: string): boolean =>
  existsSync(membersFile(env)) && [join(home, 'keys'), recoveryFolder(home)].every(isAbsent);

/** A home that this user may not read can hold an installation. */
const isAbsent = (path: string): boolean => {
  try {
    return statSync(path, { throwIfNoEntry: false }) === undefined;
  } catch {
    return false;
  }
};
