#!/bin/sh
# Starts a server, runs a tool on it, and shuts it down.
# Usage: run-once.sh DATA_DIRECTORY USER CLIENT TOOL SERVER_COMMAND...
folder=$1 user=$2 client=$3 tool=$4
shift 4
connect() { program=$1; shift; "$program" --no-defaults --protocol=socket --socket="$folder/once.sock" --user="$user" "$@"; }
mkdir -p "$folder.tmp" || exit
"$@" &
pid=$!
until answer=$(connect "$client" --execute='DO 0' 2>&1); do
  case $answer in *'ERROR 2002'* | *'ERROR 2013'*) kill -0 $pid 2> /dev/null || exit 1 ;; *) echo "$answer" >&2; exit 1 ;; esac
  sleep 0.2
done
connect "$tool" --force --silent >&2 && connect "$client" --execute=SHUTDOWN && wait $pid && rm -r "$folder.tmp"
