#!/bin/sh
# A server makes one clone at a time. While it makes another, this waits, or exits with 75.
# Usage: clone-locally.sh CLIENT OPTIONS_FILE FOLDER STATEMENT [wait]
until rm -rf "$3" && answer=$("$1" --defaults-file="$2" --execute="$4" 2>&1); do
  case $answer in *'concurrent clone operations'*) ;; *) echo "$answer" >&2; exit 1 ;; esac
  [ "$5" = wait ] || exit 75
  sleep 1
done
