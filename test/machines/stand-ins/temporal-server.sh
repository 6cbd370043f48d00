#!/bin/sh
# Stands in for Temporal's server: checks what that needs to start, then runs the development server, which keeps its state in SQLite.
set -eu
[ "$DB" = postgres12 ]
cat /etc/temporal/config/dynamicconfig/docker.yaml >/dev/null
for database in temporal temporal_visibility; do
  PGPASSWORD=$POSTGRES_PWD psql -Xq -h "$POSTGRES_SEEDS" -p "$DB_PORT" -U "$POSTGRES_USER" "$database" -c 'table schema_version'
done
exec temporal server start-dev --headless --ip "$BIND_ON_IP" --port 7233 --log-level "$LOG_LEVEL" --db-filename "$HOME/temporal.db" \
  --sqlite-pragma journal_mode=wal --dynamic-config-value history.transferProcessorMaxPollRPS=1000
