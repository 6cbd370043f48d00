import { existsSync } from 'node:fs';
import { chmod, mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { findProgram, readProgram, runProgram, runWithRetries, ToolInstallFailed, type Report } from './command.js';

const UPDATE_MS = 300_000;
const INSTALL_MS = 600_000;
const NO_QUESTIONS = { DEBIAN_FRONTEND: 'noninteractive' };

/** Debian asks this program whether a package may start its service; 101 means no. */
const POLICY_FILE = '/usr/sbin/policy-rc.d';
const DPKG_STATUS = '/var/lib/dpkg/status';

export const hasApt = (): boolean => findProgram('apt-get') !== undefined;

/** As root: installs a package for the whole system, without starting or enabling its service. */
export const installPackage = async (name: string, report: Report): Promise<void> => {
  await runWithRetries(['apt-get', 'update', '-q'], { timeoutMs: UPDATE_MS, env: NO_QUESTIONS }, report);
  const ownPolicy = !existsSync(POLICY_FILE);
  if (ownPolicy) {
    await writeFile(POLICY_FILE, '#!/bin/sh\nexit 101\n');
    await chmod(POLICY_FILE, 0o755);
  }
  try {
    const argv = ['apt-get', 'install', '-y', '-q', '--no-install-recommends', name] as const;
    await runWithRetries([...argv], { timeoutMs: INSTALL_MS, env: NO_QUESTIONS }, report);
  } finally {
    if (ownPolicy) await rm(POLICY_FILE, { force: true });
  }
};

/** As root: stops and disables a package's service. Does nothing without systemd. */
export const keepServiceOff = async (unit: string): Promise<void> => {
  if (existsSync('/run/systemd/system')) await runProgram(['systemctl', 'disable', '--now', unit], { timeoutMs: 30_000 });
};

/**
 * Without root: unpacks a package, and all it needs beyond what every Debian system has, into a folder. What else happens to be
 * installed here does not count: it may be removed later. Uses the machine's own sources with lists and cache of its own under
 * `scratch`. Returns the names of the packages.
 */
export const unpackPackage = (name: string, folder: string, scratch: string, report: Report): Promise<readonly string[]> => unpackPackages([name], folder, scratch, report);

/** As `unpackPackage`, several at once. */
export const unpackPackages = async (names: readonly string[], folder: string, scratch: string, report: Report): Promise<readonly string[]> =>
  unpack(names, { folder, scratch, report, status: baseSystem(await readFile(DPKG_STATUS, 'utf8')) });

/** Like `unpackPackages`, but with only those dependencies that this computer lacks. */
export const unpackMissing = async (names: readonly string[], folder: string, scratch: string, report: Report): Promise<readonly string[]> =>
  unpack(names, { folder, scratch, report, status: await readFile(DPKG_STATUS, 'utf8') });

/** Returns how to ask for a package without upgrading the package `kept`: by its name, or as `NAME=VERSION` if only an older version fits. */
export const versionBeside = async (name: string, kept: string): Promise<string | undefined> => {
  const asking = { timeoutMs: ASK_MS, env: { LC_ALL: 'C' } };
  const versions = [...(await readProgram(['apt-cache', 'madison', name], asking)).matchAll(/\| +(\S+) \|.* Packages$/gm)];
  for (const wanted of [name, ...versions.slice(1).map(([, version]) => `${name}=${version}`)]) {
    const { exitCode, text } = await runProgram(['apt-get', '-s', '--no-install-recommends', 'install', wanted], asking);
    if (exitCode === 0 && !installedBySimulation(text).includes(kept)) return wanted;
  }
  return undefined;
};

/** Like `unpackPackages`, but without dependencies. */
export const unpackWithoutNeeds = (names: readonly string[], folder: string, scratch: string, report: Report): Promise<readonly string[]> =>
  unpack(names, { folder, scratch, report, status: '', withoutNeeds: true });

/**
 * As `unpackPackage`, from another release than this computer's: its libraries are unpacked with it down to the C library, so that
 * its programs must be started by the loader among them.
 * @param source a line as in sources.list, of that release alone
 */
export const unpackFromSource = (source: string, names: readonly string[], folder: string, scratch: string, report: Report): Promise<readonly string[]> =>
  unpack(names, { folder, scratch, report, status: '', source });

/** Like `unpackFromSource`, from this computer's own sources: for programs that are to run on another system. */
export const unpackWithCLibrary = (names: readonly string[], folder: string, scratch: string, report: Report): Promise<readonly string[]> =>
  unpack(names, { folder, scratch, report, status: '' });

interface Unpacking {
  readonly folder: string;
  readonly scratch: string;
  readonly report: Report;
  /** dpkg's list of what counts as installed. */
  readonly status: string;
  /** In place of the machine's own sources. */
  readonly source?: string;
  readonly withoutNeeds?: boolean;
}

const unpack = async (names: readonly string[], unpacking: Unpacking): Promise<readonly string[]> => {
  const { folder, scratch, report } = unpacking;
  const options = await ownLists(unpacking);
  const debs = await mkdtemp(join(scratch, 'debs-'));
  await runWithRetries(['apt-get', ...options, 'update', '-q'], { timeoutMs: UPDATE_MS }, report);
  // Unpack the named packages even if they are installed: the caller did not find their programs.
  const needs = unpacking.withoutNeeds === true ? [] : await needsOf(names, options, report);
  const packages = [...new Set([...names, ...needs.filter((need) => !names.some((name) => name.startsWith(`${need}=`)))])];
  await runWithRetries(['apt-get', ...options, 'download', '-q', ...packages], { timeoutMs: INSTALL_MS, cwd: debs }, report);
  for (const deb of await readdir(debs)) {
    await runWithRetries(['dpkg', '-x', join(debs, deb), folder], { timeoutMs: 60_000 }, report);
  }
  return packages;
};

const needsOf = async (names: readonly string[], options: readonly string[], report: Report): Promise<readonly string[]> =>
  installedBySimulation(await runWithRetries(['apt-get', ...options, '-s', '--no-install-recommends', 'install', ...names], { timeoutMs: 60_000 }, report));

/** Returns apt options for private lists and a private cache under `scratch`. The rest of apt's configuration still applies. */
const ownLists = async ({ scratch, status, source }: Unpacking): Promise<string[]> => {
  for (const path of ['state/lists/partial', 'cache/archives/partial', 'no-parts']) await mkdir(join(scratch, path), { recursive: true });
  await writeFile(join(scratch, 'status'), status);
  await writeFile(join(scratch, 'sources.list'), `${source ?? ''}\n`);
  const settings = {
    'Dir::State': join(scratch, 'state'),
    'Dir::State::status': join(scratch, 'status'),
    'Dir::Cache': join(scratch, 'cache'),
    'APT::Sandbox::User': '',
    'Debug::NoLocking': 'true',
    // Descriptions for people: of no use here, and a third of what an update fetches.
    'Acquire::Languages': 'none',
    'Acquire::IndexTargets::deb::DEP-11::DefaultEnabled': 'false',
    ...(source === undefined
      ? {}
      : {
          'Dir::Etc::sourcelist': join(scratch, 'sources.list'),
          'Dir::Etc::sourceparts': join(scratch, 'no-parts'),
          // Ignore pins, which are meant for this computer's own packages.
          'Dir::Etc::preferences': '/dev/null',
          'Dir::Etc::preferencesparts': join(scratch, 'no-parts'),
        }),
  };
  return Object.entries(settings).flatMap(([key, value]) => ['-o', `${key}=${value}`]);
};

/** Names in lines such as `Inst haproxy (2.6.12-1 Debian:12.1/stable [amd64])`. */
export const installedBySimulation = (output: string): readonly string[] =>
  [...output.matchAll(/^Inst (\S+)/gm)].map((match) => match[1] ?? '').filter((name) => name !== '');

/**
 * dpkg's list of what is installed, cut down to what every Debian system has: packages that are essential or of priority
 * `required`, and those they need (Debian Policy, 2.5 "Priorities"). What is unpacked against this list keeps working when the
 * system's other packages are upgraded or removed.
 * @param status text of /var/lib/dpkg/status
 */
export const baseSystem = (status: string): string => {
  const stanzas = status.split(/\n\n+/).filter((stanza) => /^Status: install ok installed$/m.test(stanza));
  const byName = new Map<string, string[]>();
  for (const stanza of stanzas) for (const name of namesOf(stanza)) byName.set(name, [...(byName.get(name) ?? []), stanza]);
  const kept = new Set<string>();
  const pending = stanzas.filter((stanza) => /^(Essential: yes|Priority: required)$/m.test(stanza));
  for (let stanza = pending.pop(); stanza !== undefined; stanza = pending.pop()) {
    if (kept.has(stanza)) continue;
    kept.add(stanza);
    pending.push(...dependenciesIn(stanza).flatMap((name) => byName.get(name) ?? []));
  }
  return stanzas.filter((stanza) => kept.has(stanza)).map((stanza) => `${stanza.trim()}\n\n`).join('');
};

/** A package's own name and those it provides. */
const namesOf = (stanza: string): readonly string[] => [...fieldOf(stanza, 'Package'), ...fieldOf(stanza, 'Provides')];

/** Of alternatives all that are installed count: which of them fulfils the need does not matter here. */
const dependenciesIn = (stanza: string): readonly string[] => [...fieldOf(stanza, 'Pre-Depends'), ...fieldOf(stanza, 'Depends')];

/** Names in a list such as `libc6 (>= 2.34), debconf (>= 0.5) | debconf-2.0, python3:any`. */
const fieldOf = (stanza: string, field: string): readonly string[] => {
  const text = new RegExp(`^${field}: (.*(?:\\n .*)*)`, 'm').exec(stanza)?.[1] ?? '';
  return [...text.replaceAll(/\([^)]*\)/g, '').matchAll(/[a-z0-9][a-z0-9+.-]*(?=(:[a-z0-9]+)?\s*(?:[,|]|$))/g)].map(([name]) => name);
};

const ASK_MS = 120_000;
const FORMAT = '$(ORIGIN)|$(LABEL)|$(REPO_URI)|$(SIGNED_BY)';

/** Reports whether this computer runs Debian itself. Derivatives have their own packages and mirrors. */
export const isDebian = async (): Promise<boolean> => {
  try {
    return /^ID=debian$/m.test(await readFile('/etc/os-release', 'utf8'));
  } catch (problem) {
    if ((problem as NodeJS.ErrnoException).code !== 'ENOENT') throw problem;
    return false;
  }
};

/**
 * Returns a sources.list line for another suite on this computer's Debian mirror, so that no other host is contacted.
 * Throws ToolInstallFailed if no mirror is configured.
 */
export const debianSuite = async (suite: string): Promise<string> => {
  const text = await readProgram(['apt-get', 'indextargets', '--format', FORMAT, 'Created-By: Packages'], { timeoutMs: ASK_MS, env: { LC_ALL: 'C' } });
  const source = suiteOfMirror(text, suite);
  if (source === undefined) throw new ToolInstallFailed('No Debian mirror was found on this host. Run: apt-get update');
  return source;
};

/** From lines such as `Debian|Debian|http://mirror/debian/|/usr/share/keyrings/archive.gpg`; what is not set is `$(SIGNED_BY)`. */
export const suiteOfMirror = (targets: string, suite: string): string | undefined => {
  const [, , uri, signedBy] = targets.split('\n').map((line) => line.split('|')).find(([origin, label]) => origin === 'Debian' && label === 'Debian') ?? [];
  if (uri === undefined) return undefined;
  const options = signedBy === undefined || signedBy.startsWith('$') || signedBy === '' ? '' : `[signed-by=${signedBy}] `;
  return `deb ${options}${uri} ${suite} main`;
};
