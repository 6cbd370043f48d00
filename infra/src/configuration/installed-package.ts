import { existsSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { isAbsolute, join } from 'node:path';

/** What package.json says about the program in a folder. */
export interface Release {
  readonly version?: string;
  /** A digest of the package's files, written by scripts/lib/assemble-package.mjs. A checkout has none. */
  readonly build?: string;
  /** The time of the package's commit, if it was packed from a git checkout. */
  readonly committedAt?: string;
}

/** Every commit is a release, so equal versions are compared by the commit's time. */
export const isNewer = ({ version = '', committedAt = '' }: Release, than: Release): boolean =>
  (version.localeCompare(than.version ?? '', 'en', { numeric: true }) || Date.parse(committedAt) - Date.parse(than.committedAt ?? '')) > 0;

const releases = new Map<string, Release>();

/** Read once, so a process keeps its answer while npm replaces or removes the package. */
export const releaseOf = (repository: string): Release => {
  const file = join(repository, 'package.json');
  const release = releases.get(repository) ?? (existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as Release) : {});
  releases.set(repository, release);
  return release;
};

/** Reports whether the program in this folder is an installed package, and not a checkout. */
export const isInstalledPackage = (repository: string): boolean => releaseOf(repository).build !== undefined;

/** Follows the XDG Base Directory Specification, which says to ignore a relative path. */
export const userDataDirectory = ({ XDG_DATA_HOME: named = '', HOME: home }: NodeJS.ProcessEnv): string =>
  join(isAbsolute(named) ? named : join(home || homedir(), '.local', 'share'), 'holdfast');
