#!/bin/bash
# Copies the changes and MariaDB's own tables while writes wait, and prints the time in milliseconds
# and the bytes of the data. Most changes are copied beforehand. Writes also queue behind a request for the lock, so each request is short.
# Usage: copy-under-lock.sh PROGRAMS_FOLDER CLIENT_OPTIONS SOCKET
. ./copy-changes.sh
. ../../../kit/scripts/milliseconds.sh
programs=$1 options=$2 socket=$3
# How long writes may be held. The server itself ends the lock's session after that.
lock_minutes=15
trap '' PIPE
# The client exits at the first error.
succeeds() { echo "$1; SELECT 'done';" >&6 2> /dev/null && read -r _ <&5; }

copy_changes
attempts=0
while :; do
  copy_changes
  coproc SESSION { exec "$programs/mariadb" --defaults-file="$options" --batch --skip-column-names --unbuffered --skip-reconnect; }
  exec 5<&"${SESSION[0]}" 6>&"${SESSION[1]}"
  succeeds "SET lock_wait_timeout = 10, max_statement_time = 0, wait_timeout = $((lock_minutes * 60))"
  if succeeds 'FLUSH TABLES WITH READ LOCK'; then break; fi
  ((++attempts < 120)) || { echo 'Statements that write have kept the backup from its lock for an hour. Take it between loads.' >&2; exit 1; }
  sleep 20
done

# shellcheck disable=SC2119 # Without arguments, it prints the current time.
at=$(milliseconds)
copy_until_still
rm -rf backup-workspace/data/mariadb
# It connects again after it has changed its directory.
"$programs/mariadb-backup" --defaults-file="$options" --socket="/proc/$$/cwd/$socket" \
  --backup --no-lock --target-dir="$PWD/backup-workspace/data/mariadb"
if ! succeeds 'UNLOCK TABLES'; then
  echo "The lock ended before the copy: the server has restarted, or the copy took over $lock_minutes minutes. Take the backup when less is written." >&2
  exit 1
fi
"$programs/mariadb-backup" --no-defaults --prepare --target-dir="$PWD/backup-workspace/data/mariadb"
echo "$at $(($(sum_sizes < $copied) + $(du -s -B1 backup-workspace/data/mariadb | cut -f 1)))"
