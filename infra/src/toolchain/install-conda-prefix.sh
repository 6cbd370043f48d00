#!/bin/sh
# Usage: install-conda-prefix.sh PREFIX SERVER MARKER SECONDS CLIENT [ARGUMENT...]
# The programs contain the path of their prefix, so it is filled in place and the marker is written last. The client inherits the lock:
# if it outlives a killed Holdfast, the next installation waits for it. Servers run as another user, who must be able to read the result.
set -e
. ./private-lock.sh
umask 022
prefix=$1 server=$2 marker=$3 seconds=$4
shift 4
mkdir -p "${prefix%/*}"
private_lock "$prefix.lock"
exec 9>> "$prefix.lock"
flock 9
if [ -e "$prefix/$marker" ]; then exit 0; fi
rm -rf "$prefix" "$prefix.cache"
mkdir "$prefix.cache"
[ -w "$HOME" ] || export HOME="$prefix.cache"
timeout --foreground --signal=KILL "$seconds" "$@"
rm -rf "$prefix.cache"
chmod -R a+rX,go-w "$prefix"
"$prefix/bin/$server" --version
: >"$prefix/$marker"
