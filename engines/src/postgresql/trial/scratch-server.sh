#!/bin/bash
# bash scratch-server.sh FOLDER BIN SESSION_OPTIONS WITHOUT_COLUMN_VERSIONS LOAD_FAILURES CONNECTION...
# Takes the texts of two Perl programs, and a connection string for each database. The environment has the login for those.
set -eo pipefail
cd "$1"
bin=$2 options=$3 without_column_versions=$4 load_failures=$5
shift 5
dump() {
  "$bin/pg_dump" -w -Fc -Z0 --schema-only --lock-wait-timeout=60s --no-{subscriptions,security-labels,comments,acl,sync} -N '_timescaledb_*' -f "$1" -d "$2"
  LC_ALL=C perl -i -pe "$without_column_versions" "$1"
}
sql() { "$bin/psql" -XAtqw -v ON_ERROR_STOP=1 "$@"; }
load() {
  sql -U postgres -d postgres -f "$at.sql" > /dev/null
  "$bin/pg_restore" -l "$at.dump" | grep -aEv '^[0-9]+; [0-9]+ [0-9]+ (SCHEMA|EXTENSION|USER MAPPING|EVENT TRIGGER) ' > list
  "$bin/pg_restore" -wv --no-owner --no-tablespaces -L list -d trial "$at.dump" 2> messages || grep -aq 'errors ignored' messages ||
    { tail -n 3 messages >&2; exit 1; }
  KIND=$1 perl -ne "$load_failures" messages
}
for ((at = 1; at <= $#; at++)); do dump "$at.dump" "${!at}"; done
unset "${!PG@}"
export PGHOST=/proc/$$/cwd PGUSER=holdfast_trial PGDATABASE=trial PGOPTIONS="$options -c client_min_messages=error"
head -c 18 /dev/urandom | base64 > password
"$bin/initdb" -D data -U postgres --pwfile=password --auth=scram-sha-256 --encoding=UTF8 --locale=C --no-sync > /dev/null
version/server -D data -c listen_addresses= -c unix_socket_directories="$PGHOST" -c fsync=off -c archive_mode=off -c autovacuum=off \
  -c huge_pages=off -c jit=off -c shared_buffers=32MB -c max_wal_size=64MB -c temp_file_limit=256MB -c max_connections=20 -c max_locks_per_transaction=2048 \
  -c max_worker_processes=0 -c max_wal_senders=0 -c cron.database_name=trial > log 2>&1 &
server=$! status=0
trap 'status=$?; set +e; kill -QUIT $server; wait; rm -rf data *.dump; exit $status' EXIT
until grep -qs ^ready data/postmaster.pid; do kill -0 $server || { tail -n 3 log >&2; exit 1; }; sleep 0.05; done
PGPASSWORD=$(< password)
export PGPASSWORD PGCLIENTENCODING=UTF8
{ echo "create role holdfast_trial login bypassrls password '$PGPASSWORD';"; cat server.sql; } | sql -U postgres -d postgres > names
for ((at = 1; at <= $#; at++)); do
  { load load; dump "$at.dump" trial; load reload; sql -f probes.sql; } > $at.failures
done
