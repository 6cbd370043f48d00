#!/bin/sh
# Waits for the job's end, and prints its output and then a line with its state.
# What was written before a reboot may not have reached the disk, so a result from then does not count.
# Usage: look-at-job.sh FOLDER KEY MOST_SECONDS
{ cd "$1" && read -r key boot < identity && [ "$key" = "$2" ]; } 2> /dev/null || { echo absent; exit; }
[ "$boot" = "$(cat /proc/sys/kernel/random/boot_id)" ] || { echo lost; exit; }
tries=$(($3 * 50))
until [ -e started ]; do
  [ $((tries -= 1)) -gt 0 ] || { echo ordered; exit; }
  sleep 0.02
done
state=running
if flock -s -w "$3" 9; then state=$(cat result 2> /dev/null) || state=lost; fi 9< lock
[ ! -e stderr ] || cat stderr >&2
[ ! -e stdout ] || cat stdout
printf '\n%s\n' "$state"
