#!/bin/sh
# Chooses a build for the next start, and removes all other builds. As root: sh choose-build.sh FOLDER BUILD [FORMER]
set -eu
cd "$1"
ln -sfn "$2" "chosen.$$"
mv -T "chosen.$$" chosen
sync -d .
for build in [0-9]*; do
  [ "$build" = "$2" ] || [ "$build" = "${3:-}" ] || { rm -rf .removed; mv -T "$build" .removed; rm -rf .removed; }
done
