import type { PinnedBuild } from '@holdfast/domain';
import { installCommand } from '../../toolchain/artifacts.js';
import { MAVEN_ARGUMENTS, mavenProject } from '../../toolchain/maven.js';

/** As root. Arguments: HOME WORK JAVA-BIN PROJECT COMMAND…. Maven's plugins are not pinned, so it runs as a user who cannot read the data. */
const SCRIPT = `set -eu
umask 022
home=$1 work=$2 java=$3 project=$4
shift 4
exec 8< "\${work%/*}"
flock 8
[ ! -d "$home" ] || exit 0
trap 'rm -rf "$work"' EXIT
rm -rf "$work"
mkdir "$work"
cd "$work"
printf %s "$project" > pom.xml
chown nobody .
setpriv --reuid=nobody --regid=nogroup --clear-groups --no-new-privs \\
  env HOME="$work" JAVA_HOME="\${java%/*}" MAVEN_OPTS="-Xmx192m -XX:TieredStopAtLevel=1 -XX:-UsePerfData -Duser.home=$work" \\
  /usr/share/maven/bin/mvn ${MAVEN_ARGUMENTS.join(' ')} >&2 8<&-
"$@"`;

/** Like `installCommand`, with files that the machine's Maven downloads into the temporary folder `work`. */
export const installThroughMaven = (build: PinnedBuild, home: string, work: string, javaDirectory: string): [string, ...string[]] => {
  return ['sh', '-c', SCRIPT, 'sh', home, work, javaDirectory, mavenProject(build.pins), ...installCommand(build, home, work)];
};
