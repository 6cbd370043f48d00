#!/bin/sh
# sh base-copy.sh PG_BASEBACKUP CONNECTION: copies the source into the folder `data`.
# The server syncs the files before it recovers. The source's configuration, keys and logs are removed.
. ../scripts/write-behind.sh
write_behind "$PWD/data" "$1" --dbname "$2" --pgdata data --wal-method stream --checkpoint fast --no-password --no-sync --no-manifest || exit
find data -mindepth 1 -maxdepth 1 ! '(' -type d '(' -name base -o -name global -o -name 'pg_*' ')' ! -name pg_log ')' \
  ! -name PG_VERSION ! -name backup_label -exec rm -rf {} +
