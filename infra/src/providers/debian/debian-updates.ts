import { setTimeout as delay } from 'node:timers/promises';
import { CommandFailed, UpdateFailed, type CommandResult, type MachineUpdates, type PackageRecipe, type PendingUpdates } from '@holdfast/domain';
import { readScript } from '../../scripts/index.js';
import { APT_GET, withoutCredentials } from './debian-software.js';
import { JAVA_RECIPE } from './java-recipe.js';
import { capture, type MachineRunner } from './machine-runner.js';
import type { PinnedSoftware } from './pinned-software.js';
import { ACCOUNT, ROOT_DIRECTORY } from './transport.js';
import { unitName } from './unit-name.js';
import { chooseUpdates, type UpdateChoice } from './update-choice.js';

const LIST_PACKAGES = readScript(import.meta.url, 'scripts/list-packages.sh');
const LIST_REPLACED = readScript(import.meta.url, 'scripts/list-replaced.pl');
const UPDATE_UNIT = readScript(import.meta.url, 'scripts/update-unit.sh');
const INSTALL_UPDATES = readScript(import.meta.url, 'scripts/install-updates.sh');
/** In a container, root may not read the memory maps of another account. */
const AS_BOTH_ACCOUNTS = `"$@" && setpriv --reuid=${ACCOUNT} --regid=${ACCOUNT} --init-groups -- "$@"`;
export const UPDATE_LOG: string = `${ROOT_DIRECTORY}/update/log`;

const ASK_MS = 120_000;
const FETCH_MS = 1_200_000;
const LOOK_MS = 1_000;
const SHOWN_LINES = 12;

/** Updates through the machine's apt, and of pinned builds. */
export class DebianUpdates implements MachineUpdates {
  constructor(
    private readonly runner: MachineRunner,
    private readonly recipes: readonly PackageRecipe[],
    private readonly pinned: PinnedSoftware,
    private readonly fencingToken?: bigint,
  ) {}

  async refresh(signal: AbortSignal): Promise<string | undefined> {
    const { exitCode, stderr } = await this.exec(APT_GET, ['update'], signal);
    return exitCode === 0 ? undefined : `apt-get update failed: ${causeIn(/^E: .*/m.exec(stderr)?.[0] ?? stderr)}`;
  }

  async pending(): Promise<PendingUpdates> {
    const { packages, unfinished, leftOut } = await this.choose();
    const builds = (await this.pinned.installed()).flatMap(({ update }) => update ?? []);
    return { packages: [...builds, ...packages], unfinished, leftOut, ...(await this.restarts()) };
  }

  async download(signal: AbortSignal): Promise<void> {
    await this.pinned.update('download', signal);
    const choice = await this.choose();
    // After an interrupted installation, apt refuses even to download.
    if (choice.packages.length === 0 || choice.unfinished.length > 0) return;
    const { exitCode, stderr } = await this.exec(APT_GET, ['download', ...(await this.checked(choice))], signal);
    if (exitCode !== 0 && !stderr.includes('dpkg was interrupted')) throw new UpdateFailed(`The packages could not be downloaded.\n${causeIn(stderr)}`);
  }

  async install(signal: AbortSignal): Promise<void> {
    // That of an earlier attempt. What it has left undone is chosen again.
    await this.endOfInstallation(signal);
    await this.pinned.update('install', signal);
    const choice = await this.choose();
    if (choice.packages.length + choice.unfinished.length === 0) return;
    await this.run('systemd-run', UPDATE_UNIT, ['start', INSTALL_UPDATES, ...(await this.checked(choice))]);
    const end = await this.endOfInstallation(signal);
    if (end !== 'succeeded') throw new UpdateFailed(`The installation failed; see ${UPDATE_LOG} on the machine.\n${causeIn(end)}`);
  }

  async restartServices(): Promise<void> {
    const units = (await this.restarts()).servicesToRestart.map(unitName);
    if (units.length > 0) await this.run('systemctl try-restart', 'systemctl try-restart "$@"', units);
  }

  private async choose(): Promise<UpdateChoice> {
    const java = (await this.pinned.installed()).length > 0 ? [JAVA_RECIPE] : [];
    return chooseUpdates(await this.run('apt-cache policy', LIST_PACKAGES), [...this.recipes, ...java]);
  }

  /** Not all of the system's own services survive a restart, so they get their fixes by a reboot. */
  private async restarts(): Promise<Pick<PendingUpdates, 'servicesToRestart' | 'needsReboot'>> {
    const said = await this.run('perl', AS_BOTH_ACCOUNTS, ['perl', '-e', LIST_REPLACED]);
    const own = said.match(/(?<=^replaced holdfast-)(?!update$)[a-z0-9-]+$/gm) ?? [];
    return { servicesToRestart: [...new Set(own)], needsReboot: /^(reboot|replaced (?!holdfast-))/m.test(said) };
  }

  /** Returns apt's arguments, once a simulation has shown that they remove nothing and pull in no other major version. */
  private async checked({ packages, leavesSeries }: UpdateChoice): Promise<string[]> {
    const wanted = packages.map(({ name, to }) => `${name}=${to}`);
    const { exitCode, stdout, stderr } = await this.exec(APT_GET, ['simulate', ...wanted]);
    const advice = 'To leave a package out, run apt-mark hold on the machine.';
    if (exitCode !== 0) throw new UpdateFailed(`apt cannot install the updates. ${advice}\n${causeIn(stdout + stderr)}`);
    for (const [, name = '', version = ''] of stdout.matchAll(/^Inst (\S+) \[\S+\] \((\S+)/gm)) {
      if (leavesSeries(name, version)) throw new UpdateFailed(`An update depends on ${name} ${version}, which is another major version. ${advice}`);
    }
    return wanted;
  }

  private async endOfInstallation(signal: AbortSignal): Promise<string> {
    for (; ; await delay(LOOK_MS, undefined, { signal })) {
      const state = (await this.run('systemctl show', UPDATE_UNIT, ['ask'])).trim();
      if (state !== 'running') return state;
    }
  }

  private async run(shownAs: string, script: string, args: readonly string[] = []): Promise<string> {
    const { exitCode, stdout, stderr } = await this.exec(script, args);
    if (exitCode !== 0) throw new CommandFailed(this.runner.machineId, [shownAs], exitCode, causeIn(stderr));
    return stdout;
  }

  /** @param signal for a command that uses the network, and may take long */
  private exec(script: string, args: readonly string[], signal?: AbortSignal): Promise<CommandResult> {
    const limits = signal === undefined ? { timeoutMs: ASK_MS } : { timeoutMs: FETCH_MS, signal };
    return capture(this.runner, { argv: ['sh', '-c', script, 'sh', ...args], as: 'root', env: { LC_ALL: 'C' }, fencingToken: this.fencingToken, ...limits });
  }
}

/** The last lines that are not about progress. dpkg goes on with other packages after one has failed. */
const causeIn = (output: string): string =>
  withoutCredentials(output)
    .split(/[\r\n]+/)
    .filter((line) => !/^(\(?Reading |Building |Get:|Preparing |Unpacking |Setting up |Processing triggers |$)/.test(line))
    .slice(-SHOWN_LINES)
    .join('\n')
    .slice(-1500);
