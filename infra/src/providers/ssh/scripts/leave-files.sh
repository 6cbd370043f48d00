#!/bin/sh
# Replaces the files for the owner of a cluster that is being released. As root: sh leave-files.sh FOLDER COUNT, with lines NAME BASE64 on standard input.
set -eu
umask 077
folder=$1 left=$2
rm -rf "$folder"
[ "$left" != 0 ] || exit 0
mkdir "$folder"
while read -r name content; do
  printf %s "$content" | base64 -d > "$folder/$name"
  left=$((left - 1))
done
[ "$left" = 0 ] || { echo "Not all files for $folder have arrived. Check the SSH connection to the host." >&2; exit 1; }
sync -d "$folder"/* "$folder" "${folder%/*}"
