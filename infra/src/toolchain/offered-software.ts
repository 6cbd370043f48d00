import { stat } from 'node:fs/promises';
import { runProgram, type Output, type Report } from './command.js';

/** A set of programs in the version that a request names: a major for databases, major and minor for HAProxy. */
export interface InstalledSoftware {
  readonly version: string;
  readonly binDirectory: string;
}

/** Software that is installed on this computer or can be fetched. */
export interface OfferedSoftware extends InstalledSoftware {
  /** Fetches the programs to `binDirectory` if necessary. Idempotent. Absent for the system's own programs. */
  readonly fetch?: (report: Report) => Promise<unknown>;
}

/** Lists the available versions, with the system's own programs before those to be fetched. The order of versions does not matter. */
export type ListOffered = (tools: string) => Promise<readonly OfferedSoftware[]>;

/** Cached versions, by program. */
const versions = new Map<string, string>();

/** The first match in what a program says of itself: `postgres (PostgreSQL) 15.18`, `HAProxy version 2.6.12-1`. */
export const askVersion = async (program: string, pattern: RegExp, option = '--version'): Promise<string> => {
  const known = versions.get(program);
  if (known !== undefined) return known;
  const { exitCode, text } = await runProgram([program, option], { timeoutMs: 60_000 });
  const version = exitCode === 0 ? pattern.exec(text)?.[1] : undefined;
  if (version === undefined) throw new Error(`${program} ${option} ended with ${exitCode}: ${text.trim()}`);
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
const ASK_MS = 20_000;

const known = new Map<string, { readonly state: string; readonly output: Promise<Output> }>();

/**
 * Returns the output of `apt-cache policy`. It costs half a second of CPU time and is needed for every node, so it is cached until one of
 * `statePaths` changes. The output of a failed or timed-out run is returned but not cached.
 */
export const aptPolicy = async (names: readonly string[], statePaths: readonly string[] = STATE_PATHS): Promise<string> => {
  const key = names.join(' ');
  const state = (await Promise.all(statePaths.map(changedAt))).join(' ');
  const before = known.get(key);
  if (before?.state === state && (await before.output).exitCode === 0) return (await before.output).text;
  const output = runProgram(['apt-cache', 'policy', ...names], { timeoutMs: ASK_MS, env: { LC_ALL: 'C' } });
  known.set(key, { state, output });
  return (await output).text;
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
