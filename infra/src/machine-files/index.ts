import type { Machine } from '@holdfast/domain';

export { REMOVE_STALE_PID_FILES, removeStalePidFiles } from './pid-files.js';

/** Returns the file's text, or undefined if it does not exist. Takes one round trip. */
export const readIfThere = async (machine: Machine, path: string): Promise<string | undefined> => {
  try {
    return await machine.readFile(path);
  } catch (problem) {
    if ((problem as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw problem;
  }
};
