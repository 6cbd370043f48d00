#!/bin/bash
# Makes a snapshot of a running server's folder $1 in $2, as a crash would have left it.
# The server's own backup is no substitute: it needs room for a second copy, and in version 1 a port without a password.
#
# - TSM and tombstone files never change, so they are linked. A shard is linked again until its files were the same before and after.
# - Log segments grow, so they are then copied.
# - The metadata comes last, so that it knows every shard that was taken. Version 2 changes it in place, so it is read twice.
# Usage: snapshot.sh FOLDER COPY
set -eu -o pipefail
umask 077
shopt -s nullglob dotglob
copy=$PWD/$2
mkdir -p "$copy/data" "$copy/wal"
cd "$1"

list() {
  files=("data/$1"/*.{tsm,tombstone,bad} "wal/$1"/*.wal)
  inodes=$(stat -c '%i %n' -- . "${files[@]}")
}

link() {
  rm -rf "$copy/data/$1" "$copy/wal/$1" || return
  [ -d "data/$1" ] || return 0
  mkdir -p "$copy/data/$1" && list "$1" || return
  local before=$inodes
  [ ${#files[@]} = 0 ] || cp -l --parents -t "$copy" -- "${files[@]}" || return
  list "$1" && [ "$inodes" = "$before" ]
}

for folder in data/*/*/*/; do
  [[ $folder != data/*/_series/* ]] || continue
  shard=${folder#data/}
  attempts=0
  until link "$shard"; do
    (( ++attempts < 100 )) || { echo "The files of shard $shard could not be linked, or kept changing." >&2; exit 1; }
    sleep 0.1
  done
  for segment in "$copy/wal/$shard"*.wal; do
    cat "$segment" > "$segment.copy"
    mv "$segment.copy" "$segment"
  done
done

for file in meta.db meta.sqlite meta.token; do
  [ $file = meta.db ] || [ -e $file ] || continue
  attempts=0
  until cat $file > "$copy/$file" && [ ! -e $file-journal ] && cmp -s $file "$copy/$file"; do
    (( ++attempts < 100 )) || { echo "$file could not be copied, or kept changing." >&2; exit 1; }
    sleep 0.1
  done
done
