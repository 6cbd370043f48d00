// Programs that no package source of this computer has. Users install them, and name their folder in a variable.
import { dirname, isAbsolute, join } from 'node:path';
import { findProgram, isExecutable, ToolInstallFailed } from './command.js';
import { askVersion, type ListOffered } from './install-folder.js';

/** Undefined if the variable is not set. Throws if the folder lacks the program. */
const namedFolder = (variable: string, folder: string | undefined, program: string): string | undefined => {
  if (!folder) return undefined;
  if (isAbsolute(folder) && isExecutable(join(folder, program))) return folder;
  throw new ToolInstallFailed(`${variable} must be the absolute path of a folder with the program ${program}, but is ${folder}.`);
};

export const offeredKeydb: ListOffered = async () => {
  const named = namedFolder('HOLDFAST_KEYDB', process.env['HOLDFAST_KEYDB'], 'keydb-server');
  const server = named === undefined ? findProgram('keydb-server') : join(named, 'keydb-server');
  return server === undefined ? [] : [{ version: await askVersion(server, /v=(\d+)\./), binDirectory: dirname(server) }];
};
