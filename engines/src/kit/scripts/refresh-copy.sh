#!/bin/bash
# bash refresh-copy.sh ORIGINAL COPY: makes the second folder a copy of the first. Files of the same size and modification time stay.
set -eo pipefail
export LC_ALL=C
list() { find "$1" ! -type d -printf '%s %T@ %P\0' | sort -z; }
mkdir -p "$2"
list "$2" | comm -z -13 <(list "$1") - | cut -z -d ' ' -f 3- | (cd "$2" && xargs -0 rm -f --)
find "$2" -mindepth 1 -type d -empty -delete
cp -auT --reflink=auto "$1" "$2"
