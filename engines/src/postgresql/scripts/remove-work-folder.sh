#!/bin/sh
# sh remove-work-folder.sh FOLDER FILE_TO_REMOVE_FIRST
# Finds processes by working directory: a pid file may predate a reboot. SIGQUIT lets a server release its shared memory.
[ -d "$1" ] || exit 0
folder=$(realpath "$1")
rm -f "$folder/$2"
for signal in QUIT KILL; do
  pids=$(find /proc/[0-9]*/cwd -maxdepth 0 '(' -lname "$folder" -o -lname "$folder/*" ')' 2>/dev/null | cut -d/ -f3)
  [ -n "$pids" ] || break
  # shellcheck disable=SC2086 # One word for each process.
  kill -s $signal $pids 2>/dev/null
  sleep 0.5
done
rm -rf "$folder"
