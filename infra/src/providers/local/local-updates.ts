import { existsSync, readlinkSync } from 'node:fs';
import { rename, rm, symlink } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { NOTHING_PENDING, UpdateFailed, type MachineUpdates, type PendingUpdates, type ServiceSpec } from '@holdfast/domain';
import { ToolInstallFailed } from '../../toolchain/command.js';
import { CondaSeries } from '../../toolchain/conda-updates.js';
import { compareVersions } from '../../toolchain/install-folder.js';
import type { Fence } from './fencing.js';
import type { LocalBuilds } from './local-builds.js';
import type { MachinePlace } from './machine-directory.js';
import { ServiceFiles } from './supervisor.js';

const ONLY_CONDA = 'The provider local updates only servers from conda-forge: see docs/how-to/update-a-cluster.md.';

interface Program {
  readonly path: string;
  readonly series: CondaSeries;
}

/** Moves one machine to a newer build in the tools folder. The computer's system, and the builds that other machines run, stay as they are. */
export class LocalUpdates implements MachineUpdates {
  /** Points to the build that the last update chose. */
  private readonly link: string;

  constructor(
    private readonly place: MachinePlace,
    private readonly tools: string,
    private readonly fence: Fence,
    private readonly builds: LocalBuilds,
  ) {
    this.link = join(place.directory, 'build');
  }

  async refresh(): Promise<string | undefined> {
    try {
      await this.programs().at(-1)?.series.refresh();
      return undefined;
    } catch (error) {
      if (error instanceof ToolInstallFailed) return error.message;
      throw error;
    }
  }

  async pending(): Promise<PendingUpdates> {
    const pinned = this.builds.installed();
    if (pinned.length > 0) return { ...NOTHING_PENDING, packages: pinned.flatMap(({ update }) => update ?? []) };
    const series = this.programs().at(-1)?.series;
    if (series === undefined) return { ...NOTHING_PENDING, leftOut: [ONLY_CONDA] };
    const from = series.versionOf(this.buildFor(series.firstBuild));
    const [to = from, newest = to] = series.offered();
    const leftOut = compareVersions(newest, to) > 0 ? [`${series.software} ${newest} has another ICU library, which may sort differently.`] : [];
    return { ...NOTHING_PENDING, leftOut, packages: compareVersions(to, from) > 0 ? [{ name: series.software, from, to, isSecurityFix: false }] : [] };
  }

  async download(): Promise<void> {
    await this.builds.update('download');
    await this.fetch();
  }

  async install(): Promise<void> {
    await this.builds.update('install');
    const build = await this.fetch();
    if (build === undefined) return;
    await this.fence.during(async () => {
      await rm(`${this.link}.new`, { force: true });
      await symlink(build, `${this.link}.new`);
      await rename(`${this.link}.new`, this.link);
    });
  }

  /** The machine's build of the same major version as this folder of programs. A new machine gets the newest, which can read the data of all others. */
  buildFor(folder: string): string {
    const series = CondaSeries.of(folder, this.tools);
    if (series === undefined) return folder;
    return [...this.chosen(), ...this.programs().map(({ path }) => dirname(path))].find((build) => series.has(build)) ?? series.newestInstalled();
  }

  /** Drivers remember the paths of programs, also in other workers, and must not start the former build again. */
  onChosenBuild(spec: ServiceSpec): ServiceSpec {
    const [build] = this.chosen();
    if (build === undefined) return spec;
    const moved = (word: string): string => (CondaSeries.of(dirname(word), this.tools)?.has(build) === true ? join(build, basename(word)) : word);
    return { ...spec, argv: [moved(spec.argv[0]), ...spec.argv.slice(1).map(moved)] };
  }

  private chosen(): string[] {
    return existsSync(this.link) ? [readlinkSync(this.link)] : [];
  }

  /** The programs from conda-forge in the machine's services, unless they are only the Java of a pinned build. */
  private programs(): Program[] {
    if (this.builds.installed().length > 0) return [];
    const words = ServiceFiles.namesOn(this.place).flatMap((name) => new ServiceFiles(this.place, name).definition()?.spec.argv ?? []);
    return words.flatMap((path) => [CondaSeries.of(dirname(path), this.tools) ?? []].flat().map((series) => ({ path, series })));
  }

  private async fetch(): Promise<string | undefined> {
    const [program, [update]] = [this.programs().at(-1), (await this.pending()).packages];
    if (program === undefined || update === undefined) return undefined;
    return program.series.fetch(update.to, basename(program.path)).catch((error: unknown) => {
      throw error instanceof ToolInstallFailed ? new UpdateFailed(error.message) : error;
    });
  }
}
