// Java on this computer: the system's, or else one that is fetched into the tools.
import { existsSync, readdirSync, readFileSync, realpathSync } from 'node:fs';
import { readdir, readlink, rm, symlink } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { hasApt, unpackPackage } from './apt.js';
import { findProgram, isExecutable, readProgram, type Report } from './command.js';
import { installedFromConda, offeredByConda } from './conda.js';
import { aptPolicy, candidateIn, installFolder, writeStarter, type OfferedSoftware } from './install-folder.js';

/** In order of preference. Engines are tested on the first. */
export const JAVA_VERSIONS = ['17', '21'];
const JVMS = '/usr/lib/jvm';

const packageOf = (version: string): string => `openjdk-${version}-jre-headless`;

const ofSystem = (version: string): OfferedSoftware | undefined => {
  const onPath = findProgram('java');
  const packaged = existsSync(JVMS) ? readdirSync(JVMS).map((name) => join(JVMS, name)) : [];
  const home = [...packaged, ...(onPath === undefined ? [] : [join(realpathSync(onPath), '..', '..')])]
    .filter((folder) => isExecutable(join(folder, 'bin', 'java')) && existsSync(join(folder, 'release')))
    .find((folder) => /^JAVA_VERSION="(\d+)/m.exec(readFileSync(join(folder, 'release'), 'utf8'))?.[1] === version);
  return home === undefined ? undefined : { version, binDirectory: join(home, 'bin') };
};

/** The package links to its configuration in /etc, which is here within the folder. */
const relink = async (root: string, folder: string): Promise<void> => {
  for (const entry of await readdir(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name);
    if (entry.isDirectory()) await relink(root, path);
    const target = entry.isSymbolicLink() ? await readlink(path) : '';
    if (!target.startsWith('/etc/java')) continue;
    await rm(path);
    await symlink(relative(dirname(path), join(root, target)), path);
  }
};

export const unpackJava = (version: string, folder: string, report: Report): Promise<void> =>
  installFolder(folder, 'bin/java', async (made, scratch) => {
    report(`Unpacking Java ${version} into the tools folder …`);
    await unpackPackage(packageOf(version), made, join(scratch, 'apt'), report);
    await relink(made, join(made, JVMS));
    const home = (await readdir(join(made, JVMS))).find((name) => name.startsWith(`java-${version}-`));
    await readProgram([await writeStarter(made, 'java', `${JVMS.slice(1)}/${home}/bin/java`), '--version'], { timeoutMs: 60_000 });
  });

const offerOf = async (version: string, tools: string): Promise<OfferedSoftware | undefined> => {
  const build = { software: 'java', version, packages: [`openjdk=${version}`], server: 'java' };
  const folder = join(tools, `java-${version}`);
  const unpacked: OfferedSoftware = { version, binDirectory: join(folder, 'bin'), fetch: (report) => unpackJava(version, folder, report) };
  const installed = ofSystem(version) ?? (existsSync(folder) ? unpacked : installedFromConda(build, tools));
  if (installed !== undefined) return installed;
  const isPackaged = hasApt() && candidateIn(await aptPolicy([packageOf(version)]), packageOf(version)) !== undefined;
  return isPackaged ? unpacked : offeredByConda(build, tools);
};

/** Only the most preferred version that can be had. */
export const offeredJava = async (tools: string): Promise<readonly OfferedSoftware[]> => {
  for (const version of JAVA_VERSIONS) {
    const offer = await offerOf(version, tools);
    if (offer !== undefined) return [offer];
  }
  return [];
};
