import type { PinnedBuild } from '@holdfast/domain';
import { readScript } from '../../scripts/index.js';
import { installCommand } from '../../toolchain/artifacts.js';
import { MAVEN_ARGUMENTS, mavenProject } from '../../toolchain/maven.js';

const SCRIPT = readScript(import.meta.url, 'scripts/through-maven.sh');

/** Like `installCommand`, with files that the machine's Maven downloads into the temporary folder `work`. */
export const installThroughMaven = (build: PinnedBuild, home: string, work: string, javaDirectory: string): [string, ...string[]] => {
  return ['sh', '-c', SCRIPT, 'sh', home, work, javaDirectory, mavenProject(build.pins), MAVEN_ARGUMENTS.join(' '), ...installCommand(build, home, work)];
};
