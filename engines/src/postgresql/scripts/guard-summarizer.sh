#!/bin/sh
# sh guard-summarizer.sh PSQL QUERY. It has no superuser's password, so it writes the file that ALTER SYSTEM would.
while sleep 10; do
  grep -qs "^summarize_wal = 'on'" pgdata/postgresql.auto.conf || continue
  [ "$(timeout 60 "$1" -XAtqw -d replication=database -c "$2")" = 1 ] || continue
  echo 'The WAL summarizer is stuck, and is turned off.'
  echo "summarize_wal = 'off'" >> pgdata/postgresql.auto.conf && kill -HUP "$(head -n 1 pgdata/postmaster.pid)"
done
