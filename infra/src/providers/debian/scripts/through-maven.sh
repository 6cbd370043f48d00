#!/bin/sh
# Downloads with Maven, then runs the command. As root: sh through-maven.sh HOME WORK JAVA-BIN PROJECT MAVEN-ARGUMENTS COMMAND...
# Maven's plugins are not pinned, so it runs as a user who cannot read the data.
# Maven Central blocks addresses that ask too much, so downloads stay after an interruption or a failed transfer. Other failures may come from a damaged one.
set -eu
. ../../../toolchain/private-lock.sh
umask 022
home=$1 work=$2 java=$3 project=$4 arguments=$5
shift 5
private_lock "$work.lock"
exec 8>> "$work.lock"
flock 8
[ ! -d "$home" ] || exit 0
install -d -o root -m 755 "$work"
cd "$work"
find . -mindepth 1 -maxdepth 1 ! -name .m2 -exec rm -rf {} +
printf %s "$project" > pom.xml
chown nobody .
# shellcheck disable=SC2086 # A list of words.
said=$(setpriv --reuid=nobody --regid=nogroup --clear-groups --no-new-privs \
  env HOME="$work" JAVA_HOME="${java%/*}" MAVEN_OPTS="-Xmx192m -XX:TieredStopAtLevel=1 -XX:-UsePerfData -Duser.home=$work" \
  /usr/share/maven/bin/mvn --update-snapshots $arguments 2>&1 8<&-) || {
  printf '%s\n' "$said" >&2
  case $said in *'not transfer'* | *'not be resolved'*) ;; *) rm -rf "$work" ;; esac
  exit 1
}
trap 'rm -rf "$work"' EXIT
"$@"
