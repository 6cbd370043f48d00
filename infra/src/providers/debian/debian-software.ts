import { CommandFailed, SoftwareNotAvailable, type AddOn, type AptSource, type PackageRecipe, type Packaging } from '@holdfast/domain';
import { readScript } from '../../scripts/index.js';
import { addOnRecipe, forbiddenBeside, PLAN_FORBIDDEN, wouldChangeServer } from './add-ons.js';
import { packagePolicy, type PackageVersion } from './apt-policy.js';
import { ensureCurrentRclone } from './current-rclone.js';
import { capture, type MachineRunner } from './machine-runner.js';
import { KEY_REFUSED, makerOffers, PackageKeyRefused, platformIn, sourceFor, type Platform } from './maker-sources.js';
import { ownersVersionIn, patternOf, serversIn, singletonsOf } from './owners-packages.js';
import { ASK_PACKAGES, fixedPartsOf, policyArguments, recipeOf, type PackageSettings } from './package-recipes.js';

export const APT_GET: string = readScript(import.meta.url, 'scripts/apt-get.sh');
export const ADMIT_OUR_FOLDER: string = readScript(import.meta.url, 'scripts/admit-in-apparmor.sh');
const ADD_SOURCE = readScript(import.meta.url, 'scripts/add-source.sh');
const COLLECT_PROGRAMS = readScript(import.meta.url, 'scripts/collect-programs.sh');
const INSTALL = readScript(import.meta.url, 'scripts/install.sh');
const LOWER_KEEPALIVES = readScript(import.meta.url, 'scripts/lower-keepalives.sh');
const PIN_SERIES = readScript(import.meta.url, 'scripts/pin-series.sh');
const UNPACK = readScript(import.meta.url, 'scripts/unpack.sh');
const SERIES_PIN = readScript(import.meta.url, 'scripts/series-pin.pl');
/** An exit code of INSTALL. The last line of its output names the package. */
export const WOULD_REMOVE_OWNERS = 66;

/** Converts a package version to the form used in requests; undefined if the package is not this packaging's leading package. */
const requestVersion = ({ versionParts }: PackageRecipe, { leading }: Packaging, packageName: string, packageVersion: string): string | undefined => {
  const [before = '', after] = leading.split('#');
  if (after !== undefined) return new RegExp(`^${before}(\\d+)${after}$`).exec(packageName)?.[1];
  if (packageName !== leading) return undefined;
  const withoutEpoch = packageVersion.replace(/^\d+:/, '');
  return (versionParts === 1 ? /^\d+/ : /^\d+\.\d+/).exec(withoutEpoch)?.[0];
};

const ASK_MS = 60_000;
const UPDATE_MS = 300_000;
const INSTALL_MS = 900_000;
const TRIES = 3;
/** Messages of dpkg and apt for a full disk. Not retried: updating the package lists would fail too and hide the cause. */
const DISK_FULL = /No space left on device|You don't have enough free space/;
/** After each run of apt, Ubuntu's needrestart would restart every service of the host that has an outdated library. */
const APT_ENVIRONMENT = { DEBIAN_FRONTEND: 'noninteractive', NEEDRESTART_SUSPEND: '1' };
const LINKS_DIRECTORY = '/usr/local/lib/holdfast/software';

/** Programs of a Debian machine, from its own package sources, or else from their makers'. */
export class DebianSoftware {
  private readonly present = new Map<string, string>();
  /** Newer than `offers` once this machine's lists were updated. */
  private latestPolicy = '';

  /**
   * @param offers package versions cached for similar machines; used until this machine's package lists are updated
   * @param forbidden see INSTALL
   */
  constructor(
    private readonly runner: MachineRunner,
    readonly settings: PackageSettings,
    private readonly offers = new PackageOffers(),
    private readonly forbidden = '',
  ) {}

  /**
   * Installs the software if necessary and returns the folder of its programs. The result is cached in this process.
   * A minor version, where requests usually name only the major one, replaces even a newer one.
   */
  async ensure(software: string, version: string): Promise<string> {
    const key = `${software} ${version}`;
    const known = this.present.get(key) ?? (software === 'rclone' ? await this.currentRclone() : undefined);
    if (known !== undefined) {
      this.present.set(key, known);
      return known;
    }
    const recipe = recipeOf(this.settings.recipes, software);
    if (!recipe) throw new SoftwareNotAvailable(software, version, []);
    const isMinor = recipe.versionParts === 1 && version.includes('.');
    const entry: PackageRecipe = isMinor ? { ...recipe, versionParts: 2 } : recipe;
    if (version === 'newest') return this.ensure(software, await this.newestOf(entry));
    let offered = (await this.installedPackaging(entry, version)) ?? (await this.findSparingOwners(entry, version));
    if (!(await this.isInstalled(entry, offered))) ({ offered } = await this.install(entry, offered, version, isMinor ? ['--allow-downgrades'] : []));
    await this.pinSeries(recipe, offered.version);
    if (entry.profile !== undefined) await this.asRoot(ADMIT_OUR_FOLDER, [entry.profile], ASK_MS);
    if (entry.usesKernelKeepalives) await this.asRoot(LOWER_KEEPALIVES, [], ASK_MS);
    const directory = await this.binDirectory(entry, offered.version);
    this.present.set(key, directory);
    return directory;
  }

  /** Installs or downloads an add-on from the sources of the software that it extends. Returns the folder of that software's programs. */
  async ensureAddOn(software: string, version: string, addOn: AddOn): Promise<string> {
    const { recipes } = this.settings;
    const { recipe, server } = addOnRecipe(recipes, software, version, addOn);
    const own = new DebianSoftware(this.runner, { ...this.settings, recipes: [recipe, ...recipes] }, undefined, forbiddenBeside(server, version, addOn));
    return addOn.onlyDownload ? own.download(software, version).then(() => addOn.to) : own.ensure(software, version);
  }

  private async pinSeries(recipe: PackageRecipe, version: string): Promise<void> {
    const parts = fixedPartsOf(recipe);
    // A major version in a package's name needs no pin.
    const names = recipe.packagings.map(({ leading }) => leading).filter((name) => parts > (name.includes('#') ? 1 : 0));
    if (names.length === 0) return;
    const argv: [string, ...string[]] = ['sh', '-c', PIN_SERIES, 'sh', SERIES_PIN, String(parts), ...withMajor(names, version)];
    const { exitCode, stderr } = await capture(this.runner, { argv, as: 'root', isShort: true, timeoutMs: ASK_MS });
    // A server must be able to start on a full disk, where apt can upgrade nothing either. The next worker writes the pin.
    if (exitCode !== 0 && !DISK_FULL.test(stderr)) throw new CommandFailed(this.runner.machineId, ['pin', recipe.software], exitCode, stderr.trim());
  }

  private currentRclone(): Promise<string | undefined> {
    const ask = (script: string): Promise<string> => this.ask(script, [], ['dpkg', '--print-architecture']);
    const ensure = (name: string): Promise<string> => this.ensure(name, 'any');
    return ensureCurrentRclone({ ask, asRoot: async (...given) => void (await this.asRoot(...given)), ensure }, LINKS_DIRECTORY, this.settings.makerSources);
  }

  /** Adds the maker's source if the machine's own have only an outdated version. */
  private async newestOf(entry: PackageRecipe): Promise<string> {
    const owners = await this.ownersVersion(entry);
    if (owners !== undefined) return owners;
    const { version: own } = await this.find(entry, 'any');
    const platform = platformIn(await this.ask(ASK_PACKAGES, ['platform'], ['dpkg', '--print-architecture']));
    const [offer] = makerOffers(entry, platform, this.settings.makerSources);
    const [current] = offer?.versions ?? [];
    if (offer === undefined || current === undefined || compare(own, current) >= 0) return own;
    await this.addSources(offer.sources, platform);
    return choose(offeredPackages(entry, await this.askApt()), 'any')?.version ?? own;
  }

  private async ownersVersion(entry: PackageRecipe): Promise<string | undefined> {
    return ownersVersionIn(entry, await this.ask(ASK_PACKAGES, ['owners_versions', ...singletonsOf(entry)], ['dpkg-query', '--show']));
  }

  private async spareOwners(entry: PackageRecipe, version: string): Promise<void> {
    const owners = version === 'any' ? undefined : await this.ownersVersion(entry);
    if (owners === undefined || owners === version) return;
    const why = `The host had ${entry.software} ${owners} before Holdfast used it, and apt would replace that. Remove it, or use another host.`;
    throw new SoftwareNotAvailable(entry.software, version, [owners], why);
  }

  /** Packagings of one version may differ in what they can read, so a machine keeps the one that it has. */
  private async installedPackaging(entry: PackageRecipe, version: string): Promise<OfferedPackage | undefined> {
    const named = entry.packagings.filter(({ leading }) => leading.includes('#'));
    if (named.length < 2) return undefined;
    for (const { leading, companions } of named) {
      const offered = { version, packageName: leading.replace('#', version), companions: withMajor(companions, version) };
      if (await this.isInstalled(entry, offered)) return offered;
    }
    return undefined;
  }

  private async findSparingOwners(entry: PackageRecipe, version: string): Promise<OfferedPackage> {
    const replaced = entry.packagings.flatMap(({ replaces = [] }) => withMajor(replaces, version));
    await this.spareAmong(replaced, entry, version, 'remove');
    return this.find(entry, version);
  }

  private async spareAmong(names: readonly string[], entry: PackageRecipe, version: string, verb: 'remove' | 'replace'): Promise<void> {
    const owners = names.length === 0 ? '' : (await this.ask(ASK_PACKAGES, ['owners_among', ...names], ['grep'])).trim();
    if (owners !== '') throw wouldHarm(entry, version, owners, verb);
  }

  /**
   * Fetches the packages into apt's cache, and installs nothing of them. Fails where `ensure` would for lack of a package.
   * @param folder gets the files of all that `ensure` would install
   */
  async download(software: string, version: string, folder?: string): Promise<void> {
    const entry = recipeOf(this.settings.recipes, software);
    if (!entry) throw new SoftwareNotAvailable(software, version, []);
    // Before the source of the next series is added.
    await this.pinSeries(entry, version);
    const { said } = await this.install(entry, await this.find(entry, version), version, ['--download-only']);
    if (folder === undefined) return;
    const argv: [string, ...string[]] = ['sh', '-c', UNPACK, 'sh', folder, ...archivesIn(said)];
    const { exitCode, stderr } = await capture(this.runner, { argv, as: 'account', timeoutMs: INSTALL_MS });
    if (exitCode !== 0) throw new CommandFailed(this.runner.machineId, ['dpkg-deb', '-x'], exitCode, stderr.trim().slice(-2000));
  }

  private async find(entry: PackageRecipe, version: string): Promise<OfferedPackage> {
    const policy = await this.offers.read(() => this.askApt()).catch((problem: unknown) => {
      // An update repairs damaged lists. If apt then fails again, that is reported.
      if (problem instanceof CommandFailed && typeof problem.exitCode === 'number') return '';
      throw problem;
    });
    const found = choose(offeredPackages(entry, policy), version) ?? choose(offeredPackages(entry, this.latestPolicy), version);
    if (found) return found;
    // The package lists may be missing or outdated.
    return this.findAfterUpdate(entry, version);
  }

  /** A source that does not answer matters only if no other has the version. Then its error is thrown, and the caller can try again. */
  private async findAfterUpdate(entry: PackageRecipe, version: string): Promise<OfferedPackage> {
    const failure = await this.asRoot(APT_GET, [], UPDATE_MS, ['update']).catch((problem: unknown) => {
      if (problem instanceof CommandFailed) return problem;
      throw problem;
    });
    const offered = offeredPackages(entry, await this.askApt());
    const found = choose(offered, version);
    if (found) return found;
    if (failure instanceof CommandFailed) throw failure;
    return this.findAtMaker(entry, version, offered);
  }

  private async findAtMaker(entry: PackageRecipe, version: string, own: readonly OfferedPackage[]): Promise<OfferedPackage> {
    const { makerSources } = this.settings;
    const platform = platformIn(await this.ask(ASK_PACKAGES, ['platform'], ['dpkg', '--print-architecture']));
    const offers = makerOffers(entry, platform, makerSources);
    const offer = offers.find(({ versions }) => versions.some((one) => `${version}.`.startsWith(`${one}.`)));
    const available = newestFirst([...own.map((one) => one.version), ...offers.flatMap((one) => one.versions)]);
    if (!offer) throw new SoftwareNotAvailable(entry.software, version, available);
    await this.spareOwners(entry, version);
    // A maker's plugin needs the server of the same build.
    const servers = serversIn(this.settings.recipes).filter((name) => !name.includes('#'));
    await this.spareAmong(entry.packagings.flatMap(({ companions }) => companions).filter((name) => servers.includes(name)), entry, version, 'replace');
    await this.addSources(offer.sources, platform);
    const offered = offeredPackages(entry, await this.askApt());
    const found = choose(offered, version);
    if (!found) throw new SoftwareNotAvailable(entry.software, version, offered.map((candidate) => candidate.version));
    return found;
  }

  private async addSources(sources: readonly AptSource[], platform: Platform): Promise<void> {
    await this.ensure('gpg', 'any');
    for (const source of sources) await this.addSource(sourceFor(source, platform, this.settings.makerSources));
  }

  private async addSource(source: AptSource): Promise<void> {
    const { id, url, suite, component, keyUrl, fingerprint } = source;
    await this.asRoot(ADD_SOURCE, [id, url, suite, component, keyUrl, fingerprint], UPDATE_MS, [this.serversPattern()]).catch((problem: unknown) => {
      if (!(problem instanceof CommandFailed)) throw problem;
      if (problem.exitCode === KEY_REFUSED) throw new PackageKeyRefused(this.runner.machineId, source, problem.outputTail.split('\n').at(-1) ?? '');
      const advice = `The package source ${source.url} could not be read. If hosts cannot reach it, set HOLDFAST_PACKAGE_MIRROR.`;
      throw new CommandFailed(this.runner.machineId, ['apt-get', 'update'], problem.exitCode, `${problem.outputTail}\n${advice}`);
    });
  }

  private async askApt(): Promise<string> {
    this.latestPolicy = await this.ask(ASK_PACKAGES, ['policy', ...policyArguments(this.settings.recipes)], ['apt-cache', 'policy']);
    return this.latestPolicy;
  }

  private async ask(script: string, args: readonly string[], shownAs: readonly string[]): Promise<string> {
    const argv = ['sh', '-c', script, 'sh', ...args] as const;
    const { exitCode, stdout, stderr } = await capture(this.runner, { argv, as: 'account', isShort: true, timeoutMs: ASK_MS });
    if (exitCode !== 0) throw new CommandFailed(this.runner.machineId, shownAs, exitCode, withoutCredentials(stderr).trim());
    return stdout;
  }

  /** Also checks the version: a previous user of the machine may have installed another. */
  private async isInstalled(entry: PackageRecipe, { version, packageName, companions }: OfferedPackage): Promise<boolean> {
    const argv: [string, ...string[]] = ['dpkg-query', '--show', '--showformat=${Package} ${db:Status-Status} ${Version}\\n', packageName, ...companions];
    const { exitCode, stdout } = await capture(this.runner, { argv, as: 'account', isShort: true, timeoutMs: ASK_MS });
    if (exitCode !== 0) return false;
    return stdout.trim().split('\n').every((line) => {
      const [name = '', status, packageVersion = ''] = line.split(' ');
      return status === 'installed' && (name !== packageName || entry.packagings.some((packaging) => requestVersion(entry, packaging, name, packageVersion) === version));
    });
  }

  private serversPattern(): string {
    return patternOf(serversIn(this.settings.recipes));
  }

  private async requireProcessor({ software, x86Flags }: PackageRecipe, version: string): Promise<void> {
    if (x86Flags === undefined) return;
    // Other architectures have no such line.
    const flags = (await this.ask("sed -n '/^flags/{p;q}' /proc/cpuinfo", [], ['sed', '/proc/cpuinfo'])).match(/\w+/g);
    const missing = x86Flags.filter((flag) => flags?.includes(flag) === false);
    if (missing.length === 0) return;
    const why = `The processor of machine ${this.runner.machineId} lacks ${missing.join(', ')}, without which the server crashes.`;
    throw new SoftwareNotAvailable(software, version, [], `${why} Use another host, or give a virtual machine the processor model of its host.`);
  }

  private async install(entry: PackageRecipe, first: OfferedPackage, version: string, options: string[]): Promise<{ offered: OfferedPackage; said: string }> {
    await this.spareOwners(entry, version);
    await this.requireProcessor(entry, version);
    let offered = first;
    for (let attempt = 1; ; attempt++) {
      try {
        const args = [entry.units.join(' '), offered.from?.suite ?? '-', [...options, ...askedFor(offered)].join(' ')];
        return { offered, said: await this.asRoot(INSTALL, args, INSTALL_MS, [this.serversPattern(), this.forbidden]) };
      } catch (problem) {
        if (problem instanceof CommandFailed && problem.exitCode === WOULD_REMOVE_OWNERS) {
          throw wouldHarm(entry, version, problem.outputTail.split('\n').at(-1) ?? '', 'remove');
        }
        if (problem instanceof CommandFailed && problem.exitCode === PLAN_FORBIDDEN) throw wouldChangeServer(offered.packageName, version, problem.outputTail);
        if (attempt === TRIES || !(problem instanceof CommandFailed) || DISK_FULL.test(problem.outputTail)) throw problem;
        // The mirror may have replaced a package since the lists were read.
        offered = await this.findAfterUpdate(entry, version);
      }
    }
  }

  private async binDirectory({ software, programs }: PackageRecipe, version: string): Promise<string> {
    if ('in' in programs) return programs.in.replace('#', version);
    const folder = `${LINKS_DIRECTORY}/${software}-${version}`;
    await this.asRoot(COLLECT_PROGRAMS, [folder, programs.by ?? 'links', ...programs.of], ASK_MS);
    return folder;
  }

  /** @param unshown further arguments, which an error leaves out */
  private async asRoot(script: string, args: readonly string[], timeoutMs: number, unshown: readonly string[] = []): Promise<string> {
    const argv: [string, ...string[]] = ['sh', '-c', script, 'sh', ...args, ...unshown];
    const result = await capture(this.runner, { argv, as: 'root', env: APT_ENVIRONMENT, timeoutMs });
    if (result.exitCode !== 0) throw new CommandFailed(this.runner.machineId, ['apt-get', ...args], result.exitCode, withoutCredentials(`${result.stdout}${result.stderr}`).trim().slice(-2000));
    return result.stdout;
  }
}

/** The arguments of UNPACK, from the output of INSTALL. */
const archivesIn = (output: string): string[] =>
  [...output.matchAll(/^Inst ([\w.+-]+) (?:\[\S+\] )?\(([\w.+:~-]+)/gm)].map(([, name, version]) => `${name}_${version?.replaceAll(':', '%3a')}`);

const wouldHarm = ({ software }: PackageRecipe, version: string, owners: string, verb: string): SoftwareNotAvailable =>
  new SoftwareNotAvailable(software, version, [], `The host had ${owners} before Holdfast used it, and apt would ${verb} that. Use another host.`);

/** For `any`, prefers a version from the machine's own suite. */
const choose = (offered: readonly OfferedPackage[], version: string): OfferedPackage | undefined =>
  version === 'any' ? (offered.find(({ from }) => from === undefined) ?? offered[0]) : offered.find((candidate) => candidate.version === version);

/** Pins the exact version if apt would choose another: the suite may have changed since the version was offered. */
const askedFor = ({ packageName, companions, replaces = [], from }: OfferedPackage): readonly string[] =>
  [from === undefined ? packageName : `${packageName}=${from.packageVersion}`, ...companions, ...replaces.map((name) => `${name}-`)];

const withMajor = (names: readonly string[], major: string): string[] => names.map((name) => name.replace('#', major));

/** Removes user names and passwords from URLs in the text. */
export const withoutCredentials = (text: string): string => text.replaceAll(/([a-z][a-z0-9+.-]*:\/\/)[^\s/@]+@/gi, '$1');

/** A version of a software that a machine's package sources have. */
export interface OfferedPackage {
  readonly version: string;
  readonly packageName: string;
  readonly companions: readonly string[];
  /** Packages to remove. apt refuses names that it does not know. */
  readonly replaces?: readonly string[];
  /** The suite and version to request, if apt would otherwise choose another version or not take dependencies from that suite. */
  readonly from?: { readonly suite: string; readonly packageVersion: string };
}

/** apt's default priority; backports and sources pinned low have less (apt_preferences(5)). */
const USUAL_PRIORITY = 500;

interface Ranked extends OfferedPackage {
  readonly priority: number;
}

/** Returns the versions in `apt-cache policy` output, newest first, each from the machine's preferred source. */
export const offeredPackages = (entry: PackageRecipe, policy: string): readonly OfferedPackage[] => {
  const known = packagePolicy(policy);
  const hasFile = ({ version }: Ranked): boolean => entry.needsFile === undefined || policy.includes(`file=${entry.needsFile.replace('#', version)}\n`);
  const withReplaced = ({ replaces = [] }: Packaging, offer: Ranked): Ranked => {
    const names = withMajor(replaces, offer.version).filter((name) => known.some(({ packageName }) => packageName === name));
    return names.length === 0 ? offer : { ...offer, replaces: names };
  };
  const offersOf = (packaging: Packaging): Ranked[] => known.flatMap((one) => offerOf(entry, packaging, one)).map((offer) => withReplaced(packaging, offer));
  const found = entry.packagings.flatMap(offersOf).filter(hasFile);
  const sorted = found.sort((one, other) => compare(other.version, one.version) || Number(one.from !== undefined) - Number(other.from !== undefined) || other.priority - one.priority);
  const first = sorted.filter((candidate, at) => sorted.findIndex(({ version }) => version === candidate.version) === at);
  return first.map(({ priority: _, ...offered }) => offered);
};

const offerOf = (entry: PackageRecipe, packaging: Packaging, { packageName, version: packageVersion, isCandidate, priority, suite }: PackageVersion): Ranked[] => {
  const version = requestVersion(entry, packaging, packageName, packageVersion);
  // A negative priority forbids installation.
  if (version === undefined || priority < 0) return [];
  const companions = packaging.companions.map((companion) => companion.replace('#', version));
  // A version without a suite is installed but no longer in any source.
  const byItself = suite === undefined || (isCandidate && priority >= USUAL_PRIORITY);
  return [{ version, packageName, companions, priority, ...(byItself ? {} : { from: { suite, packageVersion } }) }];
};

const compare = (one: string, other: string): number => {
  const [a, b] = [one, other].map((version) => version.split('.').map(Number)) as [number[], number[]];
  return (a[0] ?? 0) - (b[0] ?? 0) || (a[1] ?? 0) - (b[1] ?? 0);
};

export const newestFirst = (versions: readonly string[]): string[] => [...new Set(versions)].sort((one, other) => compare(other, one));

/** Caches apt's package versions for identical machines, such as those from one image. */
export class PackageOffers {
  private known: Promise<string> | undefined;

  /** @param ask runs `apt-cache policy`; called if nothing is cached or another caller's attempt failed */
  async read(ask: () => Promise<string>): Promise<string> {
    const told = this.known === undefined ? undefined : await this.known.catch(() => undefined);
    if (told !== undefined) return told;
    this.known = ask();
    return this.known;
  }
}
