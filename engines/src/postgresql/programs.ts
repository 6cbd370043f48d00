// PostgreSQL's variants for the provider `local`. PostgreSQL itself is found by the toolchain, because Holdfast's own database runs on it.
import { existsSync } from 'node:fs';
import { readdir, rename } from 'node:fs/promises';
import { join } from 'node:path';
import {
  askVersion,
  completePostgresqlFolders,
  debianSuite,
  hasApt,
  installFolder,
  isDebian,
  namedFolder,
  offeredPostgresql,
  ORIGINS,
  runProgram,
  ToolInstallFailed,
  unpackFromSource,
  writeStarterInPlace,
  type ListOffered,
  type LocalPrograms,
  type OfferedSoftware,
  type Report,
} from '@holdfast/infra/toolchain';
import { ADD_ONS_FOLDER, findAddOn } from './extensions/local-packages.js';

const hasLibrary = (binDirectory: string, name: string): boolean =>
  ['lib', 'lib/postgresql'].some((folder) => existsSync(join(binDirectory, '..', folder, `${name}.so`)));

/** The PostgreSQL whose programs are in the named folder. Throws if it lacks the extension's library. */
const namedPostgresql = async (variable: string, folder: string | undefined, library: string): Promise<OfferedSoftware[]> => {
  const binDirectory = namedFolder(variable, folder, 'postgres');
  if (binDirectory === undefined) return [];
  if (!hasLibrary(binDirectory, library))
    throw new ToolInstallFailed(`${variable} points to ${binDirectory}, but that PostgreSQL has no ${library}.so. Install it there.`);
  return [{ version: await askVersion(join(binDirectory, 'postgres'), /(\d+)/), binDirectory }];
};

const offeredHydra: ListOffered = async (tools) => [
  ...(await namedPostgresql('HOLDFAST_HYDRA', process.env['HOLDFAST_HYDRA'], 'columnar')),
  ...(await offeredPostgresql(tools)).filter(({ binDirectory }) => hasLibrary(binDirectory, 'columnar')),
];

/** The variable may name a folder for each major version, as an upgrade needs. */
const offeredAnyTimescaledb: ListOffered = async (tools) => {
  const folders = process.env['HOLDFAST_TIMESCALEDB']?.split(/:(?=\/)/) ?? [];
  const named = await Promise.all(folders.map((folder) => namedPostgresql('HOLDFAST_TIMESCALEDB', folder, 'timescaledb')));
  return [...named.flat(), ...(await offeredTimescaledb(tools))];
};

/** Each release of Debian has it for one major version, under the Apache licence: without compression and continuous aggregates. */
const TIMESCALEDB_SUITES = { 18: 'forky', 17: 'trixie' };
const ASK_MS = 20_000;

/**
 * PostgreSQL with TimescaleDB, by PostgreSQL's major: majors of this computer that have the extension's library, then Debian's,
 * which are unpacked into the tools when they are first asked for.
 */
const offeredTimescaledb: ListOffered = async (tools) => {
  const own = completePostgresqlFolders().filter((binDirectory) => existsSync(join(binDirectory, '..', 'lib', 'timescaledb.so')));
  const here = await Promise.all(own.map(async (binDirectory) => ({ version: await askVersion(join(binDirectory, 'postgres'), /(\d+)/), binDirectory })));
  const fetchable = process.platform === 'linux' && hasApt() && (await isDebian());
  return [...here, ...(fetchable ? Object.entries(TIMESCALEDB_SUITES).map(([major, suite]) => packagedTimescaledb(major, suite, tools)) : [])];
};

const packagedTimescaledb = (major: string, suite: string, tools: string): OfferedSoftware => {
  // PostgreSQL locates its other files relative to its programs.
  const [folder, bin] = [join(tools, 'timescaledb', major), join('usr', 'lib', 'postgresql', major, 'bin')];
  const fetch = (report: Report): Promise<void> =>
    installFolder(folder, join(bin, 'postgres'), async (made, scratch) => {
      report(`Unpacking PostgreSQL ${major} with TimescaleDB from Debian ${suite} into the tools folder …`);
      await unpackFromSource(await debianSuite(suite), [`postgresql-${major}`, `postgresql-${major}-timescaledb`], made, join(scratch, 'apt'), report);
      const programs = join(made, bin, '..', 'programs');
      await rename(join(made, bin), programs);
      for (const name of await readdir(programs)) await writeStarterInPlace(made, join(bin, name));
      const { exitCode, text } = await runProgram([join(made, bin, 'postgres'), '--version'], { timeoutMs: ASK_MS });
      if (exitCode !== 0) throw new ToolInstallFailed(`The unpacked PostgreSQL does not start: ${text.trim()}`);
    });
  return { version: major, binDirectory: join(folder, bin), fetch };
};

export const POSTGRESQL_PROGRAMS: LocalPrograms = {
  offered: { hydra: offeredHydra, timescaledb: offeredAnyTimescaledb },
  folders: {
    timescaledb: (major) => [`timescaledb ${major}`, ORIGINS.package],
    [ADD_ONS_FOLDER]: (folder) => [`postgresql ${folder}`, ORIGINS.package],
  },
  findAddOn,
};
