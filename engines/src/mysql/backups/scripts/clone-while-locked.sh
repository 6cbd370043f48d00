#!/bin/bash
# Runs a clone and then the script in $pack, under a lock. The last statement fails if the session, and so the lock, has ended early.
# Usage: clone-while-locked.sh LOCK_SQL ARCHIVE CLONE_COMMAND... < CLIENT_COMMAND, a word a line
set -o pipefail
lock=$1 archive=$2 pack=${pack:?}
shift 2
# A named pipe. The lock lasts until its writer ends, in whatever way.
copying=backup-workspace/locked-copy
mapfile -t client
rm -f $copying && mkfifo $copying || exit
# shellcheck disable=SC2094,SC2317 # The file is a pipe, and the exit ends only a part of the pipeline.
while :; do
  { cat "$lock" -; echo 'UNLOCK TABLES;'; } < $copying | "${client[@]}" |
    { read -r _ && "$@" < /dev/null 3>&- && bash -c "$pack" bash "$PWD/$archive" 3>&-; exit; } 3> $copying
  status=$?
  [ "$status" = 75 ] || exit "$status" # 75: the server is making another clone.
  sleep 1
done
