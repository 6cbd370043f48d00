import { existsSync, readdirSync } from 'node:fs';
import { chmod, mkdir, mkdtemp, rename, rm, stat, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { AddOn, PinnedBuild } from '@holdfast/domain';
import { readScript, withArguments } from '../scripts/index.js';
import { readProgram, runProgram, runWithRetries, type Report } from './command.js';

const CHMOD_MS = 60_000;
const STARTER = readScript(import.meta.url, 'start-unpacked.sh');
const PLACE_STARTER = readScript(import.meta.url, 'start-in-place.sh');

/**
 * Installs a folder of programs atomically: fills a temporary folder, tests it, then renames it. If processes race, the first result is used.
 * Does nothing if `program` exists, and replaces a folder without it. The result is world-readable, because servers run as other users.
 * @param program path within the folder whose presence shows that it is complete
 * @param fill fills and tests `made`, which is at the same depth as `folder`; `scratch` is removed afterwards
 */
export const installFolder = async (folder: string, program: string, fill: (made: string, scratch: string) => Promise<void>): Promise<void> => {
  if (existsSync(join(folder, program))) return;
  const parent = dirname(folder);
  if ((await mkdir(parent, { recursive: true })) !== undefined) await chmod(parent, 0o755);
  const made = await mkdtemp(join(parent, '.installing-'));
  const scratch = await mkdtemp(join(parent, '.scratch-'));
  try {
    await fill(made, scratch);
    await runWithRetries(['chmod', '-R', 'a+rX', made], { timeoutMs: CHMOD_MS }, () => undefined);
    await moveInPlace(made, folder, program, join(scratch, 'replaced'));
  } finally {
    await Promise.all([made, scratch].map((path) => rm(path, { recursive: true, force: true })));
  }
};

const moveInPlace = async (made: string, folder: string, program: string, aside: string): Promise<void> => {
  try {
    if (existsSync(folder) && !existsSync(join(folder, program))) await rename(folder, aside);
    await rename(made, folder);
  } catch (problem) {
    // Another process was faster, and has tested its programs too.
    if (!existsSync(join(folder, program))) throw problem;
  }
};

/**
 * Writes `bin/NAME` into a folder of unpacked packages: it starts the program with the libraries that were unpacked with it,
 * wherever the folder is moved to. Returns its path.
 * @param program path of the program within the folder
 * @param paths options after the caller's own arguments, such as `--basedir=usr`, whose values are paths within the folder, without spaces
 */
export const writeStarter = (folder: string, name: string, program: string, paths: readonly string[] = []): Promise<string> =>
  writeProgram(join(folder, 'bin', name), withArguments(STARTER, ['system-loader', program, paths.join(' ')]));

/**
 * As `writeStarter`, for packages of another release than this computer's, which came with a C library of their own: it starts the
 * program through the loader among them. Nothing of this is left in the environment of what the program starts itself.
 */
export const writeStarterWithLoader = (folder: string, name: string, program: string, paths: readonly string[] = []): Promise<string> =>
  writeProgram(join(folder, 'bin', name), withArguments(STARTER, ['own-loader', program, paths.join(' ')]));

/**
 * Like `writeStarterWithLoader`, for programs that locate their files by their own path. The program must have been moved to the sibling
 * folder `programs`. The wrapper takes its place, and passes the original path as argv[0].
 * @param place path within the folder, such as `usr/lib/postgresql/17/bin/postgres`
 */
export const writeStarterInPlace = (folder: string, place: string): Promise<string> =>
  writeProgram(join(folder, place), withArguments(PLACE_STARTER, ['../'.repeat(dirname(place).split('/').length)]));

const writeProgram = async (path: string, text: string): Promise<string> => {
  await mkdir(dirname(path), { recursive: true });
  await writeFile(path, text);
  await chmod(path, 0o755);
  return path;
};

/** A set of programs in the version that a request names: a major for databases, major and minor for HAProxy. */
export interface InstalledSoftware {
  readonly version: string;
  readonly binDirectory: string;
}

/** Software that is installed on this computer or can be fetched. */
export interface OfferedSoftware extends InstalledSoftware {
  /** Fetches the programs to `binDirectory` if necessary. Idempotent. Absent for the system's own programs. */
  readonly fetch?: (report: Report) => Promise<unknown>;
  /** Looks for a better source of this version. That takes time, so it is done only before a fetch, not for a list. */
  readonly findBetter?: () => Promise<OfferedSoftware | undefined>;
}

/** Lists the available versions, with the system's own programs before those to be fetched. The order of versions does not matter. */
export type ListOffered = (tools: string) => Promise<readonly OfferedSoftware[]>;

/** Returns the versions whose folders, named like `mariadb-10.11`, are complete. @param program as for `installFolder` */
export const unpackedVersions = (parent: string, name: string, program: string): string[] =>
  (existsSync(parent) ? readdirSync(parent) : [])
    .flatMap((folder) => new RegExp(`^${name}-(\\d+\\.\\d+)$`).exec(folder)?.[1] ?? [])
    .filter((version) => existsSync(join(parent, `${name}-${version}`, program)));

/** Cached versions, by program. */
const versions = new Map<string, string>();

/** The first match in what a program says of itself: `postgres (PostgreSQL) 15.18`, `HAProxy version 2.6.12-1`. */
export const askVersion = async (program: string, pattern: RegExp, option = '--version'): Promise<string> => {
  const known = versions.get(program);
  if (known !== undefined) return known;
  const { exitCode, text } = await runProgram([program, option], { timeoutMs: 60_000 });
  const version = exitCode === 0 ? pattern.exec(text)?.[1] : undefined;
  if (version === undefined) throw new Error(`${program} ${option} exited with ${exitCode}: ${text.trim()}`);
  versions.set(program, version);
  return version;
};

/** Negative when `one` is the older; versions are numbers with dots. */
export const compareVersions = (one: string, other: string): number => {
  const [a, b] = [one.split('.').map(Number), other.split('.').map(Number)];
  const at = [0, 1, 2].find((index) => (a[index] ?? 0) !== (b[index] ?? 0));
  return at === undefined ? 0 : (a[at] ?? 0) - (b[at] ?? 0);
};

/** Files that determine apt's output: sources, pins, lists and installed packages. An edited source has no effect until the lists are updated. */
const STATE_PATHS = ['/etc/apt/sources.list', '/etc/apt/sources.list.d', '/etc/apt/preferences', '/etc/apt/preferences.d', '/var/lib/apt/lists', '/var/lib/dpkg/status'];
const ASK_MS = 120_000;

const known = new Map<string, { readonly state: string; readonly output: Promise<string> }>();

/**
 * Returns the output of `apt-cache policy`. It costs half a second of CPU time and is needed for every node, so it is cached until one of
 * `statePaths` changes. Throws ToolInstallFailed if apt fails or times out; that is not cached.
 */
export const aptPolicy = async (names: readonly string[], statePaths: readonly string[] = STATE_PATHS): Promise<string> => {
  const key = names.join(' ');
  const state = (await Promise.all(statePaths.map(changedAt))).join(' ');
  const before = known.get(key);
  if (before?.state === state) return before.output;
  const output = readProgram(['apt-cache', 'policy', ...names], { timeoutMs: ASK_MS, env: { LC_ALL: 'C' } }).catch((problem: unknown) => {
    known.delete(key);
    throw problem;
  });
  known.set(key, { state, output });
  return output;
};

/** Returns an empty string if the path does not exist. */
const changedAt = async (path: string): Promise<string> => {
  try {
    return String((await stat(path)).mtimeMs);
  } catch (problem) {
    if ((problem as NodeJS.ErrnoException).code === 'ENOENT') return '';
    throw problem;
  }
};

/** From what `apt-cache policy` tells of several packages, such as `Candidate: 8.0.46-0ubuntu0.24.04.1` under the package's name. */
export const candidateIn = (policy: string, name: string): string | undefined => {
  const stanza = policy.split(/^(?=\S+:$)/m).find((text) => text.startsWith(`${name}:\n`)) ?? '';
  return /Candidate: (?:\d+:)?(\d+\.\d+)/.exec(stanza)?.[1];
};

/** Programs that machines can ask for, by the name they ask for. */
export interface ProgramOffers {
  readonly offered: Readonly<Record<string, ListOffered>>;
  /** For software whose version apt decides: what is unpacked already. It stays available when apt does not answer, or has moved on to another version. */
  readonly unpacked?: Readonly<Record<string, (tools: string) => readonly OfferedSoftware[]>>;
  readonly pinned?: Readonly<Record<string, readonly PinnedBuild[]>>;
  readonly findAddOn?: (software: string, version: string, addOn: AddOn, tools: string) => Promise<InstalledSoftware>;
}
