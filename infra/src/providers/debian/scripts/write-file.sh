#!/bin/sh
# Writes its input atomically: the file is synced, then renamed. sh write-file.sh PREFIX FOLDER TARGET MODE NAME
set -eu
umask 077
part="$1-$$.part"
trap 'rm -f -- "$part"' EXIT
# A write that was killed leaves its partial file, which may hold an old secret. Earlier releases put no process id in its name.
for left in "$2/.$5".????????????-*.part "$2/.$5".????????????.part; do
  writer=${left##*-}
  [ ! -e "$left" ] || kill -0 "${writer%.part}" 2> /dev/null || rm -f -- "$left"
done
cat > "$part"
chmod -- "$4" "$part"
sync -d "$part"
mv -T -- "$part" "$3"
sync -d "$2"
