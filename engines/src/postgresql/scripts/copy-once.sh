#!/bin/sh
# Written by Holdfast. sh copy-once.sh RESULT DIRECTORY PROGRAM [ARGUMENT...]
# Runs the program once, which fills the directory, and leaves its exit code in the file RESULT.
# Keeps the service manager from restarting a finished copy. A reboot leaves no result, so the copy starts over.
. ./write-behind.sh
result=$1 directory=$2
shift 2
if [ ! -e "$result" ]; then
  rm -rf "$directory"
  write_behind "$directory" "$@"
  echo $? > "$result.new" && mv "$result.new" "$result"
fi
exec sleep infinity
