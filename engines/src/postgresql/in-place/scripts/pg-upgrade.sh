#!/bin/bash
# bash pg-upgrade.sh check|convert, in the machine's data directory and with the variables of libpq. For the files, see work-folder.ts.
. ./enable-old-data.sh
set -e
cd pg-upgrade

# upgrade OPTION...: prints the reasons if it fails. Parameters are copied first, so one that the new version lacks fails the check.
# The sockets' folder is named through /proc, since their paths are limited to 107 bytes. pg_upgrade refuses a PGHOST that is not local.
upgrade() {
  rm -rf data && cp -a empty data && rm data/holdfast-initial.conf || return
  for file in ../pgdata/{postgresql.auto.conf,holdfast-initial.conf}; do [ ! -e "$file" ] || cp "$file" data || return; done
  LC_ALL=C env -u PGHOST -u PGPORT new/pg_upgrade --link -b "$PWD/old" -B "$PWD/new" -D "$PWD/data" --socketdir=/proc/$$/cwd "$@" > output 2>&1 && return
  grep -vE ' ok$|^-*$' output | tail -n 12
  for file in data/pg_upgrade_output.d/*/*.txt; do [ ! -e "$file" ] || head -n 10 "$file"; done
  grep -shE 'FATAL:|error:|unrecognized' data/pg_upgrade_output.d/*/log/*.log | tail -n 5
  return 1
}

# pg_upgrade connects to a running server at the socket folder that its pid file names, and Holdfast's servers have no socket. So it is shown a stand-in
# for the data directory, whose pid file names the server's address instead.
check() {
  mkdir -p running/{base,global,pg_multixact,pg_subtrans,pg_tblspc,pg_twophase,pg_wal,pg_xact}
  for file in PG_VERSION global/pg_control; do cp ../pgdata/$file running/$file; done
  sed "5s/.*/$PGHOST/" ../pgdata/postmaster.pid > running/postmaster.pid
  chmod 700 running
  upgrade --check -d "$PWD/running" -p "$PGPORT" -P "$((PGPORT + 1))"
  new/pg_dumpall --schema-only --binary-upgrade --lock-wait-timeout=60s > /dev/null
}

convert() {
  rm -f converted
  status=0
  upgrade -d "${PWD%/*}/pgdata" --jobs "$(nproc)" || status=$?
  enable_old_data
  [ $status = 0 ]
  touch converted
  sync -d converted .
}

"$1"
