// Extensions for the PostgreSQL builds on this computer. Each gets a folder of its own: the builds are shared, and servers run from them.
import { existsSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { AddOnRefused, SoftwareNotAvailable, type AddOn } from '@holdfast/domain';
import {
  aptPolicy,
  candidateIn,
  CONDA_FOLDER,
  DEBIAN_POSTGRESQL,
  hasApt,
  installFolder,
  listSoftware,
  offeredByConda,
  PACKAGES_FOLDER,
  unpackMissing,
  unpackPackages,
  versionBeside,
  type InstalledSoftware,
  type OfferedSoftware,
} from '@holdfast/infra/toolchain';

export const ADD_ONS_FOLDER = 'postgresql-extensions';
const MARKER = join('bin', '.holdfast-complete');

/** Fetches the add-on from the source that its build came from. Throws SoftwareNotAvailable, with the versions that have it, and ToolInstallFailed. */
export const findAddOn = async (software: string, version: string, addOn: AddOn, tools: string): Promise<InstalledSoftware> => {
  const offer = await offerFor(software, { version, binDirectory: addOn.to }, addOn, tools);
  if (offer === undefined) {
    const others = (await listSoftware('postgresql', tools)).filter((build) => build.version !== version);
    const offers = await Promise.all(others.map((build) => offerFor(software, build, addOn, tools)));
    throw new SoftwareNotAvailable(
      software,
      version,
      offers.flatMap((other) => other?.version ?? []),
    );
  }
  await offer.fetch?.(() => undefined);
  return { version, binDirectory: offer.binDirectory };
};

const offerFor = async (software: string, build: InstalledSoftware, { apt, conda }: AddOn, tools: string): Promise<OfferedSoftware | undefined> => {
  const { version, binDirectory } = build;
  const [top] = relative(tools, binDirectory).split('/');
  if (top === CONDA_FOLDER) {
    if (conda?.versions.includes(version) !== true) return undefined;
    return offeredByConda({ software, version, packages: [`postgresql=${version}`, conda.name], server: 'postgres' }, tools);
  }
  const isOfSystem = binDirectory.startsWith(`${DEBIAN_POSTGRESQL}/`);
  if (isOfSystem || top === PACKAGES_FOLDER) return packaged(software, version, apt, tools, isOfSystem);
  // A third party's build has no packages, only what came with it.
  const control = join(binDirectory, '..', 'server', 'native', 'share', 'postgresql', 'extension', `${software.replace('postgresql-', '')}.control`);
  return existsSync(control) ? build : undefined;
};

const packaged = async (software: string, version: string, apt: AddOn['apt'], tools: string, isOfSystem: boolean): Promise<OfferedSoftware | undefined> => {
  const folder = join(tools, ADD_ONS_FOLDER, `${software.replace('postgresql-', '')}-${version}`);
  const found = { version, binDirectory: join(folder, 'bin') };
  if (existsSync(join(folder, MARKER))) return found;
  if (!hasApt()) return undefined;
  const choices = apt.map(({ leading, companions }) => [leading, ...companions].map((name) => name.replace('#', version)));
  const policy = await aptPolicy(choices.flat());
  const packages = choices.find((names) => names.every((name) => candidateIn(policy, name) !== undefined));
  if (packages === undefined) return undefined;
  return {
    ...found,
    fetch: (report) =>
      installFolder(folder, MARKER, async (made, scratch) => {
        // The system's server has loaded the system's libraries, so the add-on must use those too.
        if (isOfSystem) await unpackMissing(await fittingSystem(packages, version), made, join(scratch, 'apt'), report);
        else await unpackPackages(packages, made, join(scratch, 'apt'), report);
        // A package may hold only a library, and locate.sh knows a layout by its folder of extensions.
        for (const path of ['bin', `usr/share/postgresql/${version}/extension`]) await mkdir(join(made, path), { recursive: true });
        await writeFile(join(made, MARKER), '');
      }),
  };
};

/** A package that was rebuilt for a newer minor version may call functions that the system's server lacks. */
const fittingSystem = async ([leading = '', ...companions]: readonly string[], version: string): Promise<string[]> => {
  const server = `postgresql-${version}`;
  const fitting = await versionBeside(leading, server);
  if (fitting === undefined) throw new AddOnRefused(leading, version, `${leading} does not fit this computer's ${server}. Update that with apt.`);
  return [fitting, ...companions];
};
