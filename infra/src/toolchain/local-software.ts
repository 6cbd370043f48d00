import { setTimeout as delay } from 'node:timers/promises';
import { SoftwareNotAvailable, type AddOn, type PinnedBuild } from '@holdfast/domain';
import { ToolInstallFailed, type Report } from './command.js';
import { compareVersions, type InstalledSoftware, type OfferedSoftware, type ProgramOffers } from './install-folder.js';
import type { ProgramOrigins } from './origins.js';
import { OWN_PROGRAMS } from './software.js';

/** How a family of engines gets its programs on this computer. */
export type LocalPrograms = ProgramOffers & ProgramOrigins;

/** How long a list waits for apt if a version is unpacked. */
const LIST_MS = 10_000;

/** Concurrent callers share one fetch. */
const fetching = new Map<string, Promise<unknown>>();

/** Finds programs on this computer, and fetches them into the tools. */
export class LocalSoftware {
  private readonly offers: readonly ProgramOffers[];

  constructor(families: readonly ProgramOffers[] = []) {
    this.offers = [OWN_PROGRAMS, ...families];
  }

  /**
   * Returns the programs of that version (`any`: the newest), fetching them if necessary. Prefers the system's own programs.
   * Throws SoftwareNotAvailable, which lists the available versions, and ToolInstallFailed.
   * @param inUse folders of the programs that the caller's servers run from. Such a build is kept, even if there is now a preferred one.
   */
  readonly findSoftware = async (
    software: string,
    version: string,
    tools: string,
    report: Report = () => undefined,
    inUse: readonly string[] = [],
  ): Promise<InstalledSoftware> => {
    const ready = this.unpackedIn(software, tools).filter((candidate) => candidate.version === version);
    const offered = ready.length > 0 ? ready : await (version === 'any' ? this.listOrUnpacked(software, tools) : this.listOffered(software, tools));
    const builds = offered.filter((candidate) => candidate.version === (version === 'any' ? offered[0]?.version : version));
    const listed = builds.find(({ binDirectory }) => inUse.includes(binDirectory)) ?? builds[0];
    if (!listed)
      throw new SoftwareNotAvailable(
        software,
        version,
        eachOnce(offered).map((candidate) => candidate.version),
      );
    const found = (inUse.includes(listed.binDirectory) ? undefined : await listed.findBetter?.()) ?? listed;
    await fetchOnce(found, report);
    return { version: found.version, binDirectory: found.binDirectory };
  };

  /** Newest first, each version once; empty for a software that is not known here. What is not installed is fetched when it is asked for. */
  readonly listSoftware = async (software: string, tools: string): Promise<readonly InstalledSoftware[]> =>
    eachOnce(await this.listOrUnpacked(software, tools)).map(({ version, binDirectory }) => ({ version, binDirectory }));

  async findAddOn(software: string, version: string, addOn: AddOn, tools: string): Promise<InstalledSoftware> {
    const find = this.offers.find((offers) => offers.findAddOn !== undefined)?.findAddOn;
    if (find === undefined) throw new SoftwareNotAvailable(software, version, []);
    return find(software, version, addOn, tools);
  }

  pinnedBuild(software: string, version: string): PinnedBuild | undefined {
    return this.offersOf(software)?.pinned?.[software]?.find((build) => build.version === version);
  }

  private offersOf(software: string): ProgramOffers | undefined {
    return this.offers.find(({ offered }) => Object.hasOwn(offered, software));
  }

  private unpackedIn(software: string, tools: string): readonly OfferedSoftware[] {
    return this.offersOf(software)?.unpacked?.[software]?.(tools) ?? [];
  }

  private listOrUnpacked(software: string, tools: string): Promise<readonly OfferedSoftware[]> {
    const [ready, listing] = [newestFirst(this.unpackedIn(software, tools)), this.listOffered(software, tools)];
    if (ready.length === 0) return listing;
    const answer = listing.catch((problem: unknown) => {
      if (problem instanceof ToolInstallFailed) return ready;
      throw problem;
    });
    return Promise.race([answer, delay(LIST_MS, ready, { ref: false })]);
  }

  private async listOffered(software: string, tools: string): Promise<readonly OfferedSoftware[]> {
    return newestFirst([...((await this.offersOf(software)?.offered[software]?.(tools)) ?? []), ...this.unpackedIn(software, tools)]);
  }
}

/** Without the engines' programs, which `@holdfast/engines/programs` adds. */
export const OWN_SOFTWARE = new LocalSoftware();
export const { findSoftware, listSoftware } = OWN_SOFTWARE;

/** Builds of one version keep their order. */
const newestFirst = (offered: readonly OfferedSoftware[]): readonly OfferedSoftware[] =>
  offered.toSorted((one, other) => compareVersions(other.version, one.version));

const eachOnce = (offered: readonly OfferedSoftware[]): readonly OfferedSoftware[] =>
  offered.filter((candidate, at) => offered.findIndex(({ version }) => version === candidate.version) === at);

const fetchOnce = async ({ binDirectory, fetch }: OfferedSoftware, report: Report): Promise<void> => {
  if (!fetch) return;
  const running = fetching.get(binDirectory) ?? fetch(report).finally(() => fetching.delete(binDirectory));
  fetching.set(binDirectory, running);
  await running;
};
