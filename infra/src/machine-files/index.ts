import type { Machine } from '@holdfast/domain';
import { readScript } from '../scripts/index.js';

export const REMOVE_STALE_PID_FILES = readScript(import.meta.url, 'remove-stale-pid-files.sh');
const TIMEOUT_MS = 60_000;

/** For a server that is run as a command. Machines do this by themselves before they start a service: see `PidFiles`. */
export const removeStalePidFiles = async (machine: Machine, files: readonly string[]): Promise<void> => {
  await machine.run({ argv: ['sh', '-c', REMOVE_STALE_PID_FILES, 'sh', ...files], timeoutMs: TIMEOUT_MS });
};

/** Returns the file's text, or undefined if it does not exist. Takes one round trip. */
export const readIfThere = async (machine: Machine, path: string): Promise<string | undefined> => {
  try {
    return await machine.readFile(path);
  } catch (problem) {
    if ((problem as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw problem;
  }
};
