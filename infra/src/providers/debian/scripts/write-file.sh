#!/bin/sh
# Writes its input atomically: the file is synced, then renamed. sh write-file.sh PART FOLDER TARGET MODE NAME
set -eu
umask 077
trap 'rm -f -- "$1"' EXIT
rm -f -- "$2/.$5."*.part
cat > "$1"
chmod -- "$4" "$1"
sync -d "$1"
mv -T -- "$1" "$3"
sync -d "$2"
