import { randomUUID } from 'node:crypto';
import { existsSync, readdirSync, readlinkSync } from 'node:fs';
import { rename, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { SoftwareNotAvailable, UpdateFailed, type PackageUpdate, type PinnedBuild } from '@holdfast/domain';
import { buildName } from '../../toolchain/artifacts.js';
import { ToolInstallFailed } from '../../toolchain/command.js';
import type { LocalSoftware } from '../../toolchain/local-software.js';
import { pinnedHome } from '../../toolchain/pinned-programs.js';
import { pinnedUpdate, whyBuildIsLost } from '../../toolchain/pinned-update.js';
import type { Fence } from './fencing.js';
import type { MachinePlace } from './machine-directory.js';
import { ServiceFiles } from './supervisor.js';

interface Choice {
  readonly software: string;
  readonly build: PinnedBuild;
  readonly chosen: string;
  readonly update: PackageUpdate | undefined;
}

/** Which of the pinned builds in the tools one machine runs. A link in its folder names each. */
export class LocalBuilds {
  constructor(
    private readonly place: MachinePlace,
    private readonly tools: string,
    private readonly software: LocalSoftware,
    private readonly fence: Fence,
  ) {}

  /** Returns the installation's folder; undefined for software that is not pinned. */
  async ensure(software: string, version: string): Promise<string | undefined> {
    const build = this.software.pinnedBuild(software, version);
    if (build === undefined) return undefined;
    const chosen = this.installed().find((one) => one.build === build)?.chosen;
    const home = pinnedHome(this.tools, software, version, chosen ?? buildName(build.pins));
    if (!existsSync(home)) {
      if (chosen !== undefined && chosen !== buildName(build.pins))
        throw new SoftwareNotAvailable(software, version, [], whyBuildIsLost(home, this.linkOf(software, build), build));
      await this.software.findSoftware(software, version, this.tools);
    }
    if (chosen === undefined) await this.choose(software, build);
    return home;
  }

  installed(): Choice[] {
    return (existsSync(this.place.directory) ? readdirSync(this.place.directory) : []).flatMap((name) => {
      const [, software = '', version = ''] = /^build-(.+)-([\d.]+)$/.exec(name) ?? [];
      const build = this.software.pinnedBuild(software, version);
      if (build === undefined) return [];
      const chosen = readlinkSync(this.linkOf(software, build));
      const services = ServiceFiles.namesOn(this.place).map((service) => new ServiceFiles(this.place, service).definition()?.spec);
      return [{ software, build, chosen, update: pinnedUpdate(software, build, chosen, JSON.stringify(services)) }];
    });
  }

  /** `install` also chooses the new build for the next start. Throws UpdateFailed. */
  async update(step: 'download' | 'install'): Promise<void> {
    for (const { software, build } of this.installed().filter(({ update }) => update !== undefined)) {
      await this.software.findSoftware(software, build.version, this.tools).catch((error: unknown) => {
        throw error instanceof ToolInstallFailed ? new UpdateFailed(error.message) : error;
      });
      if (step === 'install') await this.fence.during(() => this.choose(software, build));
    }
  }

  private linkOf(software: string, { version }: PinnedBuild): string {
    return join(this.place.directory, `build-${software}-${version}`);
  }

  private async choose(software: string, build: PinnedBuild): Promise<void> {
    const made = join(this.place.directory, `.build-${randomUUID()}`);
    await symlink(buildName(build.pins), made);
    await rename(made, this.linkOf(software, build));
  }
}
