// Programs that no package source of this computer has. Users install them, and name their folder in a variable.
import { existsSync } from 'node:fs';
import { dirname, isAbsolute, join } from 'node:path';
import { findProgram, isExecutable, ToolInstallFailed } from './command.js';
import { askVersion, type ListOffered, type OfferedSoftware } from './install-folder.js';
import { offeredPostgresql, offeredTimescaledb } from './postgresql-programs.js';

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

const hasLibrary = (binDirectory: string, name: string): boolean =>
  ['lib', 'lib/postgresql'].some((folder) => existsSync(join(binDirectory, '..', folder, `${name}.so`)));

/** The PostgreSQL whose programs are in the named folder. Throws if it lacks the extension's library. */
const namedPostgresql = async (variable: string, folder: string | undefined, library: string): Promise<OfferedSoftware[]> => {
  const binDirectory = namedFolder(variable, folder, 'postgres');
  if (binDirectory === undefined) return [];
  if (!hasLibrary(binDirectory, library))
    throw new ToolInstallFailed(`${variable} names ${binDirectory}, but that PostgreSQL has no ${library}.so. Install it there.`);
  return [{ version: await askVersion(join(binDirectory, 'postgres'), /(\d+)/), binDirectory }];
};

export const offeredHydra: ListOffered = async (tools) => [
  ...(await namedPostgresql('HOLDFAST_HYDRA', process.env['HOLDFAST_HYDRA'], 'columnar')),
  ...(await offeredPostgresql(tools)).filter(({ binDirectory }) => hasLibrary(binDirectory, 'columnar')),
];

export const offeredAnyTimescaledb: ListOffered = async (tools) => [
  ...(await namedPostgresql('HOLDFAST_TIMESCALEDB', process.env['HOLDFAST_TIMESCALEDB'], 'timescaledb')),
  ...(await offeredTimescaledb(tools)),
];
