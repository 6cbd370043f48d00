#!/bin/sh
# sh stop-servers.sh DATA_DIRECTORY...: servers that pg_ctl has started are not in the job's process group.
. ./enable-old-data.sh
set -e
for data; do [ ! -e "$data/postmaster.pid" ] || pg-upgrade/old/pg_ctl stop -s -m fast -t 600 -D "$data"; done
cd pg-upgrade
enable_old_data
