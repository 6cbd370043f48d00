#!/bin/bash
# Makes a data directory from FOLDER.toml and FOLDER.token. If somebody else sets the server up first, the request fails, and the folder is never used.
# Usage: set-up.sh PROGRAM FOLDER TOKEN_NAME DATA_DIRECTORY < REQUEST
set -e
umask 077
setup=$2 token=$3 data=$4
rm -rf "$setup"
mkdir "$setup"
mv "$setup.token" "$setup/$token"
: > "$setup.log"
INFLUXD_CONFIG_PATH=$PWD/$setup.toml "$1" &> "$setup.log" &
server=$!
trap 'kill -KILL $server' EXIT
until port=$(sed -n 's/.*msg=Listening.* port=\([0-9]*\).*/\1/p' "$setup.log") && [ -n "$port" ]; do
  kill -0 $server || { tail "$setup.log" >&2; exit 1; }
  sleep 0.1
done
set -- "$port"
(
. ./send.sh
) > /dev/null
trap - EXIT
kill -INT $server
wait $server
rm "$setup.toml" "$setup.log"
mv -T "$setup" "$data"
sync -d . "$data"
