#!/bin/bash
# Starts an empty server in a scratch folder, and fails with the end of its log unless it becomes ready. It lets nobody in.
# bash try-preloading.sh INITDB CONFIG SERVER [ARGUMENT...]: CONFIG tells the server where the node's extensions are.
set -eu
initdb=$1 config=$2 data=$PWD/preload-check status=0
shift 2
trap 'status=$?; set +e; [ -z "${server:-}" ] || kill -QUIT "$server" 2> /dev/null; wait; rm -rf "$data"; exit $status' EXIT
rm -rf "$data"
"$initdb" -D "$data" --auth=reject --encoding=UTF8 --locale=C --no-sync --wal-segsize=1 > /dev/null
[ ! -e "$config" ] || cat "$config" >> "$data/postgresql.conf"
cd "$data"
"$@" -D "$data" -c listen_addresses= -c unix_socket_directories="/proc/$$/cwd" -c fsync=off -c huge_pages=off -c shared_buffers=16MB > log 2>&1 &
server=$!
until grep -qs ^ready postmaster.pid; do
  if ! kill -0 "$server" 2> /dev/null; then
    wait "$server" || echo "It ended with status $?." >> log
    tail -n 3 log >&2
    exit 1
  fi
  sleep 0.05
done
