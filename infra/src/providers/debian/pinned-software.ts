import { CommandFailed, SoftwareNotAvailable, UpdateFailed, type PackageUpdate, type PinnedBuild } from '@holdfast/domain';
import { readScript } from '../../scripts/index.js';
import { ARTIFACTS_INSTALL_MS, buildName, installCommand, isBuildName, needsUnzip } from '../../toolchain/artifacts.js';
import { JAVA_VERSIONS } from '../../toolchain/java.js';
import { pinnedUpdate, whyBuildIsLost } from '../../toolchain/pinned-update.js';
import { APT_GET, offeredPackages, withoutCredentials, type DebianSoftware } from './debian-software.js';
import { JAVA_RECIPE } from './java-recipe.js';
import { capture, type Job, type MachineRunner, type ShortJob } from './machine-runner.js';
import { artifactPolicy, ASK_PACKAGES, policyArguments, recipeOf } from './package-recipes.js';
import { installThroughMaven } from './through-maven.js';
import { ROOT_DIRECTORY } from './transport.js';

/** Beside the data, so that a Docker machine keeps its build when its container is made again. */
const SOFTWARE = `${ROOT_DIRECTORY}/software`;
/** Lists the general packages that the machine lacked when Holdfast needed them. */
export const BROUGHT_PATH = `${SOFTWARE}/brought`;
const ASK_MS = 60_000;
const UPDATE_MS = 300_000;

/** Arguments: PACKAGE…. */
const NOTE_MISSING = `set -eu
install -d -m 755 ${SOFTWARE}
for name; do
  [ "$(dpkg-query --show --showformat='\${db:Status-Status}' "$name" 2> /dev/null)" = installed ] || echo "$name" >> ${BROUGHT_PATH}
done`;
/** Argument: FOLDER. */
const READ_CHOICE = 'readlink "$1/chosen" || exit 0; [ -d "$1/chosen" ] || echo lost';
const CHOOSE = readScript(import.meta.url, 'scripts/choose-build.sh');
const FIND_JAVA = readScript(import.meta.url, 'scripts/find-java.sh');
const RAISE_LIMITS = readScript(import.meta.url, 'scripts/raise-limits.sh');
const SURVEY = `for link in ${SOFTWARE}/*/chosen; do [ ! -L "$link" ] || echo "$link=$(readlink "$link")"; done
grep -ohs '${SOFTWARE}/[a-z0-9.-]*/[0-9.-]*' /etc/systemd/system/holdfast-*.service | sort -u`;

interface Installed {
  readonly software: string;
  readonly build: PinnedBuild;
  readonly update: PackageUpdate | undefined;
}

const folderOf = (software: string, { version }: PinnedBuild): string => `${SOFTWARE}/${software}-${version}`;

/** Pinned builds on a Debian machine, and the packages that they need. Their folders are not cached: another worker may update the machine. */
export class PinnedSoftware {
  constructor(
    private readonly runner: MachineRunner,
    private readonly packages: DebianSoftware,
    private readonly fencingToken?: bigint,
  ) {}

  /** Returns the folder of the programs; undefined for software that is an ordinary package. */
  async ensure(software: string, version: string): Promise<string | undefined> {
    if (software === JAVA_RECIPE.software) return this.ensureJava(version === 'any' ? JAVA_VERSIONS : [version]);
    const { pinned, isGeneral } = recipeOf(this.packages.settings.recipes, software) ?? {};
    if (pinned === undefined) return isGeneral ? this.ensureGeneral(software, version) : undefined;
    const versions = pinned.map((one) => one.version);
    const build = pinned[versions.indexOf(version)];
    if (build === undefined) throw new SoftwareNotAvailable(software, version, versions);
    const { limits } = build;
    const tooLow = whyLimitsAreTooLow(limits, await this.short('sysctl', RAISE_LIMITS, String(limits.mapCount), String(limits.openFiles)));
    if (tooLow !== undefined) throw new SoftwareNotAvailable(software, version, [], tooLow);
    const home = await this.ensureBuild(software, build);
    await this.ensureJava(build.java);
    for (const tool of build.tools ?? []) await this.ensureGeneral(tool, 'any');
    return home;
  }

  async installed(): Promise<Installed[]> {
    const known = this.packages.settings.recipes.flatMap(({ software, pinned = [] }) => pinned.map((build) => ({ software, build })));
    const survey = known.length === 0 ? '' : await this.short('readlink', SURVEY);
    return known.flatMap(({ software, build }) => {
      const chosen = new RegExp(`^${folderOf(software, build)}/chosen=(.*)`, 'm').exec(survey)?.[1] ?? '';
      return isBuildName(chosen) ? [{ software, build, update: pinnedUpdate(software, build, chosen, survey) }] : [];
    });
  }

  /** `install` also chooses the new build for the next start. Throws UpdateFailed. */
  async update(step: 'download' | 'install', signal: AbortSignal): Promise<void> {
    for (const { software, build, update } of await this.installed()) {
      if (update === undefined) continue;
      await this.fetch(software, build, signal).catch((error: unknown) => {
        throw !signal.aborted && (error instanceof CommandFailed || error instanceof SoftwareNotAvailable) ? new UpdateFailed(error.message) : error;
      });
      if (step === 'install') await this.choose(folderOf(software, build), update.to, update.from);
    }
  }

  private async ensureBuild(software: string, build: PinnedBuild): Promise<string> {
    const [folder, pinned] = [folderOf(software, build), buildName(build.pins)];
    const [chosen = '', lost] = (await this.short('readlink', READ_CHOICE, folder)).split('\n');
    if (isBuildName(chosen) && lost === undefined) return `${folder}/${chosen}`;
    if (isBuildName(chosen) && chosen !== pinned)
      throw new SoftwareNotAvailable(software, build.version, [], whyBuildIsLost(`${folder}/${chosen}`, `${folder}/chosen`, build));
    await this.fetch(software, build);
    await this.choose(folder, pinned);
    return `${folder}/${pinned}`;
  }

  private async fetch(software: string, build: PinnedBuild, signal?: AbortSignal): Promise<void> {
    const policy = artifactPolicy(this.packages.settings);
    const advice = 'If hosts cannot reach Maven Central, set HOLDFAST_PACKAGE_MIRROR.';
    if (policy?.isAllowed === false)
      throw new SoftwareNotAvailable(software, build.version, [], `Only its makers publish it, so set HOLDFAST_MAKER_SOURCES=yes. ${advice}`);
    await this.packages.ensure('certificates', 'any');
    if (needsUnzip(build)) await this.ensureGeneral('unzip', 'any');
    const home = `${folderOf(software, build)}/${buildName(build.pins)}`;
    const argv = policy?.mirror === undefined ? await this.throughMaven(build, home) : installCommand(build, home, `${policy.mirror}/maven`);
    await this.run(`install ${software} ${build.pins.release}`, { argv, as: 'root', timeoutMs: ARTIFACTS_INSTALL_MS, ...(signal && { signal }) }, advice);
  }

  /** Java comes first, so that apt installs no other for Maven. */
  private async throughMaven(build: PinnedBuild, home: string): Promise<Job['argv']> {
    const java = await this.ensureJava(build.java);
    await this.ensureGeneral('maven', 'any');
    return installThroughMaven(build, home, `${SOFTWARE}/.maven`, java);
  }

  private async choose(...args: readonly string[]): Promise<void> {
    await this.run('ln', { argv: ['sh', '-c', CHOOSE, 'sh', ...args], as: 'root', timeoutMs: ASK_MS, fencingToken: this.fencingToken });
  }

  /** Prefers one that is installed, then one from the machine's own sources. */
  private async ensureJava(versions: readonly string[]): Promise<string> {
    const names = versions.flatMap((version) => JAVA_RECIPE.packagings.map(({ leading }) => leading.replace('#', version)));
    const find = (): Promise<string> => this.short('dpkg-query', FIND_JAVA, ...names);
    const installed = await find();
    if (installed !== '') return installed;
    let own = await this.offeredJavas();
    if (own.length === 0) {
      await this.run('apt-get update', { argv: ['sh', '-c', APT_GET, 'sh', 'update'], as: 'root', timeoutMs: UPDATE_MS });
      own = await this.offeredJavas();
    }
    const [version = ''] = [...versions.filter((one) => own.includes(one)), ...versions];
    await this.ensureGeneral(JAVA_RECIPE.software, version);
    const folder = await find();
    if (folder === '') throw new SoftwareNotAvailable('java', version, [], 'Its package was removed or is damaged. Install it again with apt-get.');
    return folder;
  }

  private async offeredJavas(): Promise<string[]> {
    return offeredPackages(JAVA_RECIPE, await this.short('apt-cache policy', ASK_PACKAGES, 'policy', ...policyArguments([]))).map(({ version }) => version);
  }

  private async ensureGeneral(software: string, version: string): Promise<string> {
    const names = recipeOf(this.packages.settings.recipes, software)?.packagings.map(({ leading }) => leading.replace('#', version)) ?? [];
    await this.short('dpkg-query', NOTE_MISSING, ...names);
    return this.packages.ensure(software, version);
  }

  private short(shownAs: string, script: string, ...args: readonly string[]): Promise<string> {
    return this.run(shownAs, { argv: ['sh', '-c', script, 'sh', ...args], as: 'root', isShort: true, timeoutMs: ASK_MS });
  }

  /** Errors leave out the arguments, which are whole scripts. */
  private async run(shownAs: string, job: Job | ShortJob, advice = ''): Promise<string> {
    const failed = (code: CommandFailed['exitCode'], said: string): CommandFailed =>
      new CommandFailed(this.runner.machineId, [shownAs], code, `${withoutCredentials(said).trim().slice(-1500)}\n${advice}`);
    const { exitCode, stdout, stderr } = await capture(this.runner, job).catch((error: unknown) => {
      throw error instanceof CommandFailed ? failed(error.exitCode, error.outputTail) : error;
    });
    if (exitCode !== 0) throw failed(exitCode, stderr);
    return stdout.trim();
  }
}

/** @param answer the output of RAISE_LIMITS */
const whyLimitsAreTooLow = ({ mapCount, openFiles, areRequired }: PinnedBuild['limits'], answer: string): string | undefined => {
  const [maps = 0, files = 0] = answer.split(' ').map(Number);
  const reasons: string[] = [];
  if (maps < mapCount) {
    reasons.push(`It needs vm.max_map_count of at least ${mapCount}, but that is ${maps}, and cannot be changed from within this machine.`);
    reasons.push(`On the computer that runs it, run sysctl -w vm.max_map_count=${mapCount}, and add the setting to /etc/sysctl.d.`);
  }
  if (files < openFiles) {
    reasons.push(`It needs ${openFiles} open files, but the hard limit is ${files}, which even root cannot raise there.`);
    reasons.push("Raise the container's limit nofile; with Docker, in default-ulimits of daemon.json.");
  }
  return areRequired && reasons.length > 0 ? reasons.join(' ') : undefined;
};
