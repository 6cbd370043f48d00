#!/bin/sh
# Written by Holdfast. sh sweep-kept-data.sh: keeps the folder "kept" beside this script small, also while Holdfast is down.
# Removes expired data, and the oldest data while the disk is nearly full. An inspection's copy is removed before any original.
cd "$(dirname "$0")" || exit 1
. ./nearly-full.sh
remove_copy() {
  echo "removes because the disk is nearly full: inspection/data"
  # Renamed so that its server cannot start again. The server is ended because open files keep their space.
  mv -T inspection/data inspection/swept
  for process in /proc/[0-9]*; do
    # shellcheck disable=SC3013 # dash has -ef, and so has POSIX since 2024.
    [ "$process/cwd" -ef inspection/swept ] && kill -KILL "${process#/proc/}"
  done
  rm -rf inspection/data inspection/swept
}
while :; do
  # Twice its longest lifetime. Only a step that was cut off leaves its folder for so long.
  find . -maxdepth 1 -name backup-inspection -mmin +$((48 * 60)) -exec rm -rf {} +
  if [ -d kept ]; then
    find kept -mindepth 1 -maxdepth 1 -mmin +$((7 * 24 * 60)) -exec echo "removes after 7 days:" {} \; -exec rm -rf {} +
    for oldest in kept/*; do
      { [ -e "$oldest" ] && nearly_full kept; } || break
      if [ -d backup-inspection ]; then
        rm -rf backup-inspection
        break
      fi
      if [ -d inspection/data ] || [ -d inspection/swept ]; then
        remove_copy
        break # The file system may report the freed space only later.
      fi
      echo "removes because the disk is nearly full: $oldest"
      rm -rf "$oldest"
    done
  fi
  sleep 60
done
