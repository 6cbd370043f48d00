// Programs from conda-forge, for computers that have one of its clients.
import { existsSync } from 'node:fs';
import { basename, join } from 'node:path';
import { readScript } from '../scripts/index.js';
import { findProgram, isExecutable, runWithRetries, ToolInstallFailed, type Report } from './command.js';
import type { OfferedSoftware } from './install-folder.js';

export const CONDA_FOLDER = 'conda-forge';

/** One version of a software, as conda-forge packages it. */
export interface CondaBuild {
  readonly software: string;
  readonly version: string;
  /** Match specifications, such as `postgresql=18`. */
  readonly packages: readonly string[];
  /** Run with `--version` to test the installation. */
  readonly server: string;
}

const CLIENTS = ['micromamba', 'mamba', 'conda'];
const MARKER = '.holdfast-complete';
const CLIENT_SECONDS = 900;
/** Includes the wait for another process's installation. */
const INSTALL_MS = 2 * (CLIENT_SECONDS + 60) * 1000;

/** The client that HOLDFAST_CONDA names, or else the first on the PATH. Undefined if there is none, or if that variable is `none`. */
export const findCondaClient = (): string | undefined => {
  const named = process.env['HOLDFAST_CONDA'] ?? '';
  if (named === 'none' || process.platform !== 'linux' || !['x64', 'arm64'].includes(process.arch)) return undefined;
  return named === '' ? CLIENTS.map((name) => findProgram(name)).find((path) => path !== undefined) : named;
};

const prefixOf = ({ software, version }: CondaBuild, tools: string): string => join(tools, CONDA_FOLDER, `${software}-${version}`);

export const isCompletePrefix = (prefix: string): boolean => existsSync(join(prefix, MARKER));

/** The build if it is in the tools. It needs no client. */
export const installedFromConda = (build: CondaBuild, tools: string): OfferedSoftware | undefined => {
  const prefix = prefixOf(build, tools);
  return isCompletePrefix(prefix) ? { version: build.version, binDirectory: join(prefix, 'bin') } : undefined;
};

/** The build if it is in the tools or there is a client. Does not run the client, so it is fast, and a broken client hides no version. */
export const offeredByConda = (build: CondaBuild, tools: string): OfferedSoftware | undefined => {
  const [installed, client, prefix] = [installedFromConda(build, tools), findCondaClient(), prefixOf(build, tools)];
  if (installed !== undefined || client === undefined) return installed;
  return { version: build.version, binDirectory: join(prefix, 'bin'), fetch: (report) => install(client, build, prefix, report) };
};

const INSTALL_SCRIPT = readScript(import.meta.url, 'install-conda-prefix.sh');

const install = async (client: string, build: CondaBuild, prefix: string, report: Report): Promise<void> => {
  if (isCompletePrefix(prefix)) return;
  const what = `${build.software} ${build.version}`;
  const advice = 'Try again, or set HOLDFAST_CONDA to the path of another client, or to none to skip conda-forge.';
  if (!isExecutable(client)) throw new ToolInstallFailed(`${what} cannot be installed from conda-forge: ${client} is not a program. ${advice}`);
  report(`Installing ${what} from conda-forge: ${basename(client)} create ${build.packages.join(' ')} …`);
  // Without --quiet, which makes micromamba fail silently.
  const create = [client, 'create', '--yes', '--copy', '--prefix', prefix, '--override-channels', '--channel', 'conda-forge', ...build.packages];
  const argv = ['sh', '-c', INSTALL_SCRIPT, 'sh', prefix, build.server, MARKER, String(CLIENT_SECONDS), ...create] as const;
  // A private cache, which also stands in for the home of a system user. The user's settings for mirrors and proxies still apply.
  const cache = `${prefix}.cache`;
  const env = { CONDA_PKGS_DIRS: cache, XDG_CACHE_HOME: cache, CONDA_REGISTER_ENVS: 'false', MAMBA_REGISTER_ENVS: 'false' };
  try {
    await runWithRetries(argv, { timeoutMs: INSTALL_MS, env, shownAs: `${basename(client)} create ${build.packages.join(' ')}` }, report);
  } catch (problem) {
    if (!(problem instanceof ToolInstallFailed)) throw problem;
    throw new ToolInstallFailed(`${what} could not be installed from conda-forge: ${problem.message}\n${advice}`, { cause: problem });
  }
  report(`${what} is installed: ${join(prefix, 'bin')}`);
};
