// Pinned builds on this computer. Each has a folder of its own in the tools, which never changes.
import { existsSync, readdirSync } from 'node:fs';
import { access, constants, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { homedir, tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import type { ArtifactPins, PinnedBuild } from '@holdfast/domain';
import { ARTIFACTS_INSTALL_MS, buildName, installCommand, isBuildName, needsUnzip } from './artifacts.js';
import { findProgram, runProgram, runWithRetries, ToolInstallFailed, type Report } from './command.js';
import { offeredJava } from './java.js';
import { findSoftware, type LocalPrograms } from './local-software.js';
import { MAVEN_ARGUMENTS, mavenProject } from './maven.js';

const FOLDER = 'pinned';

export const pinnedHome = (tools: string, software: string, version: string, build: string): string => join(tools, FOLDER, `${software}-${version}`, build);

/** Fills a folder as a repository with exactly these files. */
export const fetchWithMaven = async (pins: ArtifactPins, folder: string, tools: string, report: Report): Promise<void> => {
  const [java, maven] = [await findSoftware('java', 'any', tools, report), await findSoftware('maven', 'any', tools, report)];
  await writeFile(join(folder, 'pom.xml'), mavenProject(pins));
  // A system account has no home for Maven's cache.
  const cache = await access(homedir(), constants.W_OK).then(
    () => [],
    () => [`-Dmaven.repo.local=${join(folder, '.cache')}`],
  );
  const env = { JAVA_HOME: dirname(java.binDirectory), MAVEN_OPTS: `-XX:TieredStopAtLevel=1 ${process.env['MAVEN_OPTS'] ?? ''}` };
  await runWithRetries([join(maven.binDirectory, 'mvn'), ...cache, ...MAVEN_ARGUMENTS], { cwd: folder, env, timeoutMs: ARTIFACTS_INSTALL_MS }, report);
};

const install = async (software: string, build: PinnedBuild, home: string, tools: string, report: Report): Promise<void> => {
  if (existsSync(home)) return;
  const what = `${software} ${build.pins.release}`;
  report(`Fetching ${what} from Maven Central …`);
  const lacksUnzip = needsUnzip(build) && findProgram('unzip') === undefined;
  const unzip = lacksUnzip ? join((await findSoftware('unzip', 'any', tools, report)).binDirectory, 'unzip') : undefined;
  const scratch = await mkdtemp(join(tmpdir(), 'holdfast-maven-'));
  try {
    await fetchWithMaven(build.pins, scratch, tools, report);
    const { exitCode, text } = await runProgram(installCommand(build, home, scratch, unzip), { timeoutMs: ARTIFACTS_INSTALL_MS });
    const advice = "Check the disk's free space and Maven's mirror and local repository, and try again.";
    if (exitCode !== 0)
      throw new ToolInstallFailed(`${what} could not be installed in ${home} (exit code ${exitCode}): ${text.trim().slice(-1500)}\n${advice}`);
  } finally {
    await rm(scratch, { recursive: true, force: true });
  }
};

/** A build is offered if it runs on the Java that this computer has or can get. */
export const pinnedPrograms = (software: string, builds: readonly PinnedBuild[]): LocalPrograms => ({
  pinned: { [software]: builds },
  offered: {
    [software]: async (tools) => {
      const javas = await offeredJava(tools);
      return builds
        .filter((build) => javas.some(({ version }) => build.java.includes(version)))
        .map((build) => {
          const home = pinnedHome(tools, software, build.version, buildName(build.pins));
          return { version: build.version, binDirectory: home, fetch: (report: Report) => install(software, build, home, tools, report) };
        });
    },
  },
  folders: {
    [FOLDER]: (folder, path) =>
      folder.startsWith(`${software}-`) && readdirSync(path).some(isBuildName)
        ? [folder.replace('-', ' '), { source: 'its makers (Maven Central), pinned by hash', isThirdParty: false }]
        : undefined,
  },
});
