#!/bin/sh
# Stands in for Temporal's tool: logs in as it would, and creates the database and an empty table in place of the schema.
set -eu
[ "$SQL_PLUGIN $1" = 'postgres12 --db' ]
export PGHOST="$SQL_HOST" PGPORT="$SQL_PORT" PGUSER="$SQL_USER" PGPASSWORD="$SQL_PASSWORD"
case $3 in
  create) psql -Xq "$2" -c '' 2>/dev/null || psql -Xq postgres -c "create database $2" ;;
  setup-schema) psql -Xq "$2" -c 'create table if not exists schema_version ()' ;;
  update-schema) psql -Xq "$2" -c 'table schema_version' ;;
  *) exit 2 ;;
esac
