#!/bin/bash
# The start-up script of a terminal. It reaches the shell on a pipe with its arguments bound, so the password is in no process list.
# Usage: terminal.sh BIN_DIRECTORY CLIENT PASSWORD OPTION...
PATH=$1:$PATH holdfast_password=$3 holdfast_options=("${@:4}")
# Not every build of the server comes with a client.
holdfast_client=$(type -P "$2" valkey-cli redis-cli | head -n 1)
export REDISCLI_HISTFILE=/dev/null VALKEYCLI_HISTFILE=/dev/null
if [ -n "$holdfast_client" ]; then
  redis-cli() { REDISCLI_AUTH=$holdfast_password "$holdfast_client" "${holdfast_options[@]}" "$@"; }
  valkey-cli() { redis-cli "$@"; }
  [ "$2" != keydb-cli ] || keydb-cli() { redis-cli "$@"; }
  echo "Type $2 to connect to this node's database as the superuser."
else echo "This node has no $2. Connect from another host instead."; fi
set --
