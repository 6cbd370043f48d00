#!/bin/bash
# Runs in the server's namespaces.
# Starts ColumnStore's seven processes and then MariaDB. They do not recover one by one, so all are stopped when one exits.
# Usage: supervise.sh PREFIX_OF_PROGRAMS HAS_CLIENTS, which is 1 if it has sockets for clients
set -eu
prefix=$1 has_clients=$2
metadata=/var/lib/columnstore/data1/systemFiles/dbrm
# As long as the vendor's unit gives a rollback. Killing one can damage the table.
rollback_seconds=900
export PATH=$PWD/scripts/bin:$prefix/bin:$prefix/sbin:/usr/bin:/bin COLUMNSTORE_PROGRAMS=$prefix/bin
triplet=$(uname -m)-linux-gnu
export LD_LIBRARY_PATH=$prefix/lib/$triplet
# The vendor's units use it too: with the C library's allocator, the memory of finished queries is not returned.
allocator=/usr/lib/$triplet/libjemalloc.so.2
[ -e "$allocator" ] || allocator=

pids=() names=() asked_at=

start() {
  local name=$1
  shift
  setpriv --pdeathsig KILL "$@" < /dev/null &
  pids+=($!) names+=("$name")
}

all_run() {
  local at
  for at in "${!pids[@]}"; do
    kill -0 "${pids[at]}" 2> /dev/null || { echo "holdfast: the program ended: ${names[at]}. All of ColumnStore restarts." >&2; return 1; }
  done
}

# Waits so many seconds, and notes when the end of the input asks for a stop. A status over 128 is the timeout.
pause() {
  if [ -n "$asked_at" ]; then sleep "$1"; else read -r -t "$1" || (($? > 128)) || asked_at=$SECONDS; fi
}

# The write engine prints some thirty lines for each bulk load. Errors go to standard error.
serve() {
  local port=$1
  shift
  start "$1" env LD_PRELOAD="$allocator" "$@" > /dev/null 3<&- 4<&-
  until grep -q ":$(printf %04X "$port") 00000000:0000 0A" /proc/self/net/tcp; do
    all_run && ((SECONDS - ${asked_at:-SECONDS} < rollback_seconds)) || exit 1
    pause 0.05
  done
}

# Arguments: a process, and the seconds that it gets.
end() {
  local until=$((SECONDS + $2))
  kill -TERM "$1" 2> /dev/null || return 0
  while kill -0 "$1" 2> /dev/null; do
    ((SECONDS < until)) || kill -KILL "$1" 2> /dev/null || break
    sleep 0.05
  done
}

locks_of_loads() { viewtablelock < /dev/null | sed -nE 's/.* ([0-9]+) +cpimport .*/\1/p'; }

# A rollback that has failed keeps its lock, so it also takes a write engine that has read or written in the last ten seconds.
traffic='' traffic_at=0
is_rolling_back() {
  local said now
  said=$(timeout 10 viewtablelock 2>&1) || [ $? != 124 ] || said=DMLProc
  now=$(grep char "/proc/$write_engine/io") || now=
  [ "$now" = "$traffic" ] || traffic=$now traffic_at=$SECONDS
  [[ $said =~ DMLProc|DDLProc ]] && ((SECONDS - traffic_at < 10))
}

. ./table-locks.sh

start syslog perl scripts/print-warnings.pl 3<&- 4<&-
if [ -e data/unfinished ]; then
  rm -rf data/mariadb /var/lib/columnstore/*
  mkdir -p $metadata /var/lib/columnstore/local
  echo pm1 > /var/lib/columnstore/local/module
  mariadb-install-db --no-defaults --basedir="$prefix" --datadir="$PWD/data/mariadb" --tmpdir="$PWD/run/tmp" \
    --auth-root-authentication-method=normal --skip-test-db --skip-name-resolve --force < /dev/null &> run/install.log &
  installing=$!
else
  bash scripts/load-extent-map $metadata < /dev/null
  # First, so that recovery does not begin on a full disk.
  bash scripts/protect-extent-map $metadata "$PWD/run/reserve"
fi

serve 8700 workernode DBRM_Worker1 fg
worker=$!
serve 8616 controllernode fg
# Without -d, these two insist on a limit of exactly 65,536 open files.
serve 8620 PrimProc -f -d
serve 8630 WriteEngineServer -f -d
write_engine=$!
serve 8601 ExeMgr -f
# It listens when it has rolled back what a crash has left.
serve 8614 DMLProc -f
serve 8612 DDLProc -f

if [ -e data/unfinished ]; then
  dbbuilder 7 < /dev/null > /dev/null
  wait "$installing" || { cat run/install.log; exit 1; }
  bash scripts/protect-extent-map $metadata "$PWD/run/reserve"
  find data -exec sync -d {} +
  rm data/unfinished
  sync -d data
fi

# DMLProc passes over a load whose process still exists, if only as a zombie.
for ((attempt = 0; ; attempt++)); do
  locks=$(locks_of_loads)
  [ -n "$locks" ] || break
  ((attempt < 15)) || { echo 'holdfast: a bulk load that a crash has interrupted could not be rolled back, so its table stays locked. Restore a backup.'; break; }
  for lock in $locks; do cleartablelock "$lock" < /dev/null > run/log/cleartablelock.log || sleep 2; done
done

start mariadbd perl scripts/listen.pl "$has_clients" mariadbd --defaults-file="$PWD/server.cnf" --basedir="$prefix" \
  --plugin-dir="$prefix/lib/mysql/plugin" --lc-messages-dir="$prefix/share/mysql" --character-sets-dir="$prefix/share/mysql/charsets"
exec 3<&- 4<&-

cleaned_at=$SECONDS noted_at=$SECONDS
while [ -z "$asked_at" ] && all_run; do
  pause 0.2
  ((SECONDS - noted_at >= 60)) || continue
  note_old_locks || echo 'holdfast: the locks of tables could not be noted.'
  noted_at=$SECONDS
  ((SECONDS - cleaned_at >= 3600)) || continue
  # Each bulk load leaves files.
  find run/log -ignore_readdir_race -type f -mtime +0 -delete || echo 'holdfast: old logs of bulk loads could not be removed.'
  cleaned_at=$SECONDS
done

# Without one of ColumnStore's processes, its statements may never end.
if [ -n "$asked_at" ]; then end "${pids[-1]}" 86400; else end "${pids[-1]}" 10; fi
unset 'pids[-1]'
until=$((SECONDS + rollback_seconds))
while ((SECONDS < until)) && all_run 2> /dev/null && is_rolling_back; do sleep 0.2; done
has_whole_map=$(kill -0 $worker 2> /dev/null && echo yes || echo no)
for ((at = ${#pids[@]} - 1; at >= 0; at--)); do end "${pids[at]}" 5; done
if [ "$has_whole_map" = yes ]; then
  bash scripts/save-extent-map $metadata "$PWD/run/reserve" || echo 'holdfast: the extent map was not saved, so the next start loads its last snapshot.'
fi
[ -n "$asked_at" ]
